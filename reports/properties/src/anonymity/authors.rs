//! An outside observer that works out each message's possible authors, and compares them with the promise.
//!
//! If an honest server lists n clients and allows m to be absent, a round that it unmasks lacks at most m of them. If d
//! of them are dishonest or have other settings than an author, its message hides among at least n − m − d. The numbers
//! come from the operator's list and settings, and never from a floor that a node has derived. Pending clients are not
//! among the n, and hide no message as far as the promise goes.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use litemap::LiteMap;
use zipnet_core::machine::{Effect, Job};
use zipnet_core::server::MaxAbsent;
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_link::config::Part;

use super::{Anonymity, Envelope, HEADERS_MAX, Trace};
use crate::observation::{Seen, Setting};

type List = Arc<BTreeSet<PeerId>>;

/// How many of `listed` clients the setting allows to be absent. It does not call the nodes' arithmetic, which it checks.
pub(crate) fn allowed_absences(setting: MaxAbsent, listed: usize) -> usize {
    match setting {
        MaxAbsent::Clients(clients) => clients as usize,
        MaxAbsent::Percent(percent) => listed * usize::from(percent) / 100,
    }
}

/// The latest process of each server that has `ZIPNET_MAX_ABSENT`.
#[derive(Debug, Default)]
pub(super) struct Promises(LiteMap<PeerId, Server>);

/// The counted clients, and how many of them may be absent.
#[derive(Clone, Debug)]
struct Promise {
    list: List,
    max_absent: MaxAbsent,
}

#[derive(Debug)]
struct Server {
    /// The operator's newest one.
    given: Promise,
    /// A newer one applies once the server has read it, and at the latest after its next signature.
    in_force: Promise,
    /// The newest headers that it has signed, each with the promise in force then.
    signed: VecDeque<(Digest, Promise)>,
}

impl Promises {
    /// `newcomers` gives the accepted clients that the server counts.
    pub(super) fn see(&mut self, peer: PeerId, seen: Seen<'_>, newcomers: impl Fn() -> BTreeSet<PeerId>) {
        if let Seen::Setting(Setting::Config(config)) = seen {
            self.0.remove(&peer);
            if let (Part::Server(part), Some(list)) = (&config.part, &config.allowed_clients)
                && let Some(max_absent) = part.max_absent
            {
                let given = Promise { list: Arc::clone(list), max_absent };
                self.0.insert(peer, Server { in_force: given.clone(), given, signed: VecDeque::new() });
            }
        }
        let Some(server) = self.0.get_mut(&peer) else { return };
        match seen {
            Seen::Setting(Setting::AllowedClients(list)) => server.given.list = Arc::new(list.clone()),
            Seen::Setting(Setting::MaxAbsent(most)) => server.given.max_absent = most,
            Seen::Step(Step::Allows(list)) => server.in_force.list = Arc::new(list.clone()),
            Seen::Step(Step::AllowsAbsent(most)) => server.in_force.max_absent = most,
            Seen::Step(Step::Took { effects, .. }) => {
                for effect in effects.iter() {
                    if let Effect::Work(Job::SignHeader { header, .. }) = effect
                        && server.signed.iter().all(|(known, _)| known != header)
                    {
                        let mut next = server.given.clone();
                        for client in newcomers() {
                            Arc::make_mut(&mut next.list).insert(client);
                        }
                        let promise = core::mem::replace(&mut server.in_force, next);
                        server.signed.push_front((*header, promise));
                        server.signed.truncate(HEADERS_MAX);
                    }
                }
            }
            _ => {}
        }
    }

    /// The list with which a server has signed a header, and how many of those clients may be absent.
    fn of(&self, server: &PeerId, header: &Digest) -> Option<(&List, usize)> {
        let server = self.0.get(server)?;
        let (_, Promise { list, max_absent }) = server.signed.iter().find(|(known, _)| known == header)?;
        Some((list, allowed_absences(*max_absent, list.len())))
    }
}

impl Anonymity {
    /// Checks the round that an honest server has just unmasked for these `participants`.
    pub(super) fn judge_authors(
        &self,
        server: &PeerId,
        trace: &Trace,
        participants: &BTreeSet<PeerId>,
    ) -> Result<(), String> {
        let first = self.first_of(trace).unwrap_or(trace);
        let Some((list, m)) = self.promises.of(server, &first.digest) else { return Ok(()) };
        let (n, round, name) = (list.len(), trace.round, self.called(server));
        let authors = self.possible_authors(server, first, participants);
        let written =
            first.honest(&self.byzantine).filter(|it| it.sender.writes && participants.contains(&it.client));
        for Envelope { client, sender, .. } in written {
            let rule = |other: &Envelope| (other.sender.settings.cadence, other.sender.settings.floor);
            let others = first
                .honest(&self.byzantine)
                .filter(|it| rule(it) != (sender.settings.cadence, sender.settings.floor));
            let d = others.map(|it| &it.client).chain(&self.byzantine).filter(|it| list.contains(it)).count();
            let among = if authors.contains(client) { authors.intersection(list).count() } else { 0 };
            if among + m + d < n {
                return Err(format!(
                    "the message of {} in {round} hides among {among} clients, but {name} promises {}: it lists {n} and \
                     allows {m} to be absent, and {d} are dishonest or have other settings",
                    self.called(client),
                    n - m - d,
                ));
            }
        }
        let absent = list.difference(participants).count();
        if absent > m {
            return Err(format!(
                "{name} unmasks {round} without {absent} of its {n} listed clients, but allows only {m}"
            ));
        }
        Ok(())
    }

    /// The clients that the adversary cannot rule out. It knows its own clients, the settings of the others, the first
    /// header of the series, and the participants of that round and of this one. It does not know who wrote.
    fn possible_authors(
        &self,
        server: &PeerId,
        first: &Trace,
        participants: &BTreeSet<PeerId>,
    ) -> BTreeSet<PeerId> {
        let mut authors = self.crowd(first, server).unwrap_or_default();
        authors.retain(|client| participants.contains(client));
        for envelope in first.envelopes.iter().filter(|envelope| !envelope.sender.may_write) {
            authors.remove(&envelope.client);
        }
        authors
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::machine::{Input, Outbox};
    use zipnet_core::step;
    use zipnet_core::types::bitmap::Bitmap;
    use zipnet_core::types::id::{Epoch, LogId, Role, Round};
    use zipnet_core::types::time::Time;

    use super::*;
    use crate::sample::{Judge, configured, header_digest, peer};

    const FIVE: [&str; 5] = ["client-1", "client-2", "client-3", "client-4", "client-5"];

    /// The property after server-1, which allows a quarter to be absent, has started with four clients.
    fn judge() -> Judge<Anonymity> {
        let (mut judge, mut config) = (Judge::new(Anonymity::default()), configured(Role::Server));
        config.allowed_clients = Some(Arc::new(FIVE[..4].iter().map(|name| peer(name)).collect()));
        if let Part::Server(part) = &mut config.part {
            part.max_absent = Some(MaxAbsent::Percent(25));
        }
        judge.see("server-1", Seen::Setting(Setting::Config(&config))).unwrap();
        judge
    }

    fn sign(judge: &mut Judge<Anonymity>, round: u64) {
        let (header, round, mut effects) = (header_digest(round, 1), Round(round), Outbox::new());
        let (key_epoch, log, refused) = (Epoch(1), LogId::default(), Bitmap::new(2));
        effects.push(Effect::Work(Job::SignHeader { key_epoch, log, round, header, refused }));
        let input = &step::Input::Common(Input::Tick);
        let step = Step::Took { now: Time::default(), input, effects: &effects, wakes: Time::NEVER };
        judge.see("server-1", Seen::Step(step)).unwrap();
    }

    #[test]
    fn a_round_lacks_at_most_m_of_the_list_with_which_it_was_signed() {
        let (mut judge, longer) = (judge(), FIVE.map(peer).into());
        sign(&mut judge, 1);
        let said = judge.partial("server-1", 1, &["client-1", "client-2", "client-5"]).unwrap_err();
        assert!(said.ends_with("without 2 of its 4 listed clients, but allows only 1"), "{said}");
        judge.see("server-1", Seen::Setting(Setting::AllowedClients(&longer))).unwrap();
        sign(&mut judge, 2);
        sign(&mut judge, 3);
        judge.partial("server-1", 2, &FIVE[..3]).expect("the server had not read the longer list");
        judge.partial("server-1", 3, &FIVE[..3]).expect_err("it has had a whole round for that");
    }

    #[test]
    fn fewer_absences_apply_without_a_restart() {
        let mut judge = judge();
        judge.see("server-1", Seen::Setting(Setting::MaxAbsent(MaxAbsent::Clients(0)))).unwrap();
        sign(&mut judge, 1);
        sign(&mut judge, 2);
        judge.partial("server-1", 1, &FIVE[..3]).expect("the server had not read the setting");
        let said = judge.partial("server-1", 2, &FIVE[..3]).unwrap_err();
        assert!(said.ends_with("but allows only 0"), "{said}");
    }

    #[test]
    fn a_pending_client_hides_no_message() {
        let (mut judge, pending) = (judge(), [peer("client-5")].into());
        judge.see("server-1", Seen::Step(Step::Pending(&pending))).unwrap();
        for round in [1, 2] {
            sign(&mut judge, round);
            judge.envelope("client-5", round, Some(&round.to_be_bytes())).unwrap();
        }
        judge.partial("server-1", 1, &FIVE[1..]).expect("three counted clients take part");
        let said = judge.partial("server-1", 2, &FIVE[2..]).unwrap_err();
        assert!(said.contains("hides among 2 clients"), "{said}");
    }

    #[test]
    fn only_clients_that_may_write_hide_a_message() {
        let mut config = configured(Role::Client);
        if let Part::Client(part) = &mut config.part {
            part.min_participants = 9;
        }
        for (writer, participants, expected) in [
            ("client-1", 3, None),
            ("client-1", 1, Some("hides among 1 clients")),
            ("client-3", 4, Some("hides among 0 clients")),
        ] {
            let mut judge = judge();
            judge.see("client-3", Seen::Setting(Setting::Config(&config))).unwrap();
            sign(&mut judge, 1);
            judge.envelope(writer, 1, Some(b"message")).unwrap();
            judge.envelope("client-3", 1, None).unwrap();
            let said = judge.partial("server-1", 1, &FIVE[..participants]).err();
            assert_eq!(said.is_some(), expected.is_some(), "{said:?}");
            assert!(said.unwrap_or_default().contains(expected.unwrap_or_default()));
        }
    }
}
