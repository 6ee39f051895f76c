//! Delivery against load as a table, a terminal plot and an SVG.

use zipnet_reports::chart::{self, Axis, Chart, Point};
use zipnet_scenarios_format::words::Layout;

use super::point::{MESSAGE_BYTES, Measured};

/// The width of all terminal output.
pub(super) const WIDTH: usize = 80;

/// The cells of the terminal plot, beyond those on its axes.
const COLUMNS: usize = 70;
const ROWS: usize = 20;

const LEGEND: &str = "\
Load is offered payload in percent of the vector: as asked for, and as measured
per first round and per round period. If a client crashed or stopped before an
outcome, its message has landed only if a confirmed record lists it, and is
otherwise lost. If it was never sealed, it is \"queued\" and not in \"sent\".
\"unknown\" includes messages that had no outcome when the run ended.
";

/// The points of one layout, with or without churn.
struct Curve<'a> {
    name: &'static str,
    symbol: char,
    color: &'static str,
    churn: bool,
    points: &'a [Measured],
}

fn curves(all: &[Measured]) -> impl Iterator<Item = Curve<'_>> {
    let kind = |measured: &Measured| (measured.point.layout, measured.point.churn);
    all.chunk_by(move |one, other| kind(one) == kind(other)).map(move |points| {
        let (layout, churn) = kind(&points[0]);
        let (name, symbol) = match (layout, churn) {
            (Layout::Slots, false) => ("slots", 's'),
            (Layout::Slots, true) => ("slots with churn", 'S'),
            (Layout::Coded, false) => ("coded", 'c'),
            (Layout::Coded, true) => ("coded with churn", 'C'),
        };
        let color = if layout == Layout::Slots { "#d55e00" } else { "#0072b2" };
        Curve { name, symbol, color, churn, points }
    })
}

fn title(all: &[Measured]) -> String {
    let clients = all.first().map_or(0, |measured| measured.point.clients);
    format!("Delivery of {MESSAGE_BYTES}-byte messages from {clients} simulated clients")
}

/// The end of the load axis. Its five ticks are multiples of five.
fn load_end(all: &[Measured]) -> f64 {
    (all.iter().map(Measured::load_per_round).fold(1.0, f64::max) / 25.0).ceil() * 25.0
}

pub(super) fn table(all: &[Measured]) -> String {
    let mut text = format!("{}\n\n", title(all));
    text += "--- load in % ----\n";
    text += "asked round period    sent  landed   lost unknown dropped queued landed% repeats\n";
    for curve in curves(all) {
        text += &format!("{}\n", curve.name);
        for measured in curve.points {
            let delivery = &measured.delivery;
            text += &format!(
                "{:5} {:5.1} {:6.1} {:7} {:7} {:6} {:7} {:7} {:6} {:7.2} {:>7}\n",
                measured.point.load,
                measured.load_per_round(),
                measured.load_per_period(),
                delivery.counted(),
                delivery.delivered(),
                delivery.lost + delivery.interrupted_lost,
                delivery.unknown + delivery.pending,
                delivery.dropped,
                delivery.interrupted_queued,
                measured.percent(),
                measured.repeats_per_series().map_or_else(|| "-".to_owned(), |mean| format!("{mean:.2}")),
            );
        }
    }
    format!("{text}\n{LEGEND}\"repeats\" is the mean number of finalized repeats per series.\n")
}

pub(super) fn plot(all: &[Measured]) -> String {
    let end = load_end(all);
    let cell = |share: f64, cells: usize| ((share * cells as f64).round() as usize).min(cells);
    let mut grid = [[' '; COLUMNS + 1]; ROWS + 1];
    for curve in curves(all) {
        for measured in curve.points {
            let row = &mut grid[cell(measured.percent() / 100.0, ROWS)];
            let mark = &mut row[cell(measured.load_per_round() / end, COLUMNS)];
            *mark = if [' ', curve.symbol].contains(mark) { curve.symbol } else { '*' };
        }
    }
    let mut text = "landed\n".to_owned();
    for (row, marks) in grid.iter().enumerate().rev() {
        let label = if row.is_multiple_of(4) { format!("{}%", 100 * row / ROWS) } else { String::new() };
        text += &format!("{label:>4} |{}\n", String::from_iter(marks).trim_end());
    }
    let step = COLUMNS / 5;
    let ticks: Vec<_> = (1..=5_u8).map(|tick| format!("{:>step$.0}", end * f64::from(tick) / 5.0)).collect();
    text += &format!("     +{}\n      0{}\n", "-".repeat(COLUMNS + 1), ticks.concat());
    text += &format!("{:>1$}\n", "load per first round, in %", COLUMNS + 7);
    let names: Vec<_> = curves(all).map(|curve| format!("{} {}", curve.symbol, curve.name)).collect();
    format!("{text}{}, * several", names.join(", "))
}

pub(super) fn svg(all: &[Measured]) -> String {
    let curves = curves(all).map(|Curve { name, color, churn, points, .. }| {
        let points = points.iter().map(|measured| {
            let (x, y) = (measured.load_per_round(), measured.percent());
            Point { x, y, tooltip: format!("{name}: {y:.2}% at {x:.1}% load") }
        });
        chart::Curve { name, color, dashed: churn, points: points.collect() }
    });
    let delivery = Chart {
        title: title(all),
        x: Axis { label: "offered payload per first round, in % of the vector", end: load_end(all) },
        y: Axis { label: "messages landed, in %", end: 100.0 },
        curves: curves.collect(),
    };
    chart::svg(&title(all), &[delivery])
}
