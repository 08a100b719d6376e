//! Golden bytes of the reports between nodes, and of the saved history.

use golden::samples::*;

use super::backlog::{Backlog, BacklogRequest};
use super::events::Event;
use super::report::{NodeReport, TrafficRates};
use super::saved::Saved;

#[test]
fn reports() {
    let mut golden = golden::open!("reports");

    golden::fields! { golden:
        NodeReport {
            node_id: U64, region: text(), unix_seconds: U64, status: text(), reason: text(),
            round_trip_seconds: [(U64, 0.5)].into(), gauges: [(text(), 0.5)].into(), increases: [(text(), 0.5)].into(),
            traffic: Some(TrafficRates::default()),
        }
        TrafficRates { latency: [(U64, 0.5)].into(), errors: [(text(), 0.5)].into(), vitals: vec![0.5] }
        BacklogRequest { node_id: U64, after_seconds: U64 }
        Backlog { newest: Some(NodeReport::default()), age_ms: U64, traffic: [(U64, TrafficRates::default())].into() }
        Event { unix_seconds: U64, topic: text(), subject: text(), before: text(), after: text() }
        Saved {
            node_id: U64, region: text(), traffic: [(U64, TrafficRates::default())].into(),
            events: vec![Event::default()],
        }
    }
    for (position, name) in super::vitals::names().enumerate() {
        golden.text(&format!("vital {position}"), name);
    }
}
