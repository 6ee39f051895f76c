//! Links within the repository lead to files and headings that exist.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use pulldown_cmark::{Event, Parser, Tag, TagEnd};
use regex_lite::Regex;

#[test]
fn links_of_pages_resolve() {
    let mut broken = Vec::new();
    for page in pages() {
        let links = links(&page).into_iter().filter(|link| !resolves(&page, link));
        broken.extend(links.map(|link| format!("{}: {link}", page.display())));
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn a_missing_file_or_heading_does_not_resolve() {
    let readme = root().join("README.md");
    assert!(resolves(&readme, "#install") && resolves(&readme, "docs/protocol.md#3-pads"));
    assert!(!resolves(&readme, "#uninstall") && !resolves(&readme, "docs/missing.md"));
}

#[test]
fn every_page_of_the_manual_is_in_an_index() {
    let manual: Vec<_> = pages().into_iter().filter(|page| page.starts_with(root().join("docs"))).collect();
    let mut listed = BTreeSet::from([root().join("docs/README.md")]);
    for index in manual.iter().filter(|page| page.ends_with("README.md")) {
        listed.extend(links(index).iter().filter_map(|link| target(index, link).canonicalize().ok()));
    }
    let unlisted: Vec<_> = manual.iter().filter(|page| !listed.contains(*page)).collect();
    assert!(manual.len() > 20 && unlisted.is_empty(), "no index lists {unlisted:?}");
}

#[test]
fn pages_that_code_and_configuration_name_exist() {
    let page = Regex::new(r"\bdocs/[a-z/-]+\.md\b").unwrap();
    let mut broken = Vec::new();
    for file in files(&root()).into_iter().filter(|file| !file.ends_with(file!())) {
        let text = fs::read_to_string(&file).unwrap_or_default();
        let names = text.lines().filter(|line| line.contains("docs/")).flat_map(|line| page.find_iter(line));
        let missing = names.filter(|name| !root().join(name.as_str()).is_file());
        broken.extend(missing.map(|name| format!("{}: {}", file.display(), name.as_str())));
    }
    assert!(broken.is_empty(), "missing pages:\n{}", broken.join("\n"));
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize().unwrap()
}

/// The source files below a folder. Fixtures are left out, because earlier releases wrote them.
fn files(folder: &Path) -> Vec<PathBuf> {
    let is_skipped =
        |path: &Path| [".git", "target", "out", "fixtures", "corpus"].iter().any(|it| path.ends_with(it));
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let entries = entries.filter(|path| !is_skipped(path) && !path.is_symlink());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

fn pages() -> Vec<PathBuf> {
    files(&root()).into_iter().filter(|file| file.extension().is_some_and(|it| it == "md")).collect()
}

/// The destinations of a page's links and images, except those on other sites.
fn links(page: &Path) -> Vec<String> {
    let text = fs::read_to_string(page).unwrap();
    let destinations = Parser::new(&text).filter_map(|event| match event {
        Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
            Some(dest_url.into_string())
        }
        _ => None,
    });
    destinations.filter(|link| !link.contains(':')).collect()
}

fn target(page: &Path, link: &str) -> PathBuf {
    match link.split('#').next().unwrap() {
        "" => page.to_owned(),
        file => page.with_file_name(file),
    }
}

fn resolves(page: &Path, link: &str) -> bool {
    let target = target(page, link);
    target.exists() && link.split_once('#').is_none_or(|(_, anchor)| anchors(&target).contains(anchor))
}

/// The anchors that GitHub gives to the headings of a page.
fn anchors(page: &Path) -> BTreeSet<String> {
    let (mut anchors, mut heading) = (BTreeSet::new(), String::new());
    for event in Parser::new(&fs::read_to_string(page).unwrap()) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(text) | Event::Code(text) => heading.push_str(&text),
            Event::End(TagEnd::Heading(_)) => {
                let kept = heading.replace(|it: char| !it.is_alphanumeric() && !" -_".contains(it), "");
                anchors.insert(kept.to_lowercase().replace(' ', "-"));
            }
            _ => {}
        }
    }
    anchors
}
