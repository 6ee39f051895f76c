//! `zipnet bench sweep`: repeats `zipnet bench load` with other numbers of clients, servers and slots, and charts the
//! cost.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Stdio;

use clap::{ArgMatches, Command};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::AsyncReadExt as _;
use zipnet_core::layout::params::RoundParams;
use zipnet_link::config::parameter_settings;
use zipnet_process::flags;
use zipnet_reports::chart::{self, Axis, Chart, Curve, Point};

use super::cost::{AGGREGATOR, BARE_QUINN, Cost};
use super::{Interrupt, Shape, count_option, load, print, unless_interrupted};
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::files;
use crate::tool::testnet::processes::bin_dir;

pub(super) fn command() -> Command {
    let list = |name, least, default, help| {
        count_option(name, least, default, help).value_name("N,...").value_delimiter(',')
    };
    Command::new("sweep")
        .hide(true)
        .about(
            "Repeat zipnet bench load, varying the numbers of clients, servers and slots one at a time, and \
             plot the CPU time per client and round",
        )
        .arg(
            flags::option("out", "FILE")
                .required(true)
                .value_parser(clap::value_parser!(PathBuf))
                .help("The SVG file to write"),
        )
        .arg(list("client-counts", 2, "250,500,1000,2000", "The numbers of clients to measure"))
        .arg(list("server-counts", 1, "3,5,7", "The numbers of servers to measure"))
        .arg(list("slot-counts", 1, "16,64,256", "The numbers of slots to measure"))
        .args(load::arguments())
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
pub(super) async fn run(matches: &ArgMatches, base: Shape, mut interrupt: Interrupt<'_>) -> Outcome {
    let out = matches.get_one::<PathBuf>("out").expect("it is required");
    let all = series(matches, base)?;
    let (mut measured, mut code) = (Vec::<(Shape, Cost)>::new(), 0);
    for shape in all.iter().flat_map(|series| &series.shapes) {
        if measured.iter().any(|(known, _)| known == shape) {
            continue;
        }
        let cost = measure(matches, shape, interrupt.as_mut()).await?;
        print(matches, &cost);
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
async fn measure(matches: &ArgMatches, shape: &Shape, interrupt: Interrupt<'_>) -> Result<Cost, CliError> {
    let failed = "failed to run a measurement";
    let mut command = tokio::process::Command::new(std::env::current_exe().context(failed)?);
    command.args(["bench", "load", "--format", "json"]).envs(parameter_settings(&shape.params));
    command.args(["--clients", &shape.clients.to_string(), "--servers", &shape.servers.to_string()]);
    for option in load::arguments().into_iter().chain([bin_dir()]) {
        let name = option.get_id().as_str();
        if let Some(values) = matches.get_raw(name).filter(|_| !["clients", "servers"].contains(&name)) {
            command.arg(format!("--{name}")).args(values);
        }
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

fn series(matches: &ArgMatches, base: Shape) -> Result<[Series; 3], CliError> {
    let Shape { clients, servers, params, .. } = base;
    if params.code().is_some() {
        bail!("a sweep varies the number of slots, so it requires --layout slots");
    }
    let counts = |name| {
        let counts = matches.get_many::<u16>(name).expect("it has a default").copied();
        BTreeSet::from_iter(counts).into_iter()
    };
    let with_slots = |slots: u16| {
        let params = RoundParams::new(slots.into(), params.slot_bytes() as u32, params.tag_len() as u32);
        params.map(|params| Shape { params, ..base }).failed_to()
    };
    let kib = vector_kib(&base);
    Ok([
        Series {
            label: "clients",
            x: |shape| shape.clients as f64,
            title: format!("Cost by clients, with {servers} servers and {kib} KiB vectors"),
            shapes: counts("client-counts").map(|count| Shape { clients: count.into(), ..base }).collect(),
        },
        Series {
            label: "servers",
            x: |shape| shape.servers as f64,
            title: format!("Cost by servers, with {clients} clients and {kib} KiB vectors"),
            shapes: counts("server-counts").map(|count| Shape { servers: count.into(), ..base }).collect(),
        },
        Series {
            label: "vector size, in KiB",
            x: vector_kib,
            title: format!("Cost by vector size, with {clients} clients and {servers} servers"),
            shapes: counts("slot-counts").map(with_slots).collect::<Result<_, _>>()?,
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
