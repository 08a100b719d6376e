//! The event log: the changes that this node has seen in facts about the cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

/// Older events of a topic are dropped, so that a busy topic does not displace the others.
const KEPT_PER_TOPIC: usize = 500;

/// Further changes of one topic at one time are only counted.
const CHANGES_MAX: usize = 50;

/// The state of each subject of a topic.
pub type Facts = BTreeMap<String, String>;

/// A change of one fact.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Event {
    /// When it was noticed.
    #[prost(uint64, tag = "1")]
    pub unix_seconds: u64,
    #[prost(string, tag = "2")]
    pub topic: String,
    #[prost(string, tag = "3")]
    pub subject: String,
    /// Empty if the subject is new.
    #[prost(string, tag = "4")]
    pub before: String,
    /// Empty if it is gone.
    #[prost(string, tag = "5")]
    pub after: String,
}

#[derive(Default)]
pub(super) struct EventLog {
    known: BTreeMap<String, Facts>,
    /// By topic, oldest first.
    events: BTreeMap<String, Vec<Event>>,
}

impl EventLog {
    /// Logs how the facts differ from the last ones of their topic. The first are only noted.
    pub fn observe(&mut self, unix_seconds: u64, topic: &str, facts: Facts) {
        let known = self.known.remove(topic).unwrap_or_else(|| facts.clone());
        let is_changed = |subject: &&String| known.get(*subject) != facts.get(*subject);
        let changed = BTreeSet::from_iter(known.keys().chain(facts.keys()).filter(is_changed));

        let blank = Event { unix_seconds, topic: topic.to_owned(), ..Event::default() };
        self.extend(changed.iter().take(CHANGES_MAX).map(|subject| Event {
            subject: (*subject).clone(),
            before: known.get(*subject).cloned().unwrap_or_default(),
            after: facts.get(*subject).cloned().unwrap_or_default(),
            ..blank.clone()
        }));
        if changed.len() > CHANGES_MAX {
            let subject = format!("{} more", changed.len() - CHANGES_MAX);
            self.extend([Event { subject, after: "changed".to_owned(), ..blank }]);
        }
        self.known.insert(topic.to_owned(), facts);
    }

    pub fn extend(&mut self, events: impl IntoIterator<Item = Event>) {
        for event in events {
            let kept = self.events.entry(event.topic.clone()).or_default();
            kept.insert(kept.partition_point(|other| other.unix_seconds <= event.unix_seconds), event);
            kept.drain(..kept.len().saturating_sub(KEPT_PER_TOPIC));
        }
    }

    pub fn after(&self, unix_seconds: u64) -> impl Iterator<Item = &Event> {
        self.events.values().flatten().filter(move |event| event.unix_seconds > unix_seconds)
    }

    /// The newest first.
    pub fn describe(&self) -> Value {
        let mut events = Vec::from_iter(self.after(0));
        events.sort_by_key(|event| std::cmp::Reverse(event.unix_seconds));
        let describe = |Event { unix_seconds, topic, subject, before, after }: &Event| json!({ "time": unix_seconds, "topic": topic, "subject": subject, "before": before, "after": after });
        events.into_iter().map(describe).collect()
    }
}
