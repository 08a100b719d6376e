//! Checks `value_matches_row`: each reference has its value, and each value its reference.

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_error::{SqlError, code};
use sql_storage::out_of_line::{DIGEST_BYTES, references};
use txn::{KeyValue, LockStrength, Page, ScanRequest};

use super::{Check, PAGE_BYTES, PAGE_ROWS, PROBLEMS_MAX};
use crate::codec::moved_key;
use crate::large_values::{PageLoader, ValueLoader, reference_to, value_key};

impl Check<'_> {
    /// Loads the values of a page of rows. A row that has lost one is reported, and leaves the page.
    pub(super) async fn load_values(
        &mut self,
        loader: &mut PageLoader,
        request: &ScanRequest,
        page: &mut Page,
    ) -> Result<(), SqlError> {
        let transaction = &*self.running.transaction;
        match loader.complete(transaction, request, page, &|_| true).await {
            Err(error) if error.code == code::DATA_CORRUPTED => {}
            loaded => return loaded.map(drop),
        }

        for mut row in std::mem::take(&mut page.rows) {
            match ValueLoader::new(transaction).load(std::slice::from_mut(&mut row), &|_| true).await {
                Ok(()) => page.rows.push(row),
                Err(error) if error.code == code::DATA_CORRUPTED => {
                    self.report("unreadable_row", &row.key, error.message.clone());
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Reports the values that are damaged, or that no row refers to.
    pub(super) async fn stored_values(&mut self) -> Result<(), SqlError> {
        let Some((start, end)) = self.table.stored_spans(&self.table.primary).nth(1) else { return Ok(()) };
        let mut rest = Some(ScanRequest { max_rows: PAGE_ROWS, ..ScanRequest::over(start, end) });
        let mut requested_bytes = 0;

        while let Some(mut request) = rest {
            if self.problems.len() >= PROBLEMS_MAX {
                self.report(
                    "incomplete",
                    &request.start,
                    "there are too many problems to check on from here".to_owned(),
                );
                break;
            }
            request.max_bytes = Shortcut::VerificationPages.next_page_bytes(PAGE_BYTES, &mut requested_bytes);
            let page = self.running.transaction.scan(&request).await?;
            self.compare_with_rows(&page.rows).await?;
            rest = page.resume.map(|span| request.resumed(span));
        }
        Ok(())
    }

    async fn compare_with_rows(&mut self, values: &[KeyValue]) -> Result<(), SqlError> {
        let row_keys = Vec::from_iter(values.iter().map(|value| self.row_key_of(&value.key)));
        let rows = self.running.transaction.get_many(row_keys.clone(), LockStrength::None).await?;

        for ((stored, row_key), row) in values.iter().zip(row_keys).zip(rows) {
            self.slice.give_way().await;
            let listed = row.and_then(|row| references(&row).ok()).unwrap_or_default();
            let value = stored.value.get(DIGEST_BYTES..).unwrap_or_default();
            match listed.into_iter().find(|reference| value_key(&row_key, reference.column_id) == stored.key) {
                None => {
                    let detail = format!("{} does not refer to it", self.named(&row_key));
                    self.report("dangling_large_value", &stored.key, detail);
                }
                Some(reference) if reference != reference_to(reference.column_id, value) => {
                    self.report(
                        "damaged_large_value",
                        &stored.key,
                        "it does not match the digest in its row".to_owned(),
                    );
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    fn row_key_of(&self, value_key: &[u8]) -> Bytes {
        let columns_end = value_key.len().saturating_sub(size_of::<u32>());
        moved_key(&value_key[..columns_end], self.table.primary.index_id)
    }
}
