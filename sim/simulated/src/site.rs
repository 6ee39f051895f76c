//! Carries out what the engine does to the machines, and answers its questions.

mod faults;
mod processes;
mod queries;

use core::time::Duration;
use std::collections::BTreeMap;

use futures_util::future::{Either, join_all, select};
use openraft_rt::AsyncRuntime;
use zipnet_core::types::id::Digest;
use zipnet_core::types::time::Time;
use zipnet_link::control::Exit;
use zipnet_reports_format::{Checkpoint, Counts};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::verbs::Always;
use zipnet_sim_engine::site::cast::Cast;
use zipnet_sim_engine::site::{
    Ended, LinePlace, NodeEvent, NodeReport, Outcome, Queries, Site, Stop, Upgrade,
};
use zipnet_sim_world::chain::View;
use zipnet_sim_world::disk::DiskImage;
use zipnet_sim_world::runtime::SimRuntime;
use zipnet_sim_world::{Process, heap};

use crate::ledger::Ledger;
use crate::machines::Machines;

impl Site for Machines {
    const POLL_INTERVAL: Duration = Duration::from_millis(100);

    const LINGERS: Duration = Duration::from_secs(120);

    fn cast(&self) -> &Cast {
        &self.cast
    }

    fn cast_mut(&mut self) -> &mut Cast {
        &mut self.cast
    }

    fn now(&self) -> Time {
        self.simulation.now()
    }

    async fn sleep(&mut self, wait: Duration) {
        self.monitor();
        let broken = std::pin::pin!(self.collector.broken());
        let sleep = std::pin::pin!(SimRuntime::sleep(wait));
        let recorder = self.simulation.recorder().clone();
        let reached = std::pin::pin!(recorder.reached());
        if let Either::Left(_) = select(reached, select(broken, sleep)).await {
            let statuses = self.cast.all().map(async |(node, member)| {
                let status = self.status(node).await.map(|status| status.to_string());
                (member.name.clone(), status.unwrap_or_else(|| "does not answer".to_owned()))
            });
            self.statuses = join_all(statuses).await.into_iter().collect();
        }
    }

    fn drain_events(&mut self) -> Result<Vec<NodeEvent>, Stop> {
        self.report_delays();
        for (client, receipt) in self.submissions.receipts() {
            self.collector.look(client, self.simulation.now(), receipt);
        }
        let mut told = self.collector.take().map_err(Stop::Breach)?;
        match &self.answers {
            Some(answers) if self.silent => told.extend(answers.replay_outcomes(self.now())),
            Some(answers) => answers.record_outcomes(self.now(), &told),
            None => {}
        }
        let mut heard: Vec<_> = told
            .into_iter()
            .map(|(node, at, fact)| NodeEvent::Reported { node, at, told: NodeReport::Fact(fact) })
            .collect();
        for (node, machine) in self.machines.iter_mut().enumerate() {
            let Some(Exit { code, reason }) = machine.process.as_ref().and_then(Process::take) else {
                continue;
            };
            let code = code.number();
            machine.process = None;
            machine.handle = None;
            machine.exit = Some(Ended { code: Some(code), how: format!("code {code}: {reason}") });
            heard.push(NodeEvent::Ended { node, asked: machine.told_to_stop });
        }
        Ok(heard)
    }

    fn conclude(&mut self) -> Result<(), Stop> {
        self.show_archives();
        self.show_histories();
        self.collector.take().map(drop).map_err(Stop::Breach)
    }

    fn is_awaited(&mut self) -> bool {
        false
    }

    fn events(&self) -> u64 {
        self.simulation.recorder().events()
    }

    fn first_line_since(&self, at: Time) -> Option<LinePlace> {
        self.collector.first_line_since(at)
    }

    fn note(&self, text: &str) {
        self.simulation.note(text);
    }

    fn waive(&mut self, property: &str) {
        self.collector.waive(property);
    }

    fn left_out(&self) -> Vec<String> {
        let imitated = self.has_imitated_upgrade.then(|| Upgrade::IMITATED.to_owned());
        imitated.into_iter().chain(self.collector.installed(|it| it.reasons()).unwrap_or_default()).collect()
    }

    fn cannot_tell(&self, always: &Always) -> Option<&'static str> {
        self.collector.cannot_tell(always.verb())
    }

    fn further_diagnostics(&self) -> Option<String> {
        self.name_previous_nodes()
    }

    fn counted(&self) -> (Counts, BTreeMap<String, u64>) {
        let network = self.simulation.network().counts();
        let disks = || self.machines.iter().map(|machine| machine.host.platter());
        let counts = Counts {
            timers: self.simulation.recorder().timers(),
            writes: disks().map(|disk| disk.counts().writes).sum(),
            syncs: disks().map(|disk| disk.counts().syncs).sum(),
            written_bytes: disks().map(|disk| disk.counts().bytes).sum(),
            kept_bytes: disks().map(DiskImage::kept_bytes).sum(),
            sent_bytes: network.sent_bytes,
            dials: network.connected + network.unreachable,
            messages: network.delivered,
            drops: network.dropped,
            duplicates: network.duplicated,
            crashes: self.crashes,
            starts: self.starts,
            ..Counts::default()
        };
        (counts, self.simulation.network().sent())
    }

    fn activity(&self) -> BTreeMap<String, u64> {
        self.activity_so_far()
    }

    /// Measures the memory of a process as the amount that ending it frees.
    async fn measure_memory(&mut self, counts: &mut Counts) {
        let settle = || SimRuntime::sleep(Duration::from_millis(1));
        self.machines.iter().for_each(|machine| machine.host.pause());
        self.machines.iter().for_each(|machine| machine.host.unplug());
        settle().await;
        let Counts { server_kib, aggregator_kib, client_kib, .. } = counts;
        for (role, kib) in
            [(Role::Server, server_kib), (Role::Aggregator, aggregator_kib), (Role::Client, client_kib)]
        {
            let end = async {
                self.cast.of_role(0, role).for_each(|node| self.get(node).host.end_tasks());
                settle().await;
            };
            *kib = heap::freed_kib(end).await;
        }
    }

    /// A run that is compared with a silent one repeats a run whose end has been checked.
    fn begin_ending(&mut self) -> bool {
        self.collector.ledger(Ledger::settle);
        self.simulation.recorder().view() == View::Whole
    }

    fn is_repeat(&self, header: &Digest) -> bool {
        self.collector.ledger(|ledger| ledger.is_repeat(header))
    }

    fn outcome(&self) -> Outcome {
        let recorder = self.simulation.recorder();
        recorder.seal();
        let hex = |chain: [u8; 32]| blake3::Hash::from_bytes(chain).to_hex().to_string();
        let checkpoints = recorder.checkpoints().into_iter().map(|checkpoint| Checkpoint {
            events: checkpoint.events,
            at_ns: checkpoint.time.0,
            chain: hex(checkpoint.chain),
        });
        Outcome {
            live: false,
            upgrade: None,
            previous_release: self.previous_release(),
            chain: hex(recorder.chain()),
            events: recorder.events(),
            checkpoints: checkpoints.collect(),
            crowds: self.collector.anonymity_sets().into_iter().collect(),
            verdicts: self.collector.ledger(|ledger| ledger.verdicts()),
            delivery: self.collector.ledger(|ledger| ledger.delivery()),
            checked: self.collector.cases(),
            held_back: self.held_back,
            statuses: self.statuses.clone(),
        }
    }
}
