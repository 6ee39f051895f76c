//! Identifies this build, for results, `--version` and `build-info`.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;
use std::sync::OnceLock;

use ring::digest::{Context, SHA256};
use serde_json::{Map, json};
use zipnet_facts::formats::{self, Format};
use zipnet_reports_format::Build;

use crate::embedded::{self, Embedded};
use crate::live::process::{own_binary, own_path};
use crate::releases;
use crate::ui::streams;

/// The build of this binary. Reads its file once.
pub(crate) fn build() -> &'static Build {
    static BUILD: OnceLock<Build> = OnceLock::new();
    let &Embedded { commit, is_dev, compiler, lock_file, .. } = embedded::get();
    BUILD.get_or_init(|| Build {
        binary: binary().unwrap_or_else(|| "unknown".to_owned()),
        sha256: None,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: Some(commit).filter(|commit| !commit.is_empty()).map(str::to_owned),
        previous_release: releases::commit().map(str::to_owned),
        lock: if lock_file.is_empty() { "unknown".to_owned() } else { digest(lock_file) },
        compiler: compiler.to_owned(),
        profile: if is_dev { "dev" } else { "release" }.to_owned(),
    })
}

/// Like [`build`], with the SHA-256 of the binary, which takes longer.
pub(crate) fn build_with_sha256() -> Build {
    // A dev build is so large that hashing it can take longer than a run, so its digests are kept beside it.
    let cache = own_path().ok().filter(|_| embedded::get().is_dev).map(|path| path.with_extension("digests"));
    Build { sha256: cache.map_or_else(sha256, |cache| cached_sha256(&cache)), ..build().clone() }
}

/// The file holds the BLAKE3 digest of a binary, and then its SHA-256.
fn cached_sha256(cache: &Path) -> Option<String> {
    let (key, text) = (format!("{} ", build().binary), fs::read_to_string(cache).unwrap_or_default());
    if let Some(known) = text.strip_prefix(&key).and_then(|rest| rest.strip_suffix('\n')) {
        return Some(known.to_owned());
    }
    // The folder may be read-only.
    sha256().inspect(|digest| drop(fs::write(cache, format!("{key}{digest}\n"))))
}

fn sha256() -> Option<String> {
    // On a processor without SHA instructions, ring is about twice as fast as sha2.
    let mut hasher = Context::new(&SHA256);
    read_binary(|chunk| hasher.update(chunk)).map(|()| hex::encode(hasher.finish()))
}

/// What `--version` prints after the name, like `0.1.0 (8f9bb1c0a)`. Does not read the binary.
pub(crate) fn version() -> String {
    version_with(embedded::get().commit)
}

fn version_with(commit: &str) -> String {
    let version = env!("CARGO_PKG_VERSION");
    if commit.is_empty() { version.to_owned() } else { format!("{version} ({commit:.9})") }
}

/// What `build-info` prints, without the final newline.
pub(crate) fn build_info(output: streams::Format) -> String {
    let Build { binary, version, commit, previous_release, lock, compiler, profile, .. } = build();
    let mut all = [formats::NETWORK, formats::STORED, formats::SIMULATOR].concat();
    all.sort_by_key(|format| format.name);
    match output {
        streams::Format::Human => {
            let commit = commit.as_deref().unwrap_or("unknown");
            let rows = [
                ("version", version.as_str()),
                ("commit", commit),
                ("build", build().short()),
                ("lock file", lock.get(..16).unwrap_or(lock)),
                ("compiler", compiler),
                ("profile", profile),
            ];
            let previous = previous_release.as_deref().map(|commit| ("previous release", commit));
            let rows = rows.into_iter().chain(previous).map(|(name, value)| format!("{name:<18}{value}"));
            let formats = all.iter().map(|format| format!("  {format}"));
            rows.chain(["formats".to_owned()]).chain(formats).collect::<Vec<_>>().join("\n")
        }
        streams::Format::Json => {
            let entry = |format: &Format<'_>, version: u32| (format.name.to_owned(), version.into());
            let migrated = all.iter().filter(|format| format.oldest < format.version);
            json!({
                "version": version,
                "commit": commit,
                "previous_release": previous_release,
                "binary": binary,
                "lock": lock,
                "compiler": compiler,
                "profile": profile,
                "formats": all.iter().map(|format| entry(format, format.version)).collect::<Map<_, _>>(),
                "oldest_formats": migrated.map(|format| entry(format, format.oldest)).collect::<Map<_, _>>(),
            })
            .to_string()
        }
    }
}

/// Digest in hexadecimal.
pub(crate) fn digest(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex().to_string()
}

fn binary() -> Option<String> {
    let mut hasher = blake3::Hasher::new();
    read_binary(|chunk| _ = hasher.update(chunk))?;
    Some(hasher.finalize().to_hex().to_string())
}

/// Reads this binary in chunks. Allocating memory for all of it would take longer than hashing it.
fn read_binary(mut take: impl FnMut(&[u8])) -> Option<()> {
    let (mut file, mut chunk) = (File::open(own_binary().ok()?).ok()?, vec![0; 1 << 16]);
    loop {
        match file.read(&mut chunk).ok()? {
            0 => return Some(()),
            len => take(&chunk[..len]),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn the_version_names_the_commit_if_it_is_known() {
        let package = env!("CARGO_PKG_VERSION");
        assert_eq!(version_with(""), package);
        assert_eq!(version_with(&"0123456789".repeat(4)), format!("{package} (012345678)"));
        assert_eq!(version_with("v1"), format!("{package} (v1)"));
        assert_eq!(version(), version_with(build().commit.as_deref().unwrap_or_default()));
    }

    #[test]
    fn both_digests_cover_the_whole_binary() {
        let (bytes, build) = (fs::read(own_binary().unwrap()).unwrap(), build_with_sha256());
        assert_eq!(build.binary, digest(&bytes));
        assert_eq!(build.sha256, Some(hex::encode(ring::digest::digest(&SHA256, &bytes))));
    }

    #[test]
    fn a_cached_digest_is_used_only_if_it_is_whole_and_of_this_binary() {
        let folder = tempfile::tempdir().unwrap();
        let (cache, own, truth) = (folder.path().join("digests"), &build().binary, sha256().unwrap());
        for (text, expected) in [
            (format!("{own} abc\n"), "abc"),
            (format!("{own} abc"), &truth),
            (format!("{} abc\n", digest(b"another")), &truth),
        ] {
            fs::write(&cache, text).unwrap();
            assert_eq!(cached_sha256(&cache).unwrap(), expected);
            assert_eq!(fs::read_to_string(&cache).unwrap(), format!("{own} {expected}\n"));
        }
    }

    #[test]
    fn build_info_names_the_build_and_every_format() {
        let (json, human) = (build_info(streams::Format::Json), build_info(streams::Format::Human));
        assert_eq!(&serde_json::from_str::<Build>(&json).unwrap(), build());
        let json: Value = serde_json::from_str(&json).unwrap();
        for format in [formats::NETWORK, formats::STORED, formats::SIMULATOR].concat() {
            assert_eq!(json["formats"][format.name], format.version, "{}", format.name);
            assert!(human.contains(&format!("\n  {:<19}{}", format.name, format.version)), "{human}");
        }
        assert_eq!(json["oldest_formats"]["state"], 1);
        assert!(human.lines().all(|line| line.len() <= 80), "{human}");
    }
}
