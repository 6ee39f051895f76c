//! Attestation for simulated nodes: their evidence, and the policy that they verify others against.

use core::fmt;
use core::time::Duration;
use std::sync::Arc;

use openraft_rt::AsyncRuntime as _;
use zipnet_link::connection::attestation::{Attestation, Platform, Quoting, Shows};
use zipnet_link::event::Event;
use zipnet_properties::{Seen, Setting};
use zipnet_scenarios_format::words;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::platforms::Begun;
use zipnet_sim_engine::site::{PlatformChange, Refusal};
use zipnet_sim_world::runtime::{SimRuntime, now};
use zipnet_sim_world::util::lock;
use zipnet_tdx::date::DAY;
use zipnet_tdx::measurement::ReportData;

use crate::machines::{Machines, VIEW_WAIT};

/// How long a quote takes: a few milliseconds over vsock, up to a second through the kernel.
const QUOTE: (Duration, Duration) = (Duration::from_millis(3), Duration::from_secs(1));

impl Machines {
    /// The evidence source and verifier for a process on this node. Also passes the ground truth to the property checkers.
    pub(super) fn attestation(&mut self, node: NodeId, gates_clients: bool) -> Attestation {
        let Some(platforms) = &mut self.platforms else { return Attestation::default() };
        let gate = platforms.gate(node);
        let begun = platforms.begin(node, gates_clients);
        let image = begun.as_ref().and_then(|begun| begun.image.clone());
        self.collector.look(node, now(), Seen::Setting(Setting::Image { image: image.as_deref() }));
        self.show_admitted(node);
        begun.map_or_else(Attestation::default, |begun| {
            self.get_mut(node).quoted_by = self.simulation.now().after(QUOTE.1);
            let is_absent = *lock(&begun.state) == words::Platform::Absent;
            let shows = if is_absent { Shows::Nothing } else { Shows::Quotes(Arc::new(Quoter(begun))) };
            Attestation { shows, gate, gates_clients, ..Attestation::default() }
        })
    }

    /// Passes the images that a node must admit to the property checkers.
    fn show_admitted(&self, node: NodeId) {
        if let Some((images, clients)) =
            self.platforms.as_ref().and_then(|platforms| platforms.admitted(node))
        {
            self.collector.look(node, now(), Seen::Setting(Setting::Manifest { images, clients }));
        }
    }

    /// For a node that does not respond in time, the command stays queued.
    pub(super) async fn change_platforms(
        &mut self,
        nodes: &[NodeId],
        change: &PlatformChange,
    ) -> Result<(), Refusal> {
        if let PlatformChange::SkipDays(days) = change {
            let seconds = i64::try_from(days * DAY).expect("a scenario skips a thousand days at most");
            (0..self.machines.len()).for_each(|node| self.move_wall_clock(node, seconds));
        }
        let now = self.simulation.now();
        let Some(platforms) = &mut self.platforms else { return Ok(()) };
        for node in platforms.change(nodes, change, now)? {
            let gate = self.platforms.as_ref().and_then(|platforms| platforms.gate(node));
            let (Some(gate), Some(handle)) = (gate, self.get(node).handle.clone()) else { continue };
            let taken = SimRuntime::timeout(VIEW_WAIT, handle.judge_by(gate)).await;
            if let Ok(Some(Err(reason))) = taken {
                // The warning that the driver of a real node logs.
                let index = self.index(node);
                self.collector.observe(
                    index,
                    self.simulation.now(),
                    &Event::Warned(format!("failed to {reason}")),
                );
            }
            self.show_admitted(node);
        }
        Ok(())
    }
}

/// The quote provider of a process.
struct Quoter(Begun);

impl fmt::Debug for Quoter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Quoter({:?})", self.0.image)
    }
}

impl Platform for Quoter {
    fn quote(&self, report_data: [u8; 64]) -> Quoting {
        let Begun { machine, guest, state, stolen_quote, .. } = &self.0;
        let quote = match *lock(state) {
            words::Platform::Silent | words::Platform::Absent => {
                Err("get a quote: the quote service of the host does not answer".to_owned())
            }
            words::Platform::Stolen => Ok(lock(stolen_quote).clone()),
            words::Platform::Sound | words::Platform::Debug => {
                let quote = machine.quote(guest, &ReportData(report_data));
                lock(stolen_quote).clone_from(&quote);
                Ok(quote)
            }
        };
        Box::pin(async move {
            let (least, most) = QUOTE;
            SimRuntime::sleep(SimRuntime::thread_rng().duration(least, most)).await;
            quote
        })
    }
}
