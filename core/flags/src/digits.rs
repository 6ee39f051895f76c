//! Parsers for the ids, keys, fingerprints and rounds that users paste into a command line.

use std::str::FromStr;

use zipnet_core::types::id::{PeerId, Round};
use zipnet_facts::pasted;
use zipnet_link::config::parse_peer;

/// A whole peer id, public key or fingerprint.
pub fn id(text: &str) -> Result<PeerId, &'static str> {
    parse_peer(&pasted::digits(text)).ok_or("expected 64 hexadecimal digits")
}

/// Any other value in hexadecimal digits. The prefix of an id is a `String`.
pub fn parse<T: FromStr>(text: &str) -> Result<T, T::Err> {
    pasted::digits(text).parse()
}

/// A round, with or without its `r`.
pub fn round(text: &str) -> Result<Round, &'static str> {
    let number = text.strip_prefix('r').unwrap_or(text);
    number.parse().map(Round).map_err(|_| "expected a round like r7")
}
