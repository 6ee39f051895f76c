//! Where a reader has stopped.

use core::fmt;
use core::str::FromStr;

use zipnet_core::id::{Digest, LogId, Round};
use zipnet_link::config::parse_peer;

/// A broadcast by its log, round and digest. A round alone is no position, because every log starts at r1.
///
/// Its text is `<log>:<round>:<digest>`, and is parsed with `str::parse`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub(crate) log: LogId,
    pub(crate) round: Round,
    pub(crate) digest: Digest,
}

impl Position {
    /// The position of the record with this log, round and digest.
    #[must_use]
    pub const fn new(log: LogId, round: Round, digest: Digest) -> Self {
        Self { log, round, digest }
    }

    /// Its log, round and digest.
    #[must_use]
    pub const fn parts(&self) -> (LogId, Round, Digest) {
        (self.log, self.round, self.digest)
    }

    /// Whether a reader that has reached `earlier` moves on by this one: it is in another log, or a later round.
    #[must_use]
    pub fn follows(&self, earlier: &Self) -> bool {
        self.log != earlier.log || self.round > earlier.round
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.log, self.round, self.digest)
    }
}

/// A text is no [`Position`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected <log>:<round>:<digest>, with 64 hexadecimal digits for the log and for the digest")]
#[non_exhaustive]
pub struct NoPosition;

impl FromStr for Position {
    type Err = NoPosition;

    fn from_str(text: &str) -> Result<Self, NoPosition> {
        let parts: Vec<_> = text.trim_start_matches('\u{feff}').trim().split(':').collect();
        let [log, round, digest] = parts[..] else { return Err(NoPosition) };
        let bytes = |hex| parse_peer(hex).map(|id| id.0).ok_or(NoPosition);
        let round = round.strip_prefix('r').unwrap_or(round).parse().map_err(|_| NoPosition)?;
        Ok(Self { log: LogId(bytes(log)?), round: Round(round), digest: Digest(bytes(digest)?) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_read_as_editors_save_it() {
        let position = Position { log: LogId([0xab; 32]), round: Round(25), digest: Digest([2; 32]) };
        let text = position.to_string();
        for saved in
            [text.clone(), format!("\u{feff}{text}\r\n"), format!("\n{text}\n\n"), text.replace(":r", ":")]
        {
            assert_eq!(saved.parse(), Ok(position), "{saved}");
        }
        for wrong in ["", "r25", &text[1..], &format!("{text}:"), &text.replace("r25", "r-1")] {
            assert_eq!(wrong.parse::<Position>(), Err(NoPosition), "{wrong}");
        }
    }
}
