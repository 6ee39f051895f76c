//! The `gauges` property: a server's gauges match its state, and every node's counters match its log.
//!
//! Gauges are computed from the facts that a node reports, while its status is read from its state. A violation reveals
//! a missing or miscounted fact, through which alerts would disagree with the status that operators see.

mod counters;
pub(crate) mod noise;

use litemap::LiteMap;
use zipnet_core::types::time::Time;

use self::counters::Counters;
use crate::cluster::Cluster;
use crate::observation::{Answer, Fault, Seen, Setting, Subject};
use crate::property::Property;

/// A gauge may lag for a moment, but not for this many seconds.
const LAG_S: u64 = 8;

/// Checks that no gauge differs from the server's state for long, and that no query gets an impossible answer.
#[derive(Debug, Default)]
pub struct Gauges {
    /// By node and gauge: since when every reading has been wrong.
    wrong: LiteMap<(usize, &'static str), Time>,
    /// The counters of each node's latest process.
    counters: LiteMap<usize, Counters>,
    /// Whether any node has been Byzantine.
    is_byzantine: bool,
    cases: u64,
}

impl Property for Gauges {
    fn name(&self) -> &'static str {
        "gauges"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, _: &Cluster) -> Result<(), String> {
        // A frozen process is not read, so two readings around a freeze say nothing about the time between them.
        if seen.begins() || matches!(seen, Seen::Fault(Fault::Paused { over: true })) {
            self.wrong.retain(|(node, _), _| *node != subject.node);
        }
        if let (Seen::Answer(Answer::Impossible(what)), false) = (seen, subject.is_byzantine) {
            return Err(format!("{} answers a query with {what}", subject.name));
        }
        self.is_byzantine |= subject.is_byzantine || matches!(seen, Seen::Fault(Fault::Deviates));
        if let Some(counters) = self.counters.get_mut(&subject.node) {
            counters.noise.see(seen, self.is_byzantine);
        }
        match (seen, self.counters.get_mut(&subject.node)) {
            (Seen::Setting(Setting::Config(config)), _) => {
                _ = self.counters.insert(subject.node, Counters::new(now, config))
            }
            (Seen::Started(_), _) => _ = self.counters.remove(&subject.node),
            (Seen::Fact(fact), Some(counters)) => counters.see(now, subject.peer, fact),
            (Seen::Answer(Answer::Scraped(page)), Some(counters)) => {
                counters.check(now, page).map_err(|text| format!("{} {text}", subject.name))?;
            }
            _ => {}
        }
        let Seen::Answer(Answer::Gauge { name, shown, held }) = seen else { return Ok(()) };
        self.cases += 1;
        if shown == held {
            self.wrong.remove(&(subject.node, name));
            return Ok(());
        }
        let seconds = now.since(*self.wrong.entry((subject.node, name)).or_insert(now)).as_secs();
        if seconds >= LAG_S {
            return Err(format!(
                "{} shows {name} {shown}, but the true value is {held}; it has been wrong for {seconds} s",
                subject.name
            ));
        }
        Ok(())
    }

    fn needs_internals(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no gauge was compared")
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::super::sample::Judge;
    use super::*;

    #[test]
    fn a_gauge_may_lag_and_may_not_stay_wrong() {
        let mut judge = Judge::new(Gauges::default());
        assert!(judge.cannot_tell().is_some());
        let mut read = |shown, held| {
            judge.pass(Duration::from_secs(LAG_S));
            judge.see("server-1", Seen::Answer(Answer::Gauge { name: "clients", shown, held }))
        };
        for (shown, held) in [(1, 2), (2, 2), (2, 2), (2, 3)] {
            read(shown, held).expect("it follows");
        }
        read(3, 4).expect_err("it moves, but stays wrong");
    }

    #[test]
    fn the_lag_is_measured_from_the_end_of_a_freeze() {
        let (mut judge, wrong) = (
            Judge::new(Gauges::default()),
            Seen::Answer(Answer::Gauge { name: "leader", shown: 0, held: 1 }),
        );
        judge.see("server-1", wrong).expect("it lags");
        judge.pass(Duration::from_secs(LAG_S));
        judge.see("server-1", Seen::Fault(Fault::Paused { over: true })).expect("it resumes");
        judge.see("server-1", wrong).expect("it may have been right in between");
        judge.pass(Duration::from_secs(LAG_S));
        judge.see("server-1", Seen::Fault(Fault::Changed { over: true })).expect("another fault ends");
        judge.see("server-1", wrong).expect_err("it is stuck");
    }
}
