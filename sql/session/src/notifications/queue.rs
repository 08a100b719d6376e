//! The queue of notifications in the keyspace.
//!
//! ```text
//!   \x03q~ e <position>   an entry: database, process ID, then for each message the lengths and bytes of its channel and payload
//!          h              the head: the position that is written next
//!          t              the tail: entries below it are deleted
//! ```
//!
//! Numbers are big-endian. The newest entry is never deleted, so that a reader which has missed some sees the gap.

use std::iter::Peekable;
use std::slice::Iter;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use sql_catalog::notifications_key;
use sql_error::SqlError;
use sql_execute::outbox::Message;
use txn::{Database, Isolation, LockStrength, ScanRequest, Transaction, TxnOptions};

const ENTRIES: &[u8] = b"e";
const HEAD: &[u8] = b"h";
const TAIL: &[u8] = b"t";

/// Bytes behind which a transaction's messages go on in another entry.
const ENTRY_BYTES: usize = 64 << 10;
/// Bytes that are read at a time.
const PAGE_BYTES: u64 = 256 << 10;
/// Entries that one transaction deletes.
const TRIMMED_AT_ONCE: u64 = 1_000;

/// What a listener is told.
#[derive(Debug, PartialEq, Eq)]
pub struct Notification {
    /// The process ID of the session that sent it.
    pub backend_pid: u32,
    /// Its channel and payload.
    pub message: Message,
    /// That of its entry.
    pub(super) position: u64,
}

/// Notifications of one transaction.
pub(super) struct Entry {
    pub database_id: u32,
    pub notifications: Vec<Arc<Notification>>,
}

/// Appends messages, of which there must be some, as the last thing that a transaction does. Returns the position of the last one.
pub(crate) async fn append(
    transaction: &Transaction,
    database_id: u32,
    backend_pid: u32,
    messages: &[&Message],
) -> Result<u64, SqlError> {
    // A statement of its own: the client's last one is not to be executed again for what this meets.
    transaction.statement();
    // Its other writes first: were it to wait for a row while it holds the head, all notifiers would wait with it, and the row's holder
    // would meet a deadlock as soon as it notified.
    transaction.spill().await?;
    if transaction.isolation() == Isolation::RepeatableRead {
        // The head has moved since its snapshot, which is no conflict. What the level promises was shown as the intents were written.
        transaction.set_isolation(Isolation::ReadCommitted);
        transaction.statement();
    }
    let mut next = read_position(transaction, HEAD, LockStrength::Exclusive).await?;
    let mut messages = messages.iter().peekable();
    while messages.peek().is_some() {
        transaction.put(entry_key(next), encode(database_id, backend_pid, &mut messages)).await?;
        next += 1;
    }
    write_position(transaction, HEAD, next).await?;
    Ok(next - 1)
}

/// A position above all whose commit was acknowledged, and not above any that is still to be taken.
pub(crate) async fn head(database: &Database) -> Result<u64, SqlError> {
    read_position(&*database.begin(TxnOptions::default())?, HEAD, LockStrength::None).await
}

/// The first entries from a position on, with theirs, and whether there may be more.
pub(super) async fn read(database: &Database, from: u64) -> Result<(Vec<(u64, Bytes)>, bool), SqlError> {
    let transaction = database.begin(TxnOptions::default())?;
    let mut request = ScanRequest { max_bytes: PAGE_BYTES, ..ScanRequest::over(entry_key(from), entry_key(u64::MAX)) };
    let mut page = transaction.scan(&request).await?;
    while let Some(rest) = page.resume.take_if(|_| page.rows.is_empty()) {
        request = request.resumed(rest);
        page = transaction.scan(&request).await?;
    }
    // For its commit wait: whoever hears of a transaction finds its rows on any node.
    transaction.commit().await?;
    let prefix_bytes = notifications_key(ENTRIES).len();
    let entries = page.rows.into_iter().map(|row| Ok((decode_position(&row.key[prefix_bytes..])?, row.value)));
    Ok((entries.collect::<Result<_, SqlError>>()?, page.resume.is_some()))
}

/// What an entry says; `None` if it is none.
pub(super) fn decode(position: u64, mut entry: Bytes) -> Option<Entry> {
    let (database_id, backend_pid) = (entry.try_get_u32().ok()?, entry.try_get_u32().ok()?);
    let mut notifications = Vec::new();
    while !entry.is_empty() {
        let message = Message { channel: take_text(&mut entry)?, payload: take_text(&mut entry)? };
        notifications.push(Arc::new(Notification { backend_pid, message, position }));
    }
    Some(Entry { database_id, notifications })
}

/// Deletes the entries below a position.
pub(super) async fn trim(database: &Database, below: u64) -> Result<(), SqlError> {
    loop {
        let transaction = database.begin(TxnOptions::default())?;
        let tail = read_position(&transaction, TAIL, LockStrength::Exclusive).await?;
        if tail >= below {
            transaction.rollback().await;
            return Ok(());
        }
        let end = below.min(tail + TRIMMED_AT_ONCE);
        for position in tail..end {
            transaction.delete(entry_key(position)).await?;
        }
        write_position(&transaction, TAIL, end).await?;
        transaction.commit().await?;
    }
}

/// Encodes one entry, taking messages until it is full.
fn encode(database_id: u32, backend_pid: u32, messages: &mut Peekable<Iter<'_, &Message>>) -> Bytes {
    let mut entry = [database_id.to_be_bytes(), backend_pid.to_be_bytes()].concat();
    while let Some(message) = messages.next_if(|_| entry.len() < ENTRY_BYTES) {
        for text in [&message.channel, &message.payload] {
            entry.put_u16(text.len() as u16);
            entry.put_slice(text.as_bytes());
        }
    }
    entry.into()
}

fn entry_key(position: u64) -> Bytes {
    notifications_key(&[ENTRIES, &position.to_be_bytes()].concat())
}

fn take_text(entry: &mut Bytes) -> Option<String> {
    let length = usize::from(entry.try_get_u16().ok()?);
    let text = str::from_utf8(entry.get(..length)?).ok()?.to_owned();
    entry.advance(length);
    Some(text)
}

async fn read_position(transaction: &Transaction, which: &[u8], lock: LockStrength) -> Result<u64, SqlError> {
    transaction.get(notifications_key(which), lock).await?.map_or(Ok(0), |value| decode_position(&value))
}

async fn write_position(transaction: &Transaction, which: &[u8], position: u64) -> Result<(), SqlError> {
    Ok(transaction.put(notifications_key(which), Bytes::copy_from_slice(&position.to_be_bytes())).await?)
}

fn decode_position(bytes: &[u8]) -> Result<u64, SqlError> {
    let unreadable = |_| SqlError::internal("a position in the queue of notifications is unreadable");
    bytes.try_into().map(u64::from_be_bytes).map_err(unreadable)
}

#[cfg(test)]
mod formats;
