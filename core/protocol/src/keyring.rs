//! Holds a node's keys, and performs every operation that its state machine needs them for.
//!
//! The role machines hold no keys. They emit a [`Job`], the driver passes it to the [`Keyring`], and the resulting
//! [`Done`] returns to the machine as an input. The keyring also enforces a server's promises, on which anonymity
//! depends: see [`Keyring::perform`] and section 10 of `docs/protocol.md`.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::marker::PhantomData;

use zeroize::Zeroizing;

use self::pairs::{Lookup, Pairs};
use crate::checks::{Check, Checks, Mixed, Mixture, Strict};
use crate::crypto::key::{Identity, NodeSecret, PublicKey, RoundSecret, Signature};
use crate::crypto::pad::{PadParty, PairKey, pair_key};
use crate::crypto::random::Random;
use crate::layout::fold::xor_into;
use crate::layout::params::RoundParams;
use crate::layout::partial::partial_body;
use crate::machine::{Done, Job};
use crate::signatures::attestation::BootKey;
use crate::signatures::countersign::{Countersignatures, Kind, Request, Topic};
use crate::signatures::delegation::Delegation;
use crate::signatures::signed::Signed;
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{Digest, Epoch, GroupId, LogId, PeerId, Role, Round, UniqueId};
use crate::wire::message::{
    Aggregate, Announcement, Approval, ClientBatch, ClientRefusal, Disclaimer, Floors, Header,
    HeaderSignature, Partial, RecordSignature, Testimony,
};
use crate::wire::registry::ClientRegistry;

mod pairs;
mod round_keys;
mod sealing;

/// The fewest clients that justify a thread of their own.
const SHARE_MIN: usize = 256;

/// A node's identity, round key and pair keys.
///
/// The round key is random and exists only in memory. [`Job::MakeBundle`] with `fresh_key` generates it from a
/// key-erasure generator, and wipes the previous key with its pair keys and its promise. [`Job::PrepareKey`] and
/// [`Job::ActivateKey`] replace the key in two steps.
///
/// The *promise* records the newest header that was signed for the round key, and whether a partial was started or a
/// disclaimer issued under it. It is kept outside the replicated state, so no log entry, snapshot or leader can roll it
/// back. A job that contradicts it is withheld.
#[derive(Debug)]
pub struct Keyring<C = Strict> {
    checks: C,
    identity: Identity,
    role: Role,
    instance: UniqueId,
    group: Option<GroupId>,
    floors: Option<Floors>,
    /// Present if the platform can attest this process. It signs every round key, and makes the countersignatures.
    boot: Option<BootKey>,
    round: Option<RoundKeys>,
    /// The key that [`Job::PrepareKey`] made. It has no promise, and only [`Job::Agree`] can use it.
    next: Option<RoundKeys>,
    keys: Random,
    slots: Random,
}

/// A round key, with its pair keys and its promise.
#[derive(Debug)]
struct RoundKeys {
    secret: RoundSecret,
    public: PublicKey,
    /// The first and last epoch of the bundles that announced this key.
    epochs: (Epoch, Epoch),
    pairs: Pairs,
    promise: Option<Promise>,
    /// In a coded instance: the digest of the newest first-round header under which a partial was started, and that
    /// partial's clients.
    first: Option<(Digest, Arc<[PadParty]>)>,
}

/// The newest header that was signed for a round key. Signing a later header replaces it.
#[derive(Debug)]
struct Promise {
    log: LogId,
    round: Round,
    header: Digest,
    /// The signed bitmap of refused clients. Signing the header again reuses it.
    refused: Bitmap,
    state: Given,
    /// With a boot key: the digests of the aggregate and of the partial made for it, until a record is countersigned.
    made: Option<Box<(Digest, Digest)>>,
}

/// What the server has issued under a signed header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Given {
    Nothing,
    /// Work on a partial has started.
    Partial,
    /// The server has declared that it made no partial and never will.
    Disclaimer,
}

impl Keyring {
    /// As [`Keyring::with_checks`], with every rule enforced.
    ///
    /// # Panics
    /// If a server has no floors, or another role has them. Every peer would reject its bundles.
    #[must_use]
    pub fn new(
        secret: &NodeSecret,
        role: Role,
        instance: UniqueId,
        group: Option<GroupId>,
        floors: Option<Floors>,
        entropy: [u8; 32],
    ) -> Self {
        Self::with_checks(Strict, secret, role, instance, group, floors, entropy)
    }
}

impl<C: Checks> Keyring<C> {
    /// Creates a node's keyring, without a round key.
    ///
    /// `group` identifies the committee: servers derive it from the committee secret, and other roles take it from each
    /// header. Only a server has `floors`. `entropy` must be secret, random and fresh for each process.
    ///
    /// # Panics
    /// If a server has no floors, or another role has them. Every peer would reject its bundles.
    #[must_use]
    pub fn with_checks(
        checks: C,
        secret: &NodeSecret,
        role: Role,
        instance: UniqueId,
        group: Option<GroupId>,
        floors: Option<Floors>,
        entropy: [u8; 32],
    ) -> Self {
        assert_eq!(
            floors.is_some(),
            role == Role::Server,
            "floors must be given to a server's keyring and to no other, but the role is {role}"
        );
        let random = Random::new(entropy);
        Self {
            checks,
            identity: Identity::from_secret(secret),
            role,
            instance,
            group,
            floors,
            boot: None,
            round: None,
            next: None,
            keys: random.fork("round keys"),
            slots: random.fork("slots"),
        }
    }

    /// Sets the boot key, which signs the round key in every later bundle.
    pub fn attest_by(&mut self, boot: BootKey) {
        self.boot = Some(boot);
    }

    /// The node's peer id.
    #[must_use]
    pub fn peer(&self) -> PeerId {
        self.identity.peer()
    }

    /// The current public round key, if there is one.
    #[must_use]
    pub fn round_key(&self) -> Option<PublicKey> {
        self.round.as_ref().map(|round| round.public)
    }

    /// Wipes both round keys, the pair keys and the promise. Jobs for any header that lists either are then withheld.
    pub fn forget_round_key(&mut self) {
        self.round = None;
        self.next = None;
    }

    /// Performs a job to completion on the calling thread.
    ///
    /// A malicious leader can influence the state from which the machine decides on jobs. The keyring therefore
    /// enforces these anonymity rules itself, and returns [`Done::Withheld`] for a job that breaks one:
    ///
    /// - Pads are made only with the round key that the header, or this node's bundle in the registry, lists.
    /// - While it holds one round key, it signs at most one header per round, in ascending order of rounds.
    /// - It makes at most one partial per header, only under the newest, and without the clients that it refused there.
    ///   The XOR of two partials over different clients could reveal one client's pad.
    /// - A partial covers at least the header's minimum number of participants.
    /// - It never issues both a partial and a disclaimer under one header.
    ///
    /// `entropy` must return 32 random bytes from the operating system. It is called once for each fresh round key, so
    /// that a memory dump does not predict future keys.
    #[must_use]
    pub fn perform(&mut self, job: &Job, entropy: impl FnOnce() -> [u8; 32]) -> Done {
        match self.begin(job, 1, entropy) {
            Begun::Done(done) => done,
            Begun::Shared(shares) => self.finish(job, shares.into_iter().map(Share::work).collect()),
        }
    }

    /// Performs a cheap job at once, or splits an expensive one into at most `threads` shares.
    ///
    /// Shares do not borrow the keyring, so they can run in parallel. The caller passes all their results to
    /// [`Keyring::finish`], in the same order. It must finish one expensive job before it begins another with the same
    /// [`Job::expensive_key`], or both may compute the same key agreements.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "`quick` matches every job")]
    pub fn begin(&mut self, job: &Job, threads: usize, entropy: impl FnOnce() -> [u8; 32]) -> Begun<C> {
        match job {
            Job::Agree { key_epoch, clients } => {
                let group = self.group.unwrap_or_default();
                let agreeing = self.shares(*key_epoch, group, None, clients, threads);
                agreeing.map_or(Begun::Done(Done::Agreed), Begun::Shared)
            }
            Job::MakePartial { key_epoch, header, clients, registry, .. } => {
                let digest = header.digest();
                let rules = [Check::ParticipantFloor, Check::PromiseKept];
                let is_enough = clients.len() >= index(header.min_participants)
                    || !rules.into_iter().all(|rule| self.checks.enforce(rule));
                let promised = is_enough
                    && self.respects_exclusions(header, registry, clients)
                    && self.repeats_exactly(header, clients)
                    && self.give(*key_epoch, header.log, header.round, digest, Given::Partial);
                let starts_series = promised && header.params.code().is_some() && header.repeat.is_none();
                if let Some(keys) = self.round.as_mut().filter(|_| starts_series) {
                    keys.first = Some((digest, Arc::clone(clients)));
                }
                let mixing = Some(((header.params, digest), registry));
                let listed = promised && self.is_listed(header);
                let shares = listed.then(|| self.shares(*key_epoch, header.group, mixing, clients, threads));
                let withheld = Done::Withheld { round: header.round, header: digest };
                shares.flatten().map_or(Begun::Done(withheld), Begun::Shared)
            }
            _ => Begun::Done(self.quick(job, entropy)),
        }
    }

    /// Combines the results of a job's shares. A partial is withheld if the round key or its promise has changed since
    /// [`Keyring::begin`].
    ///
    /// # Panics
    /// If the job is not one that [`Keyring::begin`] splits into shares.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "`begin` makes shares of no other job")]
    pub fn finish(&mut self, job: &Job, worked: Vec<Worked>) -> Done {
        match job {
            Job::Agree { key_epoch, .. } => {
                self.keep(worked);
                let is_next = self.next.as_ref().is_some_and(|next| next.announced_by(*key_epoch));
                if is_next { Done::NextKeyAgreed(*key_epoch) } else { Done::Agreed }
            }
            Job::MakePartial { key_epoch, header, aggregate, clients, .. } => {
                let digest = header.digest();
                let withheld = Done::Withheld { round: header.round, header: digest };
                let stands = self.has_given(*key_epoch, header.log, header.round, digest, Given::Partial);
                let Some(mixed) = self.keep(worked).filter(|_| stands) else { return withheld };
                let mut bodies = mixed.into_iter();
                let Some((mut body, mut pads)) = bodies.next() else { return withheld };
                for (more, further) in bodies {
                    xor_into(&mut body, &more);
                    pads.extend(further);
                }
                if C::OBSERVES {
                    self.check_state_of_pairs(clients);
                    let pads: Vec<_> = clients.iter().map(|client| client.peer).zip(pads).collect();
                    let (peer, what) = (self.peer(), Mixture::Partial { aggregate: *aggregate });
                    self.checks.mixed(&Mixed {
                        peer,
                        key: self.round_key(),
                        header,
                        digest,
                        what,
                        pads: &pads,
                        body: &body,
                    });
                }
                let mut partial = Partial {
                    log: header.log,
                    round: header.round,
                    header: digest,
                    aggregate: *aggregate,
                    server: self.peer(),
                    body,
                    signature: Signature::default(),
                };
                let made = partial.digest();
                partial.signature = self.identity.sign(&made);
                if self.boot.is_some()
                    && let Some(promise) = self.round.as_mut().and_then(|keys| keys.promise.as_mut())
                {
                    promise.made = Some(Box::new((*aggregate, made)));
                }
                Done::PartialMade(Box::new(partial))
            }
            _ => unreachable!("a job that is not split into shares was finished from shares"),
        }
    }

    /// Performs a job that is not split into shares.
    fn quick(&mut self, job: &Job, entropy: impl FnOnce() -> [u8; 32]) -> Done {
        let (server, signature) = (self.peer(), Signature::default());
        match *job {
            Job::Agree { .. } | Job::MakePartial { .. } => {
                unreachable!("a job that must be split into shares was run directly")
            }
            Job::MakeBundle { epoch, fresh_key } => {
                if fresh_key {
                    self.stir(entropy());
                }
                Done::BundleMade(self.make_bundle(epoch, fresh_key))
            }
            Job::PrepareKey { epoch } => {
                self.stir(entropy());
                Done::KeyPrepared(self.prepare_key(epoch))
            }
            Job::ActivateKey { epoch } => {
                self.activate_key(epoch);
                Done::KeyActivated
            }
            Job::SetFloor { participants } => {
                self.floors = self.floors.map(|floors| Floors { participants, ..floors });
                Done::FloorSet
            }
            Job::ForgetKey => {
                self.forget_round_key();
                Done::KeyForgotten
            }
            Job::SignHeader { key_epoch, log, round, header, ref refused } => {
                let Some(refused) = self.promise(key_epoch, log, round, header, refused) else {
                    return Done::Withheld { round, header };
                };
                let mut signed = HeaderSignature { log, round, header, server, refused, signature };
                signed.signature = self.identity.sign(&signed.signed_digest());
                Done::HeaderSigned(signed)
            }
            Job::SignRecord { log, round, record, messages } => {
                self.checks.signed(&record);
                let mut signed = RecordSignature { log, round, record, messages, server, signature };
                signed.signature = signed.checkpoint().sign(&self.identity);
                Done::RecordSigned(signed)
            }
            Job::Disclaim { key_epoch, log, round, header } => {
                if !self.give(key_epoch, log, round, header, Given::Disclaimer) {
                    return Done::Withheld { round, header };
                }
                let mut disclaimer = Disclaimer { log, round, header, server, signature };
                disclaimer.signature = self.identity.sign(&disclaimer.signed_digest());
                Done::Disclaimed(disclaimer)
            }
            Job::Countersign(ref request) => Done::Countersigned(self.countersign(request)),
            Job::Announce { log, epoch, counter, standing } => {
                let mut announcement = Announcement { log, server, epoch, counter, standing, signature };
                announcement.signature = self.identity.sign(&announcement.signed_digest());
                Done::Announced(announcement)
            }
            Job::Testify { log, server: dead, epoch } => {
                let mut testimony = Testimony { log, server: dead, epoch, witness: server, signature };
                testimony.signature = self.identity.sign(&testimony.signed_digest());
                Done::Testified(testimony)
            }
            Job::Approve { log, ref bundle } => {
                let mut approval = Approval { log, bundle: bundle.clone(), server, signature };
                approval.signature = self.identity.sign(&approval.signed_digest());
                Done::Approved(approval)
            }
            Job::Refuse { log, counter, client, epoch, refuse } => {
                let mut refusal = ClientRefusal { log, server, counter, client, epoch, refuse, signature };
                refusal.signature = self.identity.sign(&refusal.signed_digest());
                Done::RefusalSigned(refusal)
            }
            Job::SignAggregate { log, round, header, ref participants, ref body } => {
                let (participants, body) = (participants.clone(), body.clone());
                let mut aggregate = Aggregate { log, round, header, participants, body, signature };
                aggregate.signature = self.identity.sign(&aggregate.digest());
                Done::AggregateSigned(Box::new(aggregate))
            }
            Job::SignBatch { log, counter, ref register, ref expire } => {
                let (register, expire) = (register.clone(), expire.clone());
                let mut batch = ClientBatch { log, counter, register, expire, signature };
                batch.signature = self.identity.sign(&batch.signed_digest());
                Done::BatchSigned(Box::new(batch))
            }
            Job::Delegate { log, relay, first, last } => {
                let mut delegation = Delegation { log, aggregator: server, relay, first, last, signature };
                delegation.signature = self.identity.sign(&delegation.signed_digest());
                Done::Delegated(delegation)
            }
            Job::Seal { ref header, epoch, ref payload, cover } => self.seal(header, epoch, payload, cover),
            Job::SealCoded { ref header, epoch, ref payload, lot, cover } => {
                self.seal_coded(header, epoch, payload, lot, cover)
            }
        }
    }

    /// Countersigns only a value that this keyring produced under its newest promise. The host knows the identity key,
    /// so it can put other values into the log in this node's name.
    fn countersign(&mut self, request: &Request) -> Option<Countersignatures> {
        let (server, signature) = (self.peer(), Signature::default());
        let promise = self.round.as_mut()?.promise.as_mut()?;
        let Promise { log, round, header, .. } = *promise;
        let (kind, covered) = match request {
            Request::Header(named) if *named == header => {
                let refused = promise.refused.clone();
                let signed = HeaderSignature { log, round, header, server, refused, signature };
                (Kind::Header, signed.signed_digest())
            }
            Request::Disclaimer(named) if *named == header && promise.state == Given::Disclaimer => {
                (Kind::Disclaimer, Disclaimer { log, round, header, server, signature }.signed_digest())
            }
            Request::Record(record) if (record.log, record.round, record.header) == (log, round, header) => {
                let (_, partial) =
                    record.servers.iter().zip(&record.partials).find(|(of, _)| **of == server)?;
                promise.made.take_if(|made| **made == (record.aggregate, *partial))?;
                (Kind::Record, record.digest())
            }
            Request::Header(_) | Request::Disclaimer(_) | Request::Record(_) => return None,
        };
        let signatures = [(server, self.boot.as_ref()?.countersign(kind, &server, &covered))].into();
        Some(Countersignatures { topic: Topic { log, round, kind }, signatures })
    }

    /// Reseeds both generators with entropy from the operating system.
    fn stir(&mut self, entropy: [u8; 32]) {
        let entropy = Zeroizing::new(entropy);
        self.keys.stir(&entropy);
        self.slots.stir(&entropy);
    }

    /// Records a promise for this header, and returns the bitmap of refused clients to sign.
    ///
    /// The header must be of a later round in the same log as the previous promise, or be that promise's header and not
    /// disclaimed. Otherwise, or if the round key is not that of `epoch`, this returns `None`.
    fn promise(
        &mut self,
        epoch: Epoch,
        log: LogId,
        round: Round,
        header: Digest,
        refused: &Bitmap,
    ) -> Option<Bitmap> {
        let kept = self.checks.enforce(Check::PromiseKept);
        let keys = self.round.as_mut().filter(|keys| keys.announced_by(epoch))?;
        if let Some(newest) = keys.promise.as_ref().filter(|_| kept) {
            if (newest.log, newest.round, newest.header) == (log, round, header) {
                return (newest.state != Given::Disclaimer).then(|| newest.refused.clone());
            }
            if newest.log != log || newest.round >= round {
                return None;
            }
        }
        keys.promise =
            Some(Promise { log, round, header, refused: refused.clone(), state: Given::Nothing, made: None });
        Some(refused.clone())
    }

    /// Records that a partial or disclaimer is issued under the newest promise, and returns whether that is allowed.
    /// The header must be the promised one, with nothing issued under it yet. Only a disclaimer may be repeated.
    fn give(&mut self, epoch: Epoch, log: LogId, round: Round, header: Digest, given: Given) -> bool {
        if !self.checks.enforce(Check::PromiseKept) {
            return self.round.as_ref().is_some_and(|keys| keys.announced_by(epoch));
        }
        let Some(keys) = self.round.as_mut().filter(|keys| keys.announced_by(epoch)) else { return false };
        let Some(promise) = &mut keys.promise else { return false };
        if (promise.log, promise.round, promise.header) != (log, round, header) {
            return false;
        }
        let allowed = promise.state == Given::Nothing
            || (promise.state == Given::Disclaimer && given == Given::Disclaimer);
        if allowed {
            promise.state = given;
        }
        allowed
    }

    /// Whether a partial over these clients omits all that the newest header signature excluded.
    fn respects_exclusions(&self, header: &Header, registry: &ClientRegistry, clients: &[PadParty]) -> bool {
        let promise = self.round.as_ref().and_then(|keys| keys.promise.as_ref());
        let Some(Promise { refused, .. }) = promise.filter(|promise| promise.refused.count_ones() > 0) else {
            return true;
        };
        let is_admitted =
            |client: &PadParty| registry.index_of(&client.peer).is_some_and(|place| !refused.get(place));
        registry.set() == header.clients && clients.iter().all(is_admitted)
    }

    /// Whether a partial over these clients, if it is for a repeat, covers exactly those of this key's partial for the
    /// first round. Otherwise the aggregator could drop a client and see which message disappears.
    fn repeats_exactly(&self, header: &Header, clients: &[PadParty]) -> bool {
        let Some(repeat) = header.repeat.filter(|_| self.checks.enforce(Check::RepeatClients)) else {
            return true;
        };
        let first = self.round.as_ref().and_then(|keys| keys.first.as_ref());
        first.is_some_and(|(digest, own)| *digest == repeat.first && **own == *clients)
    }

    /// Whether the round key of `epoch` is still held, and its newest promise is for this header and in the state
    /// `given`.
    fn has_given(&self, epoch: Epoch, log: LogId, round: Round, header: Digest, given: Given) -> bool {
        let Some(keys) = self.round.as_ref().filter(|keys| keys.announced_by(epoch)) else { return false };
        let promised = |promise: &Promise| {
            (promise.log, promise.round, promise.header, promise.state) == (log, round, header, given)
        };
        keys.promise.as_ref().is_some_and(promised) || !self.checks.enforce(Check::PromiseKept)
    }

    /// Whether the header is of this node's group, and its roster lists this node with the current round key.
    fn is_listed(&self, header: &Header) -> bool {
        let (me, key) = (self.peer(), self.round_key());
        self.group.is_none_or(|group| group == header.group)
            && header.servers.iter().any(|server| server.peer == me && Some(server.round_key) == key)
    }

    /// Splits the work for these clients into at most `threads` shares. `None` without a round key of `epoch`. The next
    /// key serves only for agreements, without `mixing`.
    fn shares(
        &mut self,
        epoch: Epoch,
        group: GroupId,
        mixing: Option<((RoundParams, Digest), &ClientRegistry)>,
        clients: &[PadParty],
        threads: usize,
    ) -> Option<Vec<Share<C>>> {
        let me = self.peer();
        let next = self.next.as_mut().filter(|_| mixing.is_none());
        let round = self.round.iter_mut().chain(next).find(|keys| keys.announced_by(epoch))?;
        let (mixing, registry) = mixing.unzip();
        let own = end(&self.checks, PadParty { peer: me, round_key: round.public });
        let common =
            Arc::new(Common { secret: round.secret.clone(), public: round.public, own, group, mixing });

        let ends: Cow<'_, [PadParty]> = if self.checks.enforce(Check::PadEnds) {
            Cow::Borrowed(clients)
        } else {
            clients.iter().map(|client| end(&self.checks, *client)).collect()
        };
        let mut lookups = match registry {
            Some(registry) => round.pairs.known(group, &ends, threads, registry),
            None => round.pairs.unknown(group, &ends, threads),
        };
        if C::OBSERVES && mixing.is_some() && self.checks.enforce(Check::PadEnds) {
            round.pairs.check_state_of_lookup(&ends, &lookups);
        }

        // Without clients there is still one share, which yields the all-zero partial.
        if lookups.is_empty() {
            lookups.push(Lookup::default());
        }
        let share = |lookup| Share { checks: PhantomData, common: Arc::clone(&common), lookup };
        Some(lookups.into_iter().map(share).collect())
    }

    /// Caches the pair keys that the shares derived, and returns each share's XOR of pads. `None` if any share has
    /// none, or if the round key was replaced meanwhile.
    fn keep(&mut self, worked: Vec<Worked>) -> Option<Vec<Mix>> {
        let mut mixed = Some(Vec::new());
        for worked in worked {
            let common = &worked.common;
            let round =
                self.round.iter_mut().chain(&mut self.next).find(|keys| keys.public == common.public)?;
            if C::OBSERVES && self.checks.enforce(Check::KeyDrawn) {
                let repeated = worked.fresh.iter().filter(|(end, _)| round.pairs.has(end)).count();
                assert!(repeated == 0, "{repeated} key agreements were computed twice");
            }
            round.pairs.add(common.group, worked.fresh);
            if let (Some(mixed), Some(mix)) = (&mut mixed, worked.mix) {
                mixed.push(mix);
            } else {
                mixed = None;
            }
        }
        mixed
    }

    /// Asserts that the next partial needs no key agreement with the clients of the last one.
    fn check_state_of_pairs(&self, parties: &[PadParty]) {
        let Some(round) = self.round.as_ref().filter(|_| self.checks.enforce(Check::PromiseKept)) else {
            return;
        };
        let is_cached = |party: &PadParty| round.pairs.has(&end(&self.checks, *party));
        assert!(parties.iter().all(is_cached), "a pair key in use is not cached");
    }
}

/// The party as it enters a pair key. Only a simulated defect ([`Check::PadEnds`]) omits the peer id.
fn end<C: Checks>(checks: &C, end: PadParty) -> PadParty {
    if checks.enforce(Check::PadEnds) { end } else { PadParty { peer: PeerId::default(), ..end } }
}

/// The first bytes of a vector before and after each pad, for [`Checks::mixed`]. Empty unless [`Checks::OBSERVES`].
#[derive(Default)]
struct Heads(Vec<[u8; Mixed::HEAD]>);

impl Heads {
    fn note<C: Checks>(&mut self, body: &[u8]) {
        if C::OBSERVES {
            let mut head = [0; Mixed::HEAD];
            head.iter_mut().zip(body).for_each(|(to, from)| *to = *from);
            self.0.push(head);
        }
    }

    /// Recovers the first bytes of each pad, as the XOR of consecutive samples.
    fn pads(&self) -> Vec<[u8; Mixed::HEAD]> {
        let steps = self.0.iter().zip(self.0.iter().skip(1));
        let pad = |(before, after): (&[u8; Mixed::HEAD], &[u8; Mixed::HEAD])| {
            let mut pad = *before;
            pad.iter_mut().zip(after).for_each(|(byte, more)| *byte ^= more);
            pad
        };
        steps.map(pad).collect()
    }
}

/// The result of [`Keyring::begin`].
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "it lives for one call")]
pub enum Begun<C> {
    /// The job is complete.
    Done(Done),
    /// The job is expensive. Run [`Share::work`] on each share, then call [`Keyring::finish`].
    Shared(Vec<Share<C>>),
}

/// A part of an expensive job that can run on any thread. It owns copies of the keys it needs, and wipes them on drop.
#[derive(Debug)]
pub struct Share<C> {
    checks: PhantomData<C>,
    common: Arc<Common>,
    lookup: Lookup,
}

/// The inputs that all shares of a job have in common.
#[derive(Debug)]
struct Common {
    secret: RoundSecret,
    public: PublicKey,
    /// This server, as it enters the pair keys.
    own: PadParty,
    group: GroupId,
    /// The parameters and header digest of the pads to XOR. `None` if the job only derives pair keys.
    mixing: Option<(RoundParams, Digest)>,
}

/// The result of a [`Share`], to be passed to [`Keyring::finish`].
#[derive(Debug)]
pub struct Worked {
    common: Arc<Common>,
    fresh: Vec<(PadParty, PairKey)>,
    mix: Option<Mix>,
}

/// The XOR of a share's pads, and the first bytes of each pad if [`Checks::OBSERVES`].
type Mix = (Vec<u8>, Vec<[u8; Mixed::HEAD]>);

impl<C: Checks> Share<C> {
    /// The number of clients without a cached pair key. Each needs a key agreement, which costs about twenty pads.
    #[must_use]
    pub fn missing(&self) -> usize {
        self.lookup.missing.len()
    }

    /// Derives the missing pair keys and, for a partial, XORs the clients' pads.
    #[must_use]
    pub fn work(self) -> Worked {
        let Self { common, lookup: Lookup { mut keys, missing }, .. } = self;
        let Common { secret, own, group, mixing, .. } = &*common;

        let mut fresh = Vec::with_capacity(missing.len());
        let gaps = keys.iter_mut().filter(|key| key.is_none());
        for (client, gap) in missing.iter().zip(gaps) {
            if let Some(shared) = secret.agree(&client.round_key) {
                let pair = gap.insert(pair_key(&shared, client, own, group));
                fresh.push((*client, pair.clone()));
            }
        }

        let is_complete = fresh.len() == missing.len();
        let mix = mixing.filter(|_| is_complete).map(|(params, header)| {
            let mut heads = Heads::default();
            let body = partial_body(&params, &header, keys.iter().flatten(), |body| heads.note::<C>(body));
            (body, heads.pads())
        });
        Worked { common, fresh, mix }
    }
}
