//! Delivery against load as a table, a terminal plot and an SVG.

use zipnet_scenarios::words::Layout;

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
    let end = load_end(all);
    let (x, y) = (|load: f64| 70.0 + 540.0 * load / end, |percent: f64| 350.0 - 3.0 * percent);
    let mut parts = vec![
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 640 440" font-family="sans-serif" font-size="13">"#
            .to_owned(),
        format!(r#"<title>{}</title><rect width="640" height="440" fill="white"/>"#, title(all)),
        format!(r#"<text x="340" y="26" text-anchor="middle" font-size="15">{}</text>"#, title(all)),
        r#"<text x="340" y="392" text-anchor="middle">offered payload per first round, in % of the vector</text>"#
            .to_owned(),
        r#"<text transform="translate(22 200) rotate(-90)" text-anchor="middle">messages landed, in %</text>"#
            .to_owned(),
    ];
    for tick in (0..=5_u8).map(f64::from) {
        let (load, percent) = (end * tick / 5.0, 20.0 * tick);
        let (x, y) = (x(load), y(percent));
        parts.push(format!(r#"<path d="M{x:.1} 50V350M70 {y:.1}H610" stroke="gainsboro"/>"#));
        parts.push(format!(r#"<text x="{x:.1}" y="370" text-anchor="middle">{load:.0}</text>"#));
        parts.push(format!(r#"<text x="62" y="{y:.1}" dy="4" text-anchor="end">{percent:.0}</text>"#));
    }
    for (left, curve) in [40, 150, 340, 450].into_iter().zip(curves(all)) {
        let Curve { name, color, churn, points, .. } = curve;
        let (dashes, fill) = if churn { ("6 4", "white") } else { ("none", color) };
        let stroke = format!(r#"fill="none" stroke="{color}" stroke-width="2" stroke-dasharray="{dashes}""#);
        let place = |measured: &Measured| (x(measured.load_per_round()), y(measured.percent()));
        let line: Vec<_> = points.iter().map(place).map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
        parts.push(format!(r#"<polyline points="{}" {stroke}/>"#, line.join(" ")));
        for measured in points {
            let (x, y) = place(measured);
            let value =
                format!("{name}: {:.2}% at {:.1}% load", measured.percent(), measured.load_per_round());
            parts.push(format!(
                r#"<circle cx="{x:.1}" cy="{y:.1}" r="3.5" fill="{fill}" stroke="{color}"><title>{value}</title></circle>"#
            ));
        }
        parts.push(format!(r#"<path d="M{left} 418h28" {stroke}/>"#));
        parts
            .push(format!(r#"<circle cx="{}" cy="418" r="3.5" fill="{fill}" stroke="{color}"/>"#, left + 14));
        parts.push(format!(r#"<text x="{left}" y="422" dx="34">{name}</text>"#));
    }
    format!("{}\n</svg>\n", parts.join("\n"))
}
