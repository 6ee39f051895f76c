//! Models which commands are valid, and the reason for which each other one is rejected: the first that applies.

use std::collections::BTreeSet;

use zipnet_core::committee::Config;
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused::{self, *};
use zipnet_core::wire::message::{
    Aggregate, AnnouncedState, Announcement, Approval, Bundle, Command, Header, RosterServer,
};

use super::{Log, Member, Open, sound};
use crate::model::signatures::{is_signed, is_signed_by};
use crate::model::words::{is_roster, refused_max, roster, signers};

const CANDIDATES_MAX: usize = 8;
const BATCH_MAX: usize = 1024;

pub(in crate::model) type Validity = Result<(), Refused>;

pub(in crate::model) const fn rule(holds: bool, otherwise: Refused) -> Validity {
    if holds { Ok(()) } else { Err(otherwise) }
}

impl Log {
    /// Checks that a command is valid in this state.
    pub(in crate::model) fn allows(&self, config: &Config, command: &Command) -> Validity {
        match command {
            Command::StartLog { .. } => rule(self.id.is_none(), LogStarted),
            Command::OpenRound(header) => self.allows_header(config, header),
            Command::SignHeader(one) => {
                let open = self.round(one.log, one.round, one.header)?;
                rule(roster(&open.header).contains(&one.server), NotInRoster)?;
                rule(open.unsigned.contains(&one.server), Duplicate)?;
                rule(one.refused.len() == open.clients.len(), WrongLength)?;
                rule(open.header.repeat.is_none() || one.refused.is_empty(), RefusedClient)?;
                let named: BTreeSet<_> =
                    one.refused.iter_ones().filter_map(|place| Some(*open.clients.at(place)?.0)).collect();
                let before = self.kept_out(&one.server);
                let counted =
                    if named.is_subset(&before) { named.len() } else { named.union(&before).count() };
                rule(counted <= refused_max(open.clients.len()), TooMany)?;
                rule(is_signed(one), BadSignature)
            }
            Command::SubmitAggregate(one) => {
                let open = self.round(one.log, one.round, one.header)?;
                self.fits_round(open, one)?;
                rule(is_signed_by(one, &open.header.aggregator), BadSignature)
            }
            Command::SubmitPartial(one) => {
                let open = self.round(one.log, one.round, one.header)?;
                rule(roster(&open.header).contains(&one.server), NotInRoster)?;
                rule(open.aggregate.as_ref().is_some_and(|it| it.0 == one.aggregate), WrongAggregate)?;
                rule(open.blinding.contains(&one.server), Duplicate)?;
                rule(one.body.len() == config.params.vector_bytes(), WrongLength)?;
                rule(is_signed(one), BadSignature)
            }
            Command::SignRecord(one) => {
                self.is(one.log)?;
                let kept = self.records.iter().find(|kept| kept.digest == one.record).ok_or(UnknownRecord)?;
                rule(kept.record.round == one.round, WrongRound)?;
                rule(kept.record.servers.contains(&one.server), NotInRoster)?;
                rule(kept.unsigned.contains(&one.server), Duplicate)?;
                rule(!signers(&[*one], &kept.record, kept.digest).is_empty(), BadSignature)
            }
            Command::RegisterServer { bundle, announcement: said } => {
                self.is(said.log)?;
                rule(bundle.role == Role::Server && bundle.floors.is_some(), WrongRole)?;
                rule(said.standing == AnnouncedState::Registered, WrongRole)?;
                rule((said.server, said.epoch) == (bundle.peer, bundle.epoch), Malformed)?;
                rule(!self.retired.contains(&bundle.peer), Retired)?;
                rule(self.voters.contains(&bundle.peer), NotVoter)?;
                if let Some(Member { said: last, .. }) = self.servers.get(&bundle.peer) {
                    rule(last.epoch < said.epoch, StaleEpoch)?;
                    rule(last.counter < said.counter, StaleCounter)?;
                    rule(last.standing != AnnouncedState::Leaving, Retired)?;
                }
                allows_bundle(config, bundle)?;
                rule(is_signed(said), BadSignature)
            }
            Command::DepartServer(said) => self.allows_word(said, AnnouncedState::Departed),
            Command::RetireServer(said) => self.allows_word(said, AnnouncedState::Leaving),
            Command::TestifyDead(one) => {
                self.is(one.log)?;
                rule(one.witness != one.server && self.electorate().contains(&one.witness), NotVoter)?;
                let accused = self.servers.get(&one.server).ok_or(NotRegistered)?;
                rule(one.epoch == accused.said.epoch, StaleEpoch)?;
                rule(!accused.witnesses.contains(&one.witness), Duplicate)?;
                rule(is_signed(one), BadSignature)
            }
            Command::ApproveAggregator(one) => self.allows_approval(config, one),
            Command::ChangeClients(batch) => {
                self.is(batch.log)?;
                let aggregator = self.aggregator.ok_or(NotAggregator)?;
                rule(batch.counter.0.checked_sub(1) == Some(self.clients.counter().0), StaleCounter)?;
                rule(batch.register.len().max(batch.expire.len()) <= BATCH_MAX, TooMany)?;
                rule(is_signed_by(batch, &aggregator), BadSignature)?;
                batch.register.iter().try_for_each(|bundle| {
                    rule(bundle.role == Role::Client, WrongRole)?;
                    rule(
                        self.clients.get(&bundle.peer).is_none_or(|it| it.epoch < bundle.epoch),
                        StaleEpoch,
                    )?;
                    rule(!self.is_barred(&bundle.peer), Barred)?;
                    allows_bundle(config, bundle)
                })
            }
            Command::RefuseClient(one) => {
                self.is(one.log)?;
                let member = self.servers.get(&one.server).ok_or(NotRegistered)?;
                rule(member.said.standing != AnnouncedState::Departed, NotRegistered)?;
                rule(member.refusals < one.counter, StaleCounter)?;
                rule(is_signed(one), BadSignature)?;
                if one.refuse {
                    rule(self.clients.get(&one.client).ok_or(NotInRegistry)?.epoch == one.epoch, StaleEpoch)?;
                    let out = self.kept_out(&one.server).union(&[one.client].into()).count();
                    rule(out <= refused_max(self.clients.len()), TooMany)?;
                }
                Ok(())
            }
        }
    }

    fn allows_header(&self, config: &Config, header: &Header) -> Validity {
        self.is(header.log)?;
        rule(header.group == config.group, WrongGroup)?;
        rule(header.params == config.params, ParamsMismatch)?;
        rule(header.round.0 == self.opened.0 + 1, WrongRound)?;
        if let Some(repeat) = header.repeat {
            return self.allows_repeat(header, repeat);
        }
        rule(header.clients == self.clients.set(), WrongRegistry)?;
        rule(Some(header.aggregator) == self.aggregator, NotAggregator)?;
        rule(is_roster(&roster(header)), UnsortedRoster)?;
        let is_present = |listed| self.present().any(|bundle| &RosterServer::from(bundle) == listed);
        rule(header.servers.iter().all(is_present), WrongRoster)?;
        rule(header.servers.len() >= self.roster_floor(), RosterTooSmall)?;
        rule(header.min_participants >= self.participant_floor(&roster(header)), BelowFloor)?;
        rule(header.min_participants <= header.clients.count, TooFewParticipants)
    }

    /// Checks an aggregate that names the open round, apart from its signature.
    pub(in crate::model) fn fits_round(&self, open: &Open, one: &Aggregate) -> Validity {
        let (header, clients) = (&open.header, &one.participants);
        rule(open.unsigned.is_empty(), NotLive)?;
        rule(open.aggregate.is_none(), AggregateIn)?;
        rule(
            (clients.len(), one.body.len()) == (open.clients.len(), header.params.vector_bytes()),
            WrongLength,
        )?;
        rule(clients.iter_ones().all(|place| !open.refused.contains(&place)), RefusedClient)?;
        rule(clients.count_ones() >= header.min_participants, TooFewParticipants)?;
        rule(self.series().is_none_or(|series| series.participants == *clients), WrongAggregate)
    }

    /// Checks that a server's announcement of its departure or retirement is valid.
    pub(in crate::model) fn allows_word(&self, said: &Announcement, standing: AnnouncedState) -> Validity {
        self.is(said.log)?;
        rule(said.standing == standing, Malformed)?;
        let last = self.servers.get(&said.server).ok_or(NotRegistered)?.said;
        rule(last.standing != standing, Duplicate)?;
        rule(last.epoch == said.epoch, StaleEpoch)?;
        rule(last.counter < said.counter, StaleCounter)?;
        rule(is_signed(said), BadSignature)
    }

    fn allows_approval(&self, config: &Config, one: &Approval) -> Validity {
        let Approval { bundle, server, .. } = one;
        self.is(one.log)?;
        rule(bundle.role == Role::Aggregator, WrongRole)?;
        rule(self.electorate().contains(server), NotVoter)?;
        let last = self.aggregators.get(&bundle.peer);
        rule(last != Some(bundle) && !self.has_approval(server, bundle), Duplicate)?;
        rule(self.is_electable(bundle), StaleEpoch)?;
        allows_bundle(config, bundle)?;
        let others = self.approvals.iter().filter(|it| it.server == *server && it.bundle.peer != bundle.peer);
        rule(others.count() < CANDIDATES_MAX, TooMany)?;
        rule(is_signed(one), BadSignature)
    }

    fn is(&self, log: LogId) -> Validity {
        rule(self.id == Some(log), WrongLog)
    }

    fn round(&self, log: LogId, round: Round, header: Digest) -> Result<&Open, Refused> {
        self.is(log)?;
        let open = self.open.as_ref().ok_or(NoRound)?;
        rule(open.header.round == round, WrongRound)?;
        rule(open.digest == header, WrongHeader).map(|()| open)
    }

    /// The bundle with which a peer has approvals, but no majority.
    pub(in crate::model) fn candidate(&self, peer: &PeerId) -> Option<&Bundle> {
        self.approvals.iter().map(|one| &one.bundle).find(|bundle| bundle.peer == *peer)
    }

    /// Whether an aggregator's bundle is later than its last one in use, and not earlier than its candidate.
    pub(in crate::model) fn is_electable(&self, bundle: &Bundle) -> bool {
        self.aggregators.get(&bundle.peer).is_none_or(|last| last.epoch < bundle.epoch)
            && self.candidate(&bundle.peer).is_none_or(|candidate| candidate.epoch <= bundle.epoch)
    }

    /// Whether a server's approval of this bundle still waits for a majority.
    pub(in crate::model) fn has_approval(&self, server: &PeerId, bundle: &Bundle) -> bool {
        self.approvals.iter().any(|one| one.server == *server && one.bundle == *bundle)
    }
}

fn allows_bundle(config: &Config, bundle: &Bundle) -> Validity {
    rule(bundle.instance == config.instance, WrongInstance)?;
    rule(bundle.round_key.is_contributory(), WeakKey)?;
    rule(sound(config.instance, bundle, bundle.role).is_ok(), BadSignature)
}
