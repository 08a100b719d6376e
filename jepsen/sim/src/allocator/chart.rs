//! What nodes carry over time, as SVG: the band from the least to the most, and the mean.

use jepsen_workloads::shapes::{label, picture, rule, vertex};
use svg::Node;
use svg::node::element::{Polygon, Polyline};

use super::model::{Sample, Spread};

const WIDTH: f64 = 1000.0;
const HEIGHT: f64 = 220.0;
const LEFT: f64 = 64.0;
const RIGHT: f64 = 12.0;
const TOP: f64 = 14.0;
const BOTTOM: f64 = 28.0;

/// What one plot shows.
pub(super) struct Plot {
    /// What it is called.
    pub name: &'static str,
    /// What is read off each sample.
    pub of: fn(&Sample) -> Spread,
    /// What it is divided by.
    pub unit: f64,
}

/// Draws a plot.
pub(super) fn draw(plot: &Plot, samples: &[Sample]) -> String {
    let seconds = samples.last().map_or(1, |sample| sample.at).max(1) as f64;
    let most = samples.iter().map(|sample| (plot.of)(sample).most).fold(0.0, f64::max).max(1.0);
    let x = |at: u64| LEFT + at as f64 / seconds * (WIDTH - LEFT - RIGHT);
    let y = |value: f64| HEIGHT - BOTTOM - value / most * (HEIGHT - TOP - BOTTOM);

    let mut out = picture(WIDTH, HEIGHT, &format!("{} over time", plot.name));
    for part in [0.0, 0.5, 1.0] {
        let at = y(most * part);
        let value = format!("{:.0}", most * part / plot.unit);
        out.append(rule("grid", LEFT, WIDTH - RIGHT, at));
        out.append(label("axis", (LEFT - 8.0, at + 4.0), &value).set("text-anchor", "end"));
    }
    for part in 0..=5 {
        let at = (seconds * f64::from(part) / 5.0) as u64;
        let anchor = if part == 5 { "end" } else { "middle" };
        out.append(label("axis", (x(at), HEIGHT - 8.0), &format!("{at} s")).set("text-anchor", anchor));
    }

    let above = samples.iter().map(|sample| vertex(x(sample.at), y((plot.of)(sample).most)));
    let below = samples.iter().rev().map(|sample| vertex(x(sample.at), y((plot.of)(sample).least)));
    let mean = samples.iter().map(|sample| vertex(x(sample.at), y((plot.of)(sample).mean)));
    out.append(Polygon::new().set("class", "band").set("points", above.chain(below).collect::<Vec<_>>()));
    out.append(Polyline::new().set("class", "mean").set("points", mean.collect::<Vec<_>>()));
    out.to_string()
}
