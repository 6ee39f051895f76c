//! Connects the protocol's server state machine to consensus, by implementing [`Machine`] for it.
//!
//! Consensus applies commands on its own task, and the event loop supplies all other inputs. Both take one lock, so the
//! machine sees a single sequence. Reports are emitted at once, which keeps them in order for observers; other effects
//! are queued for the event loop.

use std::collections::VecDeque;
use std::sync::Arc;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::committee::{BadSnapshot, Transition};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Effect, Outbox, Report};
use zipnet_core::server::{Input, Server};
use zipnet_core::step::Step;
use zipnet_core::types::id::{PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::broadcast::Damage;
use zipnet_core::wire::message::Header;
use zipnet_link::drivers::machine::Machine as _;
use zipnet_link::endpoint::Mailbox;
use zipnet_link::event::{Decoding, Event, Holds};
use zipnet_link::host::Host;
use zipnet_link::status::RecentDamage;

use super::ServerEvent;
use crate::consensus::{CorruptSnapshot, Machine, Members, Source};

/// A server's state machine and its queued effects.
pub(super) struct Member<H: Host> {
    host: H,
    me: PeerId,
    pub(super) server: Server<H::Checks>,
    outbox: Outbox,
    effects: VecDeque<Effect>,
    /// The last log index at startup; `None` until the log is open.
    started_at: Option<u64>,
    /// The index and term of the last applied entry.
    index: u64,
    term: u64,
    /// The header of the coded round that was open before that entry.
    coded: Option<Arc<Header>>,
    /// The parameters of the last round that was open before an entry.
    params: RoundParams,
    pub(super) damage: RecentDamage,
    /// The participant floor that was last reported, or 0.
    floor: u32,
    /// The last summary of the replicated state that was reported.
    reported: Option<Holds>,
    mailbox: Mailbox<H, ServerEvent>,
    /// The event loop has been woken for the queued effects.
    is_notified: bool,
    /// This server was retired while it was running, and must exit.
    pub(super) barred: bool,
}

impl<H: Host> Member<H> {
    pub(super) fn new(
        host: H,
        me: PeerId,
        server: Server<H::Checks>,
        mailbox: Mailbox<H, ServerEvent>,
    ) -> Self {
        let (outbox, effects) = (Outbox::new(), VecDeque::new());
        Self {
            host,
            me,
            server,
            outbox,
            effects,
            started_at: None,
            index: 0,
            term: 0,
            coded: None,
            params: RoundParams::DEFAULT,
            damage: RecentDamage::default(),
            floor: 0,
            reported: None,
            mailbox,
            is_notified: false,
            barred: false,
        }
    }

    /// Records the last log index at startup.
    pub(super) fn opened(&mut self, last_log: u64) {
        assert_eq!(self.started_at, None, "the log was opened twice");
        self.started_at = Some(last_log);
        self.report_floor();
        self.report_state();
    }

    /// Reports a summary of the replicated state if it has changed. Gauges follow the state itself, because a process
    /// does not see every entry.
    fn report_state(&mut self) {
        let holds = self.holds();
        if self
            .reported
            .as_ref()
            .is_none_or(|last| *last != holds && self.server.checks().enforce(Check::GaugesFollow))
        {
            self.reported = Some(holds.clone());
            self.host.observe(Event::Holds(holds));
        }
    }

    fn holds(&self) -> Holds {
        let committee = self.server.committee();
        let servers = committee.servers().values().filter(|entry| entry.takes_part()).count();
        let last = self.reported.as_ref().map(|last| last.roster.clone());
        let roster = match (committee.open(), last) {
            (Some(open), _) => open.header.servers.iter().map(|server| server.peer).collect(),
            // Between rounds, the last roster still applies.
            (None, Some(last)) if !last.is_empty() => last,
            (None, _) => {
                committee.records().back().map(|kept| kept.record.servers.clone()).unwrap_or_default()
            }
        };
        Holds {
            servers: u32::try_from(servers).unwrap_or(u32::MAX),
            clients: committee.clients().len(),
            roster,
        }
    }

    pub(super) fn handle(&mut self, input: impl Into<Input>) {
        self.server.step(&self.host, input, &mut self.outbox);
        self.drain();
        self.report_floor();
    }

    /// Reports the participant floor if it has changed, and warns if it is lower.
    fn report_floor(&mut self) {
        let floor = self.server.participant_floor();
        let before = core::mem::replace(&mut self.floor, floor);
        if floor != before {
            self.host.observe(Event::FloorChanged(floor));
        }
        if floor < before {
            let text = format!("a shorter client list lowers the participant floor from {before} to {floor}");
            self.host.observe(Event::Warned(text));
        }
    }

    fn drain(&mut self) {
        while let Some(effect) = self.outbox.pop() {
            match effect {
                Effect::Report(report) => self.report(report),
                Effect::Past(report) => {
                    self.note_retirement(&report);
                    self.host.observe(Event::Past(report));
                }
                effect => self.effects.push_back(effect),
            }
        }
        if !self.is_notified && !self.effects.is_empty() {
            self.is_notified = true;
            self.mailbox.send(ServerEvent::Effects);
        }
        assert!(
            self.is_notified || self.effects.is_empty(),
            "{} effects are queued, but the event loop was not notified",
            self.effects.len()
        );
    }

    pub(super) fn check_state(&self, now: Time, is_stopping: bool) {
        self.server.check_state(now);
        assert!(self.outbox.is_empty(), "effects remain in the outbox after an event");
        assert_eq!(
            self.is_notified,
            !self.effects.is_empty(),
            "the event loop's notification does not match the {} queued effects",
            self.effects.len()
        );
        assert!(self.started_at.is_some(), "the last log index at startup was not recorded");
        assert!(!self.barred || is_stopping, "a retired server keeps running");
        assert!(
            self.coded.iter().all(|header| header.params.code().is_some()),
            "a round with the slot layout is queued for decoding"
        );
        if self.server.checks().enforce(Check::GaugesFollow) {
            let (committee, holds) = (self.server.committee(), self.reported.as_ref());
            let holds = holds.expect("the committee's state was not reported when the log was opened");
            let servers = committee.servers().values().filter(|entry| entry.takes_part()).count();
            assert_eq!(
                usize::try_from(holds.servers),
                Ok(servers),
                "the reported number of servers is outdated"
            );
            assert_eq!(
                holds.clients,
                committee.clients().len(),
                "the reported number of clients is outdated"
            );
            let is_reported = |open: &Header| open.servers.iter().map(|it| &it.peer).eq(&holds.roster);
            assert!(
                committee.open().is_none_or(|open| is_reported(&open.header)),
                "the reported roster differs from that of the open round"
            );
            let has_roster = committee.records().back().is_some_and(|kept| !kept.record.servers.is_empty());
            assert!(!has_roster || !holds.roster.is_empty(), "no roster is reported between rounds");
        }
    }

    /// Removes the oldest queued effect.
    pub(super) fn take_effect(&mut self) -> Option<Effect> {
        let effect = self.effects.pop_front();
        self.is_notified = effect.is_some();
        effect
    }

    fn report(&mut self, report: Report) {
        match &report {
            Report::Applied(Transition::RoundOpened { index, digest, .. })
                if self.server.own_opening() == Some(*digest) =>
            {
                self.host.observe(Event::OpeningRound { index: *index });
            }
            Report::Applied(Transition::PartialApplied { index, server, .. }) if *server == self.me => {
                self.host.observe(Event::PartialSubmitted { index: *index });
            }
            _ => {}
        }
        self.note_retirement(&report);
        let finished = matches!(report, Report::Applied(Transition::RoundFinalized { .. }))
            .then(|| Event::Finished { report: report.clone(), term: self.term });
        let decoded = match (&report, &self.coded) {
            (Report::Applied(Transition::RoundFinalized { record, .. }), Some(header)) => {
                Decoding::of(header, record).map(Event::Decoded)
            }
            _ => None,
        };
        let mut damage = None;
        if let Report::Applied(Transition::RoundFinalized { record, .. }) = &report {
            damage = Damage::of(&self.params, record)
                .filter(|_| self.server.checks().enforce(Check::NoiseCounted));
            self.damage.push(damage);
        }
        self.host.observe(Event::Core(report));
        for event in finished.into_iter().chain(decoded).chain(damage.map(Event::Damaged)) {
            self.host.observe(event);
        }
    }

    /// Sets `barred` if this server was retired while running. A retirement from before this start is left to the other
    /// servers, which refuse the link. A server that retires on request keeps running even if it could exit, because
    /// its operator is about to stop it.
    fn note_retirement(&mut self, report: &Report) {
        if let Report::Applied(Transition::ServerRetired { server, forced }) = report
            && (*forced || !self.server.is_retiring())
        {
            let while_it_ran = self.started_at.is_some_and(|last_log| self.index > last_log);
            self.barred |= *server == self.me && while_it_ran;
        }
    }
}

impl<H: Host> Machine for Member<H> {
    fn apply(&mut self, index: u64, term: u64, command: &[u8]) {
        assert!(
            (self.term, self.index) < (term, index),
            "log entry {index} of term {term} is not after the applied entry {} of term {}",
            self.index,
            self.term
        );
        (self.index, self.term) = (index, term);
        let open = self.server.committee().open().map(|open| &open.header);
        self.params = open.map_or(self.params, |header| header.params);
        self.coded = open.filter(|header| header.params.code().is_some()).cloned();
        self.handle(Input::Committed { index, command: command.to_vec() });
        self.report_state();
    }

    /// The command that closes a coded round decodes its vector.
    fn was_slow(&self) -> bool {
        self.coded.is_some() && self.server.committee().open().is_none()
    }

    fn members(&mut self, _: u64, members: &Members) {
        self.handle(Input::Voters { voters: members.peers() });
    }

    fn snapshot(&self) -> Vec<u8> {
        let snapshot = self.server.committee().snapshot();
        self.host.follow(Step::Saved(&snapshot));
        snapshot
    }

    fn restore(&mut self, snapshot: &[u8], source: Source) -> Result<(), CorruptSnapshot> {
        let restored = match source {
            Source::Own => self.server.restore(snapshot).map(|()| Step::Restored(snapshot)),
            Source::Peer => self
                .server
                .install(snapshot, &mut self.outbox)
                .map(|()| Step::Installed(snapshot, &self.outbox)),
        };
        let restored = restored.map(|step| self.host.follow(step));
        self.drain();
        self.report_state();
        restored.map_err(|reason| corrupt(&self.server, snapshot, reason))
    }

    fn examine(&self, snapshot: &[u8]) -> Result<(), CorruptSnapshot> {
        self.server.examine(snapshot).map_err(|reason| corrupt(&self.server, snapshot, reason))
    }

    fn followed(&self) -> Option<u64> {
        self.server.followed().map(|followed| followed.0)
    }

    fn follow(&mut self, followed: Option<u64>) {
        self.server.follow(followed.map(Round));
        self.host.follow(Step::Follows(self.server.followed()));
    }

    fn lose_entries(&mut self, count: u64) {
        // The entries may have finished the open round. Each later one takes a header, an aggregate and a partial.
        let last = Round(self.server.committee().opened().0.saturating_add(count / 3));
        self.follow(self.followed().map(|followed| followed.max(last.0)));
        self.host.observe(Event::Warned(format!(
            "a crash has left the log without its last {count} committed entries, which the other servers will supply. \
             This server may already have signed the records up to {last}, and will not sign them again"
        )));
    }
}

/// The error for a snapshot that this server refuses, with the flaw of an inconsistent one.
fn corrupt(server: &Server<impl Checks>, snapshot: &[u8], reason: BadSnapshot) -> CorruptSnapshot {
    let flaw = (reason == BadSnapshot::Inconsistent).then(|| server.committee().flaw_in(snapshot));
    let flaw = flaw.flatten().map(|flaw| format!(": it has {flaw}")).unwrap_or_default();
    CorruptSnapshot(format!("failed to {reason}{flaw}"))
}
