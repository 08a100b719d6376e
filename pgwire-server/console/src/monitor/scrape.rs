//! Reads the node's own `/metrics`, so that the console and Prometheus show the same figures.

use std::collections::BTreeMap;

use tokio::time::Instant;

use super::report::TrafficRates;

/// The values of all series at one moment, by name and labels, without the prefix `meridian_`.
pub(super) struct Scrape {
    pub gauges: BTreeMap<String, f64>,
    /// Includes the series of histograms.
    counters: BTreeMap<String, f64>,
    taken: Instant,
}

impl Scrape {
    pub fn parse(text: &str) -> Scrape {
        let mut scrape = Scrape { gauges: BTreeMap::new(), counters: BTreeMap::new(), taken: Instant::now() };

        let mut is_gauge = false;
        // Reports go to every node, so they must not grow with the number of databases.
        let lines = text.lines().filter(|line| !line.contains("{database="));
        for (head, last_word) in lines.filter_map(|line| line.rsplit_once(' ')) {
            if head.starts_with("# TYPE ") {
                is_gauge = last_word == "gauge";
            } else if let (Some(series), Ok(value)) = (head.strip_prefix("meridian_"), last_word.parse::<f64>()) {
                let values = if is_gauge { &mut scrape.gauges } else { &mut scrape.counters };
                values.insert(series.to_owned(), value);
            }
        }
        scrape
    }

    pub fn seconds_since(&self, earlier: &Scrape) -> f64 {
        (self.taken - earlier.taken).as_secs_f64()
    }

    /// NaN if there is no such series.
    pub fn counter(&self, series: &str) -> f64 {
        self.counters.get(series).copied().unwrap_or(f64::NAN)
    }

    /// The counters that have grown. Histograms are reduced to their sum and count.
    pub fn increases_since(&self, earlier: &Scrape) -> BTreeMap<String, f64> {
        self.differences(earlier)
            .filter(|(series, increase)| *increase > 0.0 && !series.contains("_bucket{"))
            .map(|(series, increase)| (series.to_owned(), increase))
            .collect()
    }

    /// `None` if no time has passed.
    pub fn traffic_since(&self, earlier: &Scrape) -> Option<TrafficRates> {
        let seconds = Some(self.seconds_since(earlier)).filter(|seconds| *seconds > 0.0)?;

        let mut traffic = TrafficRates::default();
        for (series, increase) in self.differences(earlier) {
            match series.strip_suffix("\"}").and_then(|series| series.split_once("=\"")) {
                Some(("sql_statement_seconds_bucket{le", bound)) => {
                    // The cast saturates, which turns `+Inf` into `u64::MAX`.
                    let bound_micros = (bound.parse::<f64>().ok()? * 1e6).round() as u64;
                    traffic.latency.insert(bound_micros, increase / seconds);
                }
                Some(("sql_errors_total{code", code)) if increase > 0.0 => {
                    traffic.errors.insert(code.to_owned(), increase / seconds);
                }
                _ => {}
            }
        }
        Some(traffic)
    }

    fn differences<'a>(&'a self, earlier: &'a Scrape) -> impl Iterator<Item = (&'a str, f64)> {
        self.counters
            .iter()
            .map(|(series, value)| (series.as_str(), value - earlier.counters.get(series).unwrap_or(&0.0)))
    }
}
