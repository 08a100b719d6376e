//! Loads the large values of rows that nobody else can see yet.

use sql_catalog::Table;
use sql_error::SqlError;

use super::{check_row_size, split_new};
use crate::codec::Entry;
use crate::{IndexLoad, Running};

/// The counterpart of a primary index's [`IndexLoad`]. Most tables have no large value, so it starts with the first.
#[derive(Default)]
pub struct ValueLoad(Option<IndexLoad>);

impl ValueLoad {
    /// Takes the large values out of a row's entry.
    ///
    /// # Errors
    /// As [`IndexLoad::put`].
    pub async fn take_from(&mut self, running: &Running, table: &Table, row: &mut Entry) -> Result<(), SqlError> {
        let values = split_new(table, row)?;
        check_row_size(&running.transaction, row)?;
        for value in values {
            let load = self.0.get_or_insert_with(|| IndexLoad::of_large_values(running, table));
            // The primary index reports a repeated key.
            let _ = load.put(running, &value).await?;
        }
        Ok(())
    }

    /// Hands all values so far to the transaction.
    ///
    /// # Errors
    /// As [`IndexLoad::flush`].
    pub async fn flush(&mut self, running: &Running) -> Result<(), SqlError> {
        if let Some(load) = &mut self.0 {
            let _ = load.flush(running).await?;
        }
        Ok(())
    }
}
