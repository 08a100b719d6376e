//! Deletes the start of the log, with its records.
//!
//! An absent chunk normally means that it was rolled back. So the trimmed position is stored before any chunk goes, and
//! readers fetch it with their chunks.

use bytes::Bytes;
use sql_changes::Lsn;
use sql_error::SqlError;
use sql_jobs::transact;
use txn::{Database, LockStrength, ScanRequest, Timestamp, TxnOptions};

use crate::keys;
use crate::page::Page;

const PAGE_BYTES: u64 = 256 << 10;
const KEYS_PER_TRANSACTION: usize = 4_096;

/// Deletes the pages that end at or below `needed`. `deleted` saves scanning the tombstones of earlier calls.
pub async fn trim(database: &Database, deleted: &mut Lsn, needed: Lsn) -> Result<(), SqlError> {
    let mut span = Some(txn::Span { start: keys::page(Lsn(deleted.0 + 1)), end: keys::page(Lsn(needed.0 + 1)) });
    while let Some(rest) = span.filter(|span| span.start < span.end) {
        let request = &ScanRequest { max_bytes: PAGE_BYTES, ..ScanRequest::over(rest.start, rest.end) };
        let found = transact(database, |reader| async move { Ok(reader.scan(request).await?) }).await?;
        span = found.resume;

        let pages: Vec<Page> = found.rows.into_iter().map(|row| keys::decode(row.value)).collect::<Result<_, _>>()?;
        let Some(end) = pages.last().map(Page::end) else { continue };
        mark(database, end).await?;

        let mut batch = Vec::new();
        for page in &pages {
            for head in page.transactions.iter().flat_map(|logged| &logged.records) {
                for key in Vec::from_iter(head.chunk_keys().chain(head.own_key())) {
                    batch.push(key);
                    if batch.len() == KEYS_PER_TRANSACTION {
                        delete(database, &std::mem::take(&mut batch)).await?;
                    }
                }
            }
        }
        delete(database, &batch).await?;

        delete(database, &Vec::from_iter(pages.iter().map(|page| keys::page(page.end())))).await?;
        *deleted = end;
    }
    Ok(())
}

/// Deletes the keys that the records' span had at a timestamp: lanes, and any chunks that never reached the log.
///
/// REQUIRES: no slot needs a record up to that timestamp. Later heads stay readable as older versions of their lanes.
pub async fn sweep(database: &Database, at: Timestamp) -> Result<(), SqlError> {
    let past = database.begin(TxnOptions { as_of: Some(at), ..TxnOptions::default() })?;
    let mut span = Some(keys::records_span());
    while let Some(rest) = span {
        let found =
            past.scan(&ScanRequest { max_bytes: PAGE_BYTES, ..ScanRequest::over(rest.start, rest.end) }).await?;
        span = found.resume;
        delete(database, &Vec::from_iter(found.rows.into_iter().map(|row| row.key))).await?;
    }
    Ok(())
}

async fn mark(database: &Database, end: Lsn) -> Result<(), SqlError> {
    transact(database, |transaction| async move {
        let trimmed: Option<u64> = keys::get(&transaction, keys::trimmed(), LockStrength::Exclusive).await?;
        keys::put(&transaction, keys::trimmed(), &end.0.max(trimmed.unwrap_or(0))).await
    })
    .await
}

async fn delete(database: &Database, keys: &[Bytes]) -> Result<(), SqlError> {
    transact(database, |transaction| async move {
        for key in keys {
            transaction.delete(key.clone()).await?;
        }
        Ok(())
    })
    .await
}
