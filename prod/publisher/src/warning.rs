//! The warnings and the status that a program can show to its operator.

use core::fmt;
use core::time::Duration;
use std::sync::Arc;

use zipnet_core::types::id::Round;
use zipnet_link::status::{self, Diagnostic, Standing};

/// Something that puts anonymity or delivery at risk. No warning depends on whether a publisher writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    name: String,
    text: String,
}

impl Warning {
    pub(crate) fn new(name: &str, text: impl fmt::Display) -> Self {
        Self { name: name.to_owned(), text: text.to_string() }
    }

    /// What kind it is. Later releases may add names.
    ///
    /// | name | meaning |
    /// |---|---|
    /// | `config` | a setting is unsafe or doubtful, such as a short secret |
    /// | `unreachable` | a bootstrap peer cannot be reached, and why |
    /// | `refused` | a connection was refused while `connect` was waiting, a registration while `ready` was, or attestation at any time, and why |
    /// | `stalled` | no round finishes, and why |
    /// | `resumed` | rounds finish again |
    /// | `new-log` | a reader has reached the records of another log, whose rounds start at r1 |
    /// | `archive` | an archive is unreachable, lags or has an unusable file; the next one is tried |
    /// | `unverified` | a reader cannot verify some records, its saved position, or where a log ended |
    /// | `ended-log` | a node serves a log that has ended, whose records the reader ignores |
    /// | `just-joined` | a publisher takes part again after missing rounds, so a message in the next few points to it |
    /// | `short-lived` | a publisher was closed within a few rounds of its start or return |
    /// | `warning` | anything else that a node would log as a warning |
    ///
    /// In a [`Status`], the names are those of `zipnet status --format json`. A publisher's notes also have
    /// `just-joined` until it has taken part in three rounds in a row.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Where warnings go: to the program's function, or else to the `log` facade.
#[derive(Clone, Default)]
pub(crate) struct Warn(Option<Arc<Handler>>);

type Handler = dyn Fn(&Warning) + Send + Sync;

impl Warn {
    pub(crate) fn to(handler: impl Fn(&Warning) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(handler)))
    }

    pub(crate) fn tell(&self, warning: &Warning) {
        match &self.0 {
            Some(handler) => handler(warning),
            None => log::warn!(target: "zipnet", "{warning}"),
        }
    }
}

impl fmt::Debug for Warn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "a function" } else { "the log facade" })
    }
}

/// The status of a publisher or a reader. It is displayed as `zipnet status` prints it.
#[derive(Clone, Debug)]
pub struct Status(pub(crate) status::Status, pub(crate) Standing);

impl Status {
    /// A publisher's status in one word, for `zipnet join`. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub const fn standing(&self) -> Standing {
        self.1
    }

    /// The participant floor of a publisher's last round, or 1, for `zipnet join`. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub const fn round_floor(&self) -> u32 {
        self.0.min_participants
    }

    /// Whether rounds finish and, for a publisher, can take its messages.
    #[must_use]
    pub const fn is_ready(&self) -> bool {
        self.0.ready
    }

    /// Why it is not ready.
    #[must_use]
    pub fn causes(&self) -> Vec<Warning> {
        warnings(&self.0.causes)
    }

    /// What else an operator should know.
    #[must_use]
    pub fn notes(&self) -> Vec<Warning> {
        warnings(&self.0.notes)
    }

    /// What carries its link with the aggregator or a relay, or a reader's with a node: `udp`, `tcp` or `proxy`.
    #[must_use]
    pub fn route(&self) -> Option<&str> {
        self.0.route.as_deref()
    }

    /// The last round that it saw finish.
    #[must_use]
    pub fn last_round(&self) -> Option<Round> {
        self.0.finalized_round.map(Round)
    }

    /// How many clients took part in that round.
    #[must_use]
    pub const fn last_participants(&self) -> Option<u32> {
        self.0.finalized_participants
    }

    /// How long ago that was, in whole seconds.
    #[must_use]
    pub fn last_round_age(&self) -> Option<Duration> {
        self.0.finalized_age_s.map(Duration::from_secs)
    }
}

fn warnings(matters: &[Diagnostic]) -> Vec<Warning> {
    matters.iter().map(|matter| Warning::new(&matter.name, matter)).collect()
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
