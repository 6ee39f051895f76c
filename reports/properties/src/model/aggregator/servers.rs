//! Models which servers an aggregator trusts, which log it serves, and when it sends them its bundle.

use std::collections::BTreeSet;
use std::time::Duration;

use litemap::LiteMap;
use zipnet_core::aggregator::Config;
use zipnet_core::machine::{Done, Input, Job, Report};
use zipnet_core::types::id::{Digest, LogId, PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Bundle, Message};

use crate::model::turn::{Turn, Verdict, need};
use crate::model::words::are_most;

/// For how many headers without it a server stays trusted.
const HEADERS_REMEMBERED: u32 = 64;

#[derive(Debug, Default)]
pub(super) struct Servers {
    pub(super) linked: LiteMap<PeerId, Server>,
    /// The linked servers that have told it to stand by.
    pub(super) standby_of: BTreeSet<PeerId>,
    /// The log that it has to serve.
    pub(super) log: Option<LogId>,
    /// Its bundle, unless that is being made.
    pub(super) bundle: Option<Bundle>,
    /// The servers of each operator.
    pub(super) stated: Vec<BTreeSet<PeerId>>,
    pins: BTreeSet<PeerId>,
    /// The bootstrap peers, unless there are pins, and those of them that have linked as servers.
    bootstrap: BTreeSet<PeerId>,
    met: BTreeSet<PeerId>,
    /// The servers of accepted headers, and how many headers have omitted each since.
    learned: LiteMap<PeerId, u32>,
    /// Whether they were learned from the peers that the operator names now.
    is_named: bool,
    roster: BTreeSet<PeerId>,
    forgotten: Option<PeerId>,
}

/// What has passed between it and a server since they linked, or since its bundle was made.
#[derive(Debug, Default)]
pub(super) struct Server {
    pub(super) log: Option<LogId>,
    pub(super) header: Option<Digest>,
    bundles: u32,
    bundle_at: Time,
}

impl Servers {
    pub(super) fn new(Config { pins, bootstrap, believed, .. }: &Config) -> Self {
        let (pins, mut bootstrap) =
            (BTreeSet::from_iter(pins.clone()), BTreeSet::from_iter(bootstrap.clone()));
        bootstrap.retain(|_| pins.is_empty());
        let is_named = believed.named.iter().eq(pins.union(&bootstrap));
        let stored = believed.servers.iter().copied().filter(|_| is_named || pins.is_empty());
        let roster = stored.clone().filter(|server| !believed.left_out.contains(server)).collect();
        let mut learned = LiteMap::new();
        for server in stored {
            learned.insert(server, 0);
        }
        Self { pins, bootstrap, learned, is_named, roster, ..Self::default() }
    }

    pub(super) fn knows_none(&self) -> bool {
        self.pins.is_empty() && self.met.is_empty() && self.learned.is_empty()
    }

    /// Whether a server is trusted, linked or not.
    pub(super) fn knows(&self, peer: &PeerId) -> bool {
        self.knows_none()
            || self.pins.contains(peer)
            || self.met.contains(peer)
            || self.learned.contains_key(peer)
    }

    /// Whether a peer is a linked and trusted server.
    pub(super) fn trusts(&self, peer: &PeerId) -> bool {
        self.linked.contains_key(peer) && self.knows(peer)
    }

    pub(super) fn trusted(&self) -> impl Iterator<Item = (&PeerId, &Server)> {
        self.linked.iter().filter(|(peer, _)| self.trusts(peer))
    }

    /// The trusted servers that name the log. Only they are sent requests.
    pub(super) fn of_log(&self) -> impl Iterator<Item = &PeerId> {
        self.trusted().filter(|(_, server)| server.log == self.log).map(|(peer, _)| peer)
    }

    pub(super) fn follow(&mut self, turn: &Turn<'_>) {
        match turn.common {
            Some(Input::Linked { peer, role: Role::Server }) => {
                if self.bootstrap.contains(peer) {
                    self.meet(*peer);
                }
                self.linked.insert(*peer, Server::default());
            }
            Some(Input::Unlinked { peer }) if self.linked.remove(peer).is_some() => {
                self.standby_of.remove(peer);
                self.choose_log();
            }
            Some(Input::Done(Done::BundleMade(bundle))) => {
                self.bundle = Some(bundle.clone());
                self.linked.iter_mut().for_each(|(_, server)| *server = Server::default());
            }
            _ => {}
        }
    }

    /// A bootstrap server overrules what was heard on first use, or learned about another committee.
    fn meet(&mut self, server: PeerId) {
        let is_foreign = !self.is_named && !self.learned.is_empty() && !self.learned.contains_key(&server);
        if self.knows_none() || is_foreign {
            (self.learned, self.roster, self.forgotten, self.log) = Default::default();
            self.linked.iter_mut().for_each(|(_, server)| *server = Server::default());
        }
        self.met.insert(server);
        self.is_named = true;
    }

    /// It changes to another log only if more trusted servers name that one.
    pub(super) fn choose_log(&mut self) {
        let named: Vec<LogId> = self.trusted().filter_map(|(_, server)| server.log).collect();
        let votes = |log: &LogId| named.iter().filter(|it| *it == log).count();
        let rank = |log: &LogId| (votes(log), Some(*log) == self.log, core::cmp::Reverse(*log));
        self.log = named.iter().copied().max_by_key(rank).or(self.log);
    }

    /// Whether these servers suffice for a header or record. Those that have `left` count for nothing.
    pub(super) fn suffice(&self, supporters: &BTreeSet<PeerId>, left: impl Fn(&PeerId) -> bool) -> bool {
        let carry = |all: Vec<&PeerId>| {
            let (some, others): (Vec<&PeerId>, Vec<_>) =
                all.into_iter().filter(|it| !left(it)).partition(|it| supporters.contains(it));
            are_most(some.len(), some.len() + others.len())
        };
        let met = self.of_log().filter(|it| self.learned.is_empty() && self.met.contains(it));
        let known = self.learned.keys().chain(&self.forgotten);
        let recent = known.filter(|it| self.roster.contains(it) || supporters.contains(it));
        let operators =
            self.stated.iter().filter(|own| are_most(own.intersection(supporters).count(), own.len()));
        self.knows_none()
            || are_most(operators.count(), self.stated.len())
            || carry(self.pins.iter().collect())
            || carry(met.collect())
            || carry(self.learned.keys().collect())
            || (self.roster.intersection(supporters).any(|it| !left(it))
                && carry(BTreeSet::from_iter(recent).into_iter().collect()))
    }

    /// It has accepted a header with this roster.
    pub(super) fn learn(&mut self, roster: &[PeerId], turn: &Turn<'_>) -> Verdict {
        let before: Vec<PeerId> = self.learned.keys().copied().collect();
        if before.is_empty() {
            self.is_named = !self.knows_none();
        }
        self.learned.iter_mut().for_each(|(_, omitted)| *omitted += 1);
        for server in roster {
            self.learned.insert(*server, 0);
        }
        self.learned.retain(|_, omitted| *omitted <= HEADERS_REMEMBERED);
        self.forgotten = before.iter().copied().find(|it| !self.learned.contains_key(it)).or(self.forgotten);
        self.roster = roster.iter().copied().collect();
        let reported = turn
            .reports()
            .find_map(|it| if let Report::ServersBelieved { servers } = it { Some(servers) } else { None });
        need(
            reported != Some(&before) && reported.unwrap_or(&before).iter().eq(self.learned.keys()),
            "does not trust exactly the servers of recent rosters",
        )
    }

    /// A server gets the bundle until it names a log, and a standby never stops. An untrusted one gets it less often.
    pub(super) fn judge_bundles(&mut self, is_standby: bool, resend: Duration, turn: &Turn<'_>) -> Verdict {
        self.bundle.take_if(|_| turn.jobs().any(|job| matches!(job, Job::MakeBundle { .. })));
        let mut sent = Vec::new();
        for (peer, server) in &self.linked {
            let is_wanted = self.bundle.is_some() && (server.log.is_none() || is_standby);
            let is_sent = turn.tells(peer, |told| matches!(told, Message::Bundle(_)));
            turn.at(if is_wanted { server.bundle_at } else { Time::NEVER }, is_sent, "send its bundle")?;
            sent.extend(
                is_sent.then(|| (*peer, if self.trusts(peer) { 5 } else { 5 << server.bundles.min(2) })),
            );
        }
        sent.into_iter().try_for_each(|(peer, pause)| {
            let server = self.linked.entry(peer).or_default();
            (server.bundles, server.bundle_at) = (server.bundles + 1, turn.now.after(resend * pause));
            turn.by(server.bundle_at, "send its bundle again")
        })
    }
}
