//! A transaction's sorted run of writes.
//!
//! Most keys of a run have no intent, and meet their conditions. Those are replicated as they came, with one header for the
//! transaction. Every other key is evaluated like a single request, so a run has no rules of its own.

use super::prefetch::KEYS_A_PASS;
use super::{Evaluation, LockUpdate, Refusal};
use crate::api::*;
use crate::mutation::{self, Mutant};
use crate::mvcc::{self, Ingested, Unwritten};

impl Evaluation<'_> {
    pub(super) fn put_run(&mut self, put: &PutRun) -> Result<(), Refusal> {
        let Some(txn) = self.txn.filter(|_| put.is_well_formed()) else {
            return Err(KvError::invalid("a run needs a transaction, and keys that ascend within its span").into());
        };
        let is_vacant = mvcc::is_vacant(self.input.reader, &put.run.span)? || mutation::is(Mutant::VacancyUnchecked);

        let (mut is_packed, mut blocking) = (Vec::new(), Vec::new());
        let mut writes = put.writes().peekable();
        while writes.peek().is_some() && blocking.len() < mvcc::MAX_BLOCKED {
            let pass = Vec::from_iter(writes.by_ref().take(KEYS_A_PASS));
            if !is_vacant {
                self.prefetch_writes(&pass)?;
            }
            for write in &pass {
                match self.run_write(txn, put, write, is_vacant) {
                    Ok(packed) => is_packed.push(packed),
                    // Each round evaluates the whole run, so it should find many.
                    Err(Refusal::Intents(intents)) => blocking.extend(intents),
                    Err(refusal) if blocking.is_empty() => return Err(refusal),
                    Err(_) => return Err(Refusal::Intents(blocking)),
                }
            }
        }
        if !blocking.is_empty() {
            return Err(Refusal::Intents(blocking));
        }

        let Some(run) = put.run.retained(&is_packed) else { return Ok(()) };
        let write_timestamp = self.stand.write;
        for key in run.keys() {
            self.check_placement(&key, write_timestamp);
            self.out.lock_updates.push(LockUpdate::Intent { key, txn: txn.id });
        }
        let writer = TxnMeta { write_timestamp, sequence: put.sequence, ..txn.clone() };
        self.ingested = Ingested::intents(writer, run, put.is_mixed, &mut self.stats);
        Ok(())
    }

    /// Returns whether the write is left to the packed run. Otherwise it is in the overlay.
    fn run_write(
        &mut self,
        txn: &TxnMeta,
        put: &PutRun,
        write: &RunWrite<'_>,
        is_vacant: bool,
    ) -> Result<bool, Refusal> {
        let found = if is_vacant { Some(Unwritten::default()) } else { Unwritten::find(&self.overlay, write.key)? };
        let Some(found) = found.filter(|found| self.meets_conditions(txn, write, found)) else {
            return self.request(&put.request(write)).map(|_| false);
        };

        let (key, strength) = (put.run.share(write.key), LockStrength::of_write(write.value.is_none()));
        self.check_lock_held(&key, strength, write.locked_at)?;
        if !is_vacant {
            self.heed_locks(&key, strength)?;
        }
        self.stand.write = self.first_writable(write.key);
        found.count_key(&mut self.stats, write.key);
        Ok(true)
    }

    fn meets_conditions(&self, txn: &TxnMeta, write: &RunWrite<'_>, found: &Unwritten) -> bool {
        let is_unchanged = |read_at| self.input.gc_threshold <= read_at && found.newest.is_none_or(|at| at <= read_at);
        found.newest.is_none_or(|newest| newest < txn.read_timestamp)
            && write.read_at.is_none_or(is_unchanged)
            && !(write.expects_absent && found.is_live)
    }
}
