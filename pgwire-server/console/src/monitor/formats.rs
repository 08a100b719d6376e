//! Golden bytes of the report between nodes.

use golden::samples::*;

use super::backlog::{Backlog, BacklogRequest};
use super::report::{NodeReport, TrafficRates};

#[test]
fn reports() {
    let mut golden = golden::open!("reports");

    golden::fields! { golden:
        NodeReport {
            node_id: U64, region: text(), unix_seconds: U64, status: text(), reason: text(),
            round_trip_seconds: [(U64, 0.5)].into(), gauges: [(text(), 0.5)].into(), increases: [(text(), 0.5)].into(),
            traffic: Some(TrafficRates::default()),
        }
        TrafficRates { latency: [(U64, 0.5)].into(), errors: [(text(), 0.5)].into() }
        BacklogRequest { node_id: U64, after_seconds: U64 }
        Backlog { newest: Some(NodeReport::default()), age_ms: U64, traffic: [(U64, TrafficRates::default())].into() }
    }
}
