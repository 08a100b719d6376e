//! Loads the out-of-line values of a scan's page, for a few rows at a time, and not for those that its conditions reject.

use sql_bind::tree::Traits;
use sql_error::code;
use sql_storage::out_of_line::{missing_values, references};
use txn::KeyValue;

use super::{Decoders, TableScan};
use crate::executor::{Execution, Result, aside, aside_async};
use crate::large_values::LOAD_BYTES;

impl Decoders {
    /// Whether a stored row lacks a value that the conditions use.
    pub(super) fn lacks_tested(&self, row: &[u8]) -> Result<bool> {
        Ok(!missing_values(row, |id| self.tests(id))?.is_empty())
    }

    /// Whether it lacks any value that the scan uses.
    pub(super) fn lacks_any(&self, row: &[u8]) -> Result<bool> {
        Ok(!missing_values(row, |id| self.uses(id))?.is_empty())
    }

    fn tests(&self, column_id: u32) -> bool {
        self.tested.as_ref().is_some_and(|tested| tested.has_column(column_id))
    }

    fn uses(&self, column_id: u32) -> bool {
        self.tests(column_id) || self.rest.has_column(column_id)
    }
}

impl<'p> TableScan<'p> {
    /// Drops the rows that were passed, and loads the values of the current row and of some that follow it.
    pub(super) async fn load_values(&mut self, run: &mut Execution<'p>) -> Result<()> {
        let (account, decoders) = (self.account.clone(), self.decoders.clone());
        aside(account.as_deref(), || drop(self.page.drain(..self.at)));
        self.rows_passed += std::mem::take(&mut self.at);

        let mut is_chosen = Vec::new();
        let mut bytes = 0;
        for (at, row) in self.page.iter().enumerate() {
            let missing = missing_values(&row.value, |id| decoders.uses(id))?;
            let is_needed = !missing.is_empty() && (at == 0 || self.may_accept(&row.value, run)?);
            is_chosen.push(is_needed);
            bytes += if is_needed { missing.iter().map(|value| value.bytes).sum() } else { 0 };
            if bytes >= LOAD_BYTES {
                break;
            }
        }

        let window = is_chosen.len();
        let chosen = self.page.iter_mut().zip(is_chosen).filter_map(|(row, is_chosen)| is_chosen.then_some(row));
        let is_wanted = |id| decoders.uses(id);
        let load = self.reader.value_loader().load_each(chosen.collect(), &is_wanted);
        match aside_async(account.as_deref(), load).await {
            // The snapshot of a SKIP LOCKED scan moves without a refresh, so these rows may have changed since they were read.
            Err(error) if error.code == code::SERIALIZATION_FAILURE && self.reader.is_unverified() => {
                if !aside_async(account.as_deref(), self.read_again(window)).await? {
                    return Err(error);
                }
            }
            loaded => loaded?,
        }
        run.spend(bytes)
    }

    /// Replaces the page's first rows by their present versions. Returns whether any has other references now, or is gone.
    async fn read_again(&mut self, count: usize) -> Result<bool> {
        let keys = Vec::from_iter(self.page[..count].iter().map(|row| row.key.clone()));
        let values = self.reader.get_again(&keys).await?;

        let mut has_changed = false;
        for (row, value) in self.page.iter().zip(&values) {
            has_changed |= value.as_deref().map(references).transpose()? != Some(references(&row.value)?);
        }
        let rows = keys.into_iter().zip(values).filter_map(|(key, value)| Some(KeyValue { key, value: value? }));
        self.page.splice(..count, rows);
        self.is_accepted = false;
        Ok(has_changed)
    }

    /// Predicts whether the conditions hold for a row. They are tested again in its turn, which also raises their errors.
    fn may_accept(&self, row: &[u8], run: &mut Execution<'p>) -> Result<bool> {
        let unpredictable = Traits::VOLATILE | Traits::WAITS | Traits::SUBQUERY | Traits::EFFECTS;
        let count = self.conditions.iter().take_while(|condition| !condition.traits.has(unpredictable)).count();
        let Some(tested) = self.decoders.tested.as_ref().filter(|_| count > 0) else { return Ok(true) };
        if self.decoders.lacks_tested(row)? {
            return Ok(true);
        }

        tested.decode_into(row, &mut run.row[self.scan.first..])?;
        Ok(!matches!(run.all_hold_now(&self.conditions[..count]), Ok(false)))
    }
}
