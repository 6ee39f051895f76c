//! Verifies archived records backwards along the hash chain.
//!
//! Records are verified newest first but delivered oldest first. To save memory, a walk keeps only one [`Span`] per
//! file, against which the file is verified again for delivery.

use alloc::vec::Vec;

use super::{Entry, File, Flaw};
use crate::types::id::{Digest, Round};

/// Names a record that is known to be authentic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// Its round, or a later one if the rounds in between were abandoned.
    pub round: Round,
    /// Its digest.
    pub digest: Digest,
}

impl Link {
    /// The link in the `previous` field of an authentic record of this round.
    #[must_use]
    pub const fn before(round: Round, previous: Digest) -> Self {
        Self { round: Round(round.0.saturating_sub(1)), digest: previous }
    }
}

/// The oldest point to which a walk must go back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// After this record, which the reader already has.
    After(Round, Digest),
    /// At this round.
    From(Round),
}

impl Start {
    /// The first round that is wanted.
    #[must_use]
    pub fn round(self) -> Round {
        match self {
            Self::After(round, _) => Round(round.0.saturating_add(1)),
            Self::From(round) => round.max(Round(1)),
        }
    }
}

/// The state of a [`Walk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It needs the file with this record.
    Needs(Link),
    /// It has reached the start without a gap.
    Complete,
    /// The chain passes the start without containing the record that the reader has.
    Forked,
}

/// Consecutive authentic records in one file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The round of the oldest record.
    pub first: Round,
    /// The newest record, with its exact round.
    pub last: Link,
}

impl Span {
    /// Finds the span's records in any copy of the file, and returns them oldest first.
    ///
    /// # Errors
    /// If that copy does not have all of them.
    pub fn entries<'a>(&self, file: &'a File) -> Result<&'a [Entry], Flaw> {
        let chain = chain(file, self.last)?;
        let at = chain.iter().position(|entry| entry.round == self.first);
        at.and_then(|at| chain.get(at..)).ok_or(Flaw::Lacks(self.first))
    }
}

/// The linked record, preceded by as many of its ancestors as the file has without a gap.
fn chain(file: &File, link: Link) -> Result<&[Entry], Flaw> {
    let entries = file.entries();
    let is_linked = |entry: &Entry| entry.digest == link.digest && entry.round <= link.round;
    let Some(entries) = entries.iter().position(is_linked).and_then(|last| entries.get(..=last)) else {
        let is_forged = entries.iter().any(|entry| entry.round == link.round);
        return Err(if is_forged {
            Flaw::Forged(link.round)
        } else {
            file.flaw.unwrap_or(Flaw::Lacks(link.round))
        });
    };
    let gap = entries.array_windows().rposition(|[one, next]| next.previous != one.digest);
    Ok(entries.get(gap.map_or(0, |gap| gap.saturating_add(1))..).unwrap_or_default())
}

/// A walk from an authentic record back to a [`Start`].
#[derive(Clone, Debug)]
pub struct Walk {
    start: Start,
    next: Link,
    /// Newest first.
    spans: Vec<Span>,
}

impl Walk {
    /// Starts a walk. `anchor` must come from a record that is confirmed under the current pins, or from all operators'
    /// statements.
    #[must_use]
    pub const fn new(start: Start, anchor: Link) -> Self {
        Self { start, next: anchor, spans: Vec::new() }
    }

    /// Whether the walk has ended, or which record it needs next.
    #[must_use]
    pub fn progress(&self) -> Progress {
        let is_past = self.next.digest == Digest::default() || self.next.round < self.start.round();
        match self.start {
            Start::After(_, digest) if digest == self.next.digest => Progress::Complete,
            Start::After(..) if is_past => Progress::Forked,
            Start::From(_) if is_past => Progress::Complete,
            Start::After(..) | Start::From(_) => Progress::Needs(self.next),
        }
    }

    /// Follows the chain through a file, by at least one record.
    ///
    /// # Errors
    /// If the file does not have the record that is needed. The walk is unchanged then.
    pub fn step(&mut self, file: &File) -> Result<(), Flaw> {
        let chain = chain(file, self.next)?;
        let first = chain.iter().find(|entry| entry.round >= self.start.round());
        let Some(last) = chain.last().map(|last| Link { round: last.round, digest: last.digest }) else {
            return Err(Flaw::Lacks(self.next.round));
        };
        self.spans.extend(first.map(|first| Span { first: first.round, last }));
        self.next = first.map_or(last, |first| Link::before(first.round, first.previous));
        Ok(())
    }

    /// The wanted records that are verified so far, oldest first. Unless the walk is complete, a gap precedes them.
    pub fn spans(&self) -> impl Iterator<Item = Span> {
        self.spans.iter().rev().copied()
    }
}
