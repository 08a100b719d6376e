//! Some clients send numbered notifications, and the others listen.
//!
//! Each read of a listener must be a gapless part of one order, which agrees with real time (`notifications_keep_order`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::clients::{self, Clients, Done, Step, Trouble};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure};
use crate::history::{History, Kind, Recorder};

/// The workload's name.
pub const NAME: &str = "notify";

const LISTENERS: usize = 2;
/// The time between two reads of a listener.
const READ_INTERVAL: Duration = Duration::from_secs(2);
/// How much longer than asked clients may work until a notification is heard.
const OVERTIME: Duration = Duration::from_secs(60);

/// LISTEN and NOTIFY on one channel.
#[derive(Clone, Copy, Debug)]
pub struct Notify;

/// The positions in the history of a NOTIFY that did not fail.
struct Sent {
    invoked: u64,
    /// `u64::MAX` if its outcome is unknown.
    acknowledged: u64,
}

#[async_methods]
impl Workload for Notify {
    fn name(&self) -> &'static str {
        NAME
    }

    async fn set_up(&self, _database: &dyn Database) -> Result<(), Failure> {
        Ok(())
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        let end = Instant::now() + load.duration;
        let is_over = || Instant::now() >= end && (end.elapsed() > OVERTIME || has_delivery(&recorder.history()));
        let notifiers = Notifiers { next_payload: AtomicU64::new(0), end };
        clients::work_until(&notifiers, database, load, recorder, &is_over).await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        if !has_delivery(history) {
            verdict.cannot_tell("no notification was ever heard");
        }

        let mut sent = BTreeMap::new();
        for operation in history.operations().iter().filter(|operation| operation.outcome() != Kind::Fail) {
            let (invoked, acknowledged) = (operation.invoked.index, operation.acknowledged().unwrap_or(u64::MAX));
            sent.extend(operation.invoked.value.as_str().map(|payload| (payload, Sent { invoked, acknowledged })));
        }

        let mut successors = BTreeMap::new();
        for read in history.events().iter().filter(|event| event.f == "read" && event.kind == Kind::Ok) {
            let heard = Vec::from_iter(read.value.as_array().into_iter().flatten().filter_map(Value::as_str));
            let disputed = heard.windows(2).find(|pair| *successors.entry(pair[0]).or_insert(pair[1]) != pair[1]);
            let disputed = disputed.map(|pair| format!("listeners disagree on the successor of {}", pair[0]));
            if let Some(explanation) = disputed.or_else(|| violation(&heard, &sent)) {
                verdict.found("notifications_keep_order", explanation, vec![read.index]);
            }
        }
        verdict
    }
}

fn has_delivery(history: &History) -> bool {
    history.events().iter().any(|event| event.f == "read" && event.value.get(0).is_some())
}

/// Describes the first fault in one read.
fn violation(heard: &[&str], sent: &BTreeMap<&str, Sent>) -> Option<String> {
    let mut seen = BTreeSet::new();
    let (mut first_acknowledged, mut last_invoked) = (u64::MAX, 0);
    for payload in heard {
        let Some(own) = sent.get(payload) else { return Some(format!("{payload} was heard, but never committed")) };
        if !seen.insert(*payload) {
            return Some(format!("{payload} was heard twice"));
        }
        if own.acknowledged < last_invoked {
            return Some(format!("{payload} was heard after a later notification, in {heard:?}"));
        }
        first_acknowledged = first_acknowledged.min(own.acknowledged);
        last_invoked = last_invoked.max(own.invoked);
    }

    let is_between = |own: &Sent| first_acknowledged < own.invoked && own.acknowledged < last_invoked;
    let (missing, _) = sent.iter().find(|(payload, own)| is_between(own) && !seen.contains(*payload))?;
    Some(format!("{missing} is missing from {heard:?}"))
}

struct Notifiers {
    next_payload: AtomicU64,
    /// When the overtime begins.
    end: Instant,
}

#[async_methods]
impl Clients for Notifiers {
    fn next(&self, number: usize, _random: &Random) -> Step {
        if number < LISTENERS {
            return Step { f: "read", value: Value::Null };
        }
        Step { f: "notify", value: json!(self.next_payload.fetch_add(1, Ordering::Relaxed).to_string()) }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        if let Some(payload) = step.value.as_str() {
            // LISTEN waits for the backlog, which must be able to shrink even without batches.
            if Instant::now() >= self.end {
                tokio::time::sleep(READ_INTERVAL).await;
            }
            client.run(&format!("NOTIFY news, '{payload}'")).await?;
            return Ok(Done::Ok(step.value.clone()));
        }

        client.run("LISTEN news").await?;
        tokio::time::sleep(READ_INTERVAL).await;
        Ok(Done::Ok(json!(client.take_notifications()?)))
    }
}
