//! `zipnet bench sweep`: repeats `zipnet bench load` with other numbers of clients, servers and slots, and charts the
//! cost.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::AsyncReadExt as _;
use zipnet_core::layout::params::RoundParams;
use zipnet_link::config::parameter_settings;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_reports::chart::{self, Axis, Chart, Curve, Point};

use super::cost::{AGGREGATOR, BARE_QUINN, Cost};
use super::load::Measurement;
use super::{Common, Interrupt, Shape, count, print, unless_interrupted};
use crate::files;

/// Repeat zipnet bench load, varying the numbers of clients, servers and slots one at a time, and plot the CPU time
/// per client and round.
#[derive(clap::Args)]
#[command(hide = true)]
pub(crate) struct Arguments {
    /// The SVG file to write.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// The numbers of clients to measure.
    #[arg(
        long,
        value_name = "N,...",
        default_value = "250,500,1000,2000",
        value_delimiter = ',',
        value_parser = count(2)
    )]
    client_counts: Vec<usize>,
    /// The numbers of servers to measure.
    #[arg(
        long,
        value_name = "N,...",
        default_value = "3,5,7",
        value_delimiter = ',',
        value_parser = count(1)
    )]
    server_counts: Vec<usize>,
    /// The numbers of slots to measure.
    #[arg(
        long,
        value_name = "N,...",
        default_value = "16,64,256",
        value_delimiter = ',',
        value_parser = count(1)
    )]
    slot_counts: Vec<usize>,
    #[command(flatten)]
    measurement: Measurement,
    #[command(flatten)]
    common: Common,
}

/// The shapes of one chart.
struct Series {
    /// What varies.
    label: &'static str,
    /// Its value in a shape.
    x: fn(&Shape) -> f64,
    title: String,
    shapes: Vec<Shape>,
}

/// Prints each result as `load` does. The file is rewritten after each, so an error loses no earlier point.
pub(super) async fn run(
    arguments: &Arguments,
    environment: &BTreeMap<String, String>,
    mut interrupt: Interrupt<'_>,
) -> Outcome {
    let out = &arguments.out;
    let all = series(arguments, arguments.measurement.shape(&arguments.common, environment)?)?;
    let (mut measured, mut code) = (Vec::<(Shape, Cost)>::new(), 0);
    for shape in all.iter().flat_map(|series| &series.shapes) {
        if measured.iter().any(|(known, _)| known == shape) {
            continue;
        }
        let cost = measure(arguments, shape, interrupt.as_mut()).await?;
        print(arguments.common.output, &cost);
        code |= u8::from(!cost.failures.is_empty());
        measured.push((*shape, cost));
        let charts = all.each_ref().map(|series| series.chart(&measured));
        files::replace(out, chart::svg("CPU time per client and round", &charts).as_bytes())
            .path_context("failed to write", out)?;
    }
    Ok(code)
}

/// Runs `zipnet bench load` in a fresh process. Each client's endpoint allocates a zeroed 3 MB receive buffer and
/// touches little of it, but an allocator that reuses the memory of an earlier measurement would write all of it.
async fn measure(arguments: &Arguments, shape: &Shape, interrupt: Interrupt<'_>) -> Result<Cost, CliError> {
    let failed = "failed to run a measurement";
    let mut command = tokio::process::Command::new(std::env::current_exe().context(failed)?);
    command.args(["bench", "load", "--format", "json"]).envs(parameter_settings(&shape.params));
    command.args(arguments.measurement.flags(shape));
    if let Some(folder) = &arguments.common.binaries.bin_dir {
        command.arg("--bin-dir").arg(folder);
    }
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().context(failed)?;
    let (mut output, mut json) = (child.stdout.take().expect("it is piped"), String::new());
    let read =
        unless_interrupted(interrupt, async { output.read_to_string(&mut json).await.context(failed) }).await;
    if let (Err(_), Some(process)) = (&read, child.id()) {
        // Unlike SIGKILL, this lets it stop its nodes.
        kill(Pid::from_raw(process.cast_signed()), Signal::SIGTERM).unwrap_or_default();
    }
    let status = child.wait().await.context(failed)?;
    read?;
    serde_json::from_str(&json).map_err(|_| format!("a measurement ended without a result ({status})").into())
}

fn series(arguments: &Arguments, base: Shape) -> Result<[Series; 3], CliError> {
    let Shape { clients, servers, params, .. } = base;
    if params.code().is_some() {
        bail!("a sweep varies the number of slots, so it requires --layout slots");
    }
    let counts = |given: &[usize]| BTreeSet::from_iter(given.iter().copied()).into_iter();
    let with_slots = |slots: usize| {
        let params = RoundParams::new(slots as u32, params.slot_bytes() as u32, params.tag_len() as u32);
        params.map(|params| Shape { params, ..base }).failed_to()
    };
    let kib = vector_kib(&base);
    Ok([
        Series {
            label: "clients",
            x: |shape| shape.clients as f64,
            title: format!("Cost by clients, with {servers} servers and {kib} KiB vectors"),
            shapes: counts(&arguments.client_counts).map(|count| Shape { clients: count, ..base }).collect(),
        },
        Series {
            label: "servers",
            x: |shape| shape.servers as f64,
            title: format!("Cost by servers, with {clients} clients and {kib} KiB vectors"),
            shapes: counts(&arguments.server_counts).map(|count| Shape { servers: count, ..base }).collect(),
        },
        Series {
            label: "vector size, in KiB",
            x: vector_kib,
            title: format!("Cost by vector size, with {clients} clients and {servers} servers"),
            shapes: counts(&arguments.slot_counts).map(with_slots).collect::<Result<_, _>>()?,
        },
    ])
}

impl Series {
    /// Leaves out measurements with a failed check, whose costs are not those of full rounds.
    fn chart(&self, measured: &[(Shape, Cost)]) -> Chart {
        let curve = |name, color, dashed, micros: fn(&Cost) -> f64| {
            let valid =
                |shape| measured.iter().find(|(known, cost)| known == shape && cost.failures.is_empty());
            let points = self.shapes.iter().filter_map(valid).map(|(shape, cost)| {
                let (x, y) = ((self.x)(shape), micros(cost));
                Point { x, y, tooltip: format!("{name}: {y:.1} µs at {x}") }
            });
            Curve { name, color, dashed, points: points.collect() }
        };
        let curves = vec![
            curve("client", "#009e73", false, |cost| cost.client_cpu_us_per_round),
            curve("aggregator", "#d55e00", false, |cost| cost.cpu_us_per_client_round[AGGREGATOR]),
            curve("bare quinn", "#d55e00", true, |cost| cost.cpu_us_per_client_round[BARE_QUINN]),
            curve("busiest server", "#0072b2", false, busiest_server),
        ];
        let costs = curves.iter().flat_map(|curve| &curve.points).map(|point| point.y);
        Chart {
            title: self.title.clone(),
            x: Axis::covering(self.label, self.shapes.iter().map(self.x)),
            y: Axis::covering("CPU time per client and round, in µs", costs),
            curves,
        }
    }
}

fn vector_kib(shape: &Shape) -> f64 {
    shape.params.vector_bytes() as f64 / 1024.0
}

fn busiest_server(cost: &Cost) -> f64 {
    let servers = cost.cpu_us_per_client_round.iter().filter(|(name, _)| name.starts_with("server"));
    servers.map(|(_, micros)| *micros).fold(0.0, f64::max)
}
