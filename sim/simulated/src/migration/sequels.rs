//! Ways in which a migrated log could have continued. A log also holds commands that were late, repeated or forged. The
//! migration must skip exactly those that today's state machine rejects, in the cases that both formats treat alike.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::Strict;
use zipnet_core::committee::Committee;
use zipnet_core::crypto::key::{PublicKey, Signature};
use zipnet_core::legacy::Replay;
use zipnet_core::signatures::signed::Signed;
use zipnet_core::types::id::{Counter, Epoch, LogId, PeerId, Role};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::message::{AnnouncedState, Announcement, Approval, Bundle, Command, Testimony};
use zipnet_sim_world::random::Random;
use zipnet_sim_world::util::identity_of;

use super::format_1::Encoder;
use super::{Result, inheritance};

const SEQUELS: usize = 30;
const STANDINGS: [AnnouncedState; 3] =
    [AnnouncedState::Registered, AnnouncedState::Departed, AnnouncedState::Leaving];

/// What is wrong with a command. A flaw in a field that it lacks leaves it valid.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flaw {
    Log,
    Epoch,
    Counter,
    Standing,
    Signature,
    NoVoter,
    Role,
    Floors,
    RoundKey,
    BundleSignature,
}

const FLAWS: [Flaw; 12] = {
    use Flaw::{BundleSignature, Counter, Epoch, Floors, Log, NoVoter, Role, RoundKey, Signature, Standing};
    [
        Log,
        Epoch,
        Epoch,
        Counter,
        Counter,
        Standing,
        Signature,
        NoVoter,
        Role,
        Floors,
        RoundKey,
        BundleSignature,
    ]
};

/// Continues the log from `state` in several ways, each about one server or about the aggregator.
pub(super) fn check(
    state: &Committee<Strict>,
    secrets: &BTreeMap<PeerId, String>,
    random: &mut Random,
) -> Result<()> {
    let voters = Vec::from_iter(state.voters().difference(state.retired()).copied());
    let servers = Vec::from_iter(state.servers().values().filter(|it| voters.contains(&it.bundle.peer)));
    let (Some(log), false) = (state.log(), servers.is_empty()) else { return Ok(()) };
    let (newcomer, mut secrets) = (identity_of("newcomer").peer(), secrets.clone());
    secrets.insert(newcomer, "newcomer".to_owned());
    // The formats differ in what becomes of the approvals of former voters.
    let current = state.aggregator().map(|it| it.peer).filter(|peer| state.candidate(peer).is_none());
    let aggregators = Vec::from_iter(current.into_iter().chain([newcomer]));
    let snapshot = Encoder::new(&secrets).snapshot(state);
    for number in 0..SEQUELS {
        let replay = Replay::from_snapshot(&snapshot).ok_or("the migration cannot read a snapshot")?;
        let mut sequel =
            Sequel { state: state.clone(), replay, secrets: &secrets, voters: &voters, log, flaw: None };
        let own = &servers[random.index(servers.len())].bundle;
        let mut candidate = Bundle { role: Role::Aggregator, floors: None, ..own.clone() };
        let length = if number % 5 == 0 { 24 } else { random.below(8) };
        for step in 0..length {
            sequel.flaw = FLAWS.get(random.index(2 * FLAWS.len())).copied();
            let voter = voters[random.index(voters.len())];
            if number % 5 == 0 {
                if step == 0 || random.permille(250) {
                    candidate.peer = aggregators[random.index(aggregators.len())];
                    let approved = sequel.state.last_aggregator(&candidate.peer).map_or(1, |it| it.epoch.0);
                    candidate.epoch = Epoch(approved.saturating_add(random.below(3)));
                }
                sequel.approve(&candidate, voter)?;
            } else if number % 5 == 1 && random.permille(850) {
                sequel.testify(own.peer, voter)?;
            } else {
                let choices = if random.permille(300) { 3 } else { 2 };
                sequel.announce(own.peer, STANDINGS[random.index(choices)])?;
            }
        }
        // The server can still retire, unless the migration has accepted something that it should have skipped.
        sequel.flaw = None;
        sequel.announce(own.peer, AnnouncedState::Leaving)?;
    }
    Ok(())
}

struct Sequel<'a> {
    state: Committee<Strict>,
    replay: Replay,
    secrets: &'a BTreeMap<PeerId, String>,
    voters: &'a [PeerId],
    log: LogId,
    /// The flaw of the next command.
    flaw: Option<Flaw>,
}

impl Sequel<'_> {
    /// The first value, or the second if the command has this flaw.
    fn unless<T>(&self, flaw: Flaw, right: T, wrong: T) -> T {
        if self.flaw == Some(flaw) { wrong } else { right }
    }

    fn log(&self) -> LogId {
        self.unless(Flaw::Log, self.log, LogId([0; 32]))
    }

    fn bundle(&self, like: &Bundle, epoch: Epoch) -> Bundle {
        let mut bundle = Bundle {
            epoch,
            role: self.unless(Flaw::Role, like.role, Role::Client),
            floors: self.unless(Flaw::Floors, like.floors, None),
            round_key: self.unless(Flaw::RoundKey, like.round_key, PublicKey([0; 32])),
            boot: None,
            ..*like
        };
        bundle.signature = self.sign(Flaw::BundleSignature, bundle.peer, &bundle);
        bundle
    }

    fn sign(&self, flaw: Flaw, signer: PeerId, message: &impl Signed) -> Signature {
        let signature = Encoder::new(self.secrets).sign(&signer, message.signed_digest());
        self.unless(flaw, signature, Signature::default())
    }

    fn announce(&mut self, server: PeerId, kind: AnnouncedState) -> Result<()> {
        let Some(known) = self.state.servers().get(&server) else { return Ok(()) };
        let is_new = self.unless(Flaw::Epoch, true, false) == (kind == AnnouncedState::Registered);
        let epoch = Epoch(known.bundle.epoch.0.saturating_add(u64::from(is_new)));
        let other =
            if kind == AnnouncedState::Leaving { AnnouncedState::Departed } else { AnnouncedState::Leaving };
        let mut announcement = Announcement {
            log: self.log(),
            server,
            epoch,
            counter: Counter(known.counter.0.saturating_add(self.unless(Flaw::Counter, 1, 0))),
            standing: self.unless(Flaw::Standing, kind, other),
            signature: Signature::default(),
        };
        announcement.signature = self.sign(Flaw::Signature, server, &announcement);
        let command = match kind {
            AnnouncedState::Registered => {
                Command::RegisterServer { bundle: self.bundle(&known.bundle, epoch), announcement }
            }
            AnnouncedState::Departed => Command::DepartServer(announcement),
            AnnouncedState::Leaving => Command::RetireServer(announcement),
        };
        self.apply(&command, server, self.unless(Flaw::BundleSignature, None, Some(server)))
    }

    fn testify(&mut self, server: PeerId, witness: PeerId) -> Result<()> {
        let Some(known) = self.state.servers().get(&server) else { return Ok(()) };
        let epoch = Epoch(known.bundle.epoch.0.saturating_add(self.unless(Flaw::Epoch, 0, 1)));
        let mut testimony =
            Testimony { log: self.log(), server, epoch, witness, signature: Signature::default() };
        testimony.signature = self.sign(Flaw::Signature, witness, &testimony);
        self.apply(&Command::TestifyDead(testimony), witness, None)
    }

    fn approve(&mut self, candidate: &Bundle, server: PeerId) -> Result<()> {
        let bundle = self.bundle(candidate, candidate.epoch);
        let mut approval = Approval { log: self.log(), bundle, server, signature: Signature::default() };
        approval.signature = self.sign(Flaw::Signature, server, &approval);
        let forged = self.unless(Flaw::Signature, None, Some(server));
        let forged = self.unless(Flaw::BundleSignature, forged, Some(candidate.peer));
        self.apply(&Command::ApproveAggregator(approval), server, forged)
    }

    /// Applies a command of `author` in both formats. The translation makes invalid signatures for `forged`.
    fn apply(&mut self, command: &Command, author: PeerId, forged: Option<PeerId>) -> Result<()> {
        let is_voter = |peer: &PeerId| self.unless(Flaw::NoVoter, true, *peer != author);
        let voters = BTreeSet::from_iter(self.voters.iter().copied().filter(is_voter));
        self.state.set_voters(voters.clone());
        self.replay.set_voters(voters);
        let accepted = self.state.apply(u32::MAX.into(), command, &mut Vec::new());
        // Format 1 limited the candidates in another way.
        if accepted == Err(Refused::TooMany) {
            return Ok(());
        }
        let mut secrets = self.secrets.clone();
        secrets.retain(|peer, _| Some(*peer) != forged);
        self.replay
            .apply(&Encoder::new(&secrets).command(command, &self.state).ok_or("it concerns no round")?);
        let (found, expected) = ((self.replay.retired(), self.replay.aggregator()), inheritance(&self.state));
        assert!(
            found == (expected.retired.clone(), expected.aggregator),
            "had the log continued, the migration would inherit {found:?} instead of {expected:?}, after \
             {command:?} with the result {accepted:?}"
        );
        Ok(())
    }
}
