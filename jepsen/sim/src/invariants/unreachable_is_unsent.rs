//! A call whose request has left the node never ends as unreachable, which would tell its caller that a retry is safe.
//!
//! A request on a direct link is matched with its call by start time, ends and size.

use std::collections::VecDeque;

use raft_groups::Passage;

use super::Invariant;
use crate::audit::Audited;

/// How long requests are remembered. Calls on a failed link end well within it.
const HISTORY_NS: u64 = 10_000_000_000;

/// See the module.
#[derive(Debug, Default)]
pub struct UnreachableIsUnsent {
    /// Oldest first.
    requests: VecDeque<SentRequest>,
}

#[derive(Debug, PartialEq, Eq)]
struct SentRequest {
    at_ns: u64,
    from: u64,
    to: u64,
    bytes: u64,
}

impl Invariant for UnreachableIsUnsent {
    fn name(&self) -> &'static str {
        "unreachable_is_unsent"
    }

    fn sent(&mut self, message: &Passage<'_>, true_ns: u64) -> Result<(), String> {
        while self.requests.front().is_some_and(|oldest| oldest.at_ns + HISTORY_NS < true_ns) {
            self.requests.pop_front();
        }
        if !message.is_answer {
            let bytes = message.body.len() as u64;
            self.requests.push_back(SentRequest { at_ns: true_ns, from: message.from.0, to: message.to.0, bytes });
        }
        Ok(())
    }

    fn audited(&mut self, audited: &Audited, true_ns: u64) -> Result<(), String> {
        let Audited::Unreachable { node, peer, bytes, waited_ns } = *audited else { return Ok(()) };

        // A call that failed at once could match a similar one sent in the same instant, just before the peer died.
        let request = SentRequest { at_ns: true_ns.saturating_sub(waited_ns), from: node, to: peer, bytes };
        if waited_ns > 0 && self.requests.contains(&request) {
            return Err(format!(
                "node {node} reports node {peer} as unreachable {waited_ns} ns after sending the request"
            ));
        }
        Ok(())
    }
}
