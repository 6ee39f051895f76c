//! Keeps the generated parts of the manual equal to their sources. Pages are named relative to `docs/reference`. The
//! tests of several crates include this file.

use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::{env, format, fs};

/// Asserts that a page has this text between the markers of the named part. `UPDATE=1` writes it there instead.
pub(crate) fn assert_current(page: &str, part: &str, text: &str) {
    // Tests run in parallel, and may rewrite parts of the same page.
    static PAGES: Mutex<()> = Mutex::new(());
    let _guard = PAGES.lock().unwrap_or_else(PoisonError::into_inner);

    let folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let path = folders.map(|folder| folder.join("docs/reference").join(page)).find(|path| path.exists());
    let path = path.expect("the page is part of the repository");
    let stored = fs::read_to_string(&path).expect("the page can be read");
    let (begin, end) = (format!("<!-- begin generated: {part} -->\n"), "<!-- end generated -->\n");
    let parts = stored.split_once(&begin).and_then(|(before, rest)| Some((before, rest.split_once(end)?.1)));
    let (before, after) = parts.unwrap_or_else(|| panic!("{page} lacks these lines:\n{begin}{end}"));
    let current = format!("{before}{begin}\n{}\n\n{end}{after}", text.trim());
    if stored != current {
        assert!(
            env::var_os("UPDATE").is_some(),
            "the part `{part}` of {page} differs from its source. Edit the source, and run\n\
             UPDATE=1 cargo test --workspace the_reference_of"
        );
        fs::write(path, current).expect("the page can be written");
    }
}

/// Returns the description of an entry, which must be one or more sentences that fit into a table's cell.
pub(crate) fn meaning<'a>(entry: &str, text: &'a str) -> &'a str {
    let text = text.trim();
    let is_sentence = text.contains(' ') && !text.starts_with(char::is_lowercase) && text.ends_with('.');
    assert!(
        is_sentence && !text.contains(['|', '\n']),
        "`{entry}` needs a sentence as its meaning, not {text:?}"
    );
    text
}
