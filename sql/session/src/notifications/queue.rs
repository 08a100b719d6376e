//! The queue of notifications in the keyspace.
//!
//! ```text
//!   \x03q~ e <position>   an entry: database, process ID, then for each message the lengths and bytes of its channel and payload
//!          h              the head: the position that is written next
//!          p <time> <txn> a pending entry, which has no position yet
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
use txn::{Database, Isolation, LockStrength, ScanRequest, Timestamp, Transaction, TxnOptions};

const ENTRIES: &[u8] = b"e";
const HEAD: &[u8] = b"h";
const PENDING: &[u8] = b"p";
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

/// Appends entries, of which there must be some, as the last thing that a transaction does. Returns the position of the last one.
pub(super) async fn append(transaction: &Transaction, entries: Vec<Bytes>) -> Result<u64, SqlError> {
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
    let head = read_position(transaction, HEAD, LockStrength::Exclusive).await?;
    Ok(write_entries(transaction, head, entries).await? - 1)
}

/// Moves the entries that are still stored under `keys` to the queue, in this order. Returns the new head.
pub(super) async fn append_from(database: &Database, keys: &[Bytes]) -> Result<u64, SqlError> {
    // All that it reads is locked and written. The entries' own commit waits are over.
    let options = TxnOptions { relaxed: true, isolation: Isolation::ReadCommitted, ..TxnOptions::default() };
    let transaction = database.begin(options)?;
    let mut values = transaction.get_many([keys, &[notifications_key(HEAD)]].concat(), LockStrength::Exclusive).await?;
    let head = values.pop().flatten().map_or(Ok(0), |value| decode_position(&value))?;

    let mut entries = Vec::new();
    for (key, entry) in keys.iter().zip(values) {
        if let Some(entry) = entry {
            transaction.delete(key.clone()).await?;
            entries.push(entry);
        }
    }
    if entries.is_empty() {
        return Ok(head);
    }

    let head = write_entries(&transaction, head, entries).await?;
    transaction.commit().await?;
    Ok(head)
}

/// Returns the new head. REQUIRES: the transaction has locked the head.
async fn write_entries(transaction: &Transaction, mut head: u64, entries: Vec<Bytes>) -> Result<u64, SqlError> {
    for entry in entries {
        transaction.put(entry_key(head), entry).await?;
        head += 1;
    }
    write_position(transaction, HEAD, head).await.map(|()| head)
}

/// The entries for the messages of one transaction.
pub(super) fn entries_of(database_id: u32, backend_pid: u32, messages: &[&Message]) -> Vec<Bytes> {
    let mut messages = messages.iter().peekable();
    std::iter::from_fn(|| messages.peek().is_some().then(|| encode(database_id, backend_pid, &mut messages))).collect()
}

/// The key of an entry that has no position yet. Without a transaction ID, it is the first key of that time.
pub(super) fn pending_key(sent_at: Timestamp, transaction: &[u8]) -> Bytes {
    notifications_key(&[PENDING, &sent_at.wall_ns.to_be_bytes(), &sent_at.logical.to_be_bytes(), transaction].concat())
}

/// The position of the next entry that is appended.
pub(super) async fn head(database: &Database) -> Result<u64, SqlError> {
    read_position(&*database.begin(TxnOptions::default())?, HEAD, LockStrength::None).await
}

/// The first entries from a position on, with theirs, and whether there may be more.
pub(super) async fn read(database: &Database, from: u64) -> Result<(Vec<(u64, Bytes)>, bool), SqlError> {
    let transaction = database.begin(TxnOptions { relaxed: true, ..TxnOptions::default() })?;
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
