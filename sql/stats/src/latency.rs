//! The distribution of a statement's execution times.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// Percentiles are accurate to 1%.
const SIGNIFICANT_DIGITS: u8 = 2;

/// Execution times in a form that can be sent and merged.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Latencies {
    /// The number of executions.
    #[serde(rename = "count")]
    pub count: u64,
    /// The sum of their times.
    #[serde(rename = "total_ms")]
    pub total_ms: f64,
    /// The shortest time.
    #[serde(rename = "min_ms")]
    pub min_ms: f64,
    /// The longest time.
    #[serde(rename = "max_ms")]
    pub max_ms: f64,
    /// The sum of the squared deviations from the mean.
    #[serde(rename = "squares")]
    squares: f64,
    /// The histogram's non-empty buckets: microseconds, and a count.
    #[serde(rename = "buckets")]
    buckets: Vec<(u64, u64)>,
}

impl Latencies {
    /// The mean; 0 without executions.
    pub fn mean_ms(&self) -> f64 {
        self.total_ms / self.count.max(1) as f64
    }

    /// The population standard deviation.
    pub fn stddev_ms(&self) -> f64 {
        (self.squares / self.count.max(1) as f64).sqrt()
    }

    /// The times at these quantiles, each between 0 and 1.
    pub fn quantiles_ms<const N: usize>(&self, quantiles: [f64; N]) -> [f64; N] {
        let mut histogram = new_histogram();
        for (micros, count) in &self.buckets {
            add_to(&mut histogram, *micros, *count);
        }
        quantiles.map(|quantile| (histogram.value_at_quantile(quantile) as f64 / 1e3).max(self.min_ms).min(self.max_ms))
    }

    /// Combines the deviations by the pairwise formula of Chan, Golub and LeVeque.
    pub(crate) fn merge(&mut self, other: &Latencies) {
        if other.count == 0 {
            return;
        }
        let difference = other.mean_ms() - self.mean_ms();
        let weight = self.count as f64 * other.count as f64 / (self.count + other.count) as f64;
        self.squares += other.squares + difference * difference * weight;

        self.min_ms = if self.count == 0 { other.min_ms } else { self.min_ms.min(other.min_ms) };
        self.max_ms = self.max_ms.max(other.max_ms);
        self.total_ms += other.total_ms;
        self.count += other.count;
        self.buckets.extend_from_slice(&other.buckets);
    }
}

/// Collects [`Latencies`]. Its size grows with the logarithm of the longest time.
#[derive(Clone)]
pub(crate) struct LatencyRecorder {
    summary: Latencies,
    histogram: Histogram<u64>,
}

impl LatencyRecorder {
    pub fn new() -> Self {
        LatencyRecorder { summary: Latencies::default(), histogram: new_histogram() }
    }

    pub fn record(&mut self, time: Duration) {
        let ms = time.as_secs_f64() * 1e3;
        self.summary.merge(&Latencies { count: 1, total_ms: ms, min_ms: ms, max_ms: ms, ..Latencies::default() });
        add_to(&mut self.histogram, time.as_micros() as u64, 1);
    }

    pub fn bytes(&self) -> usize {
        self.histogram.distinct_values() * size_of::<u64>()
    }

    pub fn finish(self) -> Latencies {
        let buckets =
            self.histogram.iter_recorded().map(|bucket| (bucket.value_iterated_to(), bucket.count_at_value()));
        Latencies { buckets: buckets.collect(), ..self.summary }
    }
}

fn new_histogram() -> Histogram<u64> {
    Histogram::new(SIGNIFICANT_DIGITS).expect("up to five digits are supported")
}

fn add_to(histogram: &mut Histogram<u64>, micros: u64, count: u64) {
    if histogram.record_n(micros, count).is_err() {
        histogram.saturating_record_n(micros, count);
    }
}
