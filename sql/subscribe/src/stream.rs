//! Follows the subscription's slot, and decides when to commit.
//!
//! ```text
//!   buffer:  [ whole transactions | the open transaction so far ]
//! ```
//!
//! The whole transactions commit together once the publisher pauses or the buffer is full. A transaction that fills the
//! buffer by itself is written in pieces, and commits alone.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use shortcuts::Shortcut;
use sql_catalog::SubscriptionDescriptor;
use sql_error::SqlError;
use sql_subscribe_state::{Progress, TablePhase, format_lsn};
use sql_upstream::pgoutput::{Message, Relation};
use sql_upstream::{Received, ReplicationStream, StreamOptions};
use tokio::time::{Instant, timeout_at};

use crate::change::{Action, Change, Command, Position, RowChange};
use crate::claim::{Claim, Record, Stored};
use crate::failure::{Halt, Trouble, is_transient};
use crate::host::{Purpose, Statement};
use crate::mutation::{self, Mutant};
use crate::slot;
use crate::writer::Writer;

/// The limits of the buffer.
const BUFFER_CHANGES: usize = 4_096;
const BUFFER_BYTES: usize = 2 << 20;

/// The least time between two commits, unless the buffer is full: with changes, with only a new LSN, and with neither.
const CHANGES_INTERVAL: Duration = Duration::from_millis(5);
const LSN_INTERVAL: Duration = Duration::from_millis(100);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// A lasting error that no transaction is blamed for counts as overcome after this much streaming.
const RECOVERY_TIME: Duration = Duration::from_secs(3);

/// PostgreSQL's default `wal_receiver_timeout`.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(60);

/// The publisher counts time from 2000.
const PUBLISHER_EPOCH_MICROS: i64 = 946_684_800_000_000;

/// Applies changes until something fails. The `suspects` are applied one by one, and their transactions commit alone.
pub(crate) async fn follow(
    claim: &Claim,
    stored: Stored,
    suspects: Option<RangeInclusive<Position>>,
) -> Result<Infallible, Halt> {
    let subscription = &claim.subscription;
    let connection = slot::connect(claim, &stored).await?;
    let applied = Boundary { lsn: stored.progress.applied_lsn, micros: stored.progress.applied_micros };
    let options = StreamOptions {
        slot: claim.slot_name()?,
        start: applied.lsn,
        publications: &subscription.publications,
        omits_replicated: subscription.options.omits_replicated,
        receive_timeout: RECEIVE_TIMEOUT,
    };
    let mut follower = Follower {
        claim,
        stream: connection.start_replication(options).await?,
        writer: Writer::new(claim.host.open(subscription, Purpose::Apply)?, subscription, stored.tables),
        skip_lsn: stored.control.skip_lsn,
        suspects,
        relations: BTreeMap::new(),
        buffer: Vec::new(),
        buffered_bytes: 0,
        whole_changes: 0,
        open: None,
        written: None,
        received: applied,
        applied,
        received_lsn: applied.lsn,
        started: Instant::now(),
        committed: Instant::now(),
    };
    loop {
        follower.step().await?;
    }
}

/// A point between two source transactions.
#[derive(Clone, Copy, PartialEq)]
struct Boundary {
    lsn: u64,
    /// The publisher's time there, in microseconds since the Unix epoch.
    micros: Option<i64>,
}

struct Follower<'a> {
    claim: &'a Claim,
    stream: ReplicationStream,
    writer: Writer<'a>,
    skip_lsn: Option<u64>,
    suspects: Option<RangeInclusive<Position>>,
    /// By the publisher's OID.
    relations: BTreeMap<u32, Arc<Relation>>,
    buffer: Vec<Change>,
    buffered_bytes: usize,
    /// How many of the buffered changes belong to transactions that have ended.
    whole_changes: usize,
    /// Inside a source transaction, the position of its next change.
    open: Option<Position>,
    /// The changes in the local transaction. Between steps, they can only be a part of the open source transaction.
    written: Option<RangeInclusive<Position>>,
    /// The last boundary that has arrived.
    received: Boundary,
    /// The last one that has committed.
    applied: Boundary,
    /// The highest LSN that the publisher has mentioned.
    received_lsn: u64,
    started: Instant,
    committed: Instant,
}

impl Follower<'_> {
    /// Takes in one message, or commits if that is due and none is ready.
    async fn step(&mut self) -> Result<(), Halt> {
        let received = match self.commit_due() {
            None => self.stream.next().await?,
            Some(due) if self.whole_changes == 0 && due <= Instant::now() => return self.commit().await,
            Some(due) => match timeout_at(due, self.stream.next()).await {
                Ok(received) => received?,
                Err(_) => return self.commit().await,
            },
        };

        match received {
            Received::Message { message, .. } => self.receive(message).await,
            Received::Keepalive { end_lsn } => {
                self.received_lsn = self.received_lsn.max(end_lsn);
                if self.open.is_none() {
                    self.reach(end_lsn, self.stream.sent_time_us());
                }
                Ok(())
            }
        }
    }

    fn commit_due(&self) -> Option<Instant> {
        let interval = match self.received {
            _ if self.written.is_some() => return None,
            _ if self.whole_changes > 0 => CHANGES_INTERVAL,
            received if received.lsn > self.applied.lsn => LSN_INTERVAL,
            received if received != self.applied => IDLE_INTERVAL,
            _ => return None,
        };
        Some(self.committed + interval)
    }

    fn reach(&mut self, lsn: u64, publisher_micros: i64) {
        if lsn >= self.received.lsn {
            self.received = Boundary { lsn, micros: Some(publisher_micros.saturating_add(PUBLISHER_EPOCH_MICROS)) };
        }
    }

    async fn receive(&mut self, message: Message) -> Result<(), Halt> {
        let relation = |id: u32| {
            self.relations.get(&id).cloned().ok_or_else(|| SqlError::internal("a change has an unknown relation"))
        };
        let row = |id, command, old, new| relation(id).map(|found| Action::Row(found, RowChange { command, old, new }));

        let action = match message {
            Message::Insert { relation, new } => row(relation, Command::Insert, None, new)?,
            Message::Update { relation, old, new } => row(relation, Command::Update, old, new)?,
            Message::Delete { relation, old } => row(relation, Command::Delete, Some(old), Vec::new())?,
            Message::Truncate { relations, restarts_identity, .. } => {
                let relations = relations.into_iter().map(relation).collect::<Result<_, _>>()?;
                Action::Truncate { relations, restarts_identity }
            }
            Message::Begin { commit_lsn, .. } => {
                if let Some(stop_lsn) = self.claim.subscription.options.stop_lsn.filter(|stop| commit_lsn >= *stop) {
                    return self.stop_at(stop_lsn).await;
                }
                self.open = Some(Position { commit_lsn, ordinal: 0 });
                self.received_lsn = self.received_lsn.max(commit_lsn);
                return Ok(());
            }
            Message::Commit { commit_lsn, end_lsn, commit_time_us } => {
                return self.end_transaction(commit_lsn, end_lsn, commit_time_us).await;
            }
            // The publisher repeats a description after each VACUUM, which need not end a batch.
            Message::Relation(described) => {
                if self.relations.get(&described.id).is_none_or(|known| **known != described) {
                    self.relations.insert(described.id, Arc::new(described));
                }
                return Ok(());
            }
            Message::Origin { .. } | Message::Type { .. } => return Ok(()),
        };
        self.add(action).await
    }

    /// Commits all that precedes `stop_lsn`, and waits for the DDL that restarts the job.
    async fn stop_at(&mut self, stop_lsn: u64) -> Result<(), Halt> {
        self.received.lsn = self.received.lsn.max(stop_lsn);
        self.commit().await?;
        Err(self.stream.keep_alive().await.into())
    }

    async fn add(&mut self, action: Action) -> Result<(), Halt> {
        let position = self.open.ok_or_else(|| SqlError::internal("a change lies outside a transaction"))?;
        self.open = Some(Position { ordinal: position.ordinal + 1, ..position });
        if position.commit_lsn < self.received.lsn || Some(position.commit_lsn) == self.skip_lsn {
            return Ok(());
        }

        let change = Change { position, action };
        if self.suspects.as_ref().is_some_and(|suspects| suspects.contains(&position)) {
            self.write_buffer().await?;
            return self.write(vec![change]).await;
        }

        self.buffered_bytes += change.bytes();
        self.buffer.push(change);
        if self.buffer.len() < Shortcut::ApplyBatches.batch_rows(BUFFER_CHANGES) && self.buffered_bytes < BUFFER_BYTES {
            return Ok(());
        }
        if self.whole_changes > 0 { self.commit().await } else { self.write_buffer().await }
    }

    async fn end_transaction(&mut self, commit_lsn: u64, end_lsn: u64, commit_time_us: i64) -> Result<(), Halt> {
        self.open = None;
        self.whole_changes = self.buffer.len();
        self.received_lsn = self.received_lsn.max(end_lsn);
        self.reach(end_lsn, commit_time_us);

        if Some(commit_lsn) == self.skip_lsn {
            let (subscription, lsn) = (&self.claim.subscription.name, format_lsn(commit_lsn));
            tracing::warn!(subscription, lsn, "skipped a replicated transaction");
        }
        if self.written.is_some() { self.commit().await } else { Ok(()) }
    }

    /// Commits the whole transactions in the buffer, and writes the rest.
    async fn write_buffer(&mut self) -> Result<(), Halt> {
        if self.whole_changes > 0 {
            self.commit().await?;
        }
        self.buffered_bytes = 0;
        let changes = std::mem::take(&mut self.buffer);
        self.write(changes).await
    }

    /// Writes changes in the local transaction.
    async fn write(&mut self, changes: Vec<Change>) -> Result<(), Halt> {
        let (Some(first), Some(last)) = (changes.first(), changes.last()) else { return Ok(()) };
        let positions = first.position..=last.position;
        let only = (changes.len() == 1).then(|| first.clone());

        if self.written.is_none() {
            self.writer.session.execute(Statement::plain("BEGIN", self.claim.subscription.owner)).await?;
        }
        self.written = Some(*self.written.as_ref().unwrap_or(&positions).start()..=*positions.end());

        let written = tokio::select! {
            biased;
            written = self.writer.write(changes) => written,
            error = self.stream.keep_alive() => return Err(error.into()),
        };
        written.map_err(|error| match only {
            // Some recur, such as a lack of memory, and SKIP then needs the LSN.
            _ if is_transient(&error) => {
                let lsn = format_lsn(positions.start().commit_lsn);
                error.context(format!("changes starting in the publisher's transaction finished at {lsn}")).into()
            }
            Some(change) => blame(error, positions, Some(&change)),
            None => Halt::Suspect(positions),
        })
    }

    /// Commits the whole transactions in the buffer, with the last boundary.
    async fn commit(&mut self) -> Result<(), Halt> {
        let rest = self.buffer.split_off(std::mem::take(&mut self.whole_changes));
        self.buffered_bytes = rest.iter().map(Change::bytes).sum();
        let whole = std::mem::replace(&mut self.buffer, rest);

        if mutation::is(Mutant::ConfirmBeforeCommit) {
            self.stream.confirm(self.received.lsn).await?;
        }
        self.write(whole).await?;

        let written = self.written.take();
        self.store().await.map_err(|error| match written {
            Some(changes) if !is_transient(&error) && changes.start().commit_lsn == changes.end().commit_lsn => {
                blame(error, changes, None)
            }
            Some(changes) if !is_transient(&error) => Halt::Suspect(changes),
            _ => error.into(),
        })?;
        self.applied = self.received;
        self.committed = Instant::now();
        self.stream.confirm(self.applied.lsn).await?;

        let subscription = &self.claim.subscription;
        match self.writer.session.catalog().get::<SubscriptionDescriptor>(subscription.id) {
            Some(current) if *current == *subscription => Ok(()),
            _ => Err(Halt::Redefined),
        }
    }

    /// Adds the progress to the local transaction, and commits it.
    async fn store(&mut self) -> Result<(), SqlError> {
        let Boundary { lsn, micros } = self.received;
        let mut ready = BTreeMap::new();
        for (table, state) in &mut self.writer.tables {
            if state.phase == TablePhase::Copied && state.copy_lsn <= Some(lsn) {
                state.phase = TablePhase::Ready;
                ready.insert(*table, state.clone());
            }
        }

        let (applied_lsn, received_lsn, pid) = (self.applied.lsn, self.received_lsn, self.writer.session.pid());
        let sent_micros = self.stream.sent_time_us().saturating_add(PUBLISHER_EPOCH_MICROS);
        let (now_micros, has_recovered) = (self.claim.now_micros()?, self.started.elapsed() >= RECOVERY_TIME);
        let deletes_missing = std::mem::take(&mut self.writer.deletes_missing);
        let advance = |progress: &mut Progress| {
            assert!(progress.applied_lsn == applied_lsn, "applied_once: another worker has applied changes");
            (progress.applied_lsn, progress.applied_micros, progress.received_lsn) = (lsn, micros, received_lsn);
            (progress.sent_micros, progress.received_micros) = (Some(sent_micros), Some(now_micros));
            progress.pid = Some(pid);
            progress.deletes_missing += deletes_missing;
            progress.failure.take_if(|failure| match failure.lsn {
                Some(failed_lsn) => lsn > failed_lsn,
                None => has_recovered || !failure.needs_operator,
            });
        };

        let transaction = self.writer.session.transaction().await?;
        self.claim.record_in(&transaction, &Record { phase: "streaming", tables: &ready, progress: &advance }).await?;
        self.writer.session.commit(lsn).await
    }
}

/// Names the source transaction, and if possible the change, that an error is due to.
fn blame(error: SqlError, changes: RangeInclusive<Position>, change: Option<&Change>) -> Halt {
    let what = change.map_or("commit".to_owned(), Change::describe);
    let context =
        format!("{what}, in the publisher's transaction finished at {}", format_lsn(changes.start().commit_lsn));
    let command =
        change.and_then(|change| if let Action::Row(_, row) = &change.action { Some(row.command) } else { None });
    Halt::Failed(Box::new(Trouble { changes: Some(changes), command, ..error.context(context).into() }))
}
