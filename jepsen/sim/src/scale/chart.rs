//! The simulation's results as SVG: one panel of bars for each figure.

use jepsen_workloads::shapes::{label, picture, rectangle};
use svg::Node;
use svg::node::element::Style;

use super::simulated::Figures;

const PANEL_WIDTH: f64 = 240.0;
const HEIGHT: f64 = 260.0;
const BAR_HEIGHT_MAX: f64 = 130.0;
const BASELINE: f64 = 215.0;

const TITLE: &str = "TPC-C in the simulator, with warehouses in proportion to nodes";
const STYLE: &str =
    "text{font:13px system-ui,sans-serif;fill:#1f2933}.title{font-weight:600}.page{fill:#fff}.bar{fill:#3d7ea6}";

struct Panel {
    name: &'static str,
    value: fn(&Figures) -> f64,
}

const PANELS: [Panel; 4] = [
    Panel { name: "Messages per transaction", value: |figures| figures.messages },
    Panel { name: "kB per transaction", value: |figures| figures.kilobytes },
    Panel { name: "Requests per transaction", value: |figures| figures.requests },
    Panel { name: "Busiest node's requests / mean", value: |figures| figures.busiest[1] },
];

pub(super) fn draw(results: &[Figures]) -> String {
    let width = PANEL_WIDTH * PANELS.len() as f64;
    let mut out = picture(width, HEIGHT, TITLE);
    out.append(Style::new(STYLE));
    out.append(rectangle("page", (0.0, 0.0), width, HEIGHT));
    out.append(label("title", (width / 2.0, 22.0), TITLE));

    for (index, panel) in PANELS.iter().enumerate() {
        let left = PANEL_WIDTH * index as f64;
        out.append(label("name", (left + PANEL_WIDTH / 2.0, 54.0), panel.name));
        out.append(label("name", (left + PANEL_WIDTH / 2.0, BASELINE + 36.0), "nodes"));

        let largest = results.iter().map(panel.value).fold(f64::MIN_POSITIVE, f64::max);
        let step = PANEL_WIDTH / (results.len() + 1) as f64;
        for (position, figures) in results.iter().enumerate() {
            let value = (panel.value)(figures);
            let (middle, height) = (left + step * (position + 1) as f64, value / largest * BAR_HEIGHT_MAX);
            out.append(rectangle("bar", (middle - step / 3.0, BASELINE - height), step * 2.0 / 3.0, height));
            out.append(label("value", (middle, BASELINE - height - 6.0), &format!("{value:.1}")));
            out.append(label("name", (middle, BASELINE + 18.0), &figures.nodes.to_string()));
        }
    }
    out.to_string()
}
