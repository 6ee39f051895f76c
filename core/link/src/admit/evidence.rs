//! Whether a peer has shown what it runs on, where this node asks for it: what is judged when, and what is remembered.
//!
//! [`examine`] looks at what costs little: is there evidence, and has its boot key signed this very connection? The
//! [`Question`] that is left takes a [`Gate`] about a millisecond; a [`VerificationQueue`] has those wait for it who matter least.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zipnet_core::attestation::{Clearance, Clock, Evidence, Gate, Prover, Rejection, report_data};
use zipnet_core::checks::{Check, Checks};
use zipnet_core::id::{PeerId, Role, UniqueId};

use super::ConnectionId;
use crate::limits::Standing;

/// So many verdicts are remembered for whoever comes back.
pub const REMEMBERED_MAX: usize = 4_096;

/// Of whom evidence is wanted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Asks {
    /// Of servers.
    pub servers: bool,
    /// Of clients and readers.
    pub clients: bool,
}

impl Asks {
    /// Whether it is wanted of this role. The aggregator is trusted with nothing that evidence could prove.
    #[must_use]
    pub const fn of(self, role: Role) -> bool {
        match role {
            Role::Server => self.servers,
            Role::Aggregator => false,
            Role::Client => self.clients,
        }
    }
}

/// What is wrong with evidence before its quote is looked at. The other reasons are the [`Gate`]'s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// There is none.
    Missing,
    /// It is too short or too long.
    Unreadable,
    /// The boot key has signed another connection, or none.
    OtherLink,
    /// The platform has not made a quote yet.
    Pending,
    /// Whoever judges it broke off.
    Unjudged,
}

impl Flaw {
    /// All of them.
    pub const ALL: [Self; 5] =
        [Self::Missing, Self::Unreadable, Self::OtherLink, Self::Pending, Self::Unjudged];

    /// The stable name, as metrics and `docs/reference/attestation.md` spell it.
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
                "wait; if the problem persists, run `zipnet-tdx doctor` on that node",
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

/// A quote, and for whom it has to speak.
#[derive(Clone, PartialEq, Eq)]
pub struct Question {
    quote: Arc<[u8]>,
    report_data: [u8; 64],
}

impl Question {
    /// Whether this quote speaks for the process that has these report data.
    #[must_use]
    pub const fn new(quote: Arc<[u8]>, report_data: [u8; 64]) -> Self {
        Self { quote, report_data }
    }

    /// What was shown.
    #[must_use]
    pub const fn quote(&self) -> &Arc<[u8]> {
        &self.quote
    }

    /// Names it in 32 bytes.
    fn digest(&self) -> [u8; 32] {
        *blake3::Hasher::new().update(&self.report_data).update(&self.quote).finalize().as_bytes()
    }

    /// Answers it. Takes about a millisecond.
    ///
    /// # Errors
    /// If the quote does not admit its process.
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

/// Evidence that a [`Gate`] has admitted, and what it said. Only [`Question::judge`] makes one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judged {
    question: Question,
    clearance: Clearance,
}

impl Judged {
    /// What was asked, to ask it again.
    #[must_use]
    pub const fn question(&self) -> &Question {
        &self.question
    }

    /// What was said.
    #[must_use]
    pub const fn clearance(&self) -> &Clearance {
        &self.clearance
    }

    /// Whether it holds at a time, in seconds since 1970.
    #[must_use]
    pub fn holds(&self, now: u64, checks: &impl Checks) -> bool {
        now < self.clearance.until || !checks.enforce(Check::VerdictsEnd)
    }
}

/// Looks at what was shown for a connection, as far as that costs little. Returns what is left to be judged, if this node
/// asks for evidence.
///
/// # Errors
/// What is wrong with it.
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

/// What a quote has to say of the process that it speaks for.
#[must_use]
pub fn process(instance: &UniqueId, peer: &PeerId, boot_key: &[u8; 32], checks: &impl Checks) -> [u8; 64] {
    if checks.enforce(Check::QuoteBound) {
        report_data(instance, peer, boot_key)
    } else {
        report_data(instance, &PeerId::default(), &[0; 32])
    }
}

/// Whose evidence is to be judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// This node's own: how others will see it.
    Own,
    /// That of a connection's other end.
    Peer(Standing, ConnectionId),
    /// That of somebody with whom this node shares pads, whoever it is linked with.
    Counterpart(PeerId),
}

impl Subject {
    /// How much the subject matters.
    const fn standing(self) -> Standing {
        match self {
            Self::Own => Standing::Member,
            Self::Peer(standing, _) => standing,
            Self::Counterpart(_) => Standing::Client,
        }
    }
}

/// Who waits for a verdict, and which ones are remembered. One is given at a time, so that a crowd of strangers takes at most
/// one processor from the rounds, and nothing from those who belong here.
#[derive(Clone, Debug, Default)]
pub struct VerificationQueue {
    /// Whoever matters most first.
    waiting: BTreeSet<(Standing, Subject)>,
    /// By the digest of the question.
    remembered: BTreeMap<[u8; 32], Clearance>,
}

/// The earlier name of [`VerificationQueue`].
pub type Docket = VerificationQueue;

impl VerificationQueue {
    /// Nobody waits.
    #[must_use]
    pub const fn new() -> Self {
        Self { waiting: BTreeSet::new(), remembered: BTreeMap::new() }
    }

    /// Has somebody wait. Harmless when repeated.
    pub fn enter(&mut self, subject: Subject) {
        self.waiting.insert((subject.standing(), subject));
    }

    /// Whose turn it is. It waits no more.
    pub fn call(&mut self) -> Option<Subject> {
        self.waiting.pop_first().map(|(_, subject)| subject)
    }

    /// Keeps a verdict for whoever comes back with the same quote.
    pub fn remember(&mut self, judged: &Judged) {
        if self.remembered.len() >= REMEMBERED_MAX {
            self.remembered.clear();
        }
        self.remembered.insert(judged.question.digest(), judged.clearance.clone());
        assert!(self.remembered.len() <= REMEMBERED_MAX, "verdicts pile up");
    }

    /// A verdict that was given before, if it still holds.
    #[must_use]
    pub fn recall(&self, question: &Question, now: u64, checks: &impl Checks) -> Option<Judged> {
        let clearance = self.remembered.get(&question.digest())?.clone();
        Some(Judged { question: question.clone(), clearance }).filter(|judged| judged.holds(now, checks))
    }

    /// Another gate judges from now on, and what the last one said is worth nothing.
    pub fn forget(&mut self, checks: &impl Checks) {
        if checks.enforce(Check::VerdictsEnd) {
            self.remembered.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::attestation::{BootKey, EVIDENCE_BYTES_MAX, Edition};
    use zipnet_core::checks::Strict;

    use super::*;
    use crate::sample::{A, B, EXPORTER, clearance};

    const INSTANCE: UniqueId = UniqueId([3; 32]);
    const GATED: Asks = Asks { servers: true, clients: false };
    const NOW: u64 = 1_700_000_000;

    /// A server says hello to this node.
    const LINK: Prover<'_> = Prover { exporter: &EXPORTER, role: Role::Server, peer: &B, verifier: &A };

    /// Takes what a platform has signed, which here is a word in front of the report data.
    #[derive(Debug)]
    struct Sealed;

    const SEAL: &[u8] = b"signed by a platform: ";

    impl Gate for Sealed {
        fn judge(&self, quote: &[u8], report_data: &[u8; 64], _: Clock) -> Result<Clearance, Rejection> {
            let said = quote.strip_prefix(SEAL).expect("nobody forges quotes here");
            if said == report_data { Ok(clearance()) } else { Err(Flaw::Unjudged.into()) }
        }

        fn edition(&self) -> Edition {
            Edition::default()
        }
    }

    /// Some rules are not enforced.
    #[derive(Clone, Debug)]
    struct Weak(&'static [Check]);

    impl Checks for Weak {
        fn enforce(&self, check: Check) -> bool {
            !self.0.contains(&check)
        }
    }

    /// A process in a trust domain: its boot key, and the quote that its platform has made.
    fn guest(peer: &PeerId, checks: &impl Checks) -> (BootKey, Vec<u8>) {
        let boot = BootKey::from_seed(&[peer.0[0]; 32]);
        let data = process(&INSTANCE, peer, &boot.public(), checks);
        (boot, [SEAL, &data].concat())
    }

    /// Whether this node links with whoever shows this on [`LINK`].
    fn admits(shown: Option<Evidence>, checks: &impl Checks) -> bool {
        let shown = shown.map(|evidence| evidence.encode());
        match examine(shown.as_deref(), GATED, &LINK, &INSTANCE, checks) {
            Ok(None) => true,
            Ok(Some(question)) => question.judge(&Sealed, Clock { now: NOW, floor: 0 }).is_ok(),
            Err(_) => false,
        }
    }

    /// An attack: what the attacker shows, who holds the secret of peer B and stands at the other end of the connection; and the
    /// rules that keep him out, which have to be missing all at once.
    type Attack = (&'static str, fn(&Weak) -> Option<Evidence>, &'static [Check]);

    const ATTACKS: &[Attack] = &[
        ("nothing is shown", |_| None, &[Check::EvidenceShown]),
        (
            "relay: a guest is asked on another connection, and its answer is passed on",
            |checks| {
                let (boot, quote) = guest(&B, checks);
                Some(boot.evidence(&Prover { exporter: &[8; 32], ..LINK }, &quote))
            },
            &[Check::LinkSigned],
        ),
        (
            "diversion: what a guest shows to somebody else is shown here",
            |checks| {
                let (boot, quote) = guest(&B, checks);
                Some(boot.evidence(&Prover { verifier: &PeerId([9; 32]), ..LINK }, &quote))
            },
            &[Check::LinkSigned],
        ),
        (
            "a client's evidence is shown as that of a server",
            |checks| {
                let (boot, quote) = guest(&B, checks);
                Some(boot.evidence(&Prover { role: Role::Client, ..LINK }, &quote))
            },
            &[Check::LinkSigned],
        ),
        (
            "replay: what was shown on an earlier connection is shown again",
            |checks| {
                let (boot, quote) = guest(&B, checks);
                Some(boot.evidence(&Prover { exporter: &[6; 32], ..LINK }, &quote))
            },
            &[Check::LinkSigned],
        ),
        (
            "reflection: this node is shown its own evidence",
            |checks| {
                let (boot, quote) = guest(&A, checks);
                Some(boot.evidence(&Prover { peer: &A, verifier: &B, ..LINK }, &quote))
            },
            &[Check::LinkSigned, Check::QuoteBound],
        ),
        (
            "a key outside: the node's secret was stolen, and its quote is shown by another process",
            |checks| {
                let (_, quote) = guest(&B, checks);
                Some(BootKey::from_seed(&[7; 32]).evidence(&LINK, &quote))
            },
            &[Check::QuoteBound],
        ),
        (
            "a stolen committee secret, and the quote of another node that runs the right image",
            |checks| {
                let (_, quote) = guest(&PeerId([9; 32]), checks);
                Some(BootKey::from_seed(&[7; 32]).evidence(&LINK, &quote))
            },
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
    fn whoever_shows_what_is_his_is_admitted_on_any_connection() {
        let (boot, quote) = guest(&B, &Strict);
        assert!(admits(Some(boot.evidence(&LINK, &quote)), &Strict));
        let other = Prover { exporter: &[9; 32], role: Role::Client, ..LINK };
        let shown = boot.evidence(&other, &quote).encode();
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
    fn what_is_no_evidence_is_refused_by_name() {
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
    fn strangers_wait_for_members_and_nobody_waits_twice() {
        let mut queue = VerificationQueue::new();
        let stranger = |id| Subject::Peer(Standing::Stranger, ConnectionId(id));
        let member = Subject::Peer(Standing::Member, ConnectionId(900));
        for id in 0..200 {
            queue.enter(stranger(id));
            queue.enter(stranger(id));
        }
        queue.enter(member);
        queue.enter(Subject::Own);
        assert_eq!([queue.call(), queue.call()], [Some(Subject::Own), Some(member)]);
        assert_eq!(core::iter::from_fn(|| queue.call()).count(), 200);
    }

    #[test]
    fn every_flaw_has_a_row_on_the_page() {
        let page = include_str!("../../../../docs/reference/attestation.md");
        for flaw in Flaw::ALL {
            assert!(page.contains(&format!("| `{}` |", flaw.name())), "{}", flaw.name());
        }
    }
}
