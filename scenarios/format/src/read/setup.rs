//! Reads the tables that decide how nodes are set up, and refuses what contradicts them.
//!
//! Schema 2 has `[deployment]`, and schema 1 has `[hardened]` and `[recommended]`. In both, `[override]` has what a flag
//! of the simulator has changed.

use std::ops::Range;

use zipnet_core::wire::SERVERS_MAX;
use zipnet_facts::variable::MIN_PARTICIPANTS;

use super::tables::{one, one_or_defaults};
use super::topology::variable_names;
use crate::body::Body;
use crate::diagnostic::Kind;
use crate::floors::Floors;
use crate::node::Role;
use crate::reader::Value;
use crate::scenario::{Deployment, Profile, Recommended, Scenario, Schema};
use crate::value::{Int, Span};
use crate::words::Layout;

/// The default of `zipnet join --within`.
const JOIN_WITHIN: &str = "'1h'";

/// What the tables say together.
#[derive(Default)]
pub(super) struct Setup {
    /// Set unless the instance is open.
    descriptor: Option<DescriptorKeys>,
    exact_lists: bool,
    recommended: Option<Recommended>,
    /// Whether weaker values are replaced. Otherwise they are errors.
    replace: bool,
    /// The layout of all deployments, whatever their `params` are.
    layout: Option<Layout>,
}

/// What a file says about the operators and floors of the main deployment.
#[derive(Default)]
struct DescriptorKeys {
    operators: Vec<u64>,
    floors: Floors,
}

/// The table `[override]`.
#[derive(Default)]
struct Override {
    layout: Option<Layout>,
    is_deployed: bool,
}

impl Setup {
    pub(super) fn read(root: &mut Body<'_, '_, '_>, deployments: &[Deployment]) -> Option<Self> {
        let setup = match root.reader.schema {
            Schema::One => Self::of_schema_1(root, deployments),
            Schema::Two if root.reader.is_deployment => {
                one_or_defaults(root, "deployment", |body| Self::of_deployment(body, deployments))
            }
            Schema::Two => {
                root.refuse("deployment", "either `[deployment]` or `open = true`");
                Some(Self::default())
            }
        };
        let overrides = one(root, "override", Override::read)?.unwrap_or_default();

        let mut setup = setup?;
        if overrides.is_deployed {
            setup.deploy(root.reader.schema);
        }
        setup.layout = overrides.layout.or(setup.layout);
        Some(setup)
    }

    /// Sets the round parameters. Workloads and steps are checked against them, so this precedes their reading.
    pub(super) fn size_rounds(&self, deployments: &mut [Deployment]) {
        for deployment in deployments {
            if let Some(recommended) = &self.recommended {
                deployment.params = recommended.profile.sized(deployment.params, deployment.clients);
            }
            deployment.params.layout = self.layout.unwrap_or(deployment.params.layout);
        }
    }

    /// Selects the configuration. `root` is the whole file.
    pub(super) fn apply(self, scenario: &mut Scenario, root: &mut Body<'_, '_, '_>) {
        scenario.hardened = self.descriptor.is_some();
        scenario.exact_lists |= self.exact_lists;
        scenario.layout = self.layout;
        let descriptor = self.descriptor.unwrap_or_default();
        scenario.operators = descriptor.operators;
        scenario.floors = descriptor.floors;

        let Some(recommended) = self.recommended else { return };
        let asks_for_compact = scenario.network.compact_records;
        scenario.recommended = Some(recommended);
        scenario.recommend(&[]);

        let mut counts = scenario.deployments.iter().map(|deployment| scenario.listed(deployment));
        if let Some(few) = counts.find(|count| *count < 2) {
            let expected = "at least 2 listed clients in each deployment";
            root.reader.error(Kind::ImpossibleTopology, root.key_span("topology"), expected, few.to_string());
        }
        if !self.replace {
            refuse_weaker_values(scenario, asks_for_compact, root);
        }
    }

    fn of_deployment(body: &mut Body<'_, '_, '_>, deployments: &[Deployment]) -> Option<Self> {
        let descriptor = DescriptorKeys::read(body, deployments);
        let keep = variable_names(body, "keep");

        let recommended = Recommended {
            profile: Profile::Created,
            keep: keep?.into_iter().collect(),
            send_as_join: Some(default_join_deadline()),
        };
        Some(Self { descriptor: Some(descriptor?), recommended: Some(recommended), ..Self::default() })
    }

    fn of_schema_1(root: &mut Body<'_, '_, '_>, deployments: &[Deployment]) -> Option<Self> {
        let hardened = one(root, "hardened", |body| Self::of_hardened(body, deployments));
        let recommended = one(root, "recommended", Self::of_recommended);

        let hardened = hardened?.unwrap_or_default();
        let recommended = recommended?.unwrap_or_default();
        Some(Self { descriptor: hardened.descriptor, exact_lists: hardened.exact_lists, ..recommended })
    }

    fn of_hardened(body: &mut Body<'_, '_, '_>, deployments: &[Deployment]) -> Option<Self> {
        let descriptor = DescriptorKeys::read(body, deployments);
        let exact_lists = body.take("exact_lists", Some("false"));
        Some(Self { descriptor: Some(descriptor?), exact_lists: exact_lists?, ..Self::default() })
    }

    fn of_recommended(body: &mut Body<'_, '_, '_>) -> Option<Self> {
        let keep = variable_names(body, "keep");
        let replace = body.take("replace", Some("false"));
        let send_as_join = one(body, "send_as_join", join_deadline);
        let is_metered = one(body, "metered", |_| Some(()))?.is_some();

        let recommended = Recommended {
            profile: if is_metered { Profile::Metered } else { Profile::Majority },
            keep: keep?.into_iter().collect(),
            send_as_join: send_as_join?,
        };
        let layout = is_metered.then_some(Layout::Coded);
        Some(Self { recommended: Some(recommended), replace: replace?, layout, ..Self::default() })
    }

    /// Gives the nodes what `zipnet deployment create` writes, in place of any weaker values.
    fn deploy(&mut self, schema: Schema) {
        // Only the `params` of a deployment of schema 2 choose slots on purpose.
        if schema == Schema::One || self.recommended.is_none() {
            self.layout = Some(Layout::Coded);
        }
        self.replace = true;

        let recommended = self.recommended.get_or_insert_default();
        recommended.profile = Profile::Created;
        recommended.send_as_join.get_or_insert_with(default_join_deadline);
    }
}

impl Override {
    fn read(body: &mut Body<'_, '_, '_>) -> Option<Self> {
        let layout = body.take("layout", None);
        let deployed = one(body, "deployed", |_| Some(()));
        Some(Self { layout: layout?, is_deployed: deployed?.is_some() })
    }
}

impl DescriptorKeys {
    fn read(body: &mut Body<'_, '_, '_>, deployments: &[Deployment]) -> Option<Self> {
        let counts = body.take::<Option<Vec<Int<1, { SERVERS_MAX as u64 }>>>>("operators", None);
        let floors = Floors::read(body)?;
        let operators = Vec::from_iter(counts?.into_iter().flatten().map(Int::get));

        let initial = deployments.first()?.initial_servers().count() as u64;
        let named: u64 = operators.iter().sum();
        if named > initial {
            let span = body.value_span("operators");
            let expected = format!("at most the {initial} initial servers");
            body.reader.error(Kind::ImpossibleTopology, span, expected, format!("{named} servers"));
        }

        let count = initial.saturating_sub(named).saturating_add(operators.len() as u64);
        if let Some(floor) = floors.operators.map(Int::get).filter(|floor| *floor > count) {
            let span = body.value_span("min_operators");
            let expected = format!("at most {count}, the number of operators");
            body.reader.error(Kind::ImpossibleTopology, span, expected, floor.to_string());
        }
        Some(Self { operators, floors })
    }
}

fn refuse_weaker_values(scenario: &Scenario, asks_for_compact: bool, root: &mut Body<'_, '_, '_>) {
    let table = if scenario.schema == Schema::One { "recommended" } else { "deployment" };
    for WeakerSetting { name, span } in weaker_settings(scenario, root) {
        let found = format!("a weaker {name}; remove that variable, or add it to `keep` in `[{table}]`");
        let span = span.unwrap_or_else(|| root.key_span(table));
        root.reader.error(Kind::Unreachable, span, "the recommended settings", found);
    }

    let written = root.value("network").and_then(|network| network.get_ref().get("compact_records"));
    if !asks_for_compact && let Some(value) = written {
        root.reader.error(Kind::Unreachable, value.span(), "true, as in every deployment", "false");
    }
}

/// A variable that is weaker than recommended.
#[derive(PartialEq, Eq)]
struct WeakerSetting {
    name: &'static str,
    /// Where its value is written, if it is.
    span: Option<Range<usize>>,
}

fn weaker_settings(scenario: &Scenario, root: &mut Body<'_, '_, '_>) -> Vec<WeakerSetting> {
    let main = root.value("topology");
    let others = root.value("instance").and_then(|instances| instances.get_ref().as_array());
    let tables = main.into_iter().chain(others.into_iter().flatten());

    let mut weaker = Vec::new();
    for (deployment, table) in scenario.deployments.iter().zip(tables) {
        for role in Role::ALL {
            for name in scenario.replaced(deployment, role) {
                let setting = WeakerSetting { name, span: value_span(table, role, name) };
                if !weaker.contains(&setting) {
                    weaker.push(setting);
                }
            }
        }
    }

    let has_weaker_floors = scenario.deployed_floors() != scenario.floors;
    if has_weaker_floors && weaker.iter().all(|setting| setting.name != MIN_PARTICIPANTS) {
        weaker.push(WeakerSetting { name: MIN_PARTICIPANTS, span: None });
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
    let within: Span = body.take("within", Some(JOIN_WITHIN))?;
    if within.millis() == 0 {
        let span = body.value_span("within");
        body.reader.error(Kind::OutOfRange, span, "a duration above zero", within.to_string());
        return None;
    }
    Some(within)
}

fn default_join_deadline() -> Span {
    Span::parse(JOIN_WITHIN.trim_matches('\'')).expect("the default is valid")
}
