//! Carries out what the engine does to the machines, and answers its questions.

mod faults;
mod processes;
mod queries;
pub(super) mod shells;

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::types::time::Time;
use zipnet_properties::Seen;
use zipnet_reports_format::Counts;
use zipnet_scenarios_format::verbs::Always;
use zipnet_sim_engine::site::cast::Cast;
use zipnet_sim_engine::site::{Ended, Later, NodeEvent, Outcome, Site, Stop};

use super::machines::{Machines, broken};
use crate::stopwatch::sleep;

impl Site for Machines<'_> {
    const POLL_INTERVAL: Duration = Duration::from_millis(50);

    const HIDES_CASES: bool = true;

    const LINGERS: Duration = Duration::ZERO;

    // A node reads the file every second, and takes it once two reads agree. The rest is for a busy machine.
    const LIST_RELOAD: Option<Duration> = Some(Duration::from_secs(5));

    fn cast(&self) -> &Cast {
        &self.cast
    }

    fn cast_mut(&mut self) -> &mut Cast {
        &mut self.cast
    }

    fn now(&self) -> Time {
        Time::default().after(self.watch.elapsed())
    }

    async fn sleep(&mut self, wait: Duration) {
        sleep(wait);
    }

    fn drain_events(&mut self) -> Result<Vec<NodeEvent>, Stop> {
        if self.interrupt.is_raised() {
            return Err(Stop::Interrupted);
        }
        let mut over = BTreeMap::new();
        for (node, machine) in self.machines.iter_mut().enumerate() {
            let Some(process) = &mut machine.process else { continue };
            let Some(how) = process.ended().map_err(|reason| broken("wait for a node", &reason))? else {
                continue;
            };
            machine.process = None;
            machine.exit = Some(Ended { code: how.code(), how: how.to_string() });
            over.insert(node, how);
        }
        for node in 0..self.machines.len() {
            self.read(node, over.contains_key(&node))?;
        }
        self.read_broadcasts()?;
        for (node, how) in over {
            self.show(node, how.code().map_or(Seen::Killed, |code| Seen::Exited { code }))?;
            self.collect_disk(node)?;
            self.heard.push(NodeEvent::Ended { node, asked: self.get(node).told_to_stop });
        }
        Ok(core::mem::take(&mut self.heard))
    }

    fn conclude(&mut self) -> Result<(), Stop> {
        for home in 0..self.cast.deployments().len() {
            if self.is_unique(home) {
                self.broadcasts.judge(home).map_err(Stop::Breach)?;
            }
        }
        Ok(())
    }

    fn is_awaited(&mut self) -> bool {
        self.broadcasts.is_awaited()
    }

    fn events(&self) -> u64 {
        self.lines
    }

    fn note(&self, _: &str) {}

    fn waive(&mut self, property: &str) {
        self.properties.waive(property);
    }

    fn left_out(&self) -> Vec<String> {
        let is_unused = self.binaries.new_release().is_some() && !self.has_run_new_release;
        let unused = is_unused.then(|| "the upgrade (no node ran the new binaries)".to_owned());
        self.left_out.iter().cloned().chain(unused).collect()
    }

    fn has_untested_release(&self) -> bool {
        self.binaries.rehearses_release() && !self.has_run_new_release
    }

    fn cannot_tell(&self, always: &Always) -> Option<&'static str> {
        match always {
            Always::Validity {} if self.broadcasts.rounds_read() > 0 => None,
            Always::Validity {} => Some("no broadcast was read"),
            _ => self.properties.cannot_tell(always.verb()),
        }
    }

    fn further_diagnostics(&self) -> Option<String> {
        Some(format!("logs of all nodes: {}", self.logs.display()))
    }

    fn counted(&self) -> (Counts, BTreeMap<String, u64>) {
        let carried = self.proxy.carried();
        let counts = Counts {
            messages: carried.passed,
            drops: carried.dropped,
            duplicates: carried.repeated,
            crashes: self.crashes,
            starts: self.starts,
            ..Counts::default()
        };
        (counts, BTreeMap::new())
    }

    fn outcome(&self) -> Outcome {
        let mut checked = self.properties.cases();
        checked.insert(Always::Validity {}.verb().to_owned(), self.broadcasts.rounds_read());
        Outcome {
            live: true,
            upgrade: self.binaries.upgrade().filter(|_| self.has_run_new_release),
            checked,
            events: self.lines,
            ..Outcome::default()
        }
    }
}

/// Runs a slow operation on a background thread. `read` gets `None` if the operation panicked.
fn beside<T: Send + 'static, U>(
    act: impl FnOnce() -> T + Send + 'static,
    read: impl FnOnce(Option<T>) -> U + 'static,
) -> Later<U> {
    #[expect(
        clippy::disallowed_methods,
        reason = "what takes its time with real processes is no part of a simulation"
    )]
    let mut acting = Some((std::thread::spawn(act), read));
    Later::Soon(Box::new(move || {
        let (acting, read) = acting.take_if(|(acting, _)| acting.is_finished())?;
        Some(read(acting.join().ok()))
    }))
}
