//! What must hold wherever nodes run, judged by what they tell while it goes on.
//!
//! One set for simulations, for runs on real processes and for whoever reads journals. A property sees what nodes tell,
//! in the order in which each told it, and what is done to them; it never knows which defect is built in. It judges by
//! facts wherever these suffice, so that it means the same everywhere. What no fact tells (the vectors that keyrings mix,
//! whole records, in which envelope a message is) is shown where somebody can show it. A property that has seen nothing to
//! judge by says so: that is not the same as holding.
//!
//! **What is missing proves nothing.** Where facts of a process are missing (whoever reads was too slow, or begins late, or
//! the process was killed before its last lines were written), whoever shows the others shows [`Fact::LinesLost`] in their
//! place, and nobody is accused by the gap. Facts of level trace may be left out without a word, as long as all of a kind
//! are.
//!
//! A [`Watch`] holds them all. One file each:
//!
//! | name | file | judged by |
//! | --- | --- | --- |
//! | `complete-roster` | [`complete_roster`] | facts |
//! | `participant-floor` | [`participant_floor`] | facts |
//! | `round-numbers` | [`round_numbers`] | facts |
//! | `keystream-once` | [`keystream_once`] | facts; more by what is mixed |
//! | `chain` | [`chain_of_records`] | facts |
//! | `agreement` | [`agreement`] | facts |
//! | `validity` | [`validity`] | what is mixed, and whole records |
//! | `durability` | [`durability`] | facts, also those of level trace |
//! | `one-leader` | [`one_leader`] | facts; more by those of level trace |
//! | `anonymity` | [`anonymity`] | what is mixed, facts, and the steps of clients |
//! | `receipts` | [`receipts`] | facts; more by what is mixed and signed, and whole records |
//! | `disclaimers` | [`disclaimers`] | facts |
//! | `fresh-keys` | [`fresh_keys`] | the keys that are drawn |
//! | `slots` | [`slots`] | what is mixed, the lots that are drawn, and whole records |
//! | `votes` | [`votes`] | facts |
//! | `manners` | [`manners`] | facts |
//! | `admitted-images` | [`admitted_images`] | facts, and which images nodes run and admit |
//! | `blame` | [`blame`] | facts, and all that happens to nodes |
//! | `participation` | [`participation`] | facts, and all that happens to nodes |
//! | `calm` | [`calm`] | facts, and all that happens to nodes |
//! | `consent` | [`consent`] | facts, what is mixed, and what clients insist on |
//! | `gauges` | [`gauges`] | metrics, and what servers hold |
//! | `model` | [`model`] | each step of a machine, and what disks hold |
//! | `pace` | [`pace`] | facts, and all that happens to nodes |
//! | `links` | [`links`] | facts, each step of a machine, and all that happens to nodes |
//! | `reading` | [`reading`] | what readers deliver and save, and the operators' statements |
//! | `no-mixed-groups` | [`no_mixed_groups`] | facts, and who was started in which group |
//! | `never-unblinded` | [`never_unblinded`] | facts |
//!
//! The last two are on where somebody names them.
#![forbid(unsafe_code)]

pub mod admitted_images;
pub mod agreement;
pub mod anonymity;
pub mod blame;
pub mod calm;
pub mod chain_of_records;
pub mod complete_roster;
pub mod consent;
pub mod disclaimers;
pub mod durability;
mod faults;
pub mod fresh_keys;
pub mod gauges;
pub mod history;
pub mod keystream_once;
pub mod links;
pub mod manners;
pub mod model;
pub mod never_unblinded;
pub mod no_mixed_groups;
pub mod one_leader;
pub mod pace;
pub mod participant_floor;
pub mod participation;
pub mod reading;
pub mod receipts;
mod recent;
pub mod remembered;
pub mod round_numbers;
pub mod slots;
pub mod validity;
pub mod votes;

#[cfg(test)]
mod sample;
#[cfg(test)]
mod tests;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::Mixed;
use zipnet_core::client;
use zipnet_core::crypto::key::PublicKey;
use zipnet_core::layout::coded::Entry;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{self, Done, RequestId};
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::step::{self, Step};
use zipnet_core::types::id::{Digest, GroupId, PeerId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::broadcast::Contents;
use zipnet_core::wire::message::Record;
use zipnet_facts::Fact;

/// A node as a property knows it. A restart keeps it, a fresh identity does not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// Its place among the nodes that are watched.
    pub node: usize,
    /// As scenarios or operators call it.
    pub name: String,
    /// Who it is.
    pub peer: PeerId,
    /// What it is.
    pub role: Role,
    /// Whether it deviates on purpose: what it says about itself proves nothing.
    pub liar: bool,
}

/// Something that a property sees.
#[derive(Clone, Copy, Debug)]
pub enum Seen<'a> {
    /// A node tells something. All that a real process or a journal gives.
    Fact(&'a Fact),
    /// A node's keyring has made a vector.
    Mixed(&'a Mixed<'a>),
    /// A node's keyring has made a bundle for the round key that it drew, and this is the public half.
    Drawn(&'a PublicKey),
    /// A server's keyring has signed the record with this digest.
    Signed(&'a Digest),
    /// A client has sealed this request of its publisher. No fact tells whether a message is in an envelope.
    Sealed {
        /// Which.
        request: RequestId,
        /// Digest of the header under which.
        header: Digest,
    },
    /// Somebody who has all of this client but its memory has sealed under the same header, right after it.
    PadsGuessed(&'a Mixed<'a>),
    /// And has drawn a slot for that, or a lot in this [`slots::section`].
    SlotGuessed {
        /// Digest of the header.
        header: Digest,
        /// Which.
        slot: u32,
    },
    /// What the operator of a client that has just begun asks of it.
    Insists {
        /// The servers that must be in every roster.
        pins: &'a BTreeSet<PeerId>,
        /// Messages go into rounds whose number is a multiple of this.
        cadence: u32,
    },
    /// The descriptor of a process that has just begun.
    Described {
        /// Its statements.
        operators: &'a Operators,
        /// The servers that the node's own settings pin.
        pins: &'a BTreeSet<PeerId>,
    },
    /// A reader's application has got or done something.
    Read(&'a reading::Read<'a>),
    /// An operator has signed this statement.
    Declared(&'a Statement),
    /// What the operator of a server that has just begun asks of it as a leader.
    Paces {
        /// From one opening to the next.
        period: Duration,
        /// From an opening until the round is given up.
        deadline: Duration,
    },
    /// A server's operator allows only these servers from now on.
    AllowsServers(&'a BTreeSet<PeerId>),
    /// The node's `ZIPNET_STRANGERS_MAX` has no room for all nodes of the scenario.
    Cramped,
    /// A process that has just begun lets peers without attestation evidence read.
    ExemptsReaders,
    /// The publisher's deadline for this message has passed.
    Expires(RequestId),
    /// Something was done with the node's machine.
    Step(Step<'a>),
    /// A server gives its vote, or follows a leader.
    Acknowledges {
        /// In this term.
        term: u64,
        /// It has the log up to this entry.
        index: Option<u64>,
    },
    /// A server sends its signature of a record.
    Vouches {
        /// The digest.
        record: Digest,
    },
    /// What is on a server's disk at this moment.
    Stored(&'a model::Stored),
    /// A server has opened a log with the store id that it has as one of its founders.
    Founds {
        /// Its list of former voters says that this id is taken.
        is_recorded: bool,
    },
    /// A gauge of a server was read, and the server was asked at the same time.
    Gauge {
        /// Which.
        name: &'static str,
        /// Its value.
        shown: u64,
        /// What the server said.
        held: u64,
    },
    /// The leader's operator asks it to hand over to another server.
    HandsOver,
    /// The node has answered an operator's query with this, which cannot be right.
    Misreports(&'static str),
    /// The node's monotonic clock changes its speed.
    Drifts {
        /// It is right again.
        over: bool,
    },
    /// The round that a server is about to report as opened is a repeat.
    OpensRepeat(Round),
    /// A node has this record, and this is the whole of it.
    Record(&'a Record),
    /// A process that has just begun runs this image; `None` if it runs none, or none that evidence could prove.
    Runs {
        /// Its name.
        image: Option<&'a str>,
    },
    /// A node was given a release manifest that admits these images, the newest one of all that it was given.
    Admits {
        /// Their names.
        images: &'a BTreeSet<String>,
        /// Whether clients have to show evidence as well.
        clients: bool,
    },
    /// A process of the node begins. Shown by whoever starts the processes, and before anything that the process tells.
    Started(Start),
    /// From here on, the node deviates on purpose.
    Deviates,
    /// From here on, the node also says again what was said before, or what nobody has signed. In everything else it is honest.
    Repeats,
    /// The process ended by itself.
    Exited {
        /// Its exit code.
        code: u8,
    },
    /// The process or the whole machine was stopped from outside. Synced data survives.
    Killed,
    /// The node's disk was emptied or set back on purpose: what was on it is gone.
    DiskLost,
    /// The node has failed to read or write one of its small files.
    FileFailed,
    /// The node, its disk, its clock or what connects it is slowed down, stopped or changed, or is no longer. Shown by
    /// simulations only.
    Hindered {
        /// Nothing is the matter with the node itself from here on.
        over: bool,
    },
}

/// How a process begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Start {
    /// The group that its committee secret makes; servers only.
    pub group: Option<GroupId>,
    /// How long a round key of this process may be used, if that is known.
    pub key_age_max: Option<Duration>,
    /// For how many servers it seals at least, if that is set; clients only.
    pub server_floor: Option<usize>,
    /// It shows somebody the records of an instance, and has no part in rounds.
    pub reads: bool,
}

impl<'a> Seen<'a> {
    /// What is told, be it of the time before the process took part.
    #[must_use]
    pub fn fact(self) -> Option<&'a Fact> {
        match self {
            Self::Fact(Fact::ReadAgain { again }) => Some(again),
            Self::Fact(fact) => Some(fact),
            Self::Mixed(_)
            | Self::Drawn(_)
            | Self::Signed(_)
            | Self::Sealed { .. }
            | Self::PadsGuessed(_)
            | Self::SlotGuessed { .. }
            | Self::Insists { .. }
            | Self::Described { .. }
            | Self::Declared(_)
            | Self::Read(_)
            | Self::Gauge { .. }
            | Self::HandsOver
            | Self::Misreports(_)
            | Self::Drifts { .. }
            | Self::Paces { .. }
            | Self::AllowsServers(_)
            | Self::Cramped
            | Self::ExemptsReaders
            | Self::Expires(_)
            | Self::Step(_)
            | Self::Acknowledges { .. }
            | Self::Vouches { .. }
            | Self::Stored(_)
            | Self::Founds { .. }
            | Self::OpensRepeat(_)
            | Self::Record(_)
            | Self::Runs { .. }
            | Self::Admits { .. }
            | Self::Started(_)
            | Self::Deviates
            | Self::Repeats
            | Self::Exited { .. }
            | Self::Killed
            | Self::DiskLost
            | Self::FileFailed
            | Self::Hindered { .. } => None,
        }
    }

    /// What kind of observation it is: the name of a fact, or a word for what only a simulation shows.
    #[must_use]
    pub fn kind(self) -> &'static str {
        match self {
            Self::Mixed(_) | Self::PadsGuessed(_) | Self::SlotGuessed { .. } => "vector",
            Self::Drawn(_) => "round-key",
            Self::Sealed { .. } => "request",
            Self::Record(_) => "record",
            Self::Gauge { .. } => "gauge",
            _ => self.fact().map_or("step", Fact::name),
        }
    }

    /// Whether a process begins, as whoever starts it says or as it says itself.
    #[must_use]
    pub const fn begins(self) -> bool {
        matches!(self, Self::Started(_) | Self::Fact(Fact::Spawning { .. }))
    }

    /// Whether a property is shown this. Most observations are steps, which few properties need.
    fn is_for(self, property: &dyn Property) -> bool {
        !matches!(self, Self::Step(_) | Self::Acknowledges { .. }) || property.follows_steps()
    }

    /// The header and the entry of a coded envelope that a client's keyring has made.
    fn entry(self) -> Option<(Digest, Entry)> {
        let Self::Step(Step::Took { input: step::Input::Client(input), .. }) = self else { return None };
        match input {
            client::Input::Common(machine::Input::Done(Done::SealedCoded { envelope, entry })) => {
                Some((envelope.header, *entry))
            }
            _ => None,
        }
    }

    /// Whether something is missing in what the node tells.
    #[must_use]
    pub const fn is_gap(self) -> bool {
        matches!(self, Self::Fact(Fact::LinesLost { .. }))
    }
}

/// What is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the property.
    pub property: &'static str,
    /// What was seen, as a sentence fragment that fits behind "violated: ".
    pub detail: String,
    /// Tells the ways apart in which the property can break: its [rule](Property::rule), or the [kind](Seen::kind) of observation.
    pub rule: String,
}

/// A property of all runs.
pub trait Property: std::fmt::Debug + Send {
    /// As expectations and canaries spell it.
    fn name(&self) -> &'static str;

    /// The sentence that a report shows.
    fn sentence(&self) -> &'static str;

    /// Takes note of something.
    ///
    /// # Errors
    /// What is wrong, if this breaks the property.
    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), String>;

    /// Whether it is shown each step of a machine, and each acknowledgement.
    fn follows_steps(&self) -> bool {
        false
    }

    /// Why nothing can be said so far, if that is so.
    fn cannot_tell(&self) -> Option<&'static str>;

    /// How many cases it has checked so far: rounds, votes, partials, or what else it is about.
    fn cases(&self) -> u64;

    /// Which of its rules was broken last, if it tells them apart.
    fn rule(&self) -> Option<String> {
        None
    }

    /// Drops what it knows of the rounds before the previous call. Only an audit calls this, to bound its memory.
    fn forget(&mut self) {}

    /// How many finalized rounds had a crowd of each size, if it looks at that.
    fn crowds(&self) -> Option<&BTreeMap<u64, u64>> {
        None
    }
}

/// Names a payload.
fn hash(payload: &[u8]) -> Digest {
    Digest(*blake3::hash(payload).as_bytes())
}

/// The position of each message of a record, by the hash of its payload.
fn messages(params: &RoundParams, record: &Record) -> BTreeMap<Digest, u32> {
    let messages = Contents::of(params, record).unwrap_or_default().messages;
    messages.iter().map(|message| (hash(message.payload), message.position)).collect()
}

/// Every property that is always on, in the order in which they judge.
#[must_use]
pub fn all() -> Vec<Box<dyn Property>> {
    vec![
        Box::new(complete_roster::CompleteRoster::default()),
        Box::new(participant_floor::ParticipantFloor::default()),
        Box::new(round_numbers::RoundNumbers::default()),
        Box::new(keystream_once::KeystreamOnce::default()),
        Box::new(chain_of_records::ChainOfRecords::default()),
        Box::new(agreement::Agreement::default()),
        Box::new(validity::Validity::default()),
        Box::new(durability::Durability::default()),
        Box::new(one_leader::OneLeader::default()),
        Box::new(anonymity::Anonymity::default()),
        Box::new(receipts::Receipts::default()),
        Box::new(disclaimers::Disclaimers::default()),
        Box::new(fresh_keys::FreshKeys::default()),
        Box::new(slots::Slots::default()),
        Box::new(votes::Votes::default()),
        Box::new(manners::Manners::default()),
        Box::new(admitted_images::AdmittedImages::default()),
        Box::new(blame::Blame::default()),
        Box::new(participation::Participation::default()),
        Box::new(calm::Calm::default()),
        Box::new(consent::Consent::default()),
        Box::new(gauges::Gauges::default()),
        Box::new(model::Model::default()),
        Box::new(pace::Pace::default()),
        Box::new(links::Links::default()),
        Box::new(reading::Reading::default()),
    ]
}

/// Further properties, which are on where a scenario names them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Named {
    /// No record is made of contributions of two groups or logs.
    pub no_mixed_groups: bool,
    /// No vector of fewer participants is unblinded.
    pub never_unblinded_below: Option<u32>,
}

impl Named {
    /// These, in the order in which they judge.
    #[must_use]
    pub fn properties(self) -> Vec<Box<dyn Property>> {
        let mut properties: Vec<Box<dyn Property>> = Vec::new();
        if let Some(below) = self.never_unblinded_below {
            properties.push(Box::new(never_unblinded::NeverUnblinded::new(below)));
        }
        if self.no_mixed_groups {
            properties.push(Box::new(no_mixed_groups::NoMixedGroups::default()));
        }
        properties
    }
}

/// What a property says about itself, if there is one of this name.
#[must_use]
pub fn sentence(name: &str) -> Option<&'static str> {
    let every = Named { no_mixed_groups: true, never_unblinded_below: Some(0) };
    let mut properties = all().into_iter().chain(every.properties());
    properties.find(|property| property.name() == name).map(|property| property.sentence())
}

/// All properties together.
#[derive(Debug)]
pub struct Watch {
    properties: Vec<Box<dyn Property>>,
    /// Those that are not judged any more.
    waived: BTreeSet<&'static str>,
    named: Named,
}

impl Default for Watch {
    fn default() -> Self {
        Self::new(Named::default())
    }
}

impl Watch {
    /// The properties that are always on, and those that are named.
    #[must_use]
    pub fn new(named: Named) -> Self {
        let properties = all().into_iter().chain(named.properties()).collect();
        Self { properties, waived: BTreeSet::new(), named }
    }

    /// One of its properties, which has seen nothing yet.
    #[must_use]
    pub fn fresh(&self, name: &str) -> Option<Box<dyn Property>> {
        Self::new(self.named).properties.into_iter().find(|property| property.name() == name)
    }

    /// How many cases each property has checked, unless it was waived.
    #[must_use]
    pub fn cases(&self) -> BTreeMap<String, u64> {
        self.properties.iter().map(|property| (property.name().to_owned(), property.cases())).collect()
    }

    /// Shows something to every property.
    ///
    /// # Errors
    /// The first violation.
    pub fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), Violation> {
        for property in self.properties.iter_mut().filter(|property| seen.is_for(property.as_ref())) {
            if let Err(detail) = property.see(now, subject, seen) {
                let rule = property.rule().unwrap_or_else(|| seen.kind().to_owned());
                return Err(Violation { property: property.name(), detail, rule });
            }
        }
        Ok(())
    }

    /// From here on this property is not judged: the scenario does not want it, or somebody deviates in a way against which it
    /// is not promised.
    pub fn waive(&mut self, name: &str) {
        let waived = &mut self.waived;
        self.properties.retain(|property| {
            let stays = property.name() != name;
            if !stays {
                waived.insert(property.name());
            }
            stays
        });
    }

    /// Why nothing can be said about a property so far, if that is so.
    #[must_use]
    pub fn cannot_tell(&self, name: &str) -> Option<&'static str> {
        if self.waived.contains(name) {
            return Some("it is not checked in this run");
        }
        self.properties.iter().find(|property| property.name() == name)?.cannot_tell()
    }

    /// How many finalized rounds had a crowd of each size.
    #[must_use]
    pub fn crowds(&self) -> BTreeMap<u64, u64> {
        self.properties.iter().find_map(|property| property.crowds()).cloned().unwrap_or_default()
    }
}
