//! The positions that a reader saves, so that it can resume where it stopped.

use core::fmt;
use core::str::FromStr;

use zipnet_core::archive::Link;
use zipnet_core::types::id::{Digest, LogId, Round};
use zipnet_link::config::{is_hidden, parse_peer};

/// Identifies a broadcast by its log, round and digest. A round alone is ambiguous, because every log starts at r1.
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

/// The error for text that is not a valid [`Position`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected <log>:<round>:<digest>, with 64 hexadecimal digits for the log and for the digest")]
#[non_exhaustive]
pub struct NoPosition;

impl FromStr for Position {
    type Err = NoPosition;

    fn from_str(text: &str) -> Result<Self, NoPosition> {
        let text = text.replace(|c: char| is_hidden(c) && !c.is_ascii(), "");
        let parts: Vec<_> = text.trim().split(':').collect();
        let [log, round, digest] = parts[..] else { return Err(NoPosition) };
        let bytes = |hex| parse_peer(hex).map(|id| id.0).ok_or(NoPosition);
        let round = round.strip_prefix('r').unwrap_or(round).parse().map_err(|_| NoPosition)?;
        Ok(Self { log: LogId(bytes(log)?), round: Round(round), digest: Digest(bytes(digest)?) })
    }
}

/// The most logs whose positions are kept.
const LOGS_MAX: usize = 32;

/// A reader's position in each log that it has read, with the current log last. The earlier ones keep it from reading a log
/// twice after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Positions {
    logs: Vec<Position>,
    /// Only an archive knows these, from its files.
    pub(crate) unconfirmed: Option<Unconfirmed>,
}

/// Provisional records before the current position, whose last signatures the servers may still have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unconfirmed {
    /// The record before the first one. The node resumes there.
    pub(crate) after: Position,
    /// Oldest first.
    pub(crate) records: Vec<Link>,
}

impl Positions {
    /// Reads the texts of [`Saved`]. Either may be empty.
    ///
    /// # Errors
    /// If a line is not a position.
    pub fn parse(current: &str, earlier: &str) -> Result<Self, NoPosition> {
        let is_blank = |text: &str| text.trim().is_empty();
        if is_blank(current) {
            return Ok(Self::default());
        }
        let current: Position = current.parse()?;
        let earlier = earlier
            .lines()
            .filter(|line| !is_blank(line))
            .map(str::parse)
            .collect::<Result<Vec<Position>, _>>()?;
        // If an older position was restored, the logs after it are read again.
        Ok(earlier.into_iter().take_while(|it| it.log != current.log).chain([current]).collect())
    }

    /// Where the reader continues.
    #[must_use]
    pub fn current(&self) -> Option<Position> {
        self.logs.last().copied()
    }

    /// All of them, oldest log first.
    pub fn iter(&self) -> impl Iterator<Item = Position> {
        self.logs.iter().copied()
    }

    /// Where the node resumes in each log.
    pub(crate) fn for_node(&self) -> Vec<Position> {
        let earlier = self.unconfirmed.as_ref().map(|unconfirmed| unconfirmed.after);
        self.iter()
            .map(|position| earlier.filter(|earlier| earlier.log == position.log).unwrap_or(position))
            .collect()
    }

    /// Moves on to a confirmed record, and returns what to save. A round that is confirmed late moves nothing back.
    pub fn advance(&mut self, to: Position) -> Option<Saved> {
        let from = self.current();
        if from.is_some_and(|from| !to.follows(&from)) {
            return None;
        }
        self.logs.retain(|position| position.log != to.log);
        self.logs.drain(..self.logs.len().saturating_sub(LOGS_MAX - 1));
        let earlier = from
            .is_none_or(|from| from.log != to.log)
            .then(|| self.iter().map(|it| format!("{it}\n")).collect());
        self.logs.push(to);
        self.unconfirmed = None;
        Some(Saved { earlier, current: format!("{to}\n") })
    }
}

impl FromIterator<Position> for Positions {
    fn from_iter<T: IntoIterator<Item = Position>>(all: T) -> Self {
        let mut positions = Self::default();
        all.into_iter().for_each(|position| _ = positions.advance(position));
        positions
    }
}

/// The texts of a reader's two files, in the order in which they must be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved {
    /// The positions in earlier logs, if they have changed.
    pub earlier: Option<String>,
    /// The current position.
    pub current: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_logs_are_kept_unless_an_older_position_is_restored() {
        let at = |log, round| Position::new(LogId([log; 32]), Round(round), Digest([2; 32]));
        let mut positions = Positions::from_iter([at(1, 5), at(2, 7)]);
        assert_eq!(positions.advance(at(2, 6)), None);
        assert_eq!(positions.advance(at(2, 8)).unwrap().earlier, None);
        let Saved { earlier, current } = positions.advance(at(3, 1)).unwrap();
        let earlier = format!("\u{feff}{}\n", earlier.unwrap()).replace('\n', "\r\n");
        assert_eq!(Positions::parse(&current, &earlier), Ok(positions));
        assert_eq!(Positions::parse(&at(1, 2).to_string(), &earlier), Ok(Positions::from_iter([at(1, 2)])));
        assert_eq!(Positions::parse("\n", &earlier), Ok(Positions::default()));
    }

    #[test]
    fn a_position_is_read_as_editors_save_it() {
        let position = Position { log: LogId([0xab; 32]), round: Round(25), digest: Digest([2; 32]) };
        let text = position.to_string();
        for saved in [
            text.clone(),
            text.replace(':', ":\u{200b}"),
            format!("\u{feff}{text}\r\n"),
            format!("\n{text}\n\n"),
            text.replace(":r", ":"),
        ] {
            assert_eq!(saved.parse(), Ok(position), "{saved}");
        }
        for wrong in ["", "r25", &text[1..], &format!("{text}:"), &text.replace("r25", "r-1")] {
            assert_eq!(wrong.parse::<Position>(), Err(NoPosition), "{wrong}");
        }
    }

    #[test]
    fn the_positions_of_the_last_32_logs_are_kept() {
        let mut positions = Positions::default();
        for log in 1..=33 {
            assert!(positions.advance(Position::new(LogId([log; 32]), Round(1), Digest([2; 32]))).is_some());
        }
        assert!(positions.iter().map(|position| position.log.0[0]).eq(2..=33));
    }
}
