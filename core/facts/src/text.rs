//! Turns a file's bytes into text. Every parser takes the result, so that all of them accept the same files.

use alloc::borrow::Cow;
use core::fmt;

use encoding_rs::UTF_8;

/// The bytes are not valid in their encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotText;

/// Decodes UTF-8, or the encoding that a byte order mark names, and drops the mark.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    if is_malformed { Err(NotText) } else { Ok(text) }
}

/// Like [`decode`], but replaces invalid bytes, as at the end of a file whose last write a crash has cut.
#[must_use]
pub fn salvage(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("it is not UTF-8 text: save it as UTF-8")
    }
}

impl core::error::Error for NotText {}
