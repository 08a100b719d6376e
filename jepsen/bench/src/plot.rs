//! The figures of one workload as SVG: throughput against clients, beside the percentiles of latency with the most clients.

use std::path::Path;

use anyhow::Result;
use plotters::coord::Shift;
use plotters::prelude::*;

use super::closed_loop::{Figures, PERCENTILES};

/// Told apart with any kind of colour blindness (Okabe and Ito).
const COLOURS: [RGBColor; 8] = [
    RGBColor(0, 114, 178),
    RGBColor(86, 180, 233),
    RGBColor(230, 159, 0),
    RGBColor(213, 94, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(240, 228, 66),
    RGBColor(0, 0, 0),
];

/// Each system has its name, and its figures for each of the numbers of clients.
pub(super) fn draw(path: &Path, title: &str, clients: &[usize], systems: &[(&str, Vec<&Figures>)]) -> Result<()> {
    let page = SVGBackend::new(path, (1100, 420)).into_drawing_area();
    page.fill(&WHITE)?;
    let (left, right) = page.titled(title, ("sans-serif", 22))?.split_horizontally(550);
    let series = |of: fn(&[&Figures]) -> Vec<f64>| Vec::from_iter(systems.iter().map(|(name, all)| (*name, of(all))));
    panel(&left, ["clients", "a second"], clients, &series(|all| all.iter().map(|one| one.per_second).collect()))?;
    let latencies =
        series(|all| all.last().iter().flat_map(|last| last.latency_us).map(|us| us as f64 / 1e3).collect());
    panel(&right, ["percentile, with the most clients", "latency in ms"], &PERCENTILES, &latencies)?;
    Ok(page.present()?)
}

/// Puts a PNG beside a plot, where librsvg's converter is installed.
pub(super) fn add_png(svg: &Path) -> Result<()> {
    match std::process::Command::new("rsvg-convert").arg("-o").arg(svg.with_extension("png")).arg(svg).status() {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        status => anyhow::ensure!(status?.success(), "{} was not converted", svg.display()),
    }
    Ok(())
}

fn panel(
    area: &DrawingArea<SVGBackend<'_>, Shift>,
    [x, y]: [&str; 2],
    ticks: &[impl ToString],
    series: &[(&str, Vec<f64>)],
) -> Result<()> {
    let most = series.iter().flat_map(|(_, values)| values).copied().fold(f64::MIN_POSITIVE, f64::max);
    let mut builder = ChartBuilder::on(area);
    builder.margin(16).x_label_area_size(40).y_label_area_size(70);
    let mut chart = builder.build_cartesian_2d(0..ticks.len().max(2) - 1, 0.0..most * 1.4)?;
    let tick = |at: &usize| ticks.get(*at).map(ToString::to_string).unwrap_or_default();
    // Asked for no light lines, plotters looks for their places for ever.
    chart.configure_mesh().light_line_style(TRANSPARENT).x_desc(x).y_desc(y).x_label_formatter(&tick).draw()?;
    for ((name, values), colour) in series.iter().zip(COLOURS) {
        let line = LineSeries::new(values.iter().copied().enumerate(), colour.filled().stroke_width(2)).point_size(3);
        chart.draw_series(line)?.label(*name).legend(move |(x, y)| Circle::new((x + 10, y), 4, colour.filled()));
    }
    Ok(chart.configure_series_labels().position(SeriesLabelPosition::UpperLeft).background_style(WHITE).draw()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panel_of_one_point_is_drawn() {
        let mut svg = String::new();
        let area = SVGBackend::with_string(&mut svg, (550, 400)).into_drawing_area();
        panel(&area, ["clients", "a second"], &[16], &[("Meridian", vec![1500.0])]).expect("drawn");
        drop(area);
        assert!(svg.contains("<circle") && svg.contains("Meridian"), "{svg}");
    }
}
