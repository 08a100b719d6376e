//! Reads the versions of a span, page by page.

use bytes::Bytes;
use prost::Message;
use shortcuts::Shortcut;
use sql_error::{SqlError, code};
use txn::{Database, Export, ExportPosition, Exported, ExportedVersion, Span, Timestamp};

pub(crate) const PAGE_BYTES_MAX: usize = 1 << 20;

/// Forced pages cannot grow, because each file is written by a separate task.
const FORCED_PAGE_BYTES: usize = 256;

/// The remaining part of an export.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Pager {
    #[prost(message, required, tag = "1")]
    pub position: ExportPosition,
    #[prost(bytes = "bytes", tag = "2")]
    pub end: Bytes,
    #[prost(message, required, tag = "3")]
    pub export: Export,
    #[prost(message, required, tag = "4")]
    pub read_timestamp: Timestamp,
    /// How far `export.since` may rise to follow garbage collection. A full backup takes whatever history is left.
    #[prost(message, required, tag = "5")]
    pub since_max: Timestamp,
}

/// The bytes that a range examines for one page.
pub(crate) fn page_bytes(database: &Database) -> u64 {
    let max_bytes = Shortcut::BackupPages.select(PAGE_BYTES_MAX, PAGE_BYTES_MAX, FORCED_PAGE_BYTES);
    database.settings().bulk_batch_bytes.clamp(1, max_bytes) as u64
}

impl Pager {
    /// Reads every version that is visible at some time in `[since, read_timestamp]`.
    pub fn history(span: Span, since: Timestamp, since_max: Timestamp, read_timestamp: Timestamp) -> Pager {
        let export = Export { since, includes_base: true, all_versions: true, resume_at: None };
        Pager { position: ExportPosition::before(span.start), end: span.end, export, read_timestamp, since_max }
    }

    pub fn is_done(&self) -> bool {
        self.position.key >= self.end
    }

    pub async fn next(&mut self, database: &Database) -> Result<Option<Exported>, SqlError> {
        while !self.is_done() && self.export.since <= self.read_timestamp {
            let span = Span { start: self.position.key.clone(), end: self.end.clone() };
            let export = Export { resume_at: self.position.newest, ..self.export };

            match database.export(span, export, self.read_timestamp, page_bytes(database)).await {
                Ok(page) => {
                    assert!(page.next > self.position, "backup_is_snapshot: an export does not advance");
                    self.position = page.next.clone();
                    Shortcut::BackupPages.reached_if(!self.is_done());
                    return Ok(Some(page));
                }
                Err(txn::Error::BelowGcThreshold { threshold }) if threshold <= self.since_max => {
                    self.export.since = threshold;
                }
                Err(txn::Error::BelowGcThreshold { threshold }) => return Err(collected(export.since, threshold)),
                Err(error) => return Err(error.into()),
            }
        }

        self.position = ExportPosition::before(self.end.clone());
        Ok(None)
    }

    /// Visits the remaining versions with their timestamps. Returns the timestamp from which they are complete.
    pub async fn for_each(
        mut self,
        database: &Database,
        mut visit: impl FnMut(&[u8], Timestamp, Option<&[u8]>),
    ) -> Result<Timestamp, SqlError> {
        while let Some(page) = self.next(database).await? {
            let mut rest = &page.versions[..];
            while !rest.is_empty() {
                let Some(ExportedVersion { key, timestamp: Some(timestamp), value }) = ExportedVersion::take(&mut rest)
                else {
                    return Err(SqlError::internal("a range returned a malformed export"));
                };
                visit(key, timestamp, value);
            }
        }
        Ok(self.export.since)
    }
}

/// A timestamp in UTC, as `AS OF SYSTEM TIME` accepts it.
pub(crate) fn format_time(timestamp: Timestamp) -> String {
    utc(timestamp).strftime("%Y-%m-%d %H:%M:%S%.6f+00").to_string()
}

pub(crate) fn utc(timestamp: Timestamp) -> jiff::Timestamp {
    jiff::Timestamp::from_nanosecond(timestamp.wall_ns.into()).expect("64 bits of nanoseconds end in the year 2554")
}

fn collected(since: Timestamp, threshold: Timestamp) -> SqlError {
    let [since, threshold] = [since, threshold].map(format_time);
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, "the backup needs versions that were garbage collected")
        .detail(format!("It needs the history since {since}, but a range has it only since {threshold}."))
        .hint("Take a full backup of the present. For incremental backups, use a schedule or raise gc.ttlseconds.")
}
