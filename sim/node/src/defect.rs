//! Deliberate defects, which prove that the property checkers detect violations.
//!
//! Most defects disable one rule of the core or the node, on some nodes or on all. Others are defects of the simulator
//! itself, which the determinism check must detect. None can be built into a shipped node: the core consults its
//! [`Checks`], and this is the only implementation that ever disables a rule. The module `historic` imitates bugs that
//! openraft once had.

use core::fmt;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use zipnet_core::checks::{Check, Checks, Mixed};
use zipnet_core::crypto::key::{PublicKey, Signature};
use zipnet_core::layout::coded::{Code, Decoded, LotRange};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::wire::message::Header;
use zipnet_properties::remembered::Remembering;
use zipnet_properties::{Internal, Seen};
use zipnet_sim_world::chain::{NodeIndex, Tamper};
use zipnet_sim_world::decodings;
use zipnet_sim_world::loops::Loop;
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::util::lock;

mod busy;
mod historic;
mod leak;

use self::busy::LOOPS;
use self::historic::Historic;
use self::leak::LEAKS;
pub use self::leak::{Leak, Leaking};

/// The prefix of every defect's name in the binary.
const MARKER: &str = "zipnet-canary:";

/// Every rule, with the marker string that identifies a binary which can disable it.
const RULES: &[(Check, &str)] = &[
    (Check::CompleteRoster, "zipnet-canary:complete-roster"),
    (Check::CanonicalRecord, "zipnet-canary:canonical-record"),
    (Check::OneAggregate, "zipnet-canary:one-aggregate"),
    (Check::PartialOfRound, "zipnet-canary:partial-of-round"),
    (Check::ParticipantFloor, "zipnet-canary:participant-floor"),
    (Check::RoundRises, "zipnet-canary:round-rises"),
    (Check::FreshNonce, "zipnet-canary:fresh-nonce"),
    (Check::SealOnce, "zipnet-canary:seal-once"),
    (Check::FoldOnce, "zipnet-canary:fold-once"),
    (Check::ChainRecords, "zipnet-canary:chain-records"),
    (Check::VoteSynced, "zipnet-canary:vote-synced"),
    (Check::AppendSynced, "zipnet-canary:append-synced"),
    (Check::GroupProof, "zipnet-canary:group-proof"),
    (Check::UniqueIdentity, "zipnet-canary:unique-identity"),
    (Check::RetiredBarred, "zipnet-canary:retired-barred"),
    (Check::ClientFloor, "zipnet-canary:client-floor"),
    (Check::StateDigest, "zipnet-canary:state-digest"),
    (Check::LogYields, "zipnet-canary:log-yields"),
    (Check::FreshStore, "zipnet-canary:fresh-store"),
    (Check::AnnouncedRemoval, "zipnet-canary:announced-removal"),
    (Check::MajorityKept, "zipnet-canary:majority-kept"),
    (Check::ProbedDead, "zipnet-canary:probed-dead"),
    (Check::FewRefused, "zipnet-canary:few-refused"),
    (Check::Compatibility, "zipnet-canary:compatibility"),
    (Check::KnownLeader, "zipnet-canary:known-leader"),
    (Check::PadEnds, "zipnet-canary:pad-ends"),
    (Check::PromiseKept, "zipnet-canary:promise-kept"),
    (Check::RecordsApplied, "zipnet-canary:records-applied"),
    (Check::ServersBelieved, "zipnet-canary:servers-believed"),
    (Check::NamedJudges, "zipnet-canary:named-judges"),
    (Check::ServersHaveLogs, "zipnet-canary:servers-have-logs"),
    (Check::MajorityApproves, "zipnet-canary:majority-approves"),
    (Check::FoundTogether, "zipnet-canary:found-together"),
    (Check::SlotRead, "zipnet-canary:slot-read"),
    (Check::RosterSigned, "zipnet-canary:roster-signed"),
    (Check::GaugesFollow, "zipnet-canary:gauges-follow"),
    (Check::AllConfirm, "zipnet-canary:all-confirm"),
    (Check::DeadlineRestarts, "zipnet-canary:deadline-restarts"),
    (Check::CoverSent, "zipnet-canary:cover-sent"),
    (Check::SlotDrawn, "zipnet-canary:slot-drawn"),
    (Check::KeyDrawn, "zipnet-canary:key-drawn"),
    (Check::EvidenceShown, "zipnet-canary:evidence-shown"),
    (Check::LinkSigned, "zipnet-canary:link-signed"),
    (Check::QuoteBound, "zipnet-canary:quote-bound"),
    (Check::VerdictsEnd, "zipnet-canary:verdicts-end"),
    (Check::ClientsJudged, "zipnet-canary:clients-judged"),
    (Check::ServersJudged, "zipnet-canary:servers-judged"),
    (Check::EditionRises, "zipnet-canary:edition-rises"),
    (Check::TurnoutTold, "zipnet-canary:turnout-told"),
    (Check::LateForgiven, "zipnet-canary:late-forgiven"),
    (Check::KeysRenewed, "zipnet-canary:keys-renewed"),
    (Check::ProposalsJudged, "zipnet-canary:proposals-judged"),
    (Check::AggregatorNamed, "zipnet-canary:aggregator-named"),
    (Check::ClientParticipantFloor, "zipnet-canary:client-participant-floor"),
    (Check::Countersigned, "zipnet-canary:countersigned"),
    (Check::RepeatClients, "zipnet-canary:repeat-clients"),
    (Check::RepeatRoster, "zipnet-canary:repeat-roster"),
    (Check::RepeatContent, "zipnet-canary:repeat-content"),
    (Check::SeriesKept, "zipnet-canary:series-kept"),
    (Check::OutcomeHeld, "zipnet-canary:outcome-held"),
    (Check::NoSelection, "zipnet-canary:no-selection"),
    (Check::OnePath, "zipnet-canary:one-path"),
    (Check::DialsAgain, "zipnet-canary:dials-again"),
    (Check::PinsConfirm, "zipnet-canary:pins-confirm"),
    (Check::EndedLogsRefused, "zipnet-canary:ended-logs-refused"),
    (Check::LogsFinished, "zipnet-canary:logs-finished"),
    (Check::ArchivesRetried, "zipnet-canary:archives-retried"),
    (Check::GapsConfirmed, "zipnet-canary:gaps-confirmed"),
    (Check::ServersReloaded, "zipnet-canary:servers-reloaded"),
    (Check::FloorFollowsList, "zipnet-canary:floor-follows-list"),
    (Check::KeysOverlap, "zipnet-canary:keys-overlap"),
    (Check::ServerKeysOverlap, "zipnet-canary:server-keys-overlap"),
    (Check::MessagesDelayed, "zipnet-canary:messages-delayed"),
    (Check::MomentKept, "zipnet-canary:moment-kept"),
    (Check::PaceKept, "zipnet-canary:pace-kept"),
    (Check::ListedOnly, "zipnet-canary:listed-only"),
    (Check::ApprovalsDirect, "zipnet-canary:approvals-direct"),
    (Check::RefusalsNamed, "zipnet-canary:refusals-named"),
    (Check::HeldVerified, "zipnet-canary:held-verified"),
    (Check::MostRefuse, "zipnet-canary:most-refuse"),
    (Check::StatementsCompared, "zipnet-canary:statements-compared"),
    (Check::ServersAsked, "zipnet-canary:servers-asked"),
    (Check::NoiseCounted, "zipnet-canary:noise-counted"),
    (Check::ConfirmedPrevails, "zipnet-canary:confirmed-prevails"),
    (Check::BatchesAllowed, "zipnet-canary:batches-allowed"),
    (Check::TermsBounded, "zipnet-canary:terms-bounded"),
    (Check::LiveQueued, "zipnet-canary:live-queued"),
    (Check::ProvisionalResumed, "zipnet-canary:provisional-resumed"),
    (Check::OffersListed, "zipnet-canary:offers-listed"),
    (Check::OffersFromServers, "zipnet-canary:offers-from-servers"),
    (Check::RouteJudged, "zipnet-canary:route-judged"),
    (Check::EndedLeaderReplaced, "zipnet-canary:ended-leader-replaced"),
    (Check::DeclinesEndFold, "zipnet-canary:declines-end-fold"),
];

/// The engine reads the host's wall clock.
const WALL_CLOCK: &str = "zipnet-canary:wall-clock-read";
/// The engine iterates over a map whose order differs between processes.
const MAP_ORDER: &str = "zipnet-canary:map-iteration";

/// One-off deviations of the simulated world, placed in the middle of any run.
const TAMPERS: &[(Tamper, &str)] = &[
    (Tamper::FlipByte { delivery: 300 }, "zipnet-canary:flipped-byte"),
    (Tamper::SwapDeliveries { delivery: 300 }, "zipnet-canary:swapped-deliveries"),
    (Tamper::ExtraSync { sync: 50 }, "zipnet-canary:extra-sync"),
];

/// A deliberate defect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// A rule is not enforced.
    Without(Check),
    /// Clients leak whether they are sending a message.
    Leaks(Leak),
    /// A bug that openraft once had is imitated.
    Historic(Historic),
    /// The simulator reads the wall clock.
    WallClock,
    /// The simulator depends on the order of a hash map.
    MapOrder,
    /// The network or the disk deviates once.
    Tampered(Tamper),
    /// A node loops without waiting.
    Loops(Loop),
}

impl Defect {
    /// Every defect, with its marker.
    fn all() -> impl Iterator<Item = (Self, &'static str)> {
        let rules = RULES.iter().map(|(check, marker)| (Self::Without(*check), *marker));
        let historic = Historic::ALL.iter().map(|(rule, marker)| (Self::Historic(*rule), *marker));
        let leaks = LEAKS.iter().map(|(leak, marker)| (Self::Leaks(*leak), *marker));
        let others = [(Self::WallClock, WALL_CLOCK), (Self::MapOrder, MAP_ORDER)];
        let tampers = TAMPERS.iter().map(|(tamper, marker)| (Self::Tampered(*tamper), *marker));
        let loops = LOOPS.iter().map(|(kind, marker)| (Self::Loops(*kind), *marker));
        rules.chain(historic).chain(loops).chain(leaks).chain(others).chain(tampers)
    }

    /// The defect of this name, with its marker.
    pub fn named(name: &str) -> Option<(Self, &'static str)> {
        Self::all().find(|(_, marker)| marker.strip_prefix(MARKER) == Some(name))
    }

    /// The defect's name in a marker.
    pub fn name(marker: &str) -> &str {
        marker.strip_prefix(MARKER).unwrap_or(marker)
    }

    /// The names of all defects.
    pub fn names() -> impl Iterator<Item = &'static str> {
        markers().filter_map(|marker| marker.strip_prefix(MARKER))
    }
}

/// All marker strings. Their presence shows that a binary can inject defects.
pub fn markers() -> impl Iterator<Item = &'static str> {
    Defect::all().map(|(_, marker)| marker)
}

/// One node's disabled rules, the round key that it announces, and the probe on its keyring.
#[derive(Clone, Debug, Default)]
pub struct Defects {
    always: u128,
    at_will: Switch,
    announced: Announced,
    openings: Openings,
    probe: PropertyProbe,
}

/// An observer of the vectors that a keyring mixes and the keys that it generates.
#[derive(Clone, Default)]
pub struct PropertyProbe(Option<Arc<Look>>);

/// A callback for each vector and each key.
type Look = dyn Fn(Seen<'_>) + Send + Sync;

impl PropertyProbe {
    /// Calls this for each vector and each key.
    pub fn new(look: impl Fn(Seen<'_>) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(look)))
    }

    /// Passes an observation to the callback, if there is one.
    pub fn show(&self, seen: Seen<'_>) {
        if let Self(Some(look)) = self {
            look(seen);
        }
    }
}

impl fmt::Debug for PropertyProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PropertyProbe({})", self.0.is_some())
    }
}

/// Which round key a node announces: its own, or that of another node. Clones share state.
#[derive(Clone, Default)]
pub struct Announced(Arc<Mutex<Keys>>);

#[derive(Default)]
struct Keys {
    /// The node's most recently generated key.
    own: Option<PublicKey>,
    copied: Option<Announced>,
}

impl Announced {
    /// From the next round key on, announces the latest key of `other`, or the node's own if that is `None`.
    pub fn copy(&self, other: Option<Self>) {
        self.keys(|keys| keys.copied = other);
    }

    /// Records a generated round key, and returns the key to announce for it.
    fn instead_of(&self, own: PublicKey) -> PublicKey {
        let copied = self.keys(|keys| {
            keys.own = Some(own);
            keys.copied.clone()
        });
        copied.and_then(|other| other.keys(|keys| keys.own)).unwrap_or(own)
    }

    fn keys<T>(&self, act: impl FnOnce(&mut Keys) -> T) -> T {
        act(&mut lock(&self.0))
    }
}

impl fmt::Debug for Announced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Announced(copied: {})", self.keys(|keys| keys.copied.is_some()))
    }
}

/// How a Byzantine leader changes the headers that it proposes. Clones share state.
#[derive(Clone, Default)]
pub struct Openings(Arc<Mutex<Option<Box<Alter>>>>);

type Alter = dyn FnMut(&mut Header) + Send;

impl Openings {
    /// Applies this function to each header from now on, or none.
    pub fn set(&self, alter: Option<impl FnMut(&mut Header) + Send + 'static>) {
        *lock(&self.0) = alter.map(|alter| -> Box<Alter> { Box::new(alter) });
    }
}

impl fmt::Debug for Openings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Openings(altered: {})", lock(&self.0).is_some())
    }
}

/// The rules that a node disables temporarily, as a bit set. Clones share state.
#[derive(Clone, Default)]
pub struct Switch(pub Arc<AtomicU64>);

impl Switch {
    /// The bit of a rule. Only the first 64 rules can be switched.
    pub const fn bit(check: Check) -> u64 {
        1 << check as u32
    }
}

impl fmt::Debug for Switch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Switch({:b})", self.0.load(Ordering::SeqCst))
    }
}

impl Defects {
    /// Also disables this rule.
    #[must_use]
    pub fn without(self, check: Check) -> Self {
        Self { always: self.always | 1 << check as u32, ..self }
    }

    /// Also disables the rules that are set in this switch.
    #[must_use]
    pub fn with_switch(self, at_will: Switch) -> Self {
        Self { at_will, ..self }
    }

    /// Sets which round key the node announces.
    #[must_use]
    pub fn announcing(self, announced: Announced) -> Self {
        Self { announced, ..self }
    }

    /// Sets how the node alters the headers that it proposes.
    #[must_use]
    pub fn opening_with(self, openings: Openings) -> Self {
        Self { openings, ..self }
    }

    /// Attaches a probe to the node's keyring.
    #[must_use]
    pub fn watched_by(self, probe: PropertyProbe) -> Self {
        Self { probe, ..self }
    }
}

impl Checks for Defects {
    const OBSERVES: bool = true;

    fn mixed(&self, mixed: &Mixed<'_>) {
        self.probe.show(Seen::Internal(Internal::Mixed(mixed)));
    }

    fn signed(&self, record: &Digest) {
        self.probe.show(Seen::Internal(Internal::Signed(record)));
    }

    fn announced(&self, own: PublicKey) -> PublicKey {
        let announced = self.announced.instead_of(own);
        self.probe.show(Seen::Internal(Internal::Drawn(&own)));
        announced
    }

    fn opening(&self, header: &mut Header) {
        if let Some(alter) = lock(&self.openings.0).as_mut() {
            alter(header);
        }
    }

    fn verify(&self, peer: &PeerId, signed: &[u8], signature: &Signature) -> bool {
        Remembering.verify(peer, signed, signature)
    }

    fn decode(&self, code: &Code, header: &Digest, lots: LotRange, vector: &[u8]) -> Decoded {
        decodings::decode(code, header, lots, vector)
    }

    fn enforce(&self, check: Check) -> bool {
        (self.always | u128::from(self.at_will.0.load(Ordering::SeqCst))) & 1 << check as u32 == 0
    }
}

/// The defect of a run, and the nodes that have it.
#[derive(Clone, Debug, Default)]
pub struct Planted {
    /// The defect, if any.
    pub defect: Option<Defect>,
    /// The affected nodes, or `None` for all.
    pub nodes: Option<BTreeSet<NodeIndex>>,
}

impl Planted {
    /// The rules that this node disables.
    pub fn on(&self, node: NodeIndex) -> Defects {
        let Some(Defect::Without(check)) = self.at(node) else { return Defects::default() };
        Defects::default().without(check)
    }

    /// The tap of a node, with what the defect does to its messages.
    pub fn tap(&self, node: NodeIndex, tap: Arc<dyn Tap>) -> Arc<dyn Tap> {
        match self.at(node) {
            Some(Defect::Historic(rule)) => rule.before(tap),
            Some(Defect::Loops(kind)) => busy::before(kind, tap),
            _ => tap,
        }
    }

    fn at(&self, node: NodeIndex) -> Option<Defect> {
        self.defect.filter(|_| self.nodes.as_ref().is_none_or(|nodes| nodes.contains(&node)))
    }
}

#[cfg(test)]
mod keys;

#[cfg(test)]
mod tests {
    use zipnet_scenarios_values::words::{Guard, Word as _};

    use super::*;

    #[test]
    fn every_guard_of_a_scenario_is_a_defect() {
        for (guard, name, _) in Guard::ALL {
            assert_eq!(Defect::named(name).is_some(), *guard != Guard::FewLeftOut, "{name}");
        }
    }

    #[test]
    fn every_rule_is_a_guard_of_scenarios() {
        let historic = Historic::ALL.iter().map(|(_, marker)| marker);
        let loops = LOOPS.iter().map(|(_, marker)| marker);
        for marker in RULES.iter().map(|(_, marker)| marker).chain(historic).chain(loops) {
            assert!(Guard::ALL.iter().any(|(_, name, _)| *name == Defect::name(marker)), "{marker}");
        }
    }

    #[test]
    fn names_are_those_of_the_rules() {
        for (check, marker) in RULES {
            let mut kebab = String::new();
            for c in format!("{check:?}").chars() {
                if c.is_ascii_uppercase() && !kebab.is_empty() {
                    kebab.push('-');
                }
                kebab.push(c.to_ascii_lowercase());
            }
            assert_eq!(*marker, format!("{MARKER}{kebab}"));
        }
    }

    #[test]
    fn a_copied_key_is_the_one_that_the_other_node_drew_last() {
        let (node, other) = (Announced::default(), Announced::default());
        let [one, two, own] = [1, 2, 3].map(|byte| PublicKey([byte; 32]));
        node.copy(Some(other.clone()));
        assert_eq!(node.instead_of(own), own, "there is nothing to copy");
        for drawn in [one, two] {
            assert_eq!(other.instead_of(drawn), drawn);
            assert_eq!(node.instead_of(own), drawn);
        }
        node.copy(None);
        assert_eq!(node.instead_of(own), own);
    }

    #[test]
    fn one_rule_is_left_out_and_no_other() {
        let defects = Defects::default().without(Check::SealOnce);
        for (check, _) in RULES {
            assert_eq!(defects.enforce(*check), *check != Check::SealOnce);
            assert!(Defects::default().enforce(*check));
        }
    }
}
