//! `zipnet bench live`: how long rounds take, whether memory and open files stay flat, and whether every message has
//! the outcome that its receipt reports.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::value_parser;
use serde::Serialize;
use tokio::time::MissedTickBehavior;
use zipnet_operator::error::{CliError, Outcome};
use zipnet_process::{flags, terminal};
use zipnet_transport::system::random;

use super::growth::{Usage, Watch};
use super::instance::Instance;
use super::ledger::{Ledger, MESSAGE, outcomes_text};
use super::rounds::Rounds;
use super::{Common, Interrupt, Shape, count, report, unless_interrupted};

/// How often memory and open files are sampled.
const SAMPLE: Duration = Duration::from_secs(2);

/// Run an instance on loopback, and measure round times and the growth of memory and open files.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Number of servers.
    #[arg(long, value_name = "N", default_value = "3", value_parser = count(1))]
    servers: usize,
    /// Number of clients, each with its own identity and connection.
    #[arg(long, value_name = "N", default_value = "100", value_parser = count(1))]
    clients: usize,
    /// Interval between rounds.
    #[arg(long, value_name = "TIME", value_parser = flags::duration, default_value = "500ms")]
    period: Duration,
    /// How long to measure, once every client is registered.
    #[arg(long = "for", value_name = "TIME", value_parser = flags::duration, default_value = "1m")]
    lasts: Duration,
    /// Clients per thousand that publish in each round.
    #[arg(long, value_name = "N", default_value = "160", value_parser = value_parser!(u16).range(0..=1_000))]
    publish: u16,
    /// Restart every server in turn, halfway through.
    #[arg(long)]
    rolling_restart: bool,
    #[command(flatten)]
    common: Common,
}

/// Fails if a message was lost, a round was abandoned without a restart, or a process grew.
pub(super) async fn run(
    arguments: &Arguments,
    environment: &BTreeMap<String, String>,
    interrupt: Interrupt<'_>,
) -> Outcome {
    let Arguments { common, .. } = arguments;
    let shape = common.shape(arguments.servers, arguments.clients, arguments.period, environment)?;
    let mut instance = Instance::new(&common.binaries, "bench.live", shape, shape.period, None)?;
    let measured = unless_interrupted(interrupt, measure(arguments, shape, &mut instance)).await;
    let summary = instance.stop(measured).await?;

    for usage in summary.processes.iter().filter(|usage| usage.tolerated.is_none()) {
        let advice = if cfg!(target_os = "linux") { "try --for 20m" } else { "that needs Linux" };
        terminal::to_stderr(&format!("warning: {} was not checked for leaks; {advice}", usage.name));
    }
    Ok(report(common.output, &summary, &summary.failures))
}

/// What was measured.
#[derive(Debug, Serialize)]
struct Summary {
    servers: usize,
    clients: usize,
    period_ms: u128,
    measured_s: u64,
    rounds_finalized: u64,
    rounds_abandoned: u64,
    participants_min: u64,
    round_ms_p50: f64,
    round_ms_p99: f64,
    round_ms_max: f64,
    messages: BTreeMap<&'static str, usize>,
    processes: Vec<Usage>,
    failures: Vec<String>,
}

impl core::fmt::Display for Summary {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        writeln!(
            f,
            "{} servers, {} clients, a round every {} ms, measured for {} s",
            self.servers, self.clients, self.period_ms, self.measured_s
        )?;
        writeln!(
            f,
            "rounds     {} finalized, {} abandoned, {} participants at least",
            self.rounds_finalized, self.rounds_abandoned, self.participants_min
        )?;
        writeln!(
            f,
            "duration   p50 {:.1} ms, p99 {:.1} ms, max {:.1} ms",
            self.round_ms_p50, self.round_ms_p99, self.round_ms_max
        )?;
        writeln!(f, "messages   {}", outcomes_text(&self.messages))?;
        self.write_growth(f)
    }
}

impl Summary {
    fn write_growth(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let watched =
            Vec::from_iter(self.processes.iter().filter_map(|usage| Some((usage, usage.tolerated?))));
        if watched.is_empty() {
            return Ok(());
        }

        writeln!(f, "\n{:<23}{:<30}open files", "", "memory")?;
        writeln!(f, "process       watched  most MiB  KiB/min  tolerated  most  per min  tolerated")?;
        for (usage, tolerated) in watched {
            write!(f, "{:<14}{:>5} s", usage.name, usage.watched_s)?;
            let mib = usage.rss_kib_max / 1024.0;
            write!(
                f,
                "{mib:>10.1}{:>+9.0}{:>+11.0}",
                usage.rss_kib_per_minute, tolerated.rss_kib_per_minute
            )?;
            writeln!(
                f,
                "{:>6}{:>+9.2}{:>+11.2}",
                usage.files_max, usage.files_per_minute, tolerated.files_per_minute
            )?;
        }
        writeln!(f, "A slower leak passes. A longer run tolerates less.")
    }
}

async fn measure(plan: &Arguments, shape: Shape, instance: &mut Instance) -> Result<Summary, CliError> {
    let Shape { servers, clients, period, .. } = shape;
    instance.start("server", servers).await?;
    instance.start("aggregator", 1).await?;
    let mut generator = instance.generator(clients, "server-1")?;
    instance.enroll(&mut generator).await?;

    terminal::to_stderr(&format!("measuring for {} s", plan.lasts.as_secs()));
    let mut watch = Watch::new(&instance.nodes);
    let started = Instant::now();
    let mut restarts = if plan.rolling_restart { (1..=servers).rev().collect() } else { Vec::new() };
    instance.rounds.reset();
    let mut publish = tokio::time::interval(period);
    let mut sample = tokio::time::interval(SAMPLE);
    // The samples that a restart has delayed must not follow each other at once.
    sample.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while started.elapsed() < plan.lasts || !restarts.is_empty() {
        tokio::select! {
            step = instance.poll() => step.map(drop)?,
            _ = publish.tick() => {
                (0..clients).filter(|_| drawn(plan.publish)).for_each(|client| generator.publish(client, MESSAGE));
            }
            _ = sample.tick() => watch.look(started.elapsed(), &instance.nodes),
        }
        if started.elapsed() >= plan.lasts / 2
            && let Some(number) = restarts.pop()
        {
            let name = format!("server-{number}");
            instance.restart(&name).await?;
            watch.forget(&name);
        }
    }
    let measured_s = started.elapsed().as_secs();
    instance.settle(&generator).await?;
    Ok(summary(&shape, measured_s, &instance.rounds, &generator.ledger(), &watch))
}

fn summary(shape: &Shape, measured_s: u64, rounds: &Rounds, ledger: &Ledger, watch: &Watch) -> Summary {
    let processes = watch.usage();
    let (messages, mut failures) = ledger.settle();
    if rounds.finalized() == 0 {
        failures.push("no round was finalized".to_owned());
    }
    if rounds.abandoned > rounds.excused {
        failures.push(format!(
            "{} rounds were abandoned although no server was restarted",
            rounds.abandoned - rounds.excused
        ));
    }
    failures.extend(processes.iter().flat_map(Usage::leaks));
    Summary {
        servers: shape.servers,
        clients: shape.clients,
        period_ms: shape.period.as_millis(),
        measured_s,
        rounds_finalized: rounds.finalized(),
        rounds_abandoned: rounds.abandoned,
        participants_min: rounds.participants_min(),
        round_ms_p50: rounds.duration_ms(0.5),
        round_ms_p99: rounds.duration_ms(0.99),
        round_ms_max: rounds.duration_ms(1.0),
        messages,
        processes,
        failures,
    }
}

/// Returns `true` with a probability of `permille` in 1,000.
fn drawn(permille: u16) -> bool {
    let [low, high, ..] = random();
    u16::from_le_bytes([low, high]) % 1000 < permille
}
