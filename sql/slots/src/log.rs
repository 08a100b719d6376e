//! Appends committed records to the log.
//!
//! A step reads the state, exports the heads since its resolved timestamp, and then appends them under the state's lock,
//! except those that another step has logged meanwhile. So any node may take a step at any time.

use std::time::Duration;

use kv_types::protection::ProtectionRecord;
use kv_types::zone::{GC_TTL_SECONDS, SpanConfig, SpanConfigs};
use sql_changes::Head;
use sql_error::SqlError;
use sql_jobs::{JobId, transact};
use txn::{Database, LockStrength, Span, Timestamp, Transaction};

use crate::heads::{Areas, Unread};
use crate::page::State;
use crate::{keys, slot};

/// How old the stored resolved timestamp may get while nothing is logged.
const IDLE_WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// How far the protection of heads trails the resolved timestamp.
const PROTECTION_LAG: Duration = Duration::from_secs(60);

/// How long old versions of lanes, chunks and the log are kept. Nobody reads them in the past but the sequencer.
const HISTORY: Duration = Duration::from_secs(300);

/// A node's access to the log.
pub struct Log {
    pub database: Database,
    pub areas: Areas,
    /// Lets concurrent callers on this node share a step.
    turn: tokio::sync::Mutex<()>,
}

impl Log {
    pub fn new(database: Database) -> Log {
        Log { database, areas: Areas::default(), turn: tokio::sync::Mutex::default() }
    }

    /// The stored state.
    pub async fn state(&self) -> Result<State, SqlError> {
        transact(&self.database, |reader| async move { Log::read(&reader, LockStrength::None).await }).await
    }

    pub async fn read(transaction: &Transaction, lock: LockStrength) -> Result<State, SqlError> {
        Ok(keys::get(transaction, keys::state(), lock).await?.unwrap_or(State::UNUSED))
    }

    /// Starts a closed log at the present, with the job that will extend it. REQUIRES: the lock on the state.
    pub async fn open(&self, transaction: &Transaction, closed: State, job: JobId) -> Result<State, SqlError> {
        let config = |Span { start, end }| {
            let options = [(GC_TTL_SECONDS.to_owned(), HISTORY.as_secs().to_string())].into();
            SpanConfig { start, end, options }
        };
        let zones = SpanConfigs { spans: vec![config(keys::span()), config(keys::records_span())] };
        transaction.put(kv_types::keys::zones(keys::ZONE_OWNER), zones.to_value()).await?;

        let resolved = closed.resolved.max(self.database.now()?);
        store(transaction, State { resolved, sequencer: Some(job.0), ..closed }).await
    }

    /// Ends the steps, and the protection of heads. LSNs continue when the log opens again. REQUIRES: the lock on the state.
    pub async fn close(transaction: &Transaction, open: State) -> Result<(), SqlError> {
        transaction.delete(kv_types::keys::change_log_protection()).await?;
        keys::put(transaction, keys::state(), &State { protected: Timestamp::MIN, sequencer: None, ..open }).await
    }

    /// Logs all records up to a timestamp. Returns a state that is complete at least that far.
    pub async fn advance(&self, target: Timestamp) -> Result<State, SqlError> {
        let _turn = self.turn.lock().await;
        let mut state = self.state().await?;

        let mut until = target;
        while state.resolved < target {
            if state.sequencer.is_none() {
                return Ok(State { resolved: target, ..state });
            }

            state = match self.areas.heads(&self.database, state.resolved, until).await {
                Ok(heads)
                    if heads.is_empty() && until == target && until < state.resolved.plus(IDLE_WRITE_INTERVAL) =>
                {
                    State { resolved: until, ..state }
                }
                Ok(heads) => self.append(heads, until).await?,
                Err(Unread::TooMany) => {
                    until = Timestamp::new(state.resolved.wall_ns.midpoint(until.wall_ns), 0);
                    continue;
                }
                Err(Unread::Collected) => self.skip_gap(state.resolved).await?,
                Err(Unread::Failed(error)) => return Err(error),
            };
            until = target;
        }
        Ok(state)
    }

    async fn append(&self, heads: Vec<(Timestamp, Head)>, until: Timestamp) -> Result<State, SqlError> {
        let heads = &heads;
        // The commit lies above `until`, so commit wait keeps readers from seeing a record before its time.
        transact(&self.database, |transaction| async move {
            let mut state = Log::read(&transaction, LockStrength::Exclusive).await?;
            if state.sequencer.is_none() {
                return Ok(state);
            }

            for page in state.append(heads.clone(), until) {
                keys::put(&transaction, keys::page(page.end()), &page).await?;
            }
            store(&transaction, state).await
        })
        .await
    }

    /// Gives up the heads after `resolved`, which protection should have kept. No slot can go on.
    async fn skip_gap(&self, resolved: Timestamp) -> Result<State, SqlError> {
        transact(&self.database, |transaction| async move {
            let state = Log::read(&transaction, LockStrength::Exclusive).await?;
            if state.resolved != resolved || state.sequencer.is_none() {
                return Ok(state);
            }

            tracing::error!(%resolved, "change records were garbage-collected before they were logged; all slots are lost");
            for slot in slot::all(&transaction).await? {
                slot::Stored { is_lost: true, ..slot }.put(&transaction).await?;
            }
            store(&transaction, State { resolved: transaction.read_timestamp(), ..state }).await
        })
        .await
    }
}

/// Writes the state, and now and then releases the heads that it has passed.
async fn store(transaction: &Transaction, mut state: State) -> Result<State, SqlError> {
    if state.protected.plus(PROTECTION_LAG) < state.resolved || state.protected == Timestamp::MIN {
        state.protected = state.resolved;
        let spans = vec![keys::records_span()];
        let protection = ProtectionRecord { spans, read_timestamp: state.protected, expiration: Timestamp::MAX };
        transaction.put(kv_types::keys::change_log_protection(), protection.to_value()).await?;
    }
    keys::put(transaction, keys::state(), &state).await?;
    Ok(state)
}
