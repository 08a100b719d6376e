//! Where the work of a run goes: messages by their kind, and the busiest ranges.

use std::collections::BTreeMap;
use std::fmt;

use kv::RangeInfo;
use raft_groups::network::describe_relayed;
use raft_groups::{Class, Passage, describe_message};

const KINDS_LISTED: usize = 20;
const RANGES_LISTED: usize = 10;

/// The start of a key as descriptions show it: in the directory, and among the system's keys.
const DIRECTORY_PREFIX: &str = r"\x02";
const SYSTEM_PREFIX: &str = r"\x03";

/// Counts messages by their kind. An answer counts for the kind of its request.
#[derive(Default)]
pub(super) struct MessageKinds {
    /// The kinds of the requests that have no answer yet.
    unanswered: BTreeMap<u64, String>,
    /// Messages and bytes.
    totals: BTreeMap<String, (u64, u64)>,
}

impl MessageKinds {
    pub fn count(&mut self, passage: &Passage<'_>) {
        let kind = if passage.is_answer {
            self.unanswered.remove(&passage.exchange).unwrap_or_else(|| "answer to an earlier request".to_owned())
        } else {
            let description = describe_relayed(passage.body, |body| match passage.class.base() {
                Class::Kv => kv::message::describe(body, false),
                class => describe_message(body, false, class == Class::Bulk),
            });
            let kind = kind_of(&description);
            self.unanswered.insert(passage.exchange, kind.clone());
            kind
        };

        let (messages, bytes) = self.totals.entry(kind).or_default();
        *messages += 1;
        *bytes += passage.body.len() as u64;
    }
}

/// A request's description without its numbers and keys. A batch is named by its first request and its part of the keyspace.
fn kind_of(description: &str) -> String {
    let first_request = description.strip_prefix("range ").and_then(|batch| batch.splitn(3, ": ").nth(2));
    let text = first_request.unwrap_or(description);
    let words = text.split(['\\', ',', ';', '[']).next().unwrap_or_default().split_whitespace();
    let name = Vec::from_iter(words.filter(|word| !word.contains(|c: char| c.is_ascii_digit()))).join(" ");

    let key = first_request.and_then(|request| Some(&request[request.find('\\')?..])).unwrap_or_default();
    match key.strip_prefix(SYSTEM_PREFIX) {
        Some(rest) => format!("{name} (system {})", rest.chars().next().unwrap_or(' ')),
        None if key.starts_with(DIRECTORY_PREFIX) => format!("{name} (directory)"),
        None => name,
    }
}

/// The lines that `--breakdown` adds to a size.
pub(super) struct Breakdown {
    pub kinds: MessageKinds,
    pub ranges: Vec<RangeInfo>,
    pub transactions: u64,
}

impl fmt::Display for Breakdown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A kind matters by its share of the messages or of the bytes.
        let totals = &self.kinds.totals;
        let all = totals.values().fold((1_u64, 1_u64), |all, kind| (all.0 + kind.0, all.1 + kind.1));
        let share = |kind: &(u64, u64)| f64::max(kind.0 as f64 / all.0 as f64, kind.1 as f64 / all.1 as f64);
        let mut kinds = Vec::from_iter(totals);
        kinds.sort_by(|one, other| share(other.1).total_cmp(&share(one.1)));

        writeln!(f, "{:>14}{:>8}  kind, with its answers", "messages", "kB")?;
        for (kind, (messages, bytes)) in kinds.into_iter().take(KINDS_LISTED) {
            let [messages, bytes] = [*messages, *bytes].map(|total| total as f64 / self.transactions as f64);
            writeln!(f, "{messages:14.1}{:8.1}  {kind}", bytes / 1e3)?;
        }

        let rate = |range: &RangeInfo| range.requests.unwrap_or(0.0);
        let mut ranges = Vec::from_iter(&self.ranges);
        ranges.sort_by(|one, other| rate(other).total_cmp(&rate(one)));

        writeln!(f, "{:>14}{:>8}  range", "requests/s", "node")?;
        for range in ranges.into_iter().take(RANGES_LISTED) {
            let (start, end) = (range.descriptor.start.escape_ascii(), range.descriptor.end.escape_ascii());
            writeln!(f, "{:14.1}{:8}  {start}..{end}", rate(range), range.leaseholder.unwrap_or(0))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_has_no_numbers_or_keys() {
        for (description, kind) in [
            (r"range 7: txn 0a1b2c3d at 17.5,0: get \x04\xf7a: b, put \x04\xf7", "get"),
            (r"range 1: no txn: scan \x03p..\x03q, scan \x03z..\x03{", "scan (system p)"),
            (r"range 1: no txn: scan \x02\x04..\x03", "scan (directory)"),
            ("range 7: txn 0a1b2c3d at 17.5,0: stage with 12 spans", "stage with spans"),
            ("group 4 heartbeat, term 2, committed 9; group 5 heartbeat, term 1, committed 3", "group heartbeat"),
            ("range 7 was changed", "range was changed"),
        ] {
            assert_eq!(kind_of(description), kind);
        }
    }
}
