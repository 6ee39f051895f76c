//! The reasons to refuse a change, and the consent that overrides them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use zipnet_core::types::id::{Digest, PeerId};
use zipnet_facts::url::redacted;
use zipnet_facts::variable::{ALLOWED_CLIENTS, MANIFEST, MAX_ABSENT};
use zipnet_link::config::descriptor::ClientSettings;

use super::agreement::Change;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;
use crate::words::{mismatch_advice, names, short_ids};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Risk {
    // Of any change.
    /// What `zipnet descriptor` refuses too, in its words.
    #[error("{0}")]
    Descriptor(String),
    #[error("this changes the operators, on whom the members' anonymity depends:\n{0}")]
    Operators(Turnover),
    #[error("this weakens the instance: {key}: {old} -> {new}")]
    WeakerSetting { key: String, old: String, new: String },
    #[error(
        "this stops all rounds, because then {0}. Add another server first, or lower that floor with zipnet \
         deployment set --force and --min-operators or --min-servers"
    )]
    PlannedStall(String),
    #[error("this stops all rounds: the number of {}s would be {count}, and {floor} are needed. Add another one first", .kind.name())]
    TooFew { kind: Kind, count: usize, floor: usize },
    #[error("this stops all rounds: the floor is {floor}, but there are only {count} {}s", .kind.name())]
    FloorTooHigh { kind: Kind, count: usize, floor: usize },
    #[error(
        "this stops all rounds: {floor} members must count, and only {count} would. Accept new members, or name others to zipnet deployment count"
    )]
    TooFewCounted { count: usize, floor: usize },
    #[error(
        "this starts a new log, which the removed server, aggregator or archive cannot join. Finish that removal first"
    )]
    RemovalWithNewLog,
    #[error("this gives a vote to {0}, which no operator's statement names")]
    UnsignedServer(String),
    #[error("this stops all rounds: server {} is removed, but its operator's statement names it", .0.short())]
    RemovedButPinned(PeerId),
    #[error("{} have the same address, {address}", names(.nodes))]
    SharedAddress { nodes: Vec<String>, address: String },
    #[error("{server} is also named by the key {}, which is not yours", .key.short())]
    ForeignClaim { server: String, key: PeerId },
    #[error("this admits {0} again, which was removed")]
    RepeatedRequest(String),
    #[error(
        "this undoes {0}, a newer statement that names other servers. If that one was published, give it to \
         zipnet deployment apply first"
    )]
    UndoneStatement(String),
    #[error("{}", .risk.text(.name))]
    Node { name: String, risk: NodeRisk },

    // Of a description that was received or edited.
    #[error(transparent)]
    Unconfirmed(Change),
    #[error("only --fingerprint accepts other operators, and --force does not")]
    UnconfirmedOperators,
    #[error("the description has older settings than those that were applied here: {}", names(.0))]
    OlderSettings(Vec<String>),
    #[error("the description counts {0} changes of one entry, which is not plausible")]
    ImplausibleCount(u32),
    #[error("the description lacks {}, without an entry under `removed`, so it may be an outdated copy", names(.0))]
    UnrecordedRemoval(Vec<String>),
    #[error("the description admits {} again, which was removed", short_ids(.0))]
    Readmission(Vec<PeerId>),
    #[error("the description removes {0}, whose folder is here")]
    OwnNodeRemoved(String),
    #[error(
        "the description changes the address of {0}, whose folder is here. To move it yourself, use zipnet deployment move"
    )]
    OwnNodeMoved(String),
    #[error("the description {verb} {} clients at once, and there were {listed}. Messages hide only among honest \
         clients, so check them: {}", .peers.len(), short_ids(.peers))]
    ManyMembers { verb: &'static str, peers: Vec<PeerId>, listed: usize },
    #[error("both copies have changed the archives, and the other lacks {}", redacted(.0))]
    LostArchive(String),
    #[error("the description decides for all operators that anybody can go on reading the instance")]
    StaysPublic,
    #[error("a participant floor of 1 gives no anonymity")]
    NoAnonymity,

    // Of an installation.
    #[error("this folder is older than the one that was installed")]
    OlderFolder,
    #[error(
        "this copy of the folder lacks the change that was last installed. Apply its deployment.toml to the other \
         copy, and install that one"
    )]
    DivergedFolder,
    #[error("this folder was installed before, and installing it again would undo a later edit")]
    RepeatedFolder,
    #[error("this drops {0}")]
    DroppedSetting(String),
    #[error("this sets {0}, which weakens the node")]
    AddedSetting(String),
    #[error("this {verb} {variable} from {old} to {new}")]
    ChangedSetting { verb: &'static str, variable: String, old: String, new: String },
    #[error("this admits {} {} again, which this machine has dropped", .0.name(), short_ids(.1))]
    DroppedBefore(Kind, BTreeSet<PeerId>),
    #[error("this lowers the floor, because it makes {} pending again", short_ids(.0))]
    Uncounted(BTreeSet<PeerId>),
    #[error("this folder cannot be compared with the description beside it: {0}")]
    UnreadableDescription(String),
    #[error("the deployment.toml beside this folder has changed: run zipnet deployment apply first")]
    UnappliedDescription,
    #[error("{variable} still names {}, which the deployment has removed", short_ids(.peers))]
    StillListed { variable: &'static str, peers: BTreeSet<PeerId> },
}

/// A risk to a node whose folder is here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeRisk {
    WeakerSetting {
        variable: String,
        old: String,
        new: String,
    },
    /// Its own list has this risk.
    List(Box<Risk>),
    /// Its own descriptor, in this file, has this risk.
    Descriptor(String, Box<Risk>),
    NoManifest,
    NoClientList,
}

impl NodeRisk {
    fn text(&self, name: &str) -> String {
        match self {
            Self::WeakerSetting { variable, old, new } => {
                format!("this weakens {name}: {variable}: {old} -> {new}")
            }
            Self::List(risk) => format!("on {name}, {risk}"),
            Self::Descriptor(file, risk) => {
                format!("{name}/{file} differs from the deployment's descriptor, and {risk}")
            }
            Self::NoManifest => format!(
                "{name} cannot start: the descriptor requires attested servers, but it has no {MANIFEST}"
            ),
            Self::NoClientList => format!("{name} cannot start: {MAX_ABSENT} needs {ALLOWED_CLIENTS}"),
        }
    }
}

impl Risk {
    /// Whether it adds nothing to a known risk. A thousand clients may have the same one, and so may an installation.
    pub(crate) fn repeats(&self, known: &Self) -> bool {
        if let Some(setting) = self.setting() {
            return known.setting() == Some(setting);
        }
        match (self, known) {
            (Self::Node { risk, .. }, Self::Node { risk: other, .. }) => risk == other,
            (Self::Node { risk: NodeRisk::List(cause) | NodeRisk::Descriptor(_, cause), .. }, other)
            | (other, Self::Node { risk: NodeRisk::List(cause) | NodeRisk::Descriptor(_, cause), .. }) => {
                **cause == *other
            }
            _ => self == known,
        }
    }

    /// The key of a setting that gets weaker, with its old and new value.
    fn setting(&self) -> Option<(String, &str, &str)> {
        match self {
            Self::WeakerSetting { key, old, new } => Some((key.clone(), old, new)),
            Self::Node { risk: NodeRisk::WeakerSetting { variable, old, new }, .. }
            | Self::ChangedSetting { variable, old, new, .. } => {
                Some((ClientSettings::key(variable), old, new))
            }
            _ => None,
        }
    }

    /// Whether an operator's answer can accept it. A fingerprint must be compared instead.
    pub(crate) fn takes_an_answer(&self) -> bool {
        *self != Self::Unconfirmed(Change::Fingerprint)
    }

    /// Whether a machine finds only what the operator has agreed to in the change of its folder.
    pub(crate) fn is_agreed(&self, agreed: &[Self], [before, after]: [&Description; 2]) -> bool {
        match self {
            Self::DroppedBefore(_, peers) => {
                peers.is_subset(&BTreeSet::from_iter(after.readmitted_since(before)))
            }
            _ => agreed.iter().any(|known| self.repeats(known)),
        }
    }
}

/// The operators that leave and enter, with their servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Turnover {
    pub(crate) leaving: BTreeMap<PeerId, BTreeSet<PeerId>>,
    pub(crate) entering: BTreeMap<PeerId, BTreeSet<PeerId>>,
}

impl fmt::Display for Turnover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = Vec::new();
        for (verb, operators) in [("leaves", &self.leaving), ("enters", &self.entering)] {
            for (key, servers) in operators {
                lines.push(format!("  {verb}:   {key}"));
                lines.extend(servers.iter().map(|server| format!("    server: {server}")));
            }
        }
        f.write_str(&lines.join("\n"))
    }
}

/// What the operator has agreed to on the command line.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Consent {
    pub(crate) fingerprint: Option<Digest>,
    pub(crate) is_forced: bool,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("the description has a different fingerprint, so do not use it.\n{}", mismatch_advice(*.0))]
    OtherFingerprint(Digest),
    #[error("{}\nNothing was changed. If this is intended, pass --force.", lines(.0))]
    Risks(Vec<Risk>),
    #[error("{0}\nNothing was changed. Only a file can add such a server.")]
    Offer(Box<Risk>),
    /// The fingerprint is not shown, because it must come over another channel.
    #[error("{}\nNothing was changed. Confirm these keys with the other operators first.", lines(.0))]
    ReceivedOperators(Vec<Risk>),
    #[error("{}\nfingerprint: {fingerprint}\nNothing was changed. If this is intended, pass that value as --fingerprint.", lines(.risks))]
    Operators { risks: Vec<Risk>, fingerprint: Digest },
}

impl Consent {
    /// Returns the risks that are forced.
    pub(crate) fn decide(self, mut risks: Vec<Risk>, after: &Description) -> Result<Vec<Risk>, Refusal> {
        let fingerprint = after.descriptor.fingerprint();
        match self.fingerprint {
            Some(named) if named != fingerprint => return Err(Refusal::OtherFingerprint(fingerprint)),
            Some(_) => risks.retain(|risk| {
                !matches!(
                    risk,
                    Risk::Operators(_) | Risk::UnconfirmedOperators | Risk::Unconfirmed(Change::Fingerprint)
                )
            }),
            None => {}
        }
        if risks.contains(&Risk::UnconfirmedOperators) {
            Err(Refusal::ReceivedOperators(risks))
        } else if risks.is_empty() || self.is_forced {
            Ok(risks)
        } else if risks.iter().any(|risk| matches!(risk, Risk::Operators(_))) {
            Err(Refusal::Operators { risks, fingerprint })
        } else {
            Err(Refusal::Risks(risks))
        }
    }
}

/// No flag accepts an unsigned server from an offer, because a stolen server key could then add voters.
pub(crate) fn check_offer(risks: &[Risk]) -> Result<(), Refusal> {
    let unsigned = risks.iter().find(|risk| matches!(risk, Risk::UnsignedServer(_)));
    unsigned.map_or(Ok(()), |risk| Err(Refusal::Offer(Box::new(risk.clone()))))
}

/// Adds those risks that are not known yet.
pub(crate) fn collect(known: &mut Vec<Risk>, more: impl IntoIterator<Item = Risk>) {
    for risk in more {
        if !known.iter().any(|other| risk.repeats(other)) {
            known.push(risk);
        }
    }
}

pub(crate) fn lines(risks: &[Risk]) -> String {
    Vec::from_iter(risks.iter().map(ToString::to_string)).join("\n")
}
