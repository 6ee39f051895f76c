//! A private file with one absolute path in each line.

use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

pub(super) fn read(list: &Path) -> io::Result<Vec<PathBuf>> {
    let text = zipnet_input::text(list, zipnet_input::FILE_BYTES_MAX)?;
    Ok(text.lines().map(PathBuf::from).filter(|path| path.is_absolute()).collect())
}

/// Creates the list and its folder if necessary.
pub(super) fn append(list: &Path, path: &Path) -> io::Result<()> {
    if let Some(folder) = list.parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    }
    let mut file = OpenOptions::new().create(true).append(true).mode(0o600).open(list)?;
    file.write_all(format!("{}\n", path.display()).as_bytes())
}
