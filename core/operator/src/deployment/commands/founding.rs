//! The first description of an instance, for `zipnet init` and `zipnet deployment create`.

use std::collections::{BTreeMap, BTreeSet};

use clap::builder::RangedI64ValueParser;
use clap::{Arg, value_parser};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::wire::SERVERS_MAX;
use zipnet_facts::deployment::{MESSAGES_PER_DAY, send_delay_at};
use zipnet_facts::variable::{
    HISTORY_DAYS, MAX_ABSENT, NUM_SLOTS, Policy, ROUND_PERIOD, ROW_BYTES, SEND_DELAY, recommended_floor,
};
use zipnet_flags::table::{Table, Values};

use super::arguments::given_settings;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::draft::Draft;
use crate::deployment::rules::node::{Kind, Node};
use crate::deployment::rules::settings::SHARED;
use crate::deployment::rules::traffic::{Group, Rounds, period, requirements};
use crate::descriptor::settings::with_defaults;
use crate::descriptor::summary;
use crate::error::{CliError, bail};
use crate::parameters::{self, DeploymentDefaults};
use crate::system::Host;
use crate::words::fill;

/// The default of `ZIPNET_FIRST_VOTERS`, and the smallest committee that survives the loss of a server.
const SERVERS_MIN: usize = 3;

/// Parses a number of nodes, keys or messages.
pub(crate) fn count(least: i64) -> RangedI64ValueParser<u16> {
    value_parser!(u16).range(least..=10_000)
}

/// The choices for a new instance.
#[derive(clap::Args)]
pub(crate) struct FoundingFlags {
    /// Fixed participant floor of servers and clients [default: half of the clients, at least 2]
    #[arg(long, value_name = "N", value_parser = count(2))]
    min_participants: Option<u16>,
    /// Number of operators that must keep a server [default: all]
    #[arg(long, value_name = "N", value_parser = count(1))]
    min_operators: Option<u16>,
    #[command(flatten)]
    settings: Values<SharedDefaults>,
    /// Let anybody read, and allow archives on web servers [default: only listed members and readers]
    #[arg(long)]
    public: bool,
    #[command(flatten)]
    parameters: Values<DeploymentDefaults>,
    /// Choose the round period and the vector's size for a budget of megabytes per client and day. A smaller vector
    /// loses more messages when members disconnect.
    #[arg(long, value_name = "MB", conflicts_with_all = [NUM_SLOTS, ROUND_PERIOD])]
    metered: Option<u32>,
    /// Expected number of messages per member and day.
    #[arg(long, value_name = "N", value_parser = count(1), default_value_t = MESSAGES_PER_DAY)]
    per_day: u16,
}

/// The shared settings, with their values in a new instance.
struct SharedDefaults;

impl Table for SharedDefaults {
    fn arguments() -> impl Iterator<Item = Arg> {
        let [absent, delay, key_lifetime, period] = &SHARED;
        let delay_help = format!(
            "{} [default: {}, or more with a shorter --round-period]",
            delay.help,
            delay.recommended()
        );
        [
            absent.argument().default_value(absent.recommended()),
            delay.argument().help(delay_help),
            key_lifetime.argument().default_value(key_lifetime.recommended()),
            period.argument().default_value(period.recommended()),
        ]
        .into_iter()
    }
}

/// Numbers the nodes of each kind, and checks that they make an instance.
pub(crate) fn number(nodes: &mut [Node]) -> Result<(), CliError> {
    let (mut counts, mut seen) = (BTreeMap::from(Kind::ALL.map(|kind| (kind, 0))), BTreeSet::new());
    nodes.sort_by_key(|node| node.kind);
    for node in nodes {
        let count = counts.entry(node.kind).or_default();
        *count += 1;
        node.name = format!("{}-{count}", node.kind.name());
        if let Some(twice) = node.address.as_ref().filter(|it| !seen.insert(it.to_ascii_lowercase())) {
            bail!("{} is given twice: each node needs its own address", zipnet_facts::url::redacted(twice));
        } else if !seen.insert(node.peer.to_string()) {
            bail!("the peer id {} is given twice", node.peer.short());
        }
    }
    let servers = counts[&Kind::Server];
    if servers < SERVERS_MIN {
        bail!(
            "the servers need at least {SERVERS_MIN} addresses, to survive the loss of one, and {servers} are given"
        );
    } else if servers > SERVERS_MAX {
        bail!("{servers} servers are given, but a committee has at most {SERVERS_MAX} servers");
    } else if counts[&Kind::Aggregator] == 0 || counts[&Kind::Client] < 2 {
        bail!("an instance needs an aggregator and at least two clients");
    }
    Ok(())
}

pub(crate) fn describe(
    host: &Host,
    statements: Vec<Statement>,
    nodes: Vec<Node>,
    arguments: &FoundingFlags,
    environment: &BTreeMap<String, String>,
) -> Result<Description, CliError> {
    let listed = u32::try_from(nodes.iter().filter(|it| it.kind == Kind::Client).count())?;
    let mut settings = given_settings(&arguments.settings);
    let floor = match arguments.min_participants.map(u32::from) {
        Some(floor) if floor > listed => {
            bail!("--min-participants exceeds the {listed} clients, so no round could finish")
        }
        Some(floor) => floor,
        None => recommended_floor(listed, settings[MAX_ABSENT].parse()?),
    };

    let period = period(&settings);
    settings.entry(SEND_DELAY).or_insert_with(|| send_delay_at(period).to_string());
    let messages_per_day = u64::from(listed) * u64::from(arguments.per_day);
    let params =
        parameters::read_for_deployment(&arguments.parameters, environment, messages_per_day, period)?;

    let mut descriptor = with_defaults(statements, params, arguments.min_operators.map(u32::from), floor)?;
    descriptor.is_private = !arguments.public;
    let mut description = Draft { descriptor, settings, nodes }.describe()?;
    meter(host, &mut description, arguments, environment)?;
    description.publish_period()?;
    Ok(description)
}

/// Sizes the rounds for `--metered`, if that is given. The send delay stays as it is.
fn meter(
    host: &Host,
    description: &mut Description,
    arguments: &FoundingFlags,
    environment: &BTreeMap<String, String>,
) -> Result<(), CliError> {
    let Some(budget) = &arguments.metered else { return Ok(()) };
    let params = description.descriptor.params;
    let is_coded = params.code().is_some();
    if is_coded && arguments.parameters.contains_key(ROW_BYTES) {
        bail!("--metered chooses the size of coded rows: leave out --row-bytes");
    }

    let group = group(description, arguments);
    let mut fitted = group.fit(params, f64::from(*budget));
    if let Err(Some(least)) = fitted
        && !parameters::names_layout(&arguments.parameters, environment)
    {
        fitted = fit_slots_instead(host, group, f64::from(*budget), least);
    }

    let size_flag = if is_coded { "--max-message-bytes" } else { "--slot-bytes" };
    let rounds = match fitted {
        Ok(rounds) => rounds,
        Err(Some(least)) => bail!(
            "a client of this group needs at least {} MB per day: raise --metered. The least budget also depends on \
             --per-day, {size_flag}, --key-lifetime and the number of servers",
            least.ceil()
        ),
        Err(None) if is_coded => {
            bail!(
                "no rounds can carry so many messages in time: lower --per-day, --send-delay or {size_flag}"
            )
        }
        Err(None) => bail!("no rounds can carry so many messages in time: lower --per-day or --send-delay"),
    };

    description.descriptor.params = rounds.params;
    description.settings.insert(ROUND_PERIOD, format!("{}s", rounds.period_s));
    Ok(())
}

/// Fits slots into a budget that is below the least one of the coded layout. The error is that of [`Group::fit`].
fn fit_slots_instead(
    host: &Host,
    group: Group,
    budget: f64,
    coded_least: f64,
) -> Result<Rounds, Option<f64>> {
    let rounds = group
        .fit(RoundParams::DEFAULT, budget)
        .map_err(|least| Some(least.map_or(coded_least, |least| least.min(coded_least))))?;

    let warning = format!(
        "warning: this budget allows only slots, in which messages can collide. The coded layout needs --metered {}",
        coded_least.ceil()
    );
    host.to_stderr(&fill(&warning, "", ""));
    Ok(rounds)
}

/// The traffic and the delay that members can expect.
pub(crate) fn traffic(description: &Description, arguments: &FoundingFlags) -> String {
    group(description, arguments).summary(Rounds::of(description))
}

fn group(description: &Description, arguments: &FoundingFlags) -> Group {
    Group::of(description, arguments.per_day)
}

/// How many nodes of each kind there are.
pub(crate) fn counts(description: &Description) -> String {
    let count = |kind| {
        if kind == Kind::Archive {
            description.descriptor.archives.len()
        } else {
            description.entries(kind).len()
        }
    };
    let kinds = Kind::ALL.into_iter().filter(|kind| count(*kind) > 0);
    Vec::from_iter(kinds.map(|kind| format!("{}s: {}", kind.name(), count(kind)))).join(", ")
}

/// What the first operator has chosen besides the shared settings, in full, for comparison. A member's node has no list
/// of the other members.
pub(crate) fn particulars(description: &Description, is_member: bool) -> String {
    let mut rows = summary::parameter_rows_with_floor(&description.descriptor, description.floor());
    let node_rows = |label: &str, node: &Node| {
        [summary::row(label, &node.peer)]
            .into_iter()
            .chain(node.address.as_ref().map(|address| summary::row("    at", address)))
    };
    for operator in description.planned.sequences().keys() {
        rows.push(summary::row("operator", operator));
        let servers = &description.planned.servers_of(operator)
            | &description.descriptor.operators.servers_of(operator);
        for node in servers.into_iter().filter_map(|server| description.node(server)) {
            rows.extend(node_rows("  server", node));
        }
    }
    for (place, node) in description.of_kind(Kind::Aggregator).enumerate() {
        rows.extend(node_rows(if place == 0 { "aggregator" } else { "standby" }, node));
    }
    rows.extend(description.of_kind(Kind::Relay).flat_map(|node| node_rows("relay", node)));
    rows.extend(description.of_kind(Kind::Reader).flat_map(|node| node_rows("reader", node)));
    if !is_member {
        let label = |member| if description.pending.contains(member) { "pending" } else { "member" };
        rows.extend(description.members.iter().map(|member| summary::row(label(member), member)));
    }
    rows.join("\n")
}

/// What users get, and when rounds stop.
pub(crate) fn promise(description: &Description) -> String {
    let (listed, floor, operators) = (description.listed(), description.floor(), &description.planned);
    let mut text = format!(
        "A message hides among at least {floor} of the {listed} clients, less any dishonest ones, but its author can be \
         identified by all servers together, by a holder of all operator keys, or by comparing the participants of \
         many rounds."
    );
    if operators.min_operators() > 1 && operators.min_operators() as usize == operators.statements().len() {
        text += " Clients stop if any operator gives up its last server. See --min-operators.";
    }
    let needs = format!(
        "{}. With fewer, rounds stop, so use machines that stay on, or agree on an hour. A new \
         aggregator keeps {} days of history, which {} can fetch. See {HISTORY_DAYS}.",
        requirements(description),
        Policy::of(HISTORY_DAYS).recommended.fixed().unwrap_or_default(),
        if description.descriptor.is_private { "every listed member and reader" } else { "anybody" }
    );
    [text, needs].map(|paragraph| fill(&paragraph, "", "")).join("\n\n")
}

pub(crate) fn warn_of_stalls(host: &Host, description: &Description) {
    let (listed, floor) = (description.listed(), description.floor());
    if floor == listed && floor > description.descriptor.min_participants {
        host.to_stderr(&format!("warning: rounds stall unless all {listed} clients run; see --max-absent"));
    }
}
