//! Turns audit logs into a scenario in which nodes start, stop and are killed as they did in the real instance.
//!
//! Only numbers and peer ids are copied from a log into the scenario.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::variable::{
    AGGREGATOR, FIRST_VOTERS, Holds, MAX_MESSAGE_BYTES, NUM_SLOTS, ROW_BYTES, SLOT_BYTES, TAG_LEN,
};
use zipnet_facts::{ExitCode, Fact, Farewell, Variable};
use zipnet_reports_format::audit_log::Header;

use self::folding::Folding;

mod folding;

/// The longest time that a scenario can name, and the most nodes of a role.
const MILLIS_MAX: u64 = 24 * 60 * 60 * 1_000;
const NODES_MAX: usize = 10_000;
/// The time that a run gets beyond the duration of the logs, and for each graceful stop.
const SPARE_MILLIS: u64 = 600_000;
const STOP_MILLIS: u64 = 5_000;
/// How long a process may have lived after the last fact that it has written.
pub(super) const UNWRITTEN_MICROS: i64 = 10_000_000;
/// The longest message of a workload without `payload_bytes`.
const PAYLOAD_BYTES: u64 = 200;

type Settings = BTreeMap<String, u64>;

/// The facts of one process, each with its time in microseconds, corrected for the clock's offset.
pub(super) struct Process {
    pub(super) header: Header,
    pub(super) facts: Vec<(i64, Fact)>,
}

/// A start or stop of a node.
#[derive(Clone, Copy)]
enum Deed<'a> {
    Start { is_wiped: bool, settings: Option<&'a Settings> },
    Stop { gone: i64 },
    Kill,
}

/// The history of a node, in which starts and stops alternate. A node without any runs all the time.
#[derive(Clone, Default)]
struct Life<'a> {
    peer: Option<PeerId>,
    deeds: Vec<(i64, Deed<'a>)>,
}

/// The text of the scenario, for processes whose clocks are aligned.
pub(super) fn write(processes: &[Process]) -> Result<String, String> {
    let mut facts: Vec<_> = processes.iter().flat_map(told).collect();
    facts.sort_by_key(|(time, _)| *time);
    let mut servers = lives(processes, Role::Server, &facts);
    let mut aggregators = lives(processes, Role::Aggregator, &facts);
    let mut clients = clients(processes);
    let first = servers.first().and_then(Life::begin).ok_or("a server log is required")?;
    let last = facts.last().map_or(first, |(time, _)| *time);

    // Add the nodes that appear only in other nodes' logs.
    let (mut rostered, mut registered) = (BTreeSet::<PeerId>::new(), 1);
    for (_, fact) in &facts {
        if let Fact::RoundOpened { servers, clients, .. } = fact {
            rostered.extend(servers);
            registered = registered.max(*clients as usize);
        }
    }
    rostered.retain(|peer| servers.iter().all(|life| life.peer != Some(*peer)));
    servers.extend(rostered.into_iter().map(|peer| Life { peer: Some(peer), deeds: Vec::new() }));
    let folding = Folding::of(processes, &facts);
    for peer in folding.used.iter().chain(&folding.relays) {
        if aggregators.iter().all(|life| life.peer != Some(*peer)) {
            aggregators.push(Life { peer: Some(*peer), deeds: Vec::new() });
        }
    }
    if [servers.len(), aggregators.len(), clients.len(), registered].iter().any(|count| *count > NODES_MAX) {
        return Err(format!("a scenario can have at most {NODES_MAX} nodes per role"));
    }
    if aggregators.iter().all(|life| life.peer.is_some_and(|peer| folding.relays.contains(&peer))) {
        aggregators.push(Life::default());
    }
    let (relays, standbys) = folding.names(&aggregators.iter().map(|life| life.peer).collect::<Vec<_>>());
    clients.resize(clients.len().max(registered), Life::default());

    let roles = [(Role::Server, &servers), (Role::Aggregator, &aggregators), (Role::Client, &clients)];
    let (mut legend, mut down, mut deeds) = (Vec::new(), Vec::new(), Vec::new());
    for (role, lives) in roles {
        for (life, number) in lives.iter().zip(1..) {
            let name = format!("{role}-{number}");
            legend
                .extend(life.peer.filter(|_| role != Role::Client).map(|peer| format!("# {name} is {peer}")));
            // The run begins with the start of the first server.
            let is_first = (role, number) == (Role::Server, 1);
            if !is_first && !life.deeds.is_empty() {
                down.push(name.clone());
            }
            deeds.extend(
                life.deeds
                    .iter()
                    .skip(usize::from(is_first))
                    .map(|(time, deed)| (*time, role, name.clone(), *deed)),
            );
        }
    }
    deeds.sort_by_key(|(time, ..)| *time);
    let stops = deeds.iter().filter(|(.., deed)| matches!(deed, Deed::Stop { .. })).count() as u64;
    if millis(first, last) + SPARE_MILLIS > MILLIS_MAX {
        return Err("a scenario must last less than a day, and these logs are longer".to_owned());
    }
    let limit = (millis(first, last) + SPARE_MILLIS + stops * STOP_MILLIS).min(MILLIS_MAX);
    let settings = servers.first().and_then(Life::settings);
    let voters = settings.and_then(|it| it.get(FIRST_VOTERS)).map_or(3, |voters| *voters);
    Ok(format!(
        r#"{legend}
schema = 1
title = "What the audit logs tell"
prose = "Nodes start, stop and are killed as they did in a live instance. Written by zipnet audit --extract."

[limits]
time_limit = "{limit}ms"

[topology]
servers = {servers}
aggregators = {aggregators}
clients = {clients}
first_voters = {voters}
{params}{relay_list}{down}server_env = {env}

# Logs do not tell how fast the network was. This is a local one.
[network]
latency = {{ median = "1ms", p99 = "10ms" }}

# As in production.
[tuning]

[[workload]]
id = "chatter"
say = "No log tells who published what. Here, half of the clients publish in every round."
do.publish = {{ permille = 500{payload} }}
{steps}
[[expect]]
id = "one-output-per-round"
say = "No two nodes ever disagree about the output of a finalized round."
always.agreement = {{ on = "round-output" }}

[strict]
mechanism = "It repeats what happened, and is no procedure."
ends_stalled = "The logs can end at any moment, also during an outage."
leaves = [
  {{ kind = "stopped-node", optional = true }},
  {{ kind = "differing-settings", optional = true }},
  {{ kind = "differing-lists", optional = true }},
  {{ kind = "unusual-duration", optional = true }},
  {{ kind = "lost-log", optional = true }},
]
"#,
        legend = legend.join("\n"),
        voters = voters.clamp(1, servers.len().min(64) as u64),
        servers = servers.len(),
        aggregators = aggregators.len(),
        clients = clients.len(),
        down = if down.is_empty() { String::new() } else { format!("down = {down:?}\n") },
        params = settings.map(params).unwrap_or_default(),
        payload = settings.and_then(payload).unwrap_or_default(),
        relay_list = if relays.is_empty() { String::new() } else { format!("relays = {relays:?}\n") },
        env = env(Role::Server, settings, &standbys),
        steps = steps(&deeds, first, last, &relays),
    ))
}

fn steps(deeds: &[(i64, Role, String, Deed<'_>)], first: i64, last: i64, relays: &[String]) -> String {
    let (mut steps, mut now, mut up) = (Vec::new(), 0, vec!["server-1"]);
    let wait = |millis: u64| format!(r#"{{ wait = {{ for = "{}ms" }} }}"#, millis.max(1));
    for ((time, role, name, deed), number) in deeds.iter().zip(1..) {
        let at = millis(first, *time);
        let pause = if at > now { wait(at - now) + ", " } else { String::new() };
        now = now.max(at);
        up.retain(|server| server != name);
        let (verb, says, more) = match *deed {
            Deed::Start { is_wiped, settings } => {
                let state = is_wiped.then(|| r#", state = "empty""#.to_owned());
                let bootstrap = up
                    .first()
                    .filter(|_| !relays.contains(name))
                    .map(|server| format!(r#", bootstrap = "{server}""#));
                let env = settings.map(|_| format!(", env = {}", env(*role, settings, &[])));
                up.extend((*role == Role::Server).then_some(name.as_str()));
                ("start", "is started", [state, bootstrap, env].into_iter().flatten().collect())
            }
            Deed::Stop { gone } => {
                // The step lasts until the process is gone.
                now = now.max(millis(first, gone));
                ("stop", "shuts down cleanly", String::new())
            }
            Deed::Kill => ("stop", "exits without a clean shutdown", r#", signal = "KILL""#.to_owned()),
        };
        let say = format!("After {}.{:03} s, {name} {says}.", at / 1_000, at % 1_000);
        steps.push((
            format!("{verb}-{number}"),
            say,
            format!(r#"{pause}{{ {verb} = {{ node = "{name}"{more} }} }}"#),
        ));
    }
    steps.push(("end".to_owned(), "The logs end.".to_owned(), wait(millis(first, last).saturating_sub(now))));
    steps
        .iter()
        .map(|(id, say, does)| format!("\n[[step]]\nid = \"{id}\"\nsay = \"{say}\"\ndo = [{does}]\n"))
        .collect()
}

/// The line with the round parameters. Logs have none if they are the default ones.
fn params(settings: &Settings) -> String {
    let names = [
        (NUM_SLOTS, "num_slots"),
        (SLOT_BYTES, "slot_bytes"),
        (TAG_LEN, "tag_len"),
        (ROW_BYTES, "row_bytes"),
        (MAX_MESSAGE_BYTES, "max_message_bytes"),
    ];
    let sizes =
        names.iter().filter_map(|(variable, key)| Some(format!("{key} = {}", settings.get(*variable)?)));
    let layout = settings.contains_key(ROW_BYTES).then(|| r#"layout = "coded""#.to_owned());
    let pairs = Vec::from_iter(layout.into_iter().chain(sizes));
    if pairs.is_empty() { String::new() } else { format!("params = {{ {} }}\n", pairs.join(", ")) }
}

/// The argument that shortens the workload's messages, if the instance cannot carry those of the default length.
fn payload(settings: &Settings) -> Option<String> {
    let of_slots = || settings.get(SLOT_BYTES)?.checked_sub(*settings.get(TAG_LEN)?);
    let limit = settings.get(MAX_MESSAGE_BYTES).copied().or_else(of_slots)?;
    (limit < PAYLOAD_BYTES).then(|| format!(", payload_bytes = {{ min = 1, max = {limit} }}"))
}

/// The settings as a table of variables. It lists the `aggregators` if one can take over from another.
fn env(role: Role, settings: Option<&Settings>, aggregators: &[String]) -> String {
    let pairs = settings.into_iter().flatten().filter_map(|(name, value)| {
        let variable =
            Variable::named(name).filter(|it| it.roles.contains(&role) && it.name != FIRST_VOTERS)?;
        match variable.holds {
            Holds::Time => Some(format!(r#"{} = "{value}ms""#, variable.name)),
            // Zero stands for a count that is not set, and the empty text removes a variable.
            Holds::Count { .. } if *value == 0 => Some(format!(r#"{} = """#, variable.name)),
            Holds::Count { .. } => Some(format!(r#"{} = "{value}""#, variable.name)),
            _ => None,
        }
    });
    let listed = (aggregators.len() > 1).then(|| format!(r#"{AGGREGATOR} = "{}""#, aggregators.join(",")));
    format!("{{ {} }}", pairs.chain(listed).collect::<Vec<_>>().join(", "))
}

/// The nodes of a role whose logs are here, by their first start.
fn lives<'a>(processes: &'a [Process], role: Role, facts: &[(i64, &Fact)]) -> Vec<Life<'a>> {
    let mut lives = Vec::new();
    for own in processes.chunk_by(|one, next| one.header.node == next.header.node) {
        let mut own = own.iter().filter(|process| process.header.role == role).peekable();
        let (mut life, mut disk) = (Life::default(), None);
        while let Some(process) = own.next() {
            let mut stores = told(process).filter_map(|(_, fact)| match fact {
                Fact::Opened { store, .. } | Fact::LogYielded { store, .. } => Some(*store),
                _ => None,
            });
            let opened = stores.next();
            let is_wiped = disk.zip(opened).is_some_and(|(before, now)| before != now);
            disk = stores.last().or(opened).or(disk);
            let start = Deed::Start { is_wiped, settings: Some(&process.header.settings) };
            life.peer = Some(process.header.node);
            life.deeds.extend(process.facts.first().map(|(time, _)| (*time, start)));
            life.deeds.extend(end(process, own.peek().and_then(|next| Some(next.facts.first()?.0)), facts));
        }
        lives.extend(life.peer.is_some().then_some(life));
    }
    lives.sort_by_key(Life::begin);
    lives
}

/// When and how a process ended, if it did. `next` is when the next one of its node began.
fn end(process: &Process, next: Option<i64>, facts: &[(i64, &Fact)]) -> Option<(i64, Deed<'static>)> {
    let departed = told(process).find(|(_, fact)| matches!(fact, Fact::Departing)).map(|(time, _)| time);
    match told(process).find(|(_, fact)| matches!(fact, Fact::Exiting { .. })) {
        Some((gone, Fact::Exiting { code: ExitCode::Stopped, .. })) => {
            return Some((departed.unwrap_or(gone), Deed::Stop { gone }));
        }
        Some((gone, _)) => return Some((gone, Deed::Kill)),
        None => {}
    }
    // Its last seconds were not written, but other logs show what it did in them.
    let (node, written) = (process.header.node, process.facts.last()?.0);
    let (mut alive, mut is_lost) = (written, false);
    let mut folds = process.header.role == Role::Aggregator;
    let later = facts.iter().skip(facts.partition_point(|(time, _)| *time < written));
    for (time, fact) in later.take_while(|(time, _)| next.is_none_or(|next| *time < next)) {
        match fact {
            Fact::PartialApplied { server, .. } if *server == node => alive = *time,
            Fact::RoundOpened { aggregator, .. } => folds = *aggregator == node,
            Fact::AggregateApplied { .. } if folds => alive = *time,
            Fact::Unlinked { peer, reason: None, .. } if *peer == node => is_lost = true,
            _ => {}
        }
    }
    let latest = written.saturating_add(UNWRITTEN_MICROS);
    // A node that is still active much later was not killed: its log merely ends early.
    (next.is_some() || (is_lost && alive <= latest)).then_some((alive, Deed::Kill))
}

/// The clients that registered, as the aggregators saw them come and go. Readers do not register.
fn clients(processes: &[Process]) -> Vec<Life<'static>> {
    let aggregators = processes.iter().filter(|it| it.header.role == Role::Aggregator);
    let mut facts: Vec<_> = aggregators.flat_map(|it| told(it).map(|fact| (it.header.node, fact))).collect();
    facts.sort_by_key(|(_, (time, _))| *time);
    let mut lives: BTreeMap<PeerId, Life<'_>> = BTreeMap::new();
    // A client that has moved to a relay or a standby is still running when its old link ends.
    let mut linked_last = BTreeMap::new();
    for (node, (time, fact)) in facts {
        if let Fact::Linked { peer, .. } = fact {
            linked_last.insert(*peer, node);
        }
        if let Fact::ClientSeen { client } = fact {
            lives.entry(*client).or_default();
        }
        let (peer, deed) = match fact {
            Fact::ClientSeen { client: peer } | Fact::Linked { peer, .. } => {
                (peer, Deed::Start { is_wiped: false, settings: None })
            }
            Fact::Unlinked { peer, reason: Some(Farewell::Departing), .. } => {
                (peer, Deed::Stop { gone: time })
            }
            Fact::Unlinked { peer, reason: None, .. }
                if linked_last.get(peer).is_none_or(|last| *last == node) =>
            {
                (peer, Deed::Kill)
            }
            _ => continue,
        };
        if let Some(life) = lives.get_mut(peer)
            && life.deeds.len().is_multiple_of(2) == matches!(deed, Deed::Start { .. })
        {
            life.deeds.push((time, deed));
        }
    }
    let mut lives: Vec<_> = lives.into_values().collect();
    lives.sort_by_key(Life::begin);
    lives
}

impl<'a> Life<'a> {
    fn begin(&self) -> Option<i64> {
        self.deeds.first().map(|(time, _)| *time)
    }

    fn settings(&self) -> Option<&'a Settings> {
        let (_, Deed::Start { settings, .. }) = self.deeds.first()? else { return None };
        *settings
    }
}

fn told(process: &Process) -> impl Iterator<Item = (i64, &Fact)> {
    process.facts.iter().map(|(time, fact)| (*time, fact))
}

fn millis(from: i64, to: i64) -> u64 {
    u64::try_from(to.saturating_sub(from) / 1_000).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_parameters_are_taken_from_the_sizes_in_a_log() {
        let extracted = |sizes: &[(&str, u64)]| {
            let settings = sizes.iter().map(|(name, size)| ((*name).to_owned(), *size)).collect();
            params(&settings)
                + &payload(&settings).unwrap_or_default()
                + &env(Role::Server, Some(&settings), &[])
        };
        assert_eq!(extracted(&[]), "{  }");
        assert_eq!(
            extracted(&[(ROW_BYTES, 8), (MAX_MESSAGE_BYTES, 200)]),
            "params = { layout = \"coded\", row_bytes = 8, max_message_bytes = 200 }\n{  }"
        );
        assert_eq!(
            extracted(&[(NUM_SLOTS, 8), (SLOT_BYTES, 64), (TAG_LEN, 16)]),
            "params = { num_slots = 8, slot_bytes = 64, tag_len = 16 }\n, payload_bytes = { min = 1, max = 48 }{  }"
        );
    }
}
