//! The last hour of SQL traffic by region, and of each node's vitals.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde_json::{Value, json};

use super::REPORT_INTERVAL;
use super::report::TrafficRates;
use super::vitals;

pub(super) const RETENTION_SECONDS: u64 = 3600;

/// Beyond about this many samples of all nodes together, vitals are averaged over longer steps.
const VITAL_SAMPLES_MAX: usize = 4_000;

/// Points by Unix time.
#[derive(Default)]
pub(super) struct History(BTreeMap<u64, Point>);

#[derive(Default)]
struct Point {
    /// The vitals of the nodes already counted. A node reports the same time again if its clock steps back.
    nodes: BTreeMap<u64, Vec<f32>>,
    regions: BTreeMap<String, TrafficRates>,
}

impl History {
    pub fn add(&mut self, unix_seconds: u64, node_id: u64, region: &str, traffic: &TrafficRates) {
        let point = self.0.entry(unix_seconds).or_default();
        if point.nodes.insert(node_id, traffic.vitals.clone()).is_none() {
            point.regions.entry(region.to_owned()).or_default().add(traffic);
        }
    }

    /// Drops old points, and those from clocks that are far ahead.
    pub fn trim(&mut self, now_seconds: u64) {
        self.0.retain(|time, _| time.abs_diff(now_seconds) <= RETENTION_SECONDS);
    }

    pub fn points(&self, times: RangeInclusive<u64>, region: Option<&str>) -> Value {
        self.0.range(times).filter_map(|(time, point)| point.describe(*time, region)).collect()
    }

    /// The vitals of one node or of all. A point averages the step that ends at its time.
    pub fn vitals(&self, times: RangeInclusive<u64>, only: Option<u64>) -> Value {
        let samples = self.0.range(times.clone()).flat_map(|(time, point)| {
            let nodes = point.nodes.iter().filter(|(node_id, _)| only.is_none_or(|only| only == **node_id));
            nodes.map(|(node_id, vitals)| (*time, *node_id, &vitals[..]))
        });
        let samples = Vec::from_iter(samples);
        let step = REPORT_INTERVAL.as_secs() * samples.len().div_ceil(VITAL_SAMPLES_MAX).max(1) as u64;
        let end = times.end() / step * step;

        let mut steps: BTreeMap<u64, BTreeMap<u64, Vec<&[f32]>>> = BTreeMap::new();
        for (time, node_id, vitals) in samples.into_iter().filter(|(time, ..)| *time <= end) {
            steps.entry(time.next_multiple_of(step)).or_default().entry(node_id).or_default().push(vitals);
        }
        let points = Vec::from_iter(steps.into_iter().map(|(time, nodes)| {
            let means = BTreeMap::from_iter(nodes.into_iter().map(|(node_id, all)| (node_id, vitals::means(&all))));
            json!({ "time": time, "nodes": means })
        }));
        let names = Vec::from_iter(vitals::names());
        json!({ "start": times.start(), "end": end, "step": step, "names": names, "points": points })
    }
}

impl Point {
    /// `None` if the region sent no report.
    fn describe(&self, time: u64, region: Option<&str>) -> Option<Value> {
        let mut total = TrafficRates::default();
        let mut statements = BTreeMap::new();
        for (name, traffic) in self.regions.iter().filter(|(name, _)| region.is_none_or(|only| only == name.as_str())) {
            total.add(traffic);
            statements.insert(name, traffic.statements());
        }

        (!statements.is_empty()).then(|| {
            json!({
                "time": time,
                "statements": statements,
                "errors": total.errors,
                "p50": total.quantile_seconds(0.5),
                "p95": total.quantile_seconds(0.95),
                "p99": total.quantile_seconds(0.99),
            })
        })
    }
}
