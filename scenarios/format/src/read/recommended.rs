//! Reads `[recommended]`, and refuses what contradicts it.

use std::ops::Range;

use zipnet_facts::variable::MIN_PARTICIPANTS;

use super::tables::one;
use super::topology::variable_names;
use crate::body::Body;
use crate::diagnostic::Kind;
use crate::node::Role;
use crate::reader::Value;
use crate::recommended::metered_params;
use crate::scenario::{Deployment, Scenario};
use crate::value::Span;
use crate::words::Layout;

/// The table as it is written.
pub(super) struct Table {
    keep: Vec<&'static str>,
    /// Whether weaker values are replaced. Otherwise they are errors.
    replace: bool,
    send_as_join: Option<Span>,
    metered: bool,
}

impl Table {
    pub(super) fn read(body: &mut Body<'_, '_, '_>) -> Option<Self> {
        let (keep, replace) = (variable_names(body, "keep"), body.take("replace", Some("false")));
        let send_as_join = one(body, "send_as_join", join_deadline);
        let metered = one(body, "metered", |_| Some(()));
        Some(Self {
            keep: keep?,
            replace: replace?,
            send_as_join: send_as_join?,
            metered: metered?.is_some(),
        })
    }

    /// Sets the round parameters. Workloads and steps are checked against them, so this precedes their reading.
    pub(super) fn size_rounds(&self, deployments: &mut [Deployment]) {
        if self.metered {
            for deployment in deployments {
                deployment.params = metered_params(deployment.params);
            }
        }
    }

    /// Selects the configuration. `root` is the whole file.
    pub(super) fn apply(&self, scenario: &mut Scenario, root: &mut Body<'_, '_, '_>) {
        let (span, asks_for_compact) = (root.key_span("recommended"), scenario.network.compact_records);
        scenario.recommend(&self.keep);
        let recommended = scenario.recommended.get_or_insert_default();
        recommended.send_as_join = self.send_as_join;
        recommended.metered = self.metered;
        if self.metered {
            scenario.layout.get_or_insert(Layout::Coded);
        }

        if let Some(few) =
            scenario.deployments.iter().map(|deployment| scenario.listed(deployment)).find(|count| *count < 2)
        {
            let expected = "at least 2 listed clients in each recommended instance";
            root.reader.error(Kind::ImpossibleTopology, root.key_span("topology"), expected, few.to_string());
        }
        if self.replace {
            return;
        }
        for (name, value) in weaker_settings(scenario, root) {
            let found =
                format!("a weaker {name}; remove that variable, or add it to `keep` in `[recommended]`");
            let span = value.unwrap_or_else(|| span.clone());
            root.reader.error(Kind::Unreachable, span, "the recommended settings", found);
        }
        let written = root.value("network").and_then(|network| network.get_ref().get("compact_records"));
        if let Some(value) = written.filter(|_| !asks_for_compact) {
            root.reader.error(Kind::Unreachable, value.span(), "true, because of `[recommended]`", "false");
        }
    }
}

/// Each variable that is weaker than recommended, with the span of its value if the file has one.
fn weaker_settings(
    scenario: &Scenario,
    root: &mut Body<'_, '_, '_>,
) -> Vec<(&'static str, Option<Range<usize>>)> {
    let main = root.value("topology");
    let others = root.value("instance").and_then(|instances| instances.get_ref().as_array());
    let tables = main.into_iter().chain(others.into_iter().flatten());

    let mut weaker = Vec::new();
    for (deployment, table) in scenario.deployments.iter().zip(tables) {
        for role in Role::ALL {
            for name in scenario.replaced(deployment, role) {
                let setting = (name, value_span(table, role, name));
                if !weaker.contains(&setting) {
                    weaker.push(setting);
                }
            }
        }
    }

    let has_weaker_floors = scenario.deployed_floors() != scenario.floors;
    if has_weaker_floors && weaker.iter().all(|(name, _)| *name != MIN_PARTICIPANTS) {
        weaker.push((MIN_PARTICIPANTS, None));
    }
    weaker
}

/// Where a topology sets the value of a variable that applies to a role.
fn value_span(topology: &Value<'_>, role: Role, variable: &str) -> Option<Range<usize>> {
    let span_in = |table: &str| Some(topology.get_ref().get(table)?.get_ref().get(variable)?.span());
    span_in(&format!("{role}_env")).or_else(|| span_in("env"))
}

/// Reads `within`, which has the default and the lower bound of `zipnet join --within`.
fn join_deadline(body: &mut Body<'_, '_, '_>) -> Option<Span> {
    let within: Span = body.take("within", Some("'1h'"))?;
    if within.millis() == 0 {
        let span = body.value_span("within");
        body.reader.error(Kind::OutOfRange, span, "a duration above zero", within.to_string());
        return None;
    }
    Some(within)
}
