//! The enumerations of the scenario format: signals, deviations, reasons, causes, properties, metrics and so on.
//!
//! `words!` keeps the doc comment of each value. `docs/internals/scenario-language.md` shows its first paragraph.

mod deviation;
mod diagnosis;
mod guard;
mod metric;
mod property;

pub use self::deviation::Deviation;
pub use self::diagnosis::{Cause, LogEvent, Reason};
pub use self::guard::{Guard, Leftover};
pub use self::metric::{Metric, Stat};
pub use self::property::Property;

/// An enumeration whose values have a name and a description.
pub trait Word: Copy + Eq + 'static {
    /// Every value with its name and description, in the order of the documentation.
    const ALL: &'static [(Self, &'static str, &'static str)];

    /// The name that scenario files use.
    fn name(self) -> &'static str {
        Self::ALL
            .iter()
            .find(|(word, _, _)| *word == self)
            .map(|(_, name, _)| *name)
            .expect("every word is in its list")
    }

    /// The word with this name.
    fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|(_, known, _)| *known == name).map(|(word, _, _)| *word)
    }
}

macro_rules! words {
    ($(#[doc = $doc:literal])+ $Name:ident { $( $(#[doc = $wdoc:literal])+ $Word:ident = $text:literal, )+ }) => {
        $(#[doc = $doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $Name { $( $(#[doc = $wdoc])+ $Word, )+ }

        impl Word for $Name {
            const ALL: &'static [(Self, &'static str, &'static str)] =
                &[$( (Self::$Word, $text, concat!($($wdoc, "\n"),+)), )+];
        }

        impl core::fmt::Display for $Name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}
use words;

words! {
    /// How messages are placed in the vector.
    Layout {
        /// Each message takes a random slot.
        Slots = "slots",
        /// Messages share the vector through an erasure code.
        Coded = "coded",
    }
}

words! {
    /// What carries a client's packets.
    Route {
        /// Datagrams, which clients prefer.
        Udp = "udp",
        /// A client's second choice.
        Tcp = "tcp",
    }
}

words! {
    /// The kind of random decision that a choice records. It determines the choice's subject.
    Concern {
        /// The whole run. The subject is `end`, `founder` or `operator`.
        Run = "run",
        /// A step that picks a node or cuts the power. The subject is its id.
        Step = "step",
        /// An injection of a fault. The subject is the fault's id.
        Fault = "fault",
        /// A round in which a client may publish. The subject is the workload's id and the client.
        Workload = "workload",
        /// A power failure. The subject is the node.
        Power = "power",
        /// A message. The subject is its sender, receiver and kind.
        Link = "link",
        /// A blocking operation. The subject is the node.
        Disk = "disk",
    }
}

words! {
    /// A value that a choice can set. Each has a default, which applies if the choice omits it.
    Aspect {
        /// 1 if the run continues after the procedure. By default it does not.
        Lingers = "lingers",
        /// The earliest time at which a fault is injected, in milliseconds of the run. By default it never is.
        At = "at_ms",
        /// The number of the node. The default is the first eligible node.
        Node = "node",
        /// The duration of a fault or of the operator's delay, the size of a clock jump, or the deadline of a message. The default is the minimum.
        For = "for_ms",
        /// How many more operations a disk completes before its power fails. By default it fails at once.
        Operations = "operations",
        /// The length of the message. By default the client sends cover traffic.
        Bytes = "bytes",
        /// The seed that decides which writes are kept, lost or torn. The default is 0.
        Remains = "remains",
        /// The quantile of the delay, in permille. The default is the median.
        Takes = "takes",
        /// How many times the message is lost. The default is 0.
        Lost = "lost",
        /// The quantile of the delay of a duplicate datagram, in permille. By default there is no duplicate.
        Again = "again",
        /// 1 if a datagram takes four times as long, so that later ones overtake it. By default it does not.
        Overtaken = "overtaken",
        /// The time after which a message is withdrawn. The default is the minimum.
        Withdrawn = "withdrawn_ms",
        /// The kind of a mild fault, counted from 1. By default there is none.
        Kind = "kind",
    }
}

words! {
    /// How a node is told to stop.
    Signal {
        /// The node announces its departure and shuts down gracefully.
        Term = "TERM",
        /// The process dies at once, but its writes are kept. On a TDX guest, this cuts the power instead.
        ///
        /// A simulated guest's unsynced writes have the fate `torn`.
        Kill = "KILL",
    }
}

words! {
    /// A change that an operator plans for a server.
    Plan {
        /// Stop the server, or the aggregator, temporarily.
        Stop = "stop",
        /// Give the server an empty disk.
        ReplaceDisk = "replace-disk",
        /// Remove the server permanently.
        ///
        /// If it is reachable, it announces its retirement. Otherwise, the other servers declare it dead.
        Remove = "remove",
        /// Add a server.
        Add = "add",
    }
}

words! {
    /// The predicted effect of a planned change on rounds.
    Foretold {
        /// Rounds continue.
        ///
        /// If the change removes a server, a client that pins that server does not take part, and neither does a client
        /// whose server floor is above the number of servers that remain.
        GoOn = "go-on",
        /// Rounds open, but each client's floor and pins decide whether it takes part.
        ///
        /// A server leaves the roster without having announced its retirement, because it is stopped, gets an empty
        /// disk, or is removed while it is unreachable. A client with neither a server floor nor pins does not take
        /// part.
        ClientsDecide = "clients-decide",
        /// Rounds pause, because too few servers remain or the aggregator stops.
        ///
        /// The minimum is the largest `ZIPNET_MIN_SERVERS` of the servers.
        Pause = "pause",
        /// Rounds stop, because no majority of the voters remains.
        ///
        /// This is the answer for the change "stop". For the other changes, the lack of a majority normally gives
        /// `refused` instead. A server that is not in a committee yet answers `stop` for every change.
        Stop = "stop",
        /// `zipnet plan` reports that the change is unsafe or impossible.
        ///
        /// This is only advice, and does not prevent the change.
        Refused = "refused",
    }
}

words! {
    /// What happens to the writes that were not yet synced when the power fails.
    DiskFate {
        /// Each unsynced write is kept, lost or partly written.
        ///
        /// In an archive's files, the unsynced bytes become zeros.
        Torn = "torn",
        /// Each file keeps its unsynced writes up to some point.
        ///
        /// In a database, the seed decides that point. An archive's file keeps the first half of its unsynced bytes.
        Prefix = "prefix",
        /// All unsynced writes are lost.
        LoseAll = "lose-all",
        /// All unsynced writes are kept.
        KeepAll = "keep-all",
    }
}

words! {
    /// How the web server of an archive answers.
    Hosting {
        /// It serves the archive's current files.
        Sound = "sound",
        /// It does not answer.
        Down = "down",
        /// It serves one request every two seconds, and answers the others with status 429.
        ///
        /// The limit applies to all readers together, and a refusal has `Retry-After`.
        Throttled = "throttled",
        /// It keeps serving the files as they were when this behavior was set.
        Stale = "stale",
        /// It serves only the first half of the records in each record file.
        Truncated = "truncated",
        /// It behaves like one of `altered`, `unsigned`, `missigned`, `gapped`, `corrupt` and `fileless`.
        ///
        /// The seed picks one for the whole run.
        Forged = "forged",
        /// It answers that no file exists.
        Empty = "empty",
        /// It changes every fifth record, so that its signatures no longer match.
        Altered = "altered",
        /// It removes a signature from every fifth record.
        Unsigned = "unsigned",
        /// It replaces one signature of every fifth record by an invalid one.
        ///
        /// A record with only one signature stays intact.
        Missigned = "missigned",
        /// It omits every fifth record.
        Gapped = "gapped",
        /// It flips a bit in the length field of every fifth record.
        Corrupt = "corrupt",
        /// It answers that every fifth record file does not exist.
        Fileless = "fileless",
    }
}

words! {
    /// What happens to the files of a reader that is down.
    Corruption {
        /// A bit flips in the length of an archive's recent record.
        ///
        /// That record is not the last of its file.
        Length = "length",
        /// An archive's recent record cannot be decoded.
        ///
        /// That record is not the last of its file. Its length field stays intact.
        Record = "record",
        /// A bit flips in the digest of a reader's saved position.
        PositionDigest = "position-digest",
        /// The round number of the saved position is lowered by twelve.
        ///
        /// The record digest stays, so it does not match the lowered round.
        PositionRound = "position-round",
        /// The saved position is replaced by an earlier one, as if from a backup.
        ///
        /// That is the position of twelve records earlier, or else the reader's first.
        OlderPosition = "older-position",
    }
}

words! {
    /// The condition of a machine's disk.
    Disk {
        /// The disk works.
        Sound = "sound",
        /// The disk is full: files cannot grow, be created or be replaced.
        Full = "full",
        /// Reads succeed, and writes fail.
        Failing = "failing",
        /// All reads and writes fail.
        Dead = "dead",
        /// The disk acknowledges the syncs of database files without performing them.
        ///
        /// A power failure while this condition lasts therefore treats every write to those files since the condition
        /// was set as unsynced.
        Forgetful = "forgetful",
    }
}

words! {
    /// How a page of a file is corrupted.
    Damage {
        /// One bit of the page flips.
        BitRot = "bit-rot",
        /// The page is overwritten with the contents of a random page of the same file.
        Misdirected = "misdirected",
    }
}

words! {
    /// The contents of a node's state folder when it starts.
    State {
        /// The folder has the state that the node left there.
        Keep = "keep",
        /// The folder is empty, as after `wipe`.
        Empty = "empty",
        /// The first such start migrates every node from state format 1. All nodes must be down.
        ///
        /// Each folder then holds only the addresses of known peers and, on a server, the data that the servers need to
        /// start a new log together. The old log is gone. Later starts with this value act like `keep`.
        Format1 = "format-1",
    }
}

words! {
    /// Whether a binary applies commands as its signature says.
    Apply {
        /// The binary applies log entries like every other binary of its version.
        Same = "same",
        /// It builds different records, as if its rules had changed without a new version.
        Drifted = "drifted",
    }
}

words! {
    /// The condition of a node's TDX platform, as its attestation evidence shows it.
    Platform {
        /// The platform works, and has the newest patch level from the guest's next start.
        ///
        /// That repairs a platform that `raise-bar` has made out of date.
        Sound = "sound",
        /// The quote service of the host does not answer.
        Silent = "silent",
        /// Guests start with debugging on, so the host can read their memory.
        Debug = "debug",
        /// There is no TDX platform, and the node presents no evidence.
        Absent = "absent",
        /// There is no TDX platform, and the node presents a copy of a guest's quote.
        Stolen = "stolen",
    }
}

words! {
    /// Which of its two sets of collateral Intel changes.
    Update {
        /// Intel announces a new patch level, which only causes warnings.
        ///
        /// The collateral in effect accepts the old level until a later `standard` update.
        Early = "early",
        /// Intel puts a new patch level into effect.
        ///
        /// If `early` updates are pending, the level of the oldest one takes effect, and no further level is added.
        Standard = "standard",
    }
}

words! {
    /// The outcome of a message.
    Outcome {
        /// The message is in a confirmed record.
        Landed = "landed",
        /// The message was sent and may have been read, but the client has no proof of what became of it.
        Unknown = "unknown",
        /// The message was not revealed, and is not sent again.
        ///
        /// The client has sent it in three rounds that provably left it unread, or the message was waiting in the queue
        /// when its deadline passed or the client stopped gracefully.
        Dropped = "dropped",
    }
}

words! {
    /// When a count starts.
    Since {
        /// A `check` counts from the start of its step, and an `until` from the step's last action.
        ///
        /// A `wait` is not such an action. An `eventually` counts from the start of its timeout.
        Step = "step",
        /// The count starts at the node's latest start.
        Start = "start",
        /// The count starts at the beginning of the run.
        Run = "run",
    }
}

words! {
    /// What nodes must agree on.
    Subject {
        /// Nodes must agree on the output of each finalized round.
        RoundOutput = "round-output",
    }
}
