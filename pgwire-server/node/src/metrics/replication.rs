//! The metrics of replication slots, subscriptions and changefeeds. Every node reports those of the whole cluster.

use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use sql::{ReplicationHealth, SlotHealth, StreamHealth};

/// Finds the samples of a gauge. A sample has at most one label.
type Sampler = fn(&ReplicationHealth) -> Vec<Sample>;
type Sample = (Option<(&'static str, String)>, f64);

const GAUGES: [(&str, &str, Sampler); 10] = [
    ("changefeed_failing", "1 while a changefeed retries an error", |health| failing("job_id", &health.changefeeds)),
    (
        "changefeed_lag_seconds",
        "Age of the time up to which a changefeed has delivered all commits; absent during its initial scan",
        |health| lags("job_id", &health.changefeeds),
    ),
    (
        "replication_sequencer_blocked",
        "1 while the change log has stalled, and a prepared transaction or a paused sequencer may be the cause",
        |health| vec![(None, f64::from(health.is_sequencer_blocked))],
    ),
    (
        "replication_sequencer_lag_seconds",
        "Age of the time up to which the change log has all commits; 0 without slots",
        |health| vec![(None, health.sequencer_lag.as_secs_f64())],
    ),
    ("replication_slot_active", "1 while a consumer holds a slot", |health| {
        slots(health, |slot| f64::from(slot.is_active))
    }),
    ("replication_slot_limit_bytes", "The value of max_slot_wal_keep_size; absent without a limit", |health| {
        Vec::from_iter(health.keep_bytes.map(|bytes| (None, bytes as f64)))
    }),
    ("replication_slot_lost", "1 if changes that a slot needs have been deleted", |health| {
        slots(health, |slot| f64::from(slot.is_lost))
    }),
    ("replication_slot_retained_bytes", "Size of the change log that a slot retains", |health| {
        slots(health, |slot| slot.retained_bytes as f64)
    }),
    ("subscription_failing", "1 while a subscription retries an error, or is stopped by one", |health| {
        failing("subscription", &health.subscriptions)
    }),
    (
        "subscription_lag_seconds",
        "Age of the publisher's state that a subscription has applied; absent while it copies tables",
        |health| lags("subscription", &health.subscriptions),
    ),
];

#[derive(Default)]
pub(super) struct ReplicationMetrics {
    health: Arc<Mutex<ReplicationHealth>>,
}

#[derive(Debug)]
struct SampledGauge {
    health: Arc<Mutex<ReplicationHealth>>,
    sampler: Sampler,
}

impl ReplicationMetrics {
    pub fn register(&self, registry: &mut Registry) {
        for (name, help, sampler) in GAUGES {
            registry.register(name, help, SampledGauge { health: self.health.clone(), sampler });
        }
    }

    pub fn set(&self, health: ReplicationHealth) {
        *self.health.lock() = health;
    }
}

impl EncodeMetric for SampledGauge {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> std::fmt::Result {
        let samples = (self.sampler)(&self.health.lock());
        for (label, value) in samples {
            match label {
                Some((name, text)) => encoder.encode_family(&[(name, text.as_str())])?.encode_gauge(&value)?,
                None => encoder.encode_gauge(&value)?,
            }
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

fn slots(health: &ReplicationHealth, value: fn(&SlotHealth) -> f64) -> Vec<Sample> {
    health.slots.iter().map(|slot| (Some(("slot", slot.name.clone())), value(slot))).collect()
}

fn lags(label: &'static str, streams: &[StreamHealth]) -> Vec<Sample> {
    streams.iter().filter_map(|stream| Some((Some((label, stream.name.clone())), stream.lag?.as_secs_f64()))).collect()
}

fn failing(label: &'static str, streams: &[StreamHealth]) -> Vec<Sample> {
    streams.iter().map(|stream| (Some((label, stream.name.clone())), f64::from(stream.is_failing))).collect()
}
