//! Renders the result of an audit as text.

use std::time::{Duration, UNIX_EPOCH};

use zipnet_process::journal::LATEST;
use zipnet_reports::audit::{Audit, Check, Judgement, Node, need_simulation};
use zipnet_reports_format::Exit;
use zipnet_reports_format::words::{counted, printable};

/// The last line says what was covered.
pub(super) fn of(audit: &Audit, skipped: &[String]) -> String {
    let mut lines: Vec<_> = audit.nodes.iter().flat_map(node).collect();
    lines.extend(audit.not_audited.iter().map(|what| format!("not audited: {what}")));
    lines.extend(skipped.iter().map(|path| format!("skipped, not an audit log: {path}")));
    lines.push(String::new());
    lines.extend(audit.checks.iter().flat_map(check));
    lines.push(format!("{} further properties need a simulation", need_simulation().len()));
    lines.push(String::new());
    let versions = Vec::from_iter(audit.coverage.versions.iter().map(String::as_str)).join(", ");
    lines.extend((!versions.is_empty()).then(|| format!("the logs were written by zipnet {versions}")));
    lines.extend(audit.coverage.changes.iter().cloned());
    let count = |is: fn(&Judgement) -> bool| audit.checks.iter().filter(|check| is(&check.judgement)).count();
    let verified = count(|judgement| *judgement == Judgement::Verified);
    let violated = count(|judgement| matches!(judgement, Judgement::Violated { .. }));
    let unknown = count(|judgement| matches!(judgement, Judgement::CannotTell { .. }));
    let (conclusion, word) = match audit.exit() {
        Exit::Held => ("nothing is violated", "passed"),
        Exit::Violated => ("something is violated", "failed"),
        _ => ("evidence is missing", "inconclusive"),
    };
    lines.push(format!("{verified} verified, {violated} violated, {unknown} undecided: {conclusion}"));
    lines.push(format!("{word}: {}", audit.coverage));
    lines.iter().map(|line| printable(line) + "\n").collect()
}

fn node(node: &Node) -> Vec<String> {
    let Node { name, facts, between: (from, to), .. } = node;
    let processes = format!("{} process{}", node.processes, if node.processes == 1 { "" } else { "es" });
    let first = format!("{name}: {facts} facts of {processes}, {} to {}", time(*from), time(*to));
    let witnesses =
        node.witnesses.iter().map(|(name, facts)| format!("    {name} vouches for {facts} of them"));
    [first, format!("    signed by {}", node.peer)].into_iter().chain(witnesses).collect()
}

fn check(Check { name, claim, cases, judgement }: &Check) -> Vec<String> {
    let (cases, detail) = match judgement {
        Judgement::Verified => (format!(" ({})", counted(*cases, "case")), None),
        Judgement::NoCases => (String::new(), None),
        Judgement::CannotTell { why } => (String::new(), Some(why.clone())),
        Judgement::Violated { detail, at } => {
            (String::new(), Some(at.map_or_else(|| detail.clone(), |at| format!("{}: {detail}", time(at)))))
        }
    };
    let first = format!("{judgement:<12} {name:<17} {claim}{cases}");
    [first].into_iter().chain(detail.map(|detail| format!("{:13}{detail}", ""))).collect()
}

fn time(at: u64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_micros(at).min(LATEST)).to_string()
}
