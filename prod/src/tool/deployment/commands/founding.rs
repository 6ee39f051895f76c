//! The first description of an instance, for `zipnet init` and `zipnet deployment create`.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Arg, ArgMatches};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::wire::SERVERS_MAX;
use zipnet_facts::deployment::{MESSAGES_PER_DAY, send_delay_at};
use zipnet_facts::variable::{
    HISTORY_DAYS, MAX_ABSENT, NUM_SLOTS, Policy, ROUND_PERIOD, ROW_BYTES, SEND_DELAY, recommended_floor,
};
use zipnet_process::flags;

use super::arguments::given_settings;
use crate::error::{CliError, bail};
use crate::tool::deployment::rules::description::Description;
use crate::tool::deployment::rules::node::{Kind, Node};
use crate::tool::deployment::rules::settings::SHARED;
use crate::tool::deployment::rules::traffic::{Group, Rounds, period, requirements};
use crate::tool::deployment::rules::words::fill;
use crate::tool::descriptor::{self, client_settings, show};
use crate::tool::parameters;

/// The default of `ZIPNET_FIRST_VOTERS`, and the smallest committee that survives the loss of a server.
const SERVERS_MIN: usize = 3;

pub(crate) fn count_flag(name: &'static str, least: i64) -> Arg {
    flags::option(name, "N").value_parser(clap::value_parser!(u16).range(least..=10_000))
}

pub(crate) fn arguments() -> impl Iterator<Item = Arg> {
    let [absent, delay, key_lifetime, period] = &SHARED;
    let floors = [
        count_flag("min-participants", 2).help(
            "Fixed participant floor of servers and clients [default: half of the clients, at least 2]",
        ),
        absent.argument().help(format!(
            "{} [default: {}, or no limit with --min-participants]",
            absent.help,
            absent.recommended()
        )),
        count_flag("min-operators", 1).help("Number of operators that must keep a server [default: all]"),
    ];
    let timing = [
        delay.argument().help(format!(
            "{} [default: {}, or more with a shorter --round-period]",
            delay.help,
            delay.recommended()
        )),
        key_lifetime.argument().default_value(key_lifetime.recommended()),
        period.argument().default_value(period.recommended()),
    ];
    let public = flags::switch("public").help(
        "Let anybody read, and allow archives on web servers [default: only listed members and readers]",
    );
    floors
        .into_iter()
        .chain(timing)
        .chain([public, client_settings::switch()])
        .chain(parameters::deployment_arguments())
        .chain(budget_arguments())
}

fn budget_arguments() -> [Arg; 2] {
    let metered = flags::option("metered", "MB")
        .value_parser(clap::value_parser!(u32))
        .conflicts_with_all([NUM_SLOTS, "round-period"])
        .help(
            "Choose the round period and the vector's size for a budget of megabytes per client and day. A smaller \
             vector loses more messages when members disconnect",
        );
    let per_day = count_flag("per-day", 1)
        .default_value(MESSAGES_PER_DAY.to_string())
        .help("Expected number of messages per member and day");
    [metered, per_day]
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
            bail!(
                "{} is given twice: each node needs its own address",
                zipnet_transport::http::redacted(twice)
            );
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
    statements: Vec<Statement>,
    nodes: Vec<Node>,
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
) -> Result<Description, CliError> {
    let number = |name| matches.get_one::<u16>(name).copied().map(u32::from);
    let listed = u32::try_from(nodes.iter().filter(|it| it.kind == Kind::Client).count())?;
    let mut settings = given_settings(matches);
    let floor = match number("min-participants") {
        Some(floor) if floor > listed => {
            bail!("--min-participants exceeds the {listed} clients, so no round could finish")
        }
        Some(floor) => floor,
        None => recommended_floor(
            listed,
            settings.entry(MAX_ABSENT).or_insert_with(|| SHARED[0].recommended().to_owned()).parse()?,
        ),
    };

    let period = period(&settings);
    settings.entry(SEND_DELAY).or_insert_with(|| send_delay_at(period).to_string());
    let messages_per_day = u64::from(listed) * u64::from(per_day(matches));
    let params = parameters::read_for_deployment(matches, environment, messages_per_day, period)?;

    let mut descriptor = descriptor::with_defaults(statements, params, number("min-operators"), floor)?;
    descriptor.is_private = !matches.get_flag("public");
    client_settings::toggle(&mut descriptor, matches, true);
    let mut description = Description { settings, ..Description::new(descriptor) };
    for node in nodes {
        match node.kind {
            Kind::Archive => description.descriptor.archives.extend(node.address),
            _ => description.include(node)?,
        }
    }
    description.descriptor.check_audience()?;
    description.confirm_audience();
    description.follow_statements()?;
    meter(&mut description, matches, environment)?;
    description.publish_period()?;
    Ok(description)
}

/// Sizes the rounds for `--metered`, if that is given. The send delay stays as it is.
fn meter(
    description: &mut Description,
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
) -> Result<(), CliError> {
    let Some(budget) = matches.get_one::<u32>("metered") else { return Ok(()) };
    let params = description.descriptor.params;
    let is_coded = params.code().is_some();
    if is_coded && matches.contains_id(ROW_BYTES) {
        bail!("--metered chooses the size of coded rows: leave out --row-bytes");
    }

    let group = group(description, matches);
    let mut fitted = group.fit(params, f64::from(*budget));
    if let Err(Some(least)) = fitted
        && !parameters::names_layout(matches, environment)
    {
        fitted = fit_slots_instead(group, f64::from(*budget), least);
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
fn fit_slots_instead(group: Group, budget: f64, coded_least: f64) -> Result<Rounds, Option<f64>> {
    let rounds = group
        .fit(RoundParams::DEFAULT, budget)
        .map_err(|least| Some(least.map_or(coded_least, |least| least.min(coded_least))))?;

    let warning = format!(
        "warning: this budget allows only slots, in which messages can collide. The coded layout needs --metered {}",
        coded_least.ceil()
    );
    zipnet_process::terminal::to_stderr(&fill(&warning, "", ""));
    Ok(rounds)
}

/// The traffic and the delay that members can expect.
pub(crate) fn traffic(description: &Description, matches: &ArgMatches) -> String {
    group(description, matches).summary(Rounds::of(description))
}

fn group(description: &Description, matches: &ArgMatches) -> Group {
    Group::of(description, per_day(matches))
}

fn per_day(matches: &ArgMatches) -> u16 {
    *matches.get_one("per-day").expect("it has a default")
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
    let mut rows = show::parameter_rows_with_floor(&description.descriptor, description.floor());
    let node_rows = |label: &str, node: &Node| {
        [show::row(label, &node.peer)]
            .into_iter()
            .chain(node.address.as_ref().map(|address| show::row("    at", address)))
    };
    for operator in description.planned.sequences().keys() {
        rows.push(show::row("operator", operator));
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
        rows.extend(description.members.iter().map(|member| show::row(label(member), member)));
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

pub(crate) fn warn_of_stalls(description: &Description) {
    let (listed, floor) = (description.listed(), description.floor());
    if floor == listed && floor > description.descriptor.min_participants {
        zipnet_process::terminal::to_stderr(&format!(
            "warning: rounds stall unless all {listed} clients run; see --max-absent"
        ));
    }
}
