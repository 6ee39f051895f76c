//! The programs that handle files, as far as procedures use them.

use core::time::Duration;
use std::path::{Path, PathBuf};

use zipnet_facts::duration;

use crate::site::shells::{Files, Output};

/// Each with the letters of the flags that it takes, and its least number of other arguments.
pub(super) const PROGRAMS: [(&str, &str, usize); 6] = [
    ("cp", "afpr", 2),
    ("mv", "f", 2),
    ("rm", "fr", 1),
    ("mkdir", "p", 1),
    ("echo", "", 0),
    ("printf", "", 1),
];

/// The letters of a program's flags, and its other arguments.
pub(super) fn split_flags(arguments: &[String]) -> (String, Vec<&String>) {
    let (flags, others): (Vec<_>, Vec<_>) = arguments.iter().partition(|word| word.starts_with('-'));
    (flags.iter().map(|flag| &flag[1..]).collect(), others)
}

/// The argument of `sleep`.
pub(super) fn duration(arguments: &[String]) -> Option<Duration> {
    let [time] = arguments else { return None };
    duration::parse(time).or_else(|_| duration::parse(&format!("{time}s"))).ok()
}

/// Runs one of [`PROGRAMS`] in a folder.
pub(super) fn run(files: &dyn Files, folder: &Path, words: &[String]) -> Output {
    let printed = |stdout| Output { stdout, ..Output::default() };
    let (flags, paths) = split_flags(&words[1..]);
    let paths =
        Vec::from_iter(paths.into_iter().map(|path| PathBuf::from_iter(folder.join(path).components())));
    Output::of(match words[0].as_str() {
        "echo" => return printed(words[1..].join(" ") + "\n"),
        "printf" => return printed(words[1..].concat().replace("\\n", "\n")),
        "mkdir" => paths.iter().try_for_each(|path| files.create_folder(path).map_err(about(path))),
        "rm" => paths.iter().try_for_each(|path| remove(files, path, &flags)),
        "mv" => copy_all(files, &paths)
            .and_then(|sources| sources.iter().try_for_each(|path| remove(files, path, "r"))),
        _ => copy_all(files, &paths).map(drop),
    })
}

/// Writes a program's results into a file, whose folder must exist.
pub(super) fn write(files: &dyn Files, path: &Path, text: &str, appends: bool) -> Result<(), String> {
    let mut content = if appends { files.read(path).unwrap_or_default() } else { Vec::new() };
    content.extend(text.as_bytes());
    put(files, path, &content)
}

fn put(files: &dyn Files, path: &Path, content: &[u8]) -> Result<(), String> {
    if path.parent().and_then(|folder| files.names(folder)).is_none() {
        return Err(format!("{}: there is no such folder", path.display()));
    }
    files.write(path, content).map_err(about(path))
}

fn remove(files: &dyn Files, path: &Path, flags: &str) -> Result<(), String> {
    match files.names(path) {
        Some(_) if !flags.contains('r') => return Err(format!("{}: is a folder", path.display())),
        None if files.read(path).is_err() && flags.contains('f') => return Ok(()),
        None => drop(files.read(path).map_err(about(path))?),
        Some(_) => {}
    }
    files.delete(path).map_err(about(path))
}

/// Copies to the last path, and returns the others.
fn copy_all<'a>(files: &dyn Files, paths: &'a [PathBuf]) -> Result<&'a [PathBuf], String> {
    let (target, sources) = paths.split_last().ok_or("a file is missing")?;
    let is_folder = files.names(target).is_some();
    if sources.len() > 1 && !is_folder {
        return Err(format!("{}: is no folder", target.display()));
    }
    for source in sources {
        let to = if is_folder { target.join(source.file_name().unwrap_or_default()) } else { target.clone() };
        if to.starts_with(source) {
            return Err(format!("{}: cannot be copied onto itself", source.display()));
        }
        copy(files, source, &to)?;
    }
    Ok(sources)
}

fn copy(files: &dyn Files, from: &Path, to: &Path) -> Result<(), String> {
    let Some(names) = files.names(from) else {
        return put(files, to, &files.read(from).map_err(about(from))?);
    };
    files.create_folder(to).map_err(about(to))?;
    names.iter().try_for_each(|name| copy(files, &from.join(name), &to.join(name)))
}

fn about(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |reason| format!("{}: {}", path.display(), reason.kind())
}
