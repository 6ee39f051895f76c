//! Simulates the periodic queries of operators, and checks the nodes' answers.

mod plans;

use core::time::Duration;
use std::collections::BTreeSet;

use openraft_rt::AsyncRuntime as _;
use zipnet_core::crypto::digest::chain_digest;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::{PeerId, Round};
use zipnet_link::config::descriptor::{STATEMENTS_FILE, parse_statement};
use zipnet_link::control::Handle;
use zipnet_link::status::{NodeStatus, Nodes, ServerView, View};
use zipnet_node::server::members::ServerState;
use zipnet_properties::{Answer, Seen};
use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::disk::DiskImage;
use zipnet_sim_world::runtime::{SimRuntime, now};

use self::plans::flaw_in_plans;
use crate::machines::Machines;

/// How often gauges are compared with what servers hold.
const EVERY: Duration = Duration::from_secs(5);

/// Within how many of those intervals a node saves its statements once its disk has room. An idle client takes 8 s.
pub(super) const UNSAVED_INTERVALS: u8 = 3;

/// How long peers get to answer a survey. This is shorter than the time for which a node caches the answers.
const SURVEY_WAIT: Duration = Duration::from_millis(500);

impl Machines {
    /// Reads every node's status and every server's gauges if that is due, and the plans of one node, in turn. The
    /// operators of a hardened instance ask that node more.
    pub(super) fn monitor(&mut self) {
        if self.simulation.now() < self.gauged_at.after(EVERY) {
            return;
        }
        self.gauged_at = self.simulation.now();
        self.maintain_members();
        self.queried = (self.queried + 1) % self.cast.len();
        for (node, machine) in self.machines.iter_mut().enumerate() {
            if machine.handle.is_some() && !self.collector.has_fault(node) {
                machine.unsaved_intervals = machine.unsaved_intervals.saturating_sub(1);
            }
        }

        for (node, member) in self.cast.all() {
            let (is_server, has_turn) = (member.role == Role::Server, node == self.queried);
            let (Some(handle), collector) = (self.get(node).handle.clone(), self.collector.clone()) else {
                continue;
            };
            madsim::task::spawn(async move {
                let Some(view) = handle.view().await else { return };
                if !is_server {
                    return collector.shows(node, now(), &view);
                }
                collector.holds(node, now(), &view);
                let Some(ServerView { consensus, .. }) = view.server() else { return };
                // Plans matter most while the committee changes.
                let is_changing = !consensus.is_settled
                    || !consensus.old_disks.is_empty()
                    || !consensus.learners.is_empty();
                if (has_turn || is_changing || !consensus.has_vote)
                    && let Some(flaw) = flaw_in_plans(&view)
                {
                    collector.look(node, now(), Seen::Answer(Answer::Impossible(flaw)));
                }
            });
        }
        if self.is_hardened {
            self.query(self.queried);
        }
    }

    /// Reads a node's status at once, as a health check does that has waited for it to resume.
    pub(super) fn read_status(&self, node: NodeId) {
        let Some(handle) = self.get(node).handle.clone() else { return };
        let collector = self.collector.clone();
        madsim::task::spawn(async move {
            let view = handle.view().await?;
            collector.look(node, now(), Seen::Answer(Answer::Status(&view)));
            Some(())
        });
    }

    fn query(&self, node: NodeId) {
        let Some(handle) = self.get(node).handle.clone() else { return };
        let (collector, platter) = (self.collector.clone(), self.get(node).host.platter().clone());
        let may_be_unsaved = self.get(node).unsaved_intervals > 0;
        madsim::task::spawn(async move {
            let view = handle.view().await?;
            // The round before the open one is usually the newest record.
            let open = view.round().and_then(|round| round.open.as_ref());
            let round = Round(open.map_or(0, |open| open.round.0.saturating_sub(1)));
            let flaws = [
                if may_be_unsaved { None } else { flaw_in_statements(&handle, &platter).await },
                flaw_in_parts(&handle, round).await,
                flaw_in_table(&handle, view.common().me).await,
            ];
            collector.look(
                node,
                now(),
                Seen::Answer(Answer::Impossible(flaws.into_iter().flatten().next()?)),
            );
            Some(())
        });
    }
}

/// `zipnet descriptor publish` relies on this answer to say that a statement has arrived.
async fn flaw_in_statements(handle: &Handle, platter: &DiskImage) -> Option<&'static str> {
    let in_force = handle.statements().await?.operators;
    let stored = stored_statements(platter)?;
    let is_stored = in_force.statements().all(|used| {
        stored.iter().any(|it| it.operator == used.operator && it.declares.sequence >= used.declares.sequence)
    });
    (!is_stored).then_some("a statement that it has not stored")
}

/// `None` if the disk has no such file.
pub(super) fn stored_statements(platter: &DiskImage) -> Option<Vec<Statement>> {
    Some(platter.text(STATEMENTS_FILE)?.lines().flat_map(parse_statement).collect())
}

/// The answer to `zipnet parts`.
async fn flaw_in_parts(handle: &Handle, round: Round) -> Option<&'static str> {
    let made = handle.parts(round).await?;
    let record = &made.record.record;
    let chain = made
        .entries
        .iter()
        .fold(record.previous, |chain, (index, entry)| chain_digest(&chain, *index, entry));
    ((record.round, record.chain) != (round, chain)).then_some("log entries that do not lead to their record")
}

/// The answer to `zipnet nodes`. Only the node's own row is checked against the truth, because peers may lie.
async fn flaw_in_table(handle: &Handle, me: PeerId) -> Option<&'static str> {
    handle.nodes().await?;
    SimRuntime::sleep(SURVEY_WAIT).await;
    let before = handle.view().await?;
    let table = handle.nodes().await.filter(|table| !table.nodes.is_empty())?;
    let truth = true_rows(&before);
    if truth == true_rows(&handle.view().await?) && truth != shown_rows(&table) {
        return Some("a table of nodes that contradicts its status");
    }
    let (rows, me) = (&table.nodes, me.to_string());
    let newest = rows.iter().filter_map(|row| row.log_index).max();
    if !rows.iter().any(|row| row.peer == me && row.linked && row.uptime_s.is_some()) {
        Some("a table of nodes without itself")
    } else if rows.iter().filter_map(|row| row.log_index?.checked_add(row.lag?)).any(|sum| Some(sum) < newest)
    {
        Some("a lag that is too small")
    } else if rows.iter().any(|row| row.build.as_deref() == Some("")) {
        Some("a build without a name")
    } else {
        (table.to_string().lines().count() != rows.len() + 1).then_some("a table without one line per node")
    }
}

/// Each node of a table, with the role that is printed for it and whether it is linked.
type Rows = BTreeSet<(String, String, bool)>;

fn shown_rows(table: &Nodes) -> Rows {
    let printed = |row: &NodeStatus| {
        let [_, role, .., uptime] = row.cells();
        (row.peer.clone(), role, uptime != "no link")
    };
    table.nodes.iter().map(printed).collect()
}

/// A server lists the members and the servers that are not retired, and an aggregator those that it knows.
fn true_rows(view: &View) -> Rows {
    let row = |peer: &PeerId, role: &str| {
        let role = if view.leader() == Some(*peer) { "leader" } else { role };
        (peer.to_string(), role.to_owned(), *peer == view.common().me || view.linked().contains(peer))
    };
    let mut rows = Rows::new();
    if let Some(view) = view.server() {
        let listed = view.servers.iter().filter(|(_, it)| **it != ServerState::Retired).map(|(peer, _)| peer);
        let servers =
            listed.chain(&view.consensus.voters).chain(&view.consensus.learners).chain([&view.common.me]);
        rows.extend(servers.map(|peer| row(peer, "server")));
        rows.extend(view.common.aggregator.iter().map(|peer| row(peer, "aggregator")));
        rows.extend(view.aggregators.standbys.iter().map(|peer| row(peer, "standby")));
    } else {
        // A server that the operator has named as a relay by mistake is shown as one.
        let is_relay = |peer: &PeerId| view.relays().iter().any(|(relay, _)| relay == peer);
        let servers = view.roster().iter().chain(view.linked()).filter(|peer| !is_relay(peer));
        rows.extend(servers.map(|peer| row(peer, "server")));
        rows.insert(row(&view.common().me, "aggregator"));
        for (relay, clients) in view.relays() {
            rows.insert((
                relay.to_string(),
                "relay".to_owned(),
                clients.is_some() || view.linked().contains(relay),
            ));
        }
    }
    rows
}
