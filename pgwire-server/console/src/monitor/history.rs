//! The last hour of SQL traffic, by time and region.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde_json::{Value, json};

use super::report::TrafficRates;

pub(super) const RETENTION_SECONDS: u64 = 3600;

/// Points by Unix time.
#[derive(Default)]
pub(super) struct History(BTreeMap<u64, Point>);

#[derive(Default)]
struct Point {
    /// The nodes already counted. A node reports the same time again if its clock steps back.
    nodes: BTreeSet<u64>,
    regions: BTreeMap<String, TrafficRates>,
}

impl History {
    pub fn add(&mut self, unix_seconds: u64, node_id: u64, region: &str, traffic: &TrafficRates) {
        let point = self.0.entry(unix_seconds).or_default();
        if point.nodes.insert(node_id) {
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
