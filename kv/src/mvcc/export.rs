//! The export: a page of a span's versions within a window of time.
//!
//! The limit counts the bytes that are examined, so a page takes bounded time even if nothing has changed. A page can
//! end between two versions of a key.
//!
//! Invariant (`backup_is_snapshot`): no page passes an intent that may commit at or below the read timestamp.

use bytes::Bytes;
use clock::Timestamp;

use super::get::{Verdict, judge};
use super::key_walk::{Next, walk_keys};
use super::value::VersionRef;
use super::{FoundIntent, MAX_BLOCKED, ReadAt, key};
use crate::api::{Export, ExportPosition, Exported, ExportedVersion};
use crate::engine::{EngineError, Reader};
use crate::keys;
use crate::mutation::{self, Mutant};

/// After examining this much, a page ends before an intent instead of being read again once that is resolved.
const SHORT_PAGE_BYTES: u64 = 32 << 10;

/// Exports a page of `[start, end)`, or returns the intents in its way.
pub(crate) fn export(
    reader: &dyn Reader,
    (start, end): (&Bytes, &Bytes),
    at: &ReadAt<'_>,
    request: Export,
    max_bytes: u64,
) -> Result<Result<Exported, Vec<FoundIntent>>, EngineError> {
    let mut page = Page { request, read_timestamp: at.read_timestamp, max_bytes, ..Page::default() };
    let mut start = start.clone();

    if let Some(newest) = request.resume_at {
        let prefix = key::prefix(&start);
        let (from, to) = key::versions_of_prefix(&prefix, newest);
        let mut cursor = reader.cursor(&from, &to, false);
        while cursor.advance()? {
            let timestamp = key::version_timestamp(cursor.key(), prefix.len())?;
            if page.version(&prefix, timestamp, VersionRef::decode(cursor.value())?.value()) != Next::Version {
                break;
            }
        }
        start = keys::next(&start);
    }

    if page.next.is_none() && start < *end {
        walk_keys(reader, (&start, end), false, request.since, &mut |prefix, timestamp, value| match timestamp {
            None => Ok(page.intent(prefix, judge(value, at)?)),
            Some(timestamp) => Ok(page.version(prefix, timestamp, VersionRef::decode(value)?.value())),
        })?;
    }

    let Page { versions, count, examined_bytes, next, blocked, .. } = page;
    let next = next.unwrap_or_else(|| ExportPosition::before(end.clone()));
    let exported = Exported { versions: versions.into(), count, next, examined_bytes };
    Ok(if blocked.is_empty() { Ok(exported) } else { Err(blocked) })
}

#[derive(Default)]
struct Page {
    request: Export,
    read_timestamp: Timestamp,
    max_bytes: u64,
    versions: Vec<u8>,
    count: u64,
    examined_bytes: u64,
    /// Set when the page ends before the span does.
    next: Option<ExportPosition>,
    blocked: Vec<FoundIntent>,
    /// A buffer for unescaping keys.
    key: Vec<u8>,
}

impl Page {
    fn intent(&mut self, prefix: &[u8], verdict: Verdict) -> Next {
        match verdict {
            _ if mutation::is(Mutant::ExportSkipsIntents) => Next::Version,
            // It counts toward the limit like any version that is too new.
            Verdict::Pass | Verdict::Uncertain(_) => self.version(prefix, Timestamp::MAX, None),
            Verdict::Visible { value, observed, .. } => self.version(prefix, observed, value.as_deref()),
            Verdict::Blocked(_) if self.blocked.is_empty() && self.examined_bytes >= SHORT_PAGE_BYTES => {
                self.next = Some(ExportPosition::before(key::unescaped(prefix)));
                Next::Stop
            }
            Verdict::Blocked(txn) => {
                self.blocked.push(FoundIntent { key: key::unescaped(prefix), txn });
                if self.blocked.len() < MAX_BLOCKED { Next::Key } else { Next::Stop }
            }
        }
    }

    fn version(&mut self, prefix: &[u8], timestamp: Timestamp, value: Option<&[u8]>) -> Next {
        let Export { since, includes_base, all_versions, .. } = self.request;
        let (is_exported, wants_older) = if timestamp > self.read_timestamp {
            (false, true)
        } else if timestamp > since {
            (true, all_versions)
        } else {
            (includes_base && value.is_some(), false)
        };

        if is_exported {
            self.key.clear();
            key::put_unescaped(&mut self.key, prefix);
            let version = ExportedVersion { key: &self.key, timestamp: all_versions.then_some(timestamp), value };
            version.encode(&mut self.versions);
            self.count += 1;
        }

        self.examined_bytes += (prefix.len() + key::VERSION_SUFFIX_LEN + value.map_or(0, <[u8]>::len)) as u64;
        if self.examined_bytes < self.max_bytes {
            return if wants_older { Next::Version } else { Next::Key };
        }

        let key = key::unescaped(prefix);
        self.next = Some(match wants_older {
            true => ExportPosition { key, newest: Some(timestamp.prev().min(self.read_timestamp)) },
            false => ExportPosition::before(keys::next(&key)),
        });
        Next::Stop
    }
}
