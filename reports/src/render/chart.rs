//! Line charts as SVG.

use maud::{Html, html};

/// The size of one chart, with its title and legend.
const WIDTH: usize = 640;
const HEIGHT: usize = 440;

/// The number of intervals between the ticks of an axis.
const INTERVALS: u8 = 5;

/// A linear axis that starts at zero.
#[derive(Clone, Debug)]
pub struct Axis {
    /// The quantity and its unit.
    pub label: &'static str,
    /// The value at the last tick. Tick labels are rounded to integers, so it should be a multiple of five.
    pub end: f64,
}

impl Axis {
    /// An axis with round ticks that is long enough for all `values`.
    #[must_use]
    pub fn covering(label: &'static str, values: impl IntoIterator<Item = f64>) -> Self {
        let step = (values.into_iter().fold(0.0, f64::max) / f64::from(INTERVALS)).max(1.0);
        let unit = (10_f64.powf(step.log10().floor()) / 2.0).max(1.0);
        Self { label, end: (step / unit).ceil() * unit * f64::from(INTERVALS) }
    }
}

/// A marker on a curve.
#[derive(Clone, Debug)]
pub struct Point {
    /// The value on the horizontal axis.
    pub x: f64,
    /// The value on the vertical axis.
    pub y: f64,
    /// The text that a browser shows on hover.
    pub tooltip: String,
}

/// A line through points.
#[derive(Clone, Debug)]
pub struct Curve {
    /// Its name in the legend.
    pub name: &'static str,
    /// A CSS color.
    pub color: &'static str,
    /// Whether the line is dashed and its markers are hollow.
    pub dashed: bool,
    /// In drawing order.
    pub points: Vec<Point>,
}

/// Curves that share their axes. The legend has room for about four.
#[derive(Clone, Debug)]
pub struct Chart {
    /// The heading.
    pub title: String,
    /// The horizontal axis.
    pub x: Axis,
    /// The vertical axis.
    pub y: Axis,
    /// In the order of the legend.
    pub curves: Vec<Curve>,
}

impl Chart {
    fn position(&self, x: f64, y: f64) -> (String, String) {
        (format!("{:.1}", 70.0 + 540.0 * x / self.x.end), format!("{:.1}", 350.0 - 300.0 * y / self.y.end))
    }

    fn draw(&self) -> Html {
        let ticks = (0..=INTERVALS).map(|tick| f64::from(tick) / f64::from(INTERVALS));
        // A legend entry takes a sample of the line, and about seven units per letter.
        let lefts = self.curves.iter().scan(40, |left, curve| {
            Some(core::mem::replace(left, *left + 54 + 7 * curve.name.chars().count()))
        });
        html! {
            text x="340" y="26" text-anchor="middle" font-size="15" { (self.title) }
            text x="340" y="392" text-anchor="middle" { (self.x.label) }
            text transform="translate(22 200) rotate(-90)" text-anchor="middle" { (self.y.label) }
            @for share in ticks {
                @let (x, y) = self.position(share * self.x.end, share * self.y.end);
                path d={ "M" (x) " 50V350M70 " (y) "H610" } stroke="gainsboro" {}
                text x=(x) y="370" text-anchor="middle" { (format!("{:.0}", share * self.x.end)) }
                text x="62" y=(y) dy="4" text-anchor="end" { (format!("{:.0}", share * self.y.end)) }
            }
            @for (curve, left) in self.curves.iter().zip(lefts) {
                (self.draw_curve(curve, left))
            }
        }
    }

    /// Draws a curve, and its legend entry at `left`.
    fn draw_curve(&self, curve: &Curve, left: usize) -> Html {
        let (dashes, fill) = if curve.dashed { ("6 4", "white") } else { ("none", curve.color) };
        let positions = Vec::from_iter(curve.points.iter().map(|point| self.position(point.x, point.y)));
        let line = Vec::from_iter(positions.iter().map(|(x, y)| format!("{x},{y}"))).join(" ");
        html! {
            g fill="none" stroke=(curve.color) stroke-width="2" stroke-dasharray=(dashes) {
                polyline points=(line) {}
                path d={ "M" (left) " 418h28" } {}
            }
            @for (point, (x, y)) in curve.points.iter().zip(&positions) {
                circle cx=(x) cy=(y) r="3.5" fill=(fill) stroke=(curve.color) { title { (point.tooltip) } }
            }
            circle cx=(left + 14) cy="418" r="3.5" fill=(fill) stroke=(curve.color) {}
            text x=(left) y="422" dx="34" { (curve.name) }
        }
    }
}

/// An SVG document with the charts stacked from top to bottom.
#[must_use]
pub fn svg(title: &str, charts: &[Chart]) -> String {
    let height = HEIGHT * charts.len();
    let document = html! {
        svg xmlns="http://www.w3.org/2000/svg" viewBox={ "0 0 " (WIDTH) " " (height) }
            font-family="sans-serif" font-size="13" {
            title { (title) }
            rect width=(WIDTH) height=(height) fill="white" {}
            @for (row, chart) in charts.iter().enumerate() {
                g transform={ "translate(0 " (row * HEIGHT) ")" } { (chart.draw()) }
            }
        }
    };
    document.into_string().replace("><", ">\n<") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_axis_ends_at_a_round_number_beyond_its_values() {
        for (most, end) in [(0.0, 5.0), (7.0, 10.0), (64.0, 75.0), (917.0, 1_000.0), (10_000.0, 10_000.0)] {
            assert!((Axis::covering("", [0.0, most]).end - end).abs() < 1e-6, "{most}");
        }
    }

    #[test]
    fn charts_are_stacked_with_scaled_points_and_escaped_text() {
        let points = vec![Point { x: 5.0, y: 100.0, tooltip: "a < b".to_owned() }];
        let chart = Chart {
            title: "one".to_owned(),
            x: Axis { label: "x", end: 10.0 },
            y: Axis { label: "y", end: 100.0 },
            curves: vec![Curve { name: "curve", color: "red", dashed: false, points }],
        };
        let text = svg("both", &[chart.clone(), chart]);
        assert!(text.contains(r#"viewBox="0 0 640 880""#) && text.contains("translate(0 440)"), "{text}");
        assert_eq!(text.matches(r#"<circle cx="340.0" cy="50.0""#).count(), 2, "{text}");
        assert!(text.contains("<title>a &lt; b</title>"), "{text}");
    }
}
