//! `zipnet bench load`: the CPU time and memory that each client costs, compared with bare quinn.
//!
//! The measured window begins and ends with the opening of a round, so it contains whole rounds.

use std::collections::BTreeMap;
use std::iter::Cycle;
use std::ops::Range;
use std::time::{Duration, Instant};

use clap::{Arg, ArgMatches, Command};
use tokio::time::sleep;
use zipnet_process::{flags, terminal};
use zipnet_reports_format::run::idle::MARGIN;
use zipnet_reports_format::words::counted_len;

use super::activity::{Counted, Source, Watch};
use super::cost::{AGGREGATOR, Cost, GENERATOR, Window};
use super::generator::Generator;
use super::instance::Instance;
use super::ledger::MESSAGE;
use super::rounds::Step;
use super::synthetic::{LIMITS, SyntheticRelay};
use super::usage::{allow_sockets, cpu_time, resident_kib};
use super::{
    Interrupt, Shape, count, count_option, reference, report, time, time_option, unless_interrupted,
};
use crate::error::{CliError, Outcome};
use crate::tool::testnet::processes::Node;

/// The most rounds in which the nodes' own counters are read, before the timed ones.
const COUNTED_ROUNDS: usize = 3;
/// The most rounds on bare quinn, so that a long measurement does not take twice its time.
const REFERENCE_ROUNDS: usize = 20;

/// With the connected clients and one batch of new keys, these fit into a registry.
const SYNTHETIC_MAX: i64 = 250_000;

pub(super) fn command() -> Command {
    Command::new("load")
        .about(
            "Run an instance on loopback, and measure the CPU time and memory that each client costs it, \
             compared with QUIC alone",
        )
        .args(arguments())
        .arg(
            flags::option("synthetic-clients", "N")
                .value_parser(clap::value_parser!(u32).range(0..=SYNTHETIC_MAX))
                .help("Number of further clients, for which synthetic relays stand in"),
        )
        .arg(
            count_option("synthetic-relays", 1, "1", "Number of synthetic relays")
                .value_parser(clap::value_parser!(u16).range(1..=64))
                .requires("synthetic-clients"),
        )
        .after_help(LIMITS)
}

/// The options that describe one measurement.
pub(super) fn arguments() -> [Arg; 9] {
    [
        count_option("servers", 1, "3", "Number of servers"),
        count_option("clients", 2, "1000", "Number of clients, including one zipnet-client process"),
        count_option("relays", 0, "0", "Number of relays between the clients and the aggregator"),
        time_option("period", "1s", "Interval between rounds; a longer round delays the next"),
        time_option("fold-deadline", "30s", "How long the aggregator waits for missing envelopes"),
        count_option("warm-up", 0, "3", "Number of rounds before the measurement"),
        count_option("rounds", 1, "20", "Number of measured rounds"),
        flags::option("writers", "N|N%")
            .default_value("4")
            .value_parser(Writers::parse)
            .help("Number or share of clients that publish in each round"),
        flags::option("key-lifetime", "TIME")
            .help("ZIPNET_KEY_LIFETIME of all servers and clients [default: 24h]"),
    ]
}

/// How many clients publish in each round.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Writers {
    Count(usize),
    Percent(f64),
}

impl Writers {
    fn parse(text: &str) -> Result<Self, &'static str> {
        let parsed = match text.strip_suffix('%') {
            Some(share) => {
                share.parse().ok().filter(|share| (0.0..=100.0).contains(share)).map(Self::Percent)
            }
            None => text.parse().ok().map(Self::Count),
        };
        parsed.ok_or("expected a number like 4, or a share from 0% to 100%")
    }

    /// The number for an instance with so many clients. The `zipnet-client` process never publishes.
    fn among(self, clients: usize) -> usize {
        let writers = match self {
            Self::Count(count) => count,
            Self::Percent(share) => (clients as f64 * share / 100.0).round() as usize,
        };
        writers.min(clients - 1)
    }
}

/// Fails unless all rounds were full, and every message had the outcome that the records show.
pub(super) async fn run(matches: &ArgMatches, shape: Shape, mut interrupt: Interrupt<'_>) -> Outcome {
    allow_sockets(shape.clients)?;
    if cfg!(debug_assertions) {
        terminal::to_stderr(
            "warning: a debug build distorts the ratio to bare quinn; build with cargo build --profile dist",
        );
    }
    let writers = matches.get_one::<Writers>("writers").expect("it has a default").among(shape.clients);
    let plan = Plan {
        shape,
        relays: count(matches, "relays"),
        synthetic_relays: count(matches, "synthetic-relays").min(shape.synthetic),
        writers,
        warm_up: count(matches, "warm-up"),
        rounds: count(matches, "rounds"),
    };
    let mut instance = Instance::new(matches, "bench.load", shape, time(matches, "fold-deadline"))?;
    let patience = instance.patience;
    let measured = unless_interrupted(interrupt.as_mut(), measure_instance(&plan, &mut instance)).await;
    let window = instance.stop(measured).await?;
    terminal::to_stderr("measuring bare quinn");
    let rounds = plan.rounds.min(REFERENCE_ROUNDS);
    let reference =
        unless_interrupted(interrupt, reference::measure(shape, plan.warm_up, rounds, patience)).await?;
    let cost = Cost::new(&window, &reference, rounds);
    Ok(report(matches, &cost, &cost.failures))
}

struct Plan {
    shape: Shape,
    relays: usize,
    synthetic_relays: usize,
    writers: usize,
    warm_up: usize,
    rounds: usize,
}

async fn measure_instance(plan: &Plan, instance: &mut Instance) -> Result<Window, CliError> {
    let Shape { servers, clients, params, .. } = plan.shape;
    instance.start("server", servers).await?;
    instance.start_aggregator(plan.relays, plan.synthetic_relays).await?;
    instance.start("client", 1).await?;
    let aggregator = processes(instance)[AGGREGATOR];
    let idle_kib = resident_kib(aggregator)?;
    let mut generator = instance.generator(clients - 1, AGGREGATOR)?;
    let mut registration_rounds = instance.enroll(&mut generator).await?;
    if plan.synthetic_relays > 0 {
        instance.start_synthetic(plan.relays, plan.synthetic_relays)?;
        registration_rounds = instance.enroll(&mut generator).await?;
    }
    probe(instance, &mut generator).await?;

    // A message fills its slot, so that a record's size depends only on the number of used slots.
    let bytes = if params.code().is_some() { MESSAGE } else { params.payload_bytes() };
    let turns = (0..clients - 1).cycle();
    let mut load = Load { generator: &mut generator, turns, writers: plan.writers, bytes };
    for _ in 0..=plan.warm_up {
        load.until_round_opens(instance, None).await?;
    }
    // The nodes are read one after another, so counting begins and ends where they do least: after a round.
    load.until_round_ends(instance, None).await?;
    sleep(MARGIN).await;
    let mut watch = Watch::start(Source::Nodes, &instance.nodes).await;
    let counted_rounds = plan.rounds.min(COUNTED_ROUNDS);
    terminal::to_stderr(&format!("counting in {}", counted_len(counted_rounds, "round")));
    for _ in 0..counted_rounds {
        load.until_round_ends(instance, Some(&mut watch)).await?;
    }
    sleep(MARGIN).await;
    let counts = Counted {
        activity: watch.finish(&instance.nodes, counted_rounds).await,
        leader: instance.leader().await,
    };

    load.until_round_opens(instance, None).await?;
    instance.rounds.reset();
    let mut watch = Watch::start(Source::System, &instance.nodes).await;
    let (started, before) = (Instant::now(), cpu_times(instance)?);
    terminal::to_stderr(&format!("measuring {}", counted_len(plan.rounds, "round")));
    let mut memory_kib = BTreeMap::<String, f64>::new();
    instance.synthetic.iter().for_each(|relay| drop(relay.take()));
    for _ in 0..plan.rounds {
        load.until_round_opens(instance, Some(&mut watch)).await?;
        for (name, process) in processes(instance) {
            let most = memory_kib.entry(name.to_owned()).or_default();
            *most = most.max(resident_kib(process)?);
        }
    }
    let traffic = generator.traffic_of_last(plan.rounds).ok_or("the first client has sealed nothing")?;
    let synthetic = instance.synthetic.iter().map(SyntheticRelay::take).collect();
    let (elapsed, mut cpu) = (started.elapsed(), cpu_times(instance)?);
    cpu.iter_mut().for_each(|(name, time)| *time = time.saturating_sub(before[name]));
    // The generator is this process, which also takes the readings.
    cpu.entry(GENERATOR.to_owned()).and_modify(|time| *time = time.saturating_sub(watch.overhead));
    let activity = watch.finish(&instance.nodes, plan.rounds).await;
    let rounds = core::mem::take(&mut instance.rounds);

    instance.settle(&generator).await?;
    let ledger = core::mem::take(&mut *generator.ledger());
    generator.stop().await;
    Ok(Window {
        shape: plan.shape,
        writers: plan.writers,
        opened: plan.rounds,
        elapsed,
        rounds,
        ledger,
        cpu,
        activity,
        counts,
        aggregator_kib: (memory_kib[AGGREGATOR] - idle_kib).max(0.0),
        memory_kib,
        traffic,
        registration_rounds,
        synthetic,
    })
}

/// The writers, who publish after each finalized round.
struct Load<'a> {
    generator: &'a mut Generator,
    /// The generator's clients take turns.
    turns: Cycle<Range<usize>>,
    writers: usize,
    /// The length of each message.
    bytes: usize,
}

impl Load<'_> {
    async fn until_round_opens(
        &mut self,
        instance: &mut Instance,
        mut watch: Option<&mut Watch>,
    ) -> Result<(), CliError> {
        while !matches!(self.next_step(instance, watch.as_deref_mut()).await?, Step::Opened { .. }) {}
        Ok(())
    }

    async fn until_round_ends(
        &mut self,
        instance: &mut Instance,
        mut watch: Option<&mut Watch>,
    ) -> Result<(), CliError> {
        while matches!(self.next_step(instance, watch.as_deref_mut()).await?, Step::Opened { .. }) {}
        Ok(())
    }

    /// Waits until a round opens or ends. Meanwhile, `watch` takes its readings of idle time.
    async fn next_step(
        &mut self,
        instance: &mut Instance,
        mut watch: Option<&mut Watch>,
    ) -> Result<Step, CliError> {
        let look = async |nodes: &[Node]| {
            if let Some(watch) = &mut watch {
                watch.look(nodes).await;
            }
        };
        let step = instance.next_step(look).await?;
        if let Some(watch) = watch {
            watch.set_open(matches!(step, Step::Opened { .. }));
        }
        if step == Step::Finalized {
            self.turns
                .by_ref()
                .take(self.writers)
                .for_each(|client| self.generator.publish(client, self.bytes));
        }
        Ok(step)
    }
}

/// Checks that a lone message lands, which requires correct pads from all participants. With many writers, wrong pads
/// would look like collisions.
async fn probe(instance: &mut Instance, generator: &mut Generator) -> Result<(), CliError> {
    generator.publish(0, MESSAGE);
    instance.settle(generator).await?;
    let ledger = core::mem::take(&mut *generator.ledger());
    match ledger.settle() {
        (outcomes, failures) if outcomes.contains_key("landed") && failures.is_empty() => Ok(()),
        (outcomes, failures) => {
            let details = Vec::from_iter(outcomes.into_keys().map(str::to_owned).chain(failures)).join(": ");
            Err(format!("a message without competition did not land: {details}").into())
        }
    }
}

/// The process ids of the nodes and of the generator, by name.
fn processes(instance: &Instance) -> BTreeMap<&str, u32> {
    let nodes = instance.nodes.iter().filter_map(|node| Some((node.name.as_str(), node.process()?)));
    nodes.chain([(GENERATOR, std::process::id())]).collect()
}

fn cpu_times(instance: &Instance) -> Result<BTreeMap<String, Duration>, CliError> {
    processes(instance).into_iter().map(|(name, process)| Ok((name.to_owned(), cpu_time(process)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writers_are_a_number_or_a_share() {
        for (text, writers) in [("0", 0), ("4", 4), ("5000", 999), ("0.4%", 4), ("16%", 160), ("100%", 999)] {
            assert_eq!(Writers::parse(text).unwrap().among(1_000), writers, "{text}");
        }
        for text in ["", "%", "-1", "1.5", "-1%", "101%", "NaN%", "many"] {
            assert!(Writers::parse(text).is_err(), "{text}");
        }
    }
}
