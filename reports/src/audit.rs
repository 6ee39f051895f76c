//! Audits the [logs](zipnet_reports_format::audit_log) of an instance: checks that they are intact and complete, and
//! that the properties held.
//!
//! The files are read twice, block by block, and only the newest rounds are kept in memory.
//!
//! - `files`: the first pass, over each file alone; `clocks`: the offset of each clock
//! - `merge`: the second pass, over all files in chronological order
//! - `witnesses`, `relays`, `rounds`, `properties`, `broadcasts`: the checks of the second pass
//! - `scenario`: a scenario file with the same starts and stops

mod broadcasts;
mod check;
mod clocks;
mod files;
mod merge;
mod properties;
mod relays;
mod rounds;
mod scenario;
#[cfg(test)]
mod tests;
mod witnesses;

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_reports_format::Exit;

use self::broadcasts::Broadcasts;
pub use self::check::{Check, Judgement};
use self::files::Files;
pub use self::files::Input;
use self::merge::{Event, merge};
use self::properties::Properties;
pub use self::properties::need_simulation;
use self::relays::Relays;
pub use self::rounds::{Coverage, Expected, Range};
use self::rounds::{Rounds, WINDOW};
use self::scenario::Process;
use self::witnesses::Witnesses;

/// The result of an audit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Audit {
    /// The nodes whose logs were read, sorted by name.
    pub nodes: Vec<Node>,
    /// The checks of the logs, of the auditor's expectations, of the properties, and of the broadcasts if there are
    /// any.
    pub checks: Vec<Check>,
    /// Files that could not be read, and logs that are known to exist and are not here.
    pub not_audited: Vec<String>,
    /// The nodes and rounds that the checks cover.
    pub coverage: Coverage,
}

/// A node whose logs were read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Node {
    /// Its role and the first digits of its peer id.
    pub name: String,
    /// The identity that signed its logs.
    pub peer: PeerId,
    /// The number of its processes that have a log.
    pub processes: usize,
    /// The number of facts in its logs.
    pub facts: usize,
    /// By the name of each witness: how many of these facts that server vouches for.
    pub witnesses: BTreeMap<String, usize>,
    /// The times of its first and last fact by its own clock, in microseconds since 1970.
    pub between: (u64, u64),
}

impl Audit {
    /// Audits the logs of one instance, and compares a reader's `broadcasts` with them. `unreadable` says which
    /// paths the caller could not look into.
    ///
    /// # Errors
    /// If the logs are of several instances.
    pub fn of(
        inputs: &[Input],
        unreadable: Vec<String>,
        expected: &Expected,
        broadcasts: Option<&Path>,
    ) -> Result<Self, String> {
        let files = Files::read(inputs);
        let mut instances = files.all().map(|file| &file.header.instance);
        if let Some((one, other)) =
            instances.next().and_then(|one| Some((one, instances.find(|it| *it != one)?)))
        {
            return Err(format!("these are logs of {one:?} and of {other:?}: audit one instance at a time"));
        }
        let servers =
            files.all().filter(|file| file.header.role == Role::Server).map(|file| file.header.node);
        let (mut rounds, mut properties) = (Rounds::new(expected, servers), Properties::new());
        let (mut witnesses, mut broadcasts) = (Witnesses::new(&files), broadcasts.map(Broadcasts::read));
        let (mut relays, mut forgotten) = (Relays::default(), 0);
        let gaps = merge(&files, &mut witnesses, |placed| {
            properties.see(&placed);
            if let Event::Told(entry) = &placed.event {
                rounds.see(placed.time, placed.header, entry);
                relays.see(placed.time, placed.header.node, &entry.account.fact);
                broadcasts.iter_mut().for_each(|broadcasts| broadcasts.see(placed.node, &entry.account.fact));
            }
            if rounds.opened >= forgotten + WINDOW {
                forgotten = rounds.opened;
                properties.forget();
            }
        });
        let testimony = witnesses.conclude(&files);
        let (mut coverage, expectations, mut absent, uncovered) = rounds.conclude();
        let is_here = |node: &PeerId| files.all().any(|file| file.header.node == *node);
        absent.extend(expected.aggregators.iter().filter(|aggregator| !is_here(aggregator)));
        let absent_relays: Vec<_> = relays.all().filter(|relay| !is_here(relay)).collect();
        coverage.relays = relays.all().count();
        coverage.relays_audited = coverage.relays - absent_relays.len();
        coverage.versions = files.all().map(|file| file.header.version.clone()).collect();
        coverage.records = broadcasts.as_ref().map(Broadcasts::rounds);

        let mut not_audited = [unreadable, files.unreadable.clone()].concat();
        not_audited
            .extend(absent.union(&testimony.absent).map(|node| format!("the log of {}", node.short())));
        let mut missing = [files.missing.clone(), gaps, testimony.missing, uncovered].concat();
        missing.extend(not_audited.first().map(|first| format!("missing or unreadable: {first}")));
        let relay_logs = absent_relays.iter().map(|relay| format!("the log of relay {}", relay.short()));
        if expected.relay_logs {
            missing.extend(relay_logs.clone().map(|log| format!("{log} is missing")));
            missing.extend(relays.incomplete(&files));
        } else {
            not_audited.extend(relays.incomplete(&files));
        }
        not_audited.extend(relay_logs);
        missing.extend((coverage.servers_audited == 0).then(|| "there is no server log".to_owned()));
        not_audited.extend(testimony.pruned.iter().map(|node| format!("older files of {node}")));

        let violated = |found: &[String]| {
            found.first().map_or(Judgement::Verified, |detail| Judgement::Violated {
                detail: detail.clone(),
                at: None,
            })
        };
        let complete = if missing.is_empty() {
            Judgement::Verified
        } else {
            Judgement::CannotTell { why: missing.join("; ") }
        };
        let count = (inputs.len() - files.unreadable.len()) as u64;
        let altered = [files.altered.clone(), testimony.altered].concat();
        let of_files = [
            Check::new("integrity", "no file was modified", count, violated(&altered)),
            Check::new("signatures", "each line is signed by its node", count, violated(&files.forged)),
            Check::new("witnesses", "no log was rewritten", testimony.cases, testimony.judgement),
            Check::new("completeness", "no log, file or line is missing", count, complete),
        ];
        let checks = of_files.into_iter().chain(expectations).chain(properties.checks());
        let checks = checks.chain(broadcasts.map(Broadcasts::check)).collect();
        Ok(Self { nodes: nodes(&files, testimony.vouched), checks, not_audited, coverage })
    }

    /// The exit code for this result: 0 if nothing is violated and nothing is missing.
    #[must_use]
    pub fn exit(&self) -> Exit {
        let exit = |check: &Check| match check.judgement {
            Judgement::Violated { .. } => Exit::Violated,
            // The end of every log lacks a witness, and so does a committee of one.
            Judgement::CannotTell { .. } if check.name != "witnesses" => Exit::Inconclusive,
            Judgement::CannotTell { .. } | Judgement::Verified | Judgement::NoCases => Exit::Held,
        };
        self.checks.iter().map(exit).fold(Exit::Held, Exit::and)
    }
}

/// Writes a scenario in which nodes start, stop and are killed as they did according to these logs. Unlike an audit,
/// this holds the logs in memory.
///
/// # Errors
/// Why no scenario can express the logs.
pub fn extract(inputs: &[Input]) -> Result<String, String> {
    let files = Files::read(inputs);
    let mut processes: BTreeMap<usize, Process> = BTreeMap::new();
    merge(&files, &mut Witnesses::new(&files), |placed| {
        if let Event::Told(entry) = placed.event {
            let new = || Process { header: placed.header.clone(), facts: Vec::new() };
            processes.entry(placed.process).or_insert_with(new).facts.push((placed.time, entry.account.fact));
        }
    });
    scenario::write(&Vec::from_iter(processes.into_values()))
}

fn nodes(files: &Files<'_>, mut vouched: BTreeMap<PeerId, BTreeMap<String, usize>>) -> Vec<Node> {
    let of_nodes = files.processes.chunk_by(|one, next| one[0].header.node == next[0].header.node);
    let nodes = of_nodes.map(|processes| {
        let (header, own) =
            (&processes[0][0].header, || processes.iter().flatten().filter(|file| file.facts > 0));
        let (first, last) = (own().map(|file| file.between.0).min(), own().map(|file| file.between.1).max());
        Node {
            name: header.name(),
            peer: header.node,
            processes: processes.len(),
            facts: own().map(|file| file.facts).sum(),
            witnesses: vouched.remove(&header.node).unwrap_or_default(),
            between: (first.unwrap_or(0), last.unwrap_or(0)),
        }
    });
    let mut nodes: Vec<_> = nodes.collect();
    nodes.sort_by(|one, next| one.name.cmp(&next.name));
    nodes
}
