//! The stream of a logical slot: changes and keepalives from the publisher, and status updates to it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::BufMut;
use sql_error::SqlError;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::connection::Connection;
use crate::errors::{connection_lost, malformed, unexpected};
use crate::pgoutput::{Message, Tuple};
use crate::publisher::{format_lsn, quote_identifier, quote_literal};
use crate::wire::{Fields, Wire};

/// The longest time between status updates. The publisher's `wal_sender_timeout` must be longer.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// Which changes to stream.
#[derive(Clone, Copy, Debug)]
pub struct StreamOptions<'a> {
    /// The slot's name.
    pub slot: &'a str,
    /// Transactions that committed before this LSN are omitted, as are those that were confirmed.
    pub start: u64,
    /// The publications.
    pub publications: &'a [String],
    /// `origin = none`. Replicated transactions of publishers before version 16 arrive empty.
    pub omits_replicated: bool,
    /// The connection counts as lost after this much silence. An idle publisher is asked to answer each status update.
    pub receive_timeout: Duration,
}

/// What a stream delivers.
#[derive(Clone, Debug, PartialEq)]
pub enum Received {
    /// A message of the plugin.
    Message {
        /// Its position. Only those in `Begin` and `Commit` rise.
        lsn: u64,
        /// The message.
        message: Message,
    },
    /// A sign of life.
    Keepalive {
        /// Between transactions, this may be confirmed once all that was received is applied.
        end_lsn: u64,
    },
}

/// A started slot.
///
/// It delivers only well-formed streams: changes lie between `Begin` and its `Commit`, their relations have been
/// described, and their tuples have those relations' columns.
pub struct ReplicationStream {
    wire: Wire,
    order: Order,
    omits_replicated: bool,
    receive_timeout: Duration,
    /// The time spent waiting since the last input. Time that the caller spends elsewhere does not count.
    silence: Duration,
    status_due: Instant,
    confirmed: u64,
    received: u64,
    sent_time_us: i64,
}

impl Connection {
    /// Starts streaming.
    ///
    /// # Errors
    /// As [`Connection::query`]: 55006 while the slot is active, 42704 if it does not exist.
    pub async fn start_replication(mut self, options: StreamOptions<'_>) -> Result<ReplicationStream, SqlError> {
        let names: Vec<_> = options.publications.iter().map(|name| quote_identifier(name)).collect();
        let origin = if options.omits_replicated && self.major_version() >= 16 { ", origin 'none'" } else { "" };
        let command = format!(
            "START_REPLICATION SLOT {} LOGICAL {} (proto_version '1', publication_names {}{origin})",
            quote_identifier(options.slot),
            format_lsn(options.start),
            quote_literal(&names.join(",")),
        );
        let started = timeout(options.receive_timeout, self.start_copy(&command, b'W')).await;
        started.map_err(|_| silent(options.receive_timeout))??;

        Ok(ReplicationStream {
            wire: self.session.wire,
            order: Order::default(),
            omits_replicated: options.omits_replicated,
            receive_timeout: options.receive_timeout,
            silence: Duration::ZERO,
            status_due: Instant::now() + STATUS_INTERVAL,
            confirmed: 0,
            received: 0,
            sent_time_us: 0,
        })
    }
}

impl ReplicationStream {
    /// Waits for the next message, and sends the status updates that are due. Cancel-safe.
    ///
    /// # Errors
    /// The publisher's error, 08006 or 08P01. The stream is then unusable.
    pub async fn next(&mut self) -> Result<Received, SqlError> {
        loop {
            if Instant::now() >= self.status_due {
                self.queue_status();
            }
            self.flush().await?;

            match self.wire.buffered()? {
                Some((b'd', fields)) => match self.decode(fields)? {
                    Received::Message { message, .. } if self.is_omitted(&message) => {}
                    received => return Ok(received),
                },
                Some((b'N' | b'S', _)) => {}
                Some((b'E', fields)) => return Err(fields.into_error()),
                Some((b'c' | b'C', _)) => return Err(connection_lost("it ended the stream")),
                Some((tag, _)) => return Err(unexpected(tag)),
                None => self.wait().await?,
            }
        }
    }

    /// Tells the publisher that everything up to `lsn` is durable here. It never moves back. Cancel-safe.
    ///
    /// # Errors
    /// 08006.
    pub async fn confirm(&mut self, lsn: u64) -> Result<(), SqlError> {
        if lsn > self.confirmed {
            self.confirmed = lsn;
            self.queue_status();
        }
        self.flush().await
    }

    /// Sends status updates until that fails. Poll it during long work, or the publisher times out. Cancel-safe.
    pub async fn keep_alive(&mut self) -> SqlError {
        loop {
            sleep_until(self.status_due).await;
            self.queue_status();
            if let Err(error) = self.flush().await {
                return error;
            }
        }
    }

    /// When the publisher sent the last message, in microseconds since 2000 on its clock.
    pub fn sent_time_us(&self) -> i64 {
        self.sent_time_us
    }

    /// Ends the session, and waits briefly for the publisher to release the slot.
    pub async fn close(mut self) {
        postgres_protocol::message::frontend::terminate(&mut self.wire.output);
        let drain = async {
            if self.wire.flush().await.is_ok() {
                while self.wire.receive().await.is_ok() {}
            }
        };
        let _ = timeout(STATUS_INTERVAL, drain).await;
    }

    fn decode(&mut self, mut fields: Fields) -> Result<Received, SqlError> {
        match fields.u8()? {
            b'w' => {
                let lsn = fields.u64()?;
                fields.u64()?;
                self.sent_time_us = fields.i64()?;
                self.received = self.received.max(lsn);

                let message = Message::parse(fields.0).and_then(|message| self.order.check(message));
                let context = || format!("replication message at LSN {}", format_lsn(lsn));
                Ok(Received::Message { lsn, message: message.map_err(|error| error.context(context()))? })
            }
            b'k' => {
                let end_lsn = fields.u64()?;
                self.sent_time_us = fields.i64()?;
                self.received = self.received.max(end_lsn);
                if fields.u8()? != 0 {
                    self.status_due = Instant::now();
                }
                fields.finish()?;
                Ok(Received::Keepalive { end_lsn })
            }
            tag => Err(unexpected(tag)),
        }
    }

    fn is_omitted(&self, message: &Message) -> bool {
        let is_change = matches!(
            message,
            Message::Insert { .. } | Message::Update { .. } | Message::Delete { .. } | Message::Truncate { .. }
        );
        is_change && self.omits_replicated && self.order.has_origin
    }

    /// Waits for input, or until the next status update is due.
    async fn wait(&mut self) -> Result<(), SqlError> {
        if self.silence >= self.receive_timeout {
            return Err(silent(self.receive_timeout));
        }

        let waiting = Stopwatch { started: Instant::now(), total: &mut self.silence };
        let filled = timeout_at(self.status_due, self.wire.fill()).await;
        drop(waiting);
        if let Ok(result) = filled {
            self.silence = Duration::ZERO;
            result?;
        }
        Ok(())
    }

    fn queue_status(&mut self) {
        self.status_due = Instant::now() + STATUS_INTERVAL;

        let output = &mut self.wire.output;
        output.put_u8(b'd');
        output.put_u32(38);
        output.put_u8(b'r');
        // Written, flushed and applied.
        for lsn in [self.received.max(self.confirmed), self.confirmed, self.confirmed] {
            output.put_u64(lsn);
        }
        output.put_i64(self.sent_time_us);
        output.put_u8(u8::from(self.silence >= STATUS_INTERVAL / 2));
    }

    async fn flush(&mut self) -> Result<(), SqlError> {
        if self.wire.is_flushed() {
            return Ok(());
        }
        timeout(self.receive_timeout, self.wire.flush()).await.map_err(|_| silent(self.receive_timeout))?
    }
}

/// Adds the time of its life to a total, also when a future is cancelled.
struct Stopwatch<'a> {
    started: Instant,
    total: &'a mut Duration,
}

impl Drop for Stopwatch<'_> {
    fn drop(&mut self) {
        *self.total += self.started.elapsed();
    }
}

/// What the messages so far allow next.
#[derive(Default)]
struct Order {
    /// The commit LSN of the open transaction.
    open: Option<u64>,
    /// The last transaction was replicated to the publisher from elsewhere.
    has_origin: bool,
    /// The number of columns of each described relation.
    widths: BTreeMap<u32, usize>,
}

impl Order {
    fn check(&mut self, message: Message) -> Result<Message, SqlError> {
        match (&message, self.open) {
            (Message::Begin { commit_lsn, .. }, None) => {
                self.open = Some(*commit_lsn);
                self.has_origin = false;
            }
            (Message::Begin { .. }, Some(_)) => return Err(malformed("a transaction begins inside another")),
            (Message::Relation(relation), _) => {
                self.widths.insert(relation.id, relation.columns.len());
            }
            (Message::Type { .. }, _) => {}
            (_, None) => return Err(malformed("a change or a commit lies outside a transaction")),
            (Message::Commit { commit_lsn, end_lsn, .. }, Some(begun)) => {
                if *commit_lsn != begun || end_lsn < commit_lsn {
                    return Err(malformed("the LSNs of a commit do not match its transaction"));
                }
                self.open = None;
            }
            (Message::Origin { .. }, _) => self.has_origin = true,
            (Message::Insert { relation, new }, _) => self.check_tuples(*relation, [new])?,
            (Message::Update { relation, old, new }, _) => self.check_tuples(*relation, old.iter().chain([new]))?,
            (Message::Delete { relation, old }, _) => self.check_tuples(*relation, [old])?,
            (Message::Truncate { relations, .. }, _) => {
                relations.iter().try_for_each(|relation| self.check_tuples(*relation, []))?;
            }
        }
        Ok(message)
    }

    fn check_tuples<'a>(&self, relation: u32, tuples: impl IntoIterator<Item = &'a Tuple>) -> Result<(), SqlError> {
        let Some(&width) = self.widths.get(&relation) else {
            return Err(malformed(format_args!("relation {relation} has not been described")));
        };
        match tuples.into_iter().map(Vec::len).find(|&length| length != width) {
            Some(length) => {
                Err(malformed(format_args!("relation {relation} has {width} columns, but a row has {length}")))
            }
            None => Ok(()),
        }
    }
}

fn silent(timeout: Duration) -> SqlError {
    connection_lost(format_args!("it has not answered for {} s", timeout.as_secs()))
}
