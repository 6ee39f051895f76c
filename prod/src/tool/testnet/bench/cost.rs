//! The result of `zipnet bench load`, as JSON and as text.

use core::fmt;
use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use zipnet_reports_format::words::counted_len;

use super::Shape;
use super::activity::{Activity, Counted};
use super::ledger::{Ledger, outcomes_text};
use super::reference::Reference;
use super::rounds::Rounds;
use super::synthetic::{LIMITS, Seen};

/// The names of processes.
pub(super) const AGGREGATOR: &str = "aggregator-1";
pub(super) const GENERATOR: &str = "generator";
pub(super) const BARE_QUINN: &str = "bare-quinn";
const CLIENT: &str = "client-1";

/// The totals of the measured rounds.
pub(super) struct Window {
    pub(super) shape: Shape,
    pub(super) writers: usize,
    /// The number of rounds.
    pub(super) opened: usize,
    pub(super) elapsed: Duration,
    pub(super) rounds: Rounds,
    /// Includes the messages of the warm-up.
    pub(super) ledger: Ledger,
    /// By process name.
    pub(super) cpu: BTreeMap<String, Duration>,
    pub(super) activity: Activity,
    pub(super) counts: Counted,
    /// How much the aggregator has grown since it had no clients.
    pub(super) aggregator_kib: f64,
    /// The most resident memory at the opening of a round, by process name.
    pub(super) memory_kib: BTreeMap<String, f64>,
    /// The IP bytes that one client has sent and received.
    pub(super) traffic: [u64; 2],
    /// How many rounds were opened until one listed all clients. With synthetic ones, it counts from their start.
    pub(super) registration_rounds: usize,
    pub(super) synthetic: Vec<Seen>,
}

/// What the synthetic relays have seen in the measured rounds.
#[derive(Debug, Deserialize, Serialize)]
struct Synthetic {
    relays: usize,
    clients: usize,
    /// By each relay.
    records_checked: usize,
    client_key_changes: usize,
    /// Of the server with the fewest.
    server_key_changes_min: usize,
    limits: String,
}

impl Synthetic {
    fn new(Window { shape, synthetic, .. }: &Window) -> Option<Self> {
        let changed = &synthetic.first()?.server_keys;
        let fewest = changed.values().copied().min().filter(|_| changed.len() == shape.servers);
        Some(Self {
            relays: synthetic.len(),
            clients: shape.synthetic,
            records_checked: synthetic.iter().map(|seen| seen.records).min()?,
            client_key_changes: synthetic.iter().map(|seen| seen.client_keys).sum(),
            server_key_changes_min: fewest.unwrap_or(0),
            limits: LIMITS.to_owned(),
        })
    }
}

impl fmt::Display for Synthetic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clients, client_key_changes: of_clients, server_key_changes_min: of_server, .. } = self;
        let (relays, records) =
            (counted_len(self.relays, "relay"), counted_len(self.records_checked, "record"));
        writeln!(f, "synthetic     {clients} of the clients, behind {relays}; {records} checked")?;
        writeln!(
            f,
            "key changes   {of_clients} of synthetic clients, {of_server} of the server with the fewest"
        )?;
        writeln!(f, "{}", labelled("limits", &self.limits))
    }
}

/// Wraps a text behind its label.
fn labelled(label: &str, text: &str) -> String {
    let (first, further) = (format!("{label:<14}"), " ".repeat(14));
    textwrap::fill(text, textwrap::Options::new(80).initial_indent(&first).subsequent_indent(&further))
}

/// The figures per client and round.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Cost {
    servers: usize,
    clients: usize,
    writers: usize,
    vector_bytes: usize,
    period_ms: u128,
    interval_ms: f64,
    rounds: usize,
    rounds_finalized: u64,
    rounds_full: usize,
    rounds_abandoned: u64,
    participants_min: u64,
    participants_mean: f64,
    round_ms_p50: f64,
    round_ms_p99: f64,
    round_ms_max: f64,
    /// The outcomes in all rounds, measured or not.
    messages: BTreeMap<String, usize>,
    pub(super) cpu_us_per_client_round: BTreeMap<String, f64>,
    pub(super) client_cpu_us_per_round: f64,
    ratio_to_bare_quinn: f64,
    aggregator_kib_per_client: f64,
    bare_quinn_kib_per_client: f64,
    memory_mib: BTreeMap<String, f64>,
    client_bytes_sent_per_round: f64,
    client_bytes_received_per_round: f64,
    client_mb_per_day: f64,
    registration_rounds: usize,
    synthetic: Option<Synthetic>,
    #[serde(default)]
    activity: Activity,
    counts: Counted,
    pub(super) failures: Vec<String>,
}

impl Cost {
    pub(super) fn new(window: &Window, reference: &Reference, reference_rounds: usize) -> Self {
        let Window { shape, opened, rounds, .. } = window;
        let (clients, connected) = (shape.all_clients() as f64, shape.clients as f64);
        let [sent, received] = window.traffic.map(|bytes| bytes as f64);
        let us_per_round = |time: Duration| time.as_secs_f64() * 1e6 / *opened as f64;
        let shared = window.cpu.iter().filter(|(name, _)| *name != CLIENT);
        let mut cpu =
            BTreeMap::from_iter(shared.map(|(name, time)| (name.clone(), us_per_round(*time) / clients)));
        cpu.insert(
            BARE_QUINN.to_owned(),
            reference.cpu.as_secs_f64() * 1e6 / reference_rounds as f64 / connected,
        );
        let full = rounds.participants.iter().filter(|count| **count == shape.all_clients() as u64).count();
        let (messages, mut failures) = window.ledger.settle();
        if full < *opened {
            failures.push(format!("only {full} of {opened} rounds were finalized with all clients"));
        }
        Self {
            servers: shape.servers,
            clients: shape.all_clients(),
            writers: window.writers,
            vector_bytes: shape.params.vector_bytes(),
            period_ms: shape.period.as_millis(),
            interval_ms: us_per_round(window.elapsed) / 1e3,
            rounds: *opened,
            rounds_finalized: rounds.finalized(),
            rounds_full: full,
            rounds_abandoned: rounds.abandoned,
            participants_min: rounds.participants_min(),
            participants_mean: rounds.participants.iter().sum::<u64>() as f64
                / rounds.finalized().max(1) as f64,
            round_ms_p50: rounds.duration_ms(0.5),
            round_ms_p99: rounds.duration_ms(0.99),
            round_ms_max: rounds.duration_ms(1.0),
            messages: messages.into_iter().map(|(outcome, count)| (outcome.to_owned(), count)).collect(),
            client_cpu_us_per_round: us_per_round(window.cpu[CLIENT]),
            ratio_to_bare_quinn: cpu[AGGREGATOR] / cpu[BARE_QUINN],
            cpu_us_per_client_round: cpu,
            aggregator_kib_per_client: window.aggregator_kib / clients,
            bare_quinn_kib_per_client: reference.kib / connected,
            memory_mib: window.memory_kib.iter().map(|(name, kib)| (name.clone(), kib / 1024.0)).collect(),
            client_bytes_sent_per_round: sent / *opened as f64,
            client_bytes_received_per_round: received / *opened as f64,
            client_mb_per_day: (sent + received) / window.elapsed.as_secs_f64() * 86_400.0 / 1e6,
            registration_rounds: window.registration_rounds,
            synthetic: Synthetic::new(window),
            activity: window.activity.clone(),
            counts: window.counts.clone(),
            failures,
        }
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clients, servers, vector_bytes, writers, .. } = self;
        writeln!(
            f,
            "{clients} clients, {servers} servers, {vector_bytes}-byte vectors, {writers} writers per round"
        )?;
        let Self {
            rounds_finalized, rounds_full, rounds_abandoned, participants_min, participants_mean, ..
        } = self;
        writeln!(
            f,
            "rounds        {rounds_finalized} finalized, {rounds_full} full, {rounds_abandoned} abandoned"
        )?;
        writeln!(f, "participants  min {participants_min}, mean {participants_mean:.1}")?;
        writeln!(f, "interval      {:.0} ms, with a period of {} ms", self.interval_ms, self.period_ms)?;
        let Self { round_ms_p50, round_ms_p99, round_ms_max, .. } = self;
        writeln!(
            f,
            "duration      p50 {round_ms_p50:.1} ms, p99 {round_ms_p99:.1} ms, max {round_ms_max:.1} ms"
        )?;
        let outcomes = outcomes_text(&self.messages);
        writeln!(f, "{}", labelled("messages", &format!("{outcomes}, including unmeasured rounds")))?;
        writeln!(f, "registration  {}", counted_len(self.registration_rounds, "round"))?;
        writeln!(
            f,
            "a client      {:.0} B sent and {:.0} B received per round, {:.1} MB per day",
            self.client_bytes_sent_per_round, self.client_bytes_received_per_round, self.client_mb_per_day
        )?;
        self.synthetic.iter().try_for_each(|synthetic| write!(f, "{synthetic}"))?;
        writeln!(f, "CPU time per client and round")?;
        for (name, micros) in &self.cpu_us_per_client_round {
            write!(f, "  {name:<13} {micros:8.1} µs")?;
            // Bare quinn serves only the connected clients.
            if name == AGGREGATOR && self.synthetic.is_none() {
                write!(f, ", {:.2} × bare quinn", self.ratio_to_bare_quinn)?;
            }
            writeln!(f)?;
        }
        writeln!(f, "CPU time per round\n  {:<13} {:8.1} µs", "zipnet-client", self.client_cpu_us_per_round)?;
        writeln!(f, "memory per client\n  {AGGREGATOR:<13} {:8.1} KiB", self.aggregator_kib_per_client)?;
        writeln!(f, "  {BARE_QUINN:<13} {:8.1} KiB", self.bare_quinn_kib_per_client)?;
        writeln!(f, "memory")?;
        self.memory_mib.iter().try_for_each(|(name, mib)| writeln!(f, "  {name:<13} {mib:8.1} MiB"))?;
        write!(f, "{}{}", self.activity, self.counts)
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::layout::params::RoundParams;

    use super::*;

    #[test]
    fn totals_are_divided_by_clients_and_rounds_and_a_partial_round_fails() {
        let ms = Duration::from_millis;
        let mut rounds = Rounds::default();
        rounds.participants = vec![10_000, 9_000];
        let cpu = [(AGGREGATOR, 6_000), ("server-1", 100), (GENERATOR, 8_000), (CLIENT, 2)];
        let window = Window {
            shape: Shape {
                servers: 1,
                clients: 10_000,
                synthetic: 0,
                period: ms(500),
                params: RoundParams::DEFAULT,
            },
            writers: 0,
            opened: 2,
            elapsed: ms(8_000),
            rounds,
            ledger: Ledger::default(),
            cpu: cpu.map(|(name, time)| (name.to_owned(), ms(time))).into(),
            activity: Activity::default(),
            counts: Counted::default(),
            aggregator_kib: 640_000.0,
            memory_kib: [(AGGREGATOR.to_owned(), 655_360.0)].into(),
            traffic: [36_000, 4_000],
            registration_rounds: 5,
            synthetic: Vec::new(),
        };
        let cost = Cost::new(&window, &Reference { cpu: ms(3_000), kib: 320_000.0 }, 2);
        assert_eq!(cost.failures, ["only 1 of 2 rounds were finalized with all clients"]);
        let text = "\
10000 clients, 1 servers, 16384-byte vectors, 0 writers per round
rounds        2 finalized, 1 full, 0 abandoned
participants  min 9000, mean 9500.0
interval      4000 ms, with a period of 500 ms
duration      p50 0.0 ms, p99 0.0 ms, max 0.0 ms
messages      none, including unmeasured rounds
registration  5 rounds
a client      18000 B sent and 2000 B received per round, 432.0 MB per day
CPU time per client and round
  aggregator-1     300.0 µs, 2.00 × bare quinn
  bare-quinn       150.0 µs
  generator        400.0 µs
  server-1           5.0 µs
CPU time per round
  zipnet-client   1000.0 µs
memory per client
  aggregator-1      64.0 KiB
  bare-quinn        32.0 KiB
memory
  aggregator-1     640.0 MiB
";
        assert_eq!(cost.to_string(), text);
    }
}
