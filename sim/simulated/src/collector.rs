//! Collects the events of simulated nodes as they occur.
//!
//! Every event goes immediately to the property checkers and to the node's metrics. The resulting facts are buffered
//! until the engine drains them.

use core::fmt;
use core::future::poll_fn;
use core::task::{Poll, Waker};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use zipnet_operator::tools::Observer;

use zipnet_core::crypto::key::PublicKey;
use zipnet_core::machine::Report;
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, GroupId, LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, Level};
use zipnet_link::event::Event;
use zipnet_link::status;
use zipnet_node::metrics::{BuildInfo, Metrics};
use zipnet_properties::history::History;
use zipnet_properties::{self as properties, Answer, Fault, Internal, Named, Seen, Subject, Watch};
use zipnet_reports_format::PreviousRelease;
use zipnet_reports_format::effect::{Effect, Unlogged};
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::words::{Property, Word as _};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::{Breach, LinePlace};
use zipnet_sim_world::chain::{Kind, NodeIndex, Recorder, View};
use zipnet_sim_world::loops::Loop;
use zipnet_sim_world::runtime::{current_node, now};
use zipnet_sim_world::supplement::Supplement;
use zipnet_sim_world::util::{count, lock};

use super::activity::Activity;
use super::ledger::Ledger;
use super::previous::{Installed, Waiver, Waivers};
use super::remains::Remains;

/// The shortest time between two checks of a node's page of metrics. A wrong counter stays wrong.
const SCRAPE_INTERVAL: Duration = Duration::from_secs(15);

/// The name of the fault of a frozen node.
const PAUSE: &str = "a pause";

/// The event collector. Clones share the same state.
#[derive(Clone, Debug)]
pub(super) struct Collector(Arc<Mutex<State>>);

/// The collector's state for one node.
#[derive(Debug)]
struct Known {
    subject: Subject,
    /// The group of the latest process; servers only.
    group: Option<GroupId>,
    metrics: Option<Metrics>,
    /// When its page of metrics is next checked.
    scrape_at: Time,
    /// The faults that currently affect it.
    link_faults: BTreeSet<String>,
    remains: Remains,
    /// The two newest records that its process has finalized.
    newest: Vec<Digest>,
}

#[derive(Debug)]
struct State {
    recorder: Recorder,
    watch: Watch,
    /// Set if nodes may run the previous release.
    installed: Option<Installed>,
    waivers: Waivers,
    history: History,
    ledger: Ledger,
    activity: Activity,
    /// Whether durable state is read from the disks. Only the `model` property needs it.
    reads_disks: bool,
    nodes: Vec<Known>,
    /// The readers of commands, whose events only those commands get.
    visitors: Visitors,
    told: Vec<(NodeId, Time, Fact)>,
    /// The first log line of each moment that has one, oldest first.
    lines: Vec<LinePlace>,
    /// The round keys that were generated, by owner.
    announced: BTreeMap<PeerId, BTreeSet<PublicKey>>,
    last_rounds: BTreeMap<LogId, Round>,
    breach: Option<Breach>,
    waker: Option<Waker>,
}

#[derive(Default)]
struct Visitors(BTreeMap<NodeIndex, Observer>);

impl fmt::Debug for Visitors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// The settings with which a process starts.
#[derive(Debug)]
pub(super) struct Start<'a> {
    pub(super) instance: &'a str,
    pub(super) build: BuildInfo,
    pub(super) floor: Option<u32>,
    pub(super) group: Option<GroupId>,
    pub(super) key_age_max: Duration,
    pub(super) reads: bool,
    pub(super) server_floor: Option<usize>,
}

impl Collector {
    pub(super) fn new(recorder: Recorder, named: Named) -> Self {
        Self(Arc::new(Mutex::new(State {
            recorder,
            watch: Watch::simulated(named),
            installed: None,
            waivers: Waivers::default(),
            history: History::default(),
            ledger: Ledger::default(),
            activity: Activity::default(),
            reads_disks: true,
            nodes: Vec::new(),
            visitors: Visitors::default(),
            told: Vec::new(),
            lines: Vec::new(),
            announced: BTreeMap::new(),
            last_rounds: BTreeMap::new(),
            breach: None,
            waker: None,
        })))
    }

    /// Registers a node. Called in index order.
    pub(super) fn enrol(&self, subject: Subject, remains: Remains) {
        self.state().nodes.push(Known {
            subject,
            group: None,
            metrics: None,
            scrape_at: Time::default(),
            link_faults: BTreeSet::new(),
            remains,
            newest: Vec::new(),
        });
    }

    /// A process of a node begins.
    pub(super) fn started(&self, node: NodeId, now: Time, peer: PeerId, start: Start<'_>) {
        let state = &mut *self.state();
        let is_previous = state.runs_previous(node);
        let Some(known) = state.nodes.get_mut(node) else { return };
        known.subject.peer = peer;
        known.group = start.group;
        known.newest.clear();
        let Start { group, key_age_max, reads, server_floor, .. } = start;
        known.metrics =
            (!is_previous).then(|| Metrics::new(now, start.instance, peer, &start.build, start.floor));
        let key_age_max = Some(key_age_max);
        let start = properties::Start { group, key_age_max, server_floor, reads, is_opaque: is_previous };
        state.activity.started(node, now, peer);
        state.judge(node, now, Seen::Started(start));
    }

    /// A process was ended from outside.
    pub(super) fn killed(&self, node: NodeId, now: Time) {
        self.state().judge(node, now, Seen::Killed);
    }

    /// The node whose task is running has panicked.
    pub(super) fn panicked(&self, said: &str) {
        let mut state = self.state();
        let sentence = "No node panics, whatever it is sent and whatever happens to it.";
        // The rule is the source location of the panic.
        let rule = said.split_whitespace().next().unwrap_or_default();
        let (node, breach) = state.of_running_node("panic", sentence, rule, &format!("panicked at {said}"));
        let effect = Effect::Unlogged(Unlogged::Panicked { text: breach.detail.clone() });
        state.recorder.note(now(), node, Kind::Effect, &effect.to_json());
        state.report(breach);
    }

    /// The node whose task is running loops without waiting. It may compute for `limit` at a time.
    pub(super) fn loops(&self, kind: Loop, limit: Span) {
        let mut state = self.state();
        let (rule, how) = match kind {
            Loop::Computes => ("computes", format!("computed for {limit} of CPU time without waiting")),
            Loop::WakesItself => ("wakes-itself", "has a task that wakes itself again and again".to_owned()),
        };
        let (node, breach) =
            state.of_running_node(Property::NoBusyLoop.name(), Property::NoBusyLoop.sentence(), rule, &how);
        state.recorder.note(now(), node, Kind::Note, &breach.detail);
        state.report(breach);
    }

    /// A disk was emptied.
    pub(super) fn disk_lost(&self, node: NodeId, now: Time) {
        self.state().judge(node, now, Seen::Fault(Fault::DiskLost));
    }

    pub(super) fn has_fault(&self, node: NodeId) -> bool {
        self.state().nodes.get(node).is_some_and(|known| !known.link_faults.is_empty())
    }

    pub(super) fn is_paused(&self, node: NodeId) -> bool {
        self.state().nodes.get(node).is_some_and(|known| known.link_faults.contains(PAUSE))
    }

    /// Records that a fault starts or stops affecting a node.
    pub(super) fn hindered(&self, node: NodeId, now: Time, what: &str, over: bool) {
        let mut state = self.state();
        if let Some(over) = state.change_fault(node, what, over) {
            state.judge(node, now, Seen::Fault(Fault::Changed { over }));
        }
    }

    /// Records that a server starts or stops withholding its signatures of records.
    pub(super) fn signatures_delayed(&self, node: NodeId, now: Time, over: bool) {
        let mut state = self.state();
        if let Some(over) = state.change_fault(node, "late signatures", over) {
            state.judge(node, now, Seen::Fault(Fault::SignaturesDelayed { over }));
        }
    }

    /// Records that a process is frozen, or runs again.
    pub(super) fn paused(&self, node: NodeId, now: Time, over: bool) {
        self.hindered(node, now, PAUSE, over);
        self.look(node, now, Seen::Fault(Fault::Paused { over }));
    }

    /// Stops checking this property.
    pub(super) fn waive(&self, property: &str) {
        let mut state = self.state();
        state.watch.waive(property);
        state.reads_disks &= property != Property::Model.name();
    }

    /// Begins a run with the previous release, whose known faults are excused.
    pub(super) fn add_release(&self, installed: Installed, waivers: &'static [Waiver]) {
        let mut state = self.state();
        (state.installed, state.waivers) = (Some(installed), Waivers::new(waivers));
    }

    /// Reads or updates the nodes' releases. `None` in a run with one release.
    pub(super) fn installed<T>(&self, with: impl FnOnce(&mut Installed) -> T) -> Option<T> {
        self.state().installed.as_mut().map(with)
    }

    /// What the properties have left out or excused for the previous release.
    pub(super) fn judged_previous(&self) -> PreviousRelease {
        let state = self.state();
        let [mut unjudged, partly_judged] = state.watch.limited_by_opacity();
        unjudged.insert("unlinkable".to_owned());
        PreviousRelease { unjudged, partly_judged, waived: state.waivers.used.clone(), ..Default::default() }
    }

    /// Marks the node as Byzantine, or as honest again.
    pub(super) fn lies(&self, node: NodeId, now: Time, liar: bool) {
        let mut state = self.state();
        if let Some(known) = state.nodes.get_mut(node) {
            known.subject.is_byzantine = liar;
        }
        if liar {
            state.judge(node, now, Seen::Fault(Fault::Deviates));
        }
    }

    /// Handles an event that a node reports.
    pub(super) fn observe(&self, node: NodeIndex, now: Time, event: &Event) {
        let mut state = self.state();
        if let Some(observer) = state.visitors.0.get(&node) {
            return observer(event);
        }
        let Ok(node) = usize::try_from(node.0) else { return };
        state.observe(node, now, event);
    }

    /// Passes on the events of a host that is no node of the scenario.
    pub(super) fn forward(&self, host: NodeIndex, observer: Observer) {
        self.state().visitors.0.insert(host, observer);
    }

    /// Handles an event of the previous release.
    pub(super) fn observe_fact(
        &self,
        node: NodeId,
        now: Time,
        fact: Option<Fact>,
        supplement: Option<Supplement<'_>>,
    ) {
        self.state().observe_fact(node, now, fact, supplement);
    }

    /// Handles an operation of a node's keyring.
    pub(super) fn look(&self, node: NodeId, now: Time, seen: Seen<'_>) {
        let mut state = self.state();
        if let (Seen::Internal(Internal::Drawn(key)), Some(peer)) =
            (seen, state.nodes.get(node).map(|known| known.subject.peer))
        {
            state.announced.entry(peer).or_default().insert(*key);
        }
        state.judge(node, now, seen);
    }

    /// Checks a node's status, and its metrics at that moment if that is due.
    pub(super) fn shows(&self, node: NodeId, now: Time, view: &status::View) {
        self.look(node, now, Seen::Answer(Answer::Status(view)));
        let page =
            self.state().nodes.get_mut(node).filter(|known| known.scrape_at <= now).and_then(|known| {
                known.scrape_at = now.after(SCRAPE_INTERVAL);
                Some(known.metrics.as_ref()?.render(now))
            });
        if let Some(page) = page {
            self.look(node, now, Seen::Answer(Answer::Scraped(&page)));
        }
    }

    /// Compares a server's gauges with the state that it reports.
    pub(super) fn holds(&self, node: NodeId, now: Time, view: &status::View) {
        self.shows(node, now, view);
        let Some(view) = view.server() else { return };
        let is_live = |server: &&PeerId| **server == view.common.me || view.linked.contains(server);
        let mut held = vec![
            ("zipnet_client_registry_size", view.round.clients.into()),
            ("zipnet_min_participants", view.own_floor.into()),
            ("mosaik_groups_leader_is_local", (view.consensus.leader == Some(view.common.me)).into()),
            ("mosaik_groups_bonds", count(view.linked.len())),
        ];
        // A server leaves an earlier process of its own out of its status.
        if view.servers.contains_key(&view.common.me) {
            let active = view.servers.values().filter(|state| state.takes_part());
            held.push(("zipnet_server_registry_size", count(active.count())));
        }
        // Between rounds, the status has the roster of the last record, and not that of the last opening.
        if view.round.open.is_some() {
            held.push(("zipnet_roster_servers", count(view.round.roster.len())));
            held.push((
                "zipnet_roster_servers_live",
                count(view.round.roster.iter().filter(is_live).count()),
            ));
        }
        held.extend(
            view.common
                .progress
                .finalized
                .map(|last| ("zipnet_round_participants", u64::from(last.participants))),
        );
        for (name, held) in held {
            let Some(shown) = self.metrics(node, |metrics| metrics.total(name)) else { return };
            self.look(node, now, Seen::Answer(Answer::Gauge { name, shown, held }));
        }
    }

    /// The number of finalized rounds for each anonymity set size.
    pub(super) fn anonymity_sets(&self) -> BTreeMap<u64, u64> {
        self.state().watch.anonymity_sets()
    }

    /// How many cases each property has checked.
    pub(super) fn cases(&self) -> BTreeMap<String, u64> {
        self.state().watch.cases()
    }

    /// Why a property cannot be checked, if it cannot.
    pub(super) fn cannot_tell(&self, property: &str) -> Option<&'static str> {
        self.state().watch.cannot_tell(property)
    }

    /// Drains the facts reported since the last call.
    ///
    /// # Errors
    /// The first breach, if there was one.
    pub(super) fn take(&self) -> Result<Vec<(NodeId, Time, Fact)>, Box<Breach>> {
        let mut state = self.state();
        match &state.breach {
            Some(breach) => Err(Box::new(breach.clone())),
            None => Ok(core::mem::take(&mut state.told)),
        }
    }

    /// The first log line at or after a moment.
    pub(super) fn first_line_since(&self, at: Time) -> Option<LinePlace> {
        let lines = &self.state().lines;
        lines.get(lines.partition_point(|line| line.at < at)).copied()
    }

    /// Resolves when a property is broken.
    pub(super) async fn broken(&self) {
        poll_fn(|context| {
            let mut state = self.state();
            if state.breach.is_some() {
                return Poll::Ready(());
            }
            state.waker = Some(context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// Whether a record is one of the two newest that a server's process has finalized.
    pub(super) fn is_newest(&self, server: NodeId, record: &Digest) -> bool {
        self.state().nodes.get(server).is_some_and(|known| known.newest.contains(record))
    }

    /// The last round of each log that any server has finalized.
    pub(super) fn last_rounds(&self) -> BTreeMap<LogId, Round> {
        self.state().last_rounds.clone()
    }

    /// The group of a node's latest process.
    pub(super) fn group(&self, node: NodeId) -> Option<GroupId> {
        self.state().nodes.get(node)?.group
    }

    /// Reads the metrics of a node's latest process.
    pub(super) fn metrics<T>(&self, node: NodeId, read: impl FnOnce(&Metrics) -> T) -> Option<T> {
        self.state().nodes.get(node)?.metrics.as_ref().map(read)
    }

    /// Reads or updates the ledger.
    pub(super) fn ledger<T>(&self, with: impl FnOnce(&mut Ledger) -> T) -> T {
        with(&mut self.state().ledger)
    }

    /// Reads or updates the counts of the nodes' activity.
    pub(super) fn activity<T>(&self, with: impl FnOnce(&mut Activity) -> T) -> T {
        with(&mut self.state().activity)
    }

    /// The round keys that a peer has drawn.
    pub(super) fn announced(&self, peer: PeerId) -> BTreeSet<PublicKey> {
        self.state().announced.get(&peer).cloned().unwrap_or_default()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }
}

impl State {
    fn observe(&mut self, node: NodeId, now: Time, event: &Event) {
        let Some(known) = self.nodes.get_mut(node) else { return };
        if let Some(metrics) = &mut known.metrics {
            metrics.observe(now, event);
            // An external observer scrapes the metrics once per round.
            let is_read = matches!(
                event,
                Event::Core(
                    Report::Sealed { .. } | Report::AggregateForwarded { .. } | Report::PartialMade { .. }
                )
            );
            if is_read && self.recorder.view() == View::Outside {
                let page = metrics.render(now);
                // Any reader can compute these two counts from the records.
                let skipped = ["#", "zipnet_rounds_spoiled_total", "zipnet_rounds_saturated_total"];
                let values: Vec<_> =
                    page.lines().filter(|line| !skipped.iter().any(|it| line.starts_with(it))).collect();
                let effect = Effect::Unlogged(Unlogged::Metrics { text: values.join(" ") });
                self.recorder.note(
                    now,
                    current_node().unwrap_or(NodeIndex::NOBODY),
                    Kind::Effect,
                    &effect.to_json(),
                );
            }
        }
        self.observe_fact(node, now, event.fact(), Supplement::of(event));
    }

    fn observe_fact(
        &mut self,
        node: NodeId,
        now: Time,
        fact: Option<Fact>,
        supplement: Option<Supplement<'_>>,
    ) {
        let Some(known) = self.nodes.get_mut(node) else { return };
        if let Some(Fact::RoundFinalized { end }) = &fact {
            known.newest = vec![end.previous, end.record];
            let last = self.last_rounds.entry(end.log).or_default();
            *last = end.round.max(*last);
        }
        let is_logged = fact.as_ref().is_some_and(|fact| fact.level() != Level::Trace);
        if is_logged && self.lines.last().is_none_or(|last| last.at < now) {
            self.lines.push(LinePlace { event: self.recorder.events().saturating_sub(1), at: now, node });
        }
        let (before, after) = (supplement.and_then(opened_repeat), supplement.and_then(beyond_facts));
        for seen in before.into_iter().chain(fact.iter().map(Seen::Fact)).chain(after) {
            self.judge(node, now, seen);
        }
        self.ledger.see(node, fact.as_ref(), supplement);
        self.told.extend(fact.map(|fact| (node, now, fact)));
    }

    /// Adds or removes a fault, and returns whether the node has none left. `None` if the node is unknown.
    fn change_fault(&mut self, node: NodeId, what: &str, over: bool) -> Option<bool> {
        let faults = &mut self.nodes.get_mut(node)?.link_faults;
        if over {
            faults.remove(what);
        } else {
            faults.insert(what.to_owned());
        }
        Some(faults.is_empty())
    }

    fn judge(&mut self, node: NodeId, now: Time, seen: Seen<'_>) {
        if self.breach.is_some() {
            return;
        }
        let reads_disk = self.reads_disks && !self.runs_previous(node);
        let Some(known) = self.nodes.get_mut(node) else { return };
        let stored = if reads_disk { known.remains.after(seen) } else { None };
        let known = &self.nodes[node];
        let founder = known.remains.founder(&known.subject.peer, seen);
        match seen {
            Seen::Fact(fact) => self.activity.logged(node, now, fact),
            Seen::Step(Step::Took { effects, .. }) => self.activity.computed(node, now, effects),
            Seen::Answer(Answer::Status(view)) => self.activity.showed(node, view),
            _ => {}
        }
        // The event itself was recorded before it was shown.
        let event = self.recorder.events().saturating_sub(1);
        self.history.add(event, now, &known.subject, seen);
        let mut all = [seen]
            .into_iter()
            .chain(stored.iter().map(|stored| Seen::Internal(Internal::Stored(stored))))
            .chain(founder);
        let is_excused = &mut |violation: &_| {
            let previous = self.installed.iter().flat_map(Installed::previous_nodes);
            self.waivers.excuse(violation, previous.map(|node| &self.nodes[node].subject))
        };
        if let Err(violation) =
            all.try_for_each(|seen| self.watch.see_excusing(now, &known.subject, seen, is_excused))
        {
            let events =
                self.history.behind(|| self.watch.fresh(violation.property), node, &violation.detail);
            let breach = Breach::of(violation, &known.subject.name);
            self.report(Breach { place: Some((event, now)), events, ..breach });
        }
    }

    /// Whether the node's latest process is of the previous release, which has its own metrics and formats.
    fn runs_previous(&self, node: NodeId) -> bool {
        self.installed.as_ref().is_some_and(|it| it.runs_previous(node))
    }

    /// The node whose task is running, and its violation at the next event. `how` follows the node's name.
    fn of_running_node(
        &self,
        property: &'static str,
        sentence: &'static str,
        rule: &str,
        how: &str,
    ) -> (NodeIndex, Breach) {
        let index = current_node().expect("only tasks of nodes are contained");
        let node = usize::try_from(index.0).expect("a node index fits usize");
        let name = self
            .nodes
            .get(node)
            .map_or_else(|| "a command's reader".to_owned(), |known| known.subject.name.clone());
        let (detail, place) = (format!("{name} {how}"), Some((self.recorder.events(), now())));
        let (rule, events) = (rule.to_owned(), self.history.behind(|| None, node, &detail));
        (index, Breach { property, sentence, node: name, detail, place, rule, events })
    }

    /// Keeps the first breach, and wakes the engine.
    fn report(&mut self, breach: Breach) {
        self.breach.get_or_insert(breach);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

/// No fact says whether a round is a repeat.
fn opened_repeat(supplement: Supplement<'_>) -> Option<Seen<'_>> {
    let Supplement::Opened { header, .. } = supplement else { return None };
    header.repeat.map(|_| Seen::Internal(Internal::OpensRepeat(header.round)))
}

/// What the properties see after the fact.
const fn beyond_facts(supplement: Supplement<'_>) -> Option<Seen<'_>> {
    match supplement {
        Supplement::Finalized(record) | Supplement::RecordSeen { record, is_past: false, .. } => {
            Some(Seen::Internal(Internal::Record(record)))
        }
        Supplement::Sealed { header, request: Some(request) } => {
            Some(Seen::Internal(Internal::Sealed { request, header }))
        }
        Supplement::FileFailed => Some(Seen::Fault(Fault::FileFailed)),
        Supplement::Exiting(code) => Some(Seen::Exited { code: code.number() }),
        _ => None,
    }
}
