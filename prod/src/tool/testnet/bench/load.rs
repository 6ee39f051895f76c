//! `zipnet bench load`: the CPU time and memory that each client costs, compared with bare quinn.
//!
//! The measured window begins and ends with the opening of a round, so it contains whole rounds.

use std::collections::BTreeMap;
use std::iter::Cycle;
use std::ops::Range;
use std::time::{Duration, Instant};

use clap::value_parser;
use tokio::time::sleep;
use zipnet_facts::duration::canonical;
use zipnet_operator::error::{CliError, Outcome};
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
use super::{Common, Interrupt, Shape, count, reference, report, unless_interrupted};
use crate::tool::testnet::processes::Node;

/// The most rounds in which the nodes' own counters are read, before the timed ones.
const COUNTED_ROUNDS: usize = 3;
/// The most rounds on bare quinn, so that a long measurement does not take twice its time.
const REFERENCE_ROUNDS: usize = 20;

/// With the connected clients and one batch of new keys, these fit into a registry.
const SYNTHETIC_MAX: i64 = 250_000;

/// Run an instance on loopback, and measure the CPU time and memory that each client costs it, compared with QUIC
/// alone.
#[derive(clap::Args)]
#[command(after_help = LIMITS)]
pub(crate) struct Arguments {
    #[command(flatten)]
    measurement: Measurement,
    /// Number of further clients, for which synthetic relays stand in.
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(0..=SYNTHETIC_MAX))]
    synthetic_clients: Option<u32>,
    /// Number of synthetic relays.
    #[arg(
        long,
        value_name = "N",
        default_value = "1",
        value_parser = value_parser!(u16).range(1..=64),
        requires = "synthetic_clients"
    )]
    synthetic_relays: u16,
    #[command(flatten)]
    common: Common,
}

/// The options that describe one measurement.
#[derive(clap::Args)]
pub(super) struct Measurement {
    /// Number of servers.
    #[arg(long, value_name = "N", default_value = "3", value_parser = count(1))]
    servers: usize,
    /// Number of clients, including one zipnet-client process.
    #[arg(long, value_name = "N", default_value = "1000", value_parser = count(2))]
    clients: usize,
    /// Number of relays between the clients and the aggregator.
    #[arg(long, value_name = "N", default_value = "0", value_parser = count(0))]
    relays: usize,
    /// Interval between rounds; a longer round delays the next.
    #[arg(long, value_name = "TIME", value_parser = flags::duration, default_value = "1s")]
    period: Duration,
    /// How long the aggregator waits for missing envelopes.
    #[arg(long, value_name = "TIME", value_parser = flags::duration, default_value = "30s")]
    fold_deadline: Duration,
    /// Number of rounds before the measurement.
    #[arg(long, value_name = "N", default_value = "3", value_parser = count(0))]
    warm_up: usize,
    /// Number of measured rounds.
    #[arg(long, value_name = "N", default_value = "20", value_parser = count(1))]
    rounds: usize,
    /// Number or share of clients that publish in each round.
    #[arg(long, value_name = "N|N%", default_value = "4", value_parser = Writers::parse)]
    writers: Writers,
    /// ZIPNET_KEY_LIFETIME of all servers and clients [default: 24h]
    #[arg(long, value_name = "TIME")]
    key_lifetime: Option<String>,
}

impl Measurement {
    pub(super) fn shape(
        &self,
        common: &Common,
        environment: &BTreeMap<String, String>,
    ) -> Result<Shape, CliError> {
        common.shape(self.servers, self.clients, self.period, environment)
    }

    /// The flags that repeat this measurement with another shape.
    pub(super) fn flags(&self, shape: &Shape) -> Vec<String> {
        let mut flags = vec![
            format!("--servers={}", shape.servers),
            format!("--clients={}", shape.clients),
            format!("--relays={}", self.relays),
            format!("--period={}", canonical(self.period)),
            format!("--fold-deadline={}", canonical(self.fold_deadline)),
            format!("--warm-up={}", self.warm_up),
            format!("--rounds={}", self.rounds),
            format!("--writers={}", self.writers.among(shape.clients)),
        ];
        flags.extend(self.key_lifetime.iter().map(|lifetime| format!("--key-lifetime={lifetime}")));
        flags
    }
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
pub(super) async fn run(
    arguments: &Arguments,
    environment: &BTreeMap<String, String>,
    mut interrupt: Interrupt<'_>,
) -> Outcome {
    let Arguments { measurement, common, .. } = arguments;
    let synthetic = arguments.synthetic_clients.unwrap_or(0) as usize;
    let shape = Shape { synthetic, ..measurement.shape(common, environment)? };
    allow_sockets(shape.clients)?;
    if cfg!(debug_assertions) {
        terminal::to_stderr(
            "warning: a debug build distorts the ratio to bare quinn; build with cargo build --profile dist",
        );
    }
    let plan = Plan {
        shape,
        relays: measurement.relays,
        synthetic_relays: usize::from(arguments.synthetic_relays).min(shape.synthetic),
        writers: measurement.writers.among(shape.clients),
        warm_up: measurement.warm_up,
        rounds: measurement.rounds,
    };
    let lifetime = measurement.key_lifetime.as_deref();
    let mut instance =
        Instance::new(&common.binaries, "bench.load", shape, measurement.fold_deadline, lifetime)?;
    let patience = instance.patience;
    let measured = unless_interrupted(interrupt.as_mut(), measure_instance(&plan, &mut instance)).await;
    let window = instance.stop(measured).await?;
    terminal::to_stderr("measuring bare quinn");
    let rounds = plan.rounds.min(REFERENCE_ROUNDS);
    let reference =
        unless_interrupted(interrupt, reference::measure(shape, plan.warm_up, rounds, patience)).await?;
    let cost = Cost::new(&window, &reference, rounds);
    Ok(report(common.output, &cost, &cost.failures))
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
