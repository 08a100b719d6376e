//! Reads at a replica without the lease: of the past, or of the present in a GLOBAL range.
//!
//! ```text
//!   at or below the closed timestamp, and no intent in the way ─▶ answered here: no latch, no lock, no message
//!   otherwise ─┬─ an older snapshot will do (bounded staleness) ─▶ NotClosed, with the newest that can be served
//!              └─ on to the leaseholder
//! ```
//!
//! An intent at or below the read may be committed there: only its record tells, and only the leaseholder can resolve it.

use super::Replica;
use super::send::Times;
use crate::api::*;
use crate::evaluate::Refusal;

impl Replica {
    /// Answers a directory lookup from the applied state, since entries may lag anyway; `None` if the leaseholder has to.
    async fn inconsistent_read(&self, batch: &BatchRequest) -> Result<Option<BatchResponse>, KvError> {
        let is_lookup = |request: &Request| match &request.kind {
            Some(RequestKind::Scan(scan)) => !scan.end.is_empty() && scan.end <= crate::keys::meta_end(),
            _ => false,
        };
        if batch.header.txn.is_some() || !batch.only_reads() || !batch.requests.iter().all(is_lookup) {
            return Err(KvError::invalid("only directory lookups may be inconsistent"));
        }

        match self.evaluate_fairly(batch, Times::historical(self.clock_now()?), &[]).await {
            Ok(mut evaluated) => {
                evaluated.response.cost.follower_reads = 1;
                Ok(Some(evaluated.response))
            }
            Err(Refusal::Engine(error)) => Err(self.engine_failed(&error)),
            Err(_) => Ok(None),
        }
    }

    /// Serves a batch that the router has marked as a follower read; `None` when it is for the leaseholder, which this replica may be.
    pub(super) async fn follower_read(&self, batch: &BatchRequest) -> Result<Option<BatchResponse>, KvError> {
        if batch.header.inconsistent {
            return self.inconsistent_read(batch).await;
        }
        if !batch.header.historical {
            return self.global_read(batch).await;
        }

        let at = batch.header.read_timestamp;
        let leads = self
            .proposer
            .get()
            .is_some_and(|log| log.leader_term().is_some() && log.heard_quorum_within(self.settings.lease_duration()));
        if leads {
            return Ok(None);
        }
        self.events.follower_read_asked(self.range_id);
        // Before the data is looked at, which then has every write up to it.
        let mut servable = self.closed_timestamp();
        if at <= servable {
            match self.evaluate_fairly(batch, Times::historical(at), &[]).await {
                Ok(mut evaluated) => {
                    let event = if self.lead().is_some() { "global_read" } else { "follower_read" };
                    self.audit_reads(event, batch, &evaluated);
                    self.events.count(|counts| counts.follower_reads += 1);
                    evaluated.response.cost.follower_reads = 1;
                    return Ok(Some(evaluated.response));
                }
                Err(Refusal::Intents(intents)) => {
                    servable = intents.iter().map(|intent| intent.txn.write_timestamp).fold(at, Ord::min).prev();
                }
                Err(Refusal::Engine(error)) => return Err(self.engine_failed(&error)),
                // Its bounds may be older than the router's. Whatever else is wrong, the leaseholder says.
                Err(_) => return Ok(None),
            }
        }
        if batch.header.min_timestamp.is_some_and(|min| min.max(self.gc_threshold()) <= servable) {
            return Err(KvError::NotClosed(error_detail::Conflict { actual: servable, ..Default::default() }));
        }
        self.events.count(|counts| counts.follower_redirects += 1);
        Ok(None)
    }

    /// Serves a transaction's read or refresh. The leaseholder does so too, which spares the wait for latches.
    async fn global_read(&self, batch: &BatchRequest) -> Result<Option<BatchResponse>, KvError> {
        let times = self.times(batch)?;
        let needed = times.read.max(batch.header.min_closed.unwrap_or_default());
        let is_follower = !self.is_leaseholder();

        // The uncertainty interval need not be closed: whoever writes above the closed timestamp waits that out.
        if self.lead().is_some() && needed <= self.closed_timestamp() {
            match self.evaluate_fairly(batch, times, &[]).await {
                Ok(mut evaluated) => {
                    self.audit_reads("global_read", batch, &evaluated);
                    self.events.count(|counts| counts.global_reads += 1);
                    evaluated.response.cost.follower_reads = u32::from(is_follower);
                    return Ok(Some(BatchResponse { observed_strict: None, ..evaluated.response }));
                }
                Err(Refusal::Error(error @ (KvError::Uncertain(_) | KvError::RefreshFailed(_)))) => return Err(error),
                Err(Refusal::Engine(error)) => return Err(self.engine_failed(&error)),
                Err(_) => {}
            }
        }

        if is_follower {
            self.events.count(|counts| counts.global_redirects += 1);
        }
        Ok(None)
    }
}
