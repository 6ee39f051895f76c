//! Verification of peers' attestation evidence, with a priority queue and a result cache.
//!
//! [`examine`] runs the cheap checks: evidence is present, and its boot key signed this connection. The remaining
//! [`Question`] takes a [`Gate`] about a millisecond, so a [`VerificationQueue`] orders those by priority.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::signatures::attestation::{
    Clearance, Clock, Evidence, Gate, Prover, Rejection, report_data,
};
use zipnet_core::types::id::{PeerId, Role, UniqueId};

use super::ConnectionId;
use crate::connection::limits::ConnectionClass;

/// The capacity of the cache of verified quotes, which serves reconnecting peers.
pub(crate) const REMEMBERED_MAX: usize = 4_096;

/// The roles that must present evidence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Asks {
    /// Servers.
    pub servers: bool,
    /// Clients and readers.
    pub clients: bool,
}

impl Asks {
    /// Whether this role must present evidence. The aggregator never does, because it is untrusted.
    #[must_use]
    pub const fn of(self, role: Role) -> bool {
        match role {
            Role::Server => self.servers,
            Role::Aggregator => false,
            Role::Client => self.clients,
        }
    }
}

/// A defect of evidence that does not depend on its quote's content. The [`Gate`] reports all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// The peer presented no evidence.
    Missing,
    /// It is too short or too long.
    Unreadable,
    /// The boot key has signed another connection, or none.
    OtherLink,
    /// The platform has not made a quote yet.
    Pending,
    /// The verifier crashed.
    Unjudged,
}

impl Flaw {
    /// All variants.
    pub const ALL: [Self; 5] =
        [Self::Missing, Self::Unreadable, Self::OtherLink, Self::Pending, Self::Unjudged];

    /// The stable name used in metrics and in `docs/reference/attestation.md`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Missing => "evidence-missing",
            Self::Unreadable => "evidence-unreadable",
            Self::OtherLink => "evidence-of-another-link",
            Self::Pending => "quote-pending",
            Self::Unjudged => "quote-unjudged",
        }
    }
}

impl From<Flaw> for Rejection {
    fn from(flaw: Flaw) -> Self {
        let (have, need, remedy) = match flaw {
            Flaw::Missing => (
                "no evidence",
                "a quote of the platform that it runs on",
                "run a released image with attestation",
            ),
            Flaw::Unreadable => (
                "malformed evidence",
                "a boot key, its signature and a quote",
                "run the same version of the node everywhere",
            ),
            Flaw::OtherLink => (
                "a signature over different data",
                "the boot key's signature over this connection",
                "the peer presents another node's evidence: find out who operates it",
            ),
            Flaw::Pending => (
                "a node whose platform has not produced a quote yet",
                "its quote",
                "wait; if the problem persists, read that node's log",
            ),
            Flaw::Unjudged => (
                "a quote on which the verifier crashed",
                "a quote that it can process",
                "generate a new quote, and report the old one as a bug",
            ),
        };
        Self { reason: flaw.name(), have: have.to_owned(), need: need.to_owned(), remedy }
    }
}

/// A quote to verify, with the report data that it must contain.
#[derive(Clone, PartialEq, Eq)]
pub struct Question {
    quote: Arc<[u8]>,
    report_data: [u8; 64],
}

impl Question {
    /// Pairs a quote with the expected report data.
    #[must_use]
    pub const fn new(quote: Arc<[u8]>, report_data: [u8; 64]) -> Self {
        Self { quote, report_data }
    }

    /// The presented quote.
    #[must_use]
    pub const fn quote(&self) -> &Arc<[u8]> {
        &self.quote
    }

    /// The cache key.
    fn digest(&self) -> [u8; 32] {
        *blake3::Hasher::new().update(&self.report_data).update(&self.quote).finalize().as_bytes()
    }

    /// Verifies the quote. Takes about a millisecond.
    ///
    /// # Errors
    /// If the gate rejects the quote.
    pub fn judge(self, gate: &dyn Gate, clock: Clock) -> Result<Judged, Rejection> {
        let clearance = gate.judge(&self.quote, &self.report_data, clock)?;
        Ok(Judged { question: self, clearance })
    }
}

impl core::fmt::Debug for Question {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Question(a quote of {} bytes)", self.quote.len())
    }
}

/// Evidence that a [`Gate`] has verified. Only [`Question::judge`] creates one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judged {
    question: Question,
    clearance: Clearance,
}

impl Judged {
    /// The input, for verifying it again.
    #[must_use]
    pub const fn question(&self) -> &Question {
        &self.question
    }

    /// The gate's result.
    #[must_use]
    pub(crate) const fn clearance(&self) -> &Clearance {
        &self.clearance
    }

    /// Whether the result is still valid at this Unix time.
    #[must_use]
    pub fn holds(&self, now: u64, checks: &impl Checks) -> bool {
        now < self.clearance.until || !checks.enforce(Check::VerdictsEnd)
    }
}

/// Runs the cheap checks on a connection's evidence. Returns the quote that remains to be verified, if evidence is
/// required.
///
/// # Errors
/// The first flaw found.
pub fn examine(
    shown: Option<&[u8]>,
    asks: Asks,
    connection: &Prover<'_>,
    instance: &UniqueId,
    checks: &impl Checks,
) -> Result<Option<Question>, Flaw> {
    if !asks.of(connection.role) {
        return Ok(None);
    }
    let Some(shown) = shown else {
        return if checks.enforce(Check::EvidenceShown) { Err(Flaw::Missing) } else { Ok(None) };
    };
    let evidence = Evidence::decode(shown).ok_or(Flaw::Unreadable)?;
    if !evidence.is_of(connection) && checks.enforce(Check::LinkSigned) {
        return Err(Flaw::OtherLink);
    }
    if evidence.quote.is_empty() {
        return Err(Flaw::Pending);
    }
    let process = process(instance, connection.peer, &evidence.boot_key, checks);
    Ok(Some(Question::new(evidence.quote.into(), process)))
}

/// The report data that binds a quote to a process.
#[must_use]
pub fn process(instance: &UniqueId, peer: &PeerId, boot_key: &[u8; 32], checks: &impl Checks) -> [u8; 64] {
    if checks.enforce(Check::QuoteBound) {
        report_data(instance, peer, boot_key)
    } else {
        report_data(instance, &PeerId::default(), &[0; 32])
    }
}

/// The owner of evidence that awaits verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// This node, to predict how its peers will treat it.
    Own,
    /// The peer of a connection.
    Peer(ConnectionClass, ConnectionId),
    /// A node that shares pads with this one, linked or not.
    Counterpart(PeerId),
}

impl Subject {
    /// The subject's priority.
    const fn standing(self) -> ConnectionClass {
        match self {
            Self::Own => ConnectionClass::Member,
            Self::Peer(standing, _) => standing,
            Self::Counterpart(_) => ConnectionClass::Client,
        }
    }
}

/// Pending verifications and cached results. One verification runs at a time, so a flood of unregistered peers takes at
/// most one core from the rounds and never overtakes members.
#[derive(Clone, Debug, Default)]
pub struct VerificationQueue {
    /// Highest priority first.
    waiting: BTreeSet<(ConnectionClass, Subject)>,
    /// By the digest of the question.
    remembered: BTreeMap<[u8; 32], Clearance>,
}

impl VerificationQueue {
    /// An empty queue.
    #[must_use]
    pub const fn new() -> Self {
        Self { waiting: BTreeSet::new(), remembered: BTreeMap::new() }
    }

    /// Queues a subject. Idempotent.
    pub fn enter(&mut self, subject: Subject) {
        self.waiting.insert((subject.standing(), subject));
    }

    /// Removes the subject with the highest priority.
    pub fn call(&mut self) -> Option<Subject> {
        self.waiting.pop_first().map(|(_, subject)| subject)
    }

    /// Caches a result for a peer that reconnects with the same quote.
    pub fn remember(&mut self, judged: &Judged) {
        if self.remembered.len() >= REMEMBERED_MAX {
            self.remembered.clear();
        }
        self.remembered.insert(judged.question.digest(), judged.clearance.clone());
        assert!(
            self.remembered.len() <= REMEMBERED_MAX,
            "the verdict cache has {} entries, above the limit of {REMEMBERED_MAX}",
            self.remembered.len()
        );
    }

    /// A cached result, if it is still valid.
    #[must_use]
    pub fn recall(&self, question: &Question, now: u64, checks: &impl Checks) -> Option<Judged> {
        let clearance = self.remembered.get(&question.digest())?.clone();
        Some(Judged { question: question.clone(), clearance }).filter(|judged| judged.holds(now, checks))
    }

    /// `awaited` has the subjects that wait for a result, whatever their priority.
    pub(crate) fn check_state(&self, awaited: &[Subject], is_verifying: bool) {
        assert!(
            is_verifying || self.waiting.is_empty(),
            "{} verifications are queued, but none is running",
            self.waiting.len()
        );
        let unranked = |subject| match subject {
            Subject::Peer(_, id) => Subject::Peer(ConnectionClass::Member, id),
            Subject::Own | Subject::Counterpart(_) => subject,
        };
        let queued = BTreeSet::from_iter(self.waiting.iter().map(|(_, subject)| unranked(*subject)));
        let unqueued = awaited.iter().filter(|subject| !queued.contains(&unranked(**subject))).count();
        assert!(
            unqueued <= usize::from(is_verifying),
            "{unqueued} awaited quotes are not queued for verification"
        );
    }

    /// Clears the cache after the gate was replaced.
    pub fn forget(&mut self, checks: &impl Checks) {
        if checks.enforce(Check::VerdictsEnd) {
            self.remembered.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Strict;
    use zipnet_core::signatures::attestation::{BootKey, EVIDENCE_BYTES_MAX, Edition};

    use super::*;
    use crate::sample::{A, B, EXPORTER, clearance};

    const INSTANCE: UniqueId = UniqueId([3; 32]);
    const GATED: Asks = Asks { servers: true, clients: false };
    const NOW: u64 = 1_700_000_000;

    /// A server's connection to this node.
    const LINK: Prover<'_> = Prover { exporter: &EXPORTER, role: Role::Server, peer: &B, verifier: &A };

    /// A gate whose valid quotes are [`SEAL`] followed by the report data.
    #[derive(Debug)]
    struct Sealed;

    const SEAL: &[u8] = b"signed by a platform: ";

    impl Gate for Sealed {
        fn judge(&self, quote: &[u8], report_data: &[u8; 64], _: Clock) -> Result<Clearance, Rejection> {
            let said = quote.strip_prefix(SEAL).expect("these tests forge no quotes");
            if said == report_data { Ok(clearance()) } else { Err(Flaw::Unjudged.into()) }
        }

        fn edition(&self) -> Edition {
            Edition::default()
        }
    }

    /// Disables the listed checks.
    #[derive(Clone, Debug)]
    struct Weak(&'static [Check]);

    impl Checks for Weak {
        fn enforce(&self, check: Check) -> bool {
            !self.0.contains(&check)
        }
    }

    /// The boot key and quote of a process in a trust domain.
    fn guest(peer: &PeerId, checks: &impl Checks) -> (BootKey, Vec<u8>) {
        let boot = BootKey::from_seed(&[peer.0[0]; 32]);
        let data = process(&INSTANCE, peer, &boot.public(), checks);
        (boot, [SEAL, &data].concat())
    }

    /// The evidence that a guest presents on `link`.
    fn genuine(peer: &PeerId, link: &Prover<'_>, checks: &impl Checks) -> Evidence {
        let (boot, quote) = guest(peer, checks);
        boot.evidence(link, &quote)
    }

    /// A guest's quote, presented on [`LINK`] with another boot key.
    fn stolen_quote(peer: &PeerId, checks: &impl Checks) -> Evidence {
        BootKey::from_seed(&[7; 32]).evidence(&LINK, &guest(peer, checks).1)
    }

    /// Whether this node admits a peer that presents this evidence on [`LINK`].
    fn admits(shown: Option<Evidence>, checks: &impl Checks) -> bool {
        let shown = shown.map(|evidence| evidence.encode());
        match examine(shown.as_deref(), GATED, &LINK, &INSTANCE, checks) {
            Ok(None) => true,
            Ok(Some(question)) => question.judge(&Sealed, Clock { now: NOW, floor: 0 }).is_ok(),
            Err(_) => false,
        }
    }

    /// A description, the evidence presented by an attacker who holds peer B's secret, and the checks that must all be
    /// disabled for the attack to succeed.
    type Attack = (&'static str, fn(&Weak) -> Option<Evidence>, &'static [Check]);

    const ATTACKS: &[Attack] = &[
        ("nothing is shown", |_| None, &[Check::EvidenceShown]),
        (
            "relay: a guest is asked on another connection, and its answer is passed on",
            |checks| Some(genuine(&B, &Prover { exporter: &[8; 32], ..LINK }, checks)),
            &[Check::LinkSigned],
        ),
        (
            "diversion: what a guest shows to another node is shown here",
            |checks| Some(genuine(&B, &Prover { verifier: &PeerId([9; 32]), ..LINK }, checks)),
            &[Check::LinkSigned],
        ),
        (
            "a client's evidence is shown as that of a server",
            |checks| Some(genuine(&B, &Prover { role: Role::Client, ..LINK }, checks)),
            &[Check::LinkSigned],
        ),
        (
            "replay: what was shown on an earlier connection is shown again",
            |checks| Some(genuine(&B, &Prover { exporter: &[6; 32], ..LINK }, checks)),
            &[Check::LinkSigned],
        ),
        (
            "reflection: this node is shown its own evidence",
            |checks| Some(genuine(&A, &Prover { peer: &A, verifier: &B, ..LINK }, checks)),
            &[Check::LinkSigned, Check::QuoteBound],
        ),
        (
            "a key outside: the node's secret was stolen, and its quote is shown by another process",
            |checks| Some(stolen_quote(&B, checks)),
            &[Check::QuoteBound],
        ),
        (
            "a stolen committee secret, and the quote of another node that runs the right image",
            |checks| Some(stolen_quote(&PeerId([9; 32]), checks)),
            &[Check::QuoteBound],
        ),
    ];

    #[test]
    fn each_attack_on_a_binder_wins_without_its_rules_and_loses_with_any_of_them() {
        for (attack, shown, rules) in ATTACKS {
            let weak = Weak(rules);
            assert!(admits(shown(&weak), &weak), "{attack}: it should win against {weak:?}");
            assert!(!admits(shown(&Weak(&[])), &Weak(&[])), "{attack}");
            for rule in *rules {
                let others = rules.iter().filter(|other| *other != rule).copied().collect::<Vec<_>>().leak();
                assert!(!admits(shown(&Weak(others)), &Weak(others)), "{attack}: {rule:?} alone is enough");
            }
        }
    }

    #[test]
    fn genuine_evidence_is_admitted_on_any_connection() {
        assert!(admits(Some(genuine(&B, &LINK, &Strict)), &Strict));
        let other = Prover { exporter: &[9; 32], role: Role::Client, ..LINK };
        let shown = genuine(&B, &other, &Strict).encode();
        let clients = Asks { clients: true, ..GATED };
        assert!(matches!(examine(Some(&shown), clients, &other, &INSTANCE, &Strict), Ok(Some(_))));
    }

    #[test]
    fn evidence_is_asked_of_those_only_who_need_it() {
        let of = |role, asks| examine(None, asks, &Prover { role, ..LINK }, &INSTANCE, &Strict);
        for role in [Role::Server, Role::Aggregator, Role::Client] {
            assert_eq!(of(role, Asks::default()), Ok(None), "{role:?}");
        }
        let all = Asks { servers: true, clients: true };
        assert_eq!(of(Role::Server, GATED), Err(Flaw::Missing));
        assert_eq!(of(Role::Client, GATED), Ok(None));
        assert_eq!(of(Role::Client, all), Err(Flaw::Missing));
        assert_eq!(of(Role::Aggregator, all), Ok(None));
    }

    #[test]
    fn malformed_evidence_is_refused_with_its_reason() {
        let examine = |shown: &[u8]| examine(Some(shown), GATED, &LINK, &INSTANCE, &Strict);
        assert_eq!(examine(&[1, 2, 3]), Err(Flaw::Unreadable));
        assert_eq!(examine(&[0; EVIDENCE_BYTES_MAX + 1]), Err(Flaw::Unreadable));
        assert_eq!(examine(&[0; EVIDENCE_BYTES_MAX]), Err(Flaw::OtherLink));
        let pending = BootKey::from_seed(&[7; 32]).evidence(&LINK, &[]).encode();
        assert_eq!(examine(&pending), Err(Flaw::Pending));
    }

    #[test]
    fn verdicts_are_remembered_until_they_end_or_another_gate_judges() {
        let (_, quote) = guest(&B, &Strict);
        let question = |byte| Question::new(quote.clone().into(), [byte; 64]);
        let judged = |byte| Judged { question: question(byte), clearance: clearance() };
        let until = clearance().until;
        let recall =
            |queue: &VerificationQueue, byte, now| queue.recall(&question(byte), now, &Strict).is_some();
        let mut queue = VerificationQueue::new();
        queue.remember(&judged(1));
        assert!(recall(&queue, 1, until - 1) && !recall(&queue, 1, until), "it ends");
        assert!(!recall(&queue, 2, NOW), "the same quote speaks for one process only");
        let careless = Weak(&[Check::VerdictsEnd]);
        let mut remembering = queue.clone();
        queue.forget(&Strict);
        assert!(!recall(&queue, 1, NOW), "its release may have been withdrawn");
        remembering.forget(&careless);
        assert!(
            remembering.recall(&question(1), until, &careless).is_some(),
            "the attack wins against this one"
        );
        for number in 0..=REMEMBERED_MAX {
            let mut data = [0; 64];
            data[..8].copy_from_slice(&(number as u64).to_be_bytes());
            queue.remember(&Judged {
                question: Question::new(quote.clone().into(), data),
                clearance: clearance(),
            });
        }
        assert!(queue.remembered.len() <= REMEMBERED_MAX);
    }

    #[test]
    fn members_are_verified_first_and_subjects_are_queued_once() {
        let mut queue = VerificationQueue::new();
        let unregistered = |id| Subject::Peer(ConnectionClass::Stranger, ConnectionId(id));
        let member = Subject::Peer(ConnectionClass::Member, ConnectionId(900));
        for id in 0..200 {
            queue.enter(unregistered(id));
            queue.enter(unregistered(id));
        }
        queue.enter(member);
        queue.enter(Subject::Own);
        assert_eq!([queue.call(), queue.call()], [Some(Subject::Own), Some(member)]);
        assert_eq!(core::iter::from_fn(|| queue.call()).count(), 200);
    }

    #[test]
    fn every_flaw_has_a_row_on_the_page() {
        let page = include_str!("../../../../../docs/reference/attestation.md");
        for flaw in Flaw::ALL {
            assert!(page.contains(&format!("| `{}` |", flaw.name())), "{}", flaw.name());
        }
    }
}
