//! SHOW SESSIONS, SHOW TRANSACTIONS, SHOW LOCKS, CANCEL QUERY and CANCEL SESSION: over all nodes, and without a transaction, so that they
//! are answered while no range is.

use std::sync::Arc;

use sql_catalog::locks::{LockReport, by_key, waiting_pids};
use sql_catalog::peer_message::{SessionReport, Signal};
use sql_context::{Column, Row};
use sql_error::{SqlError, code};
use sql_execute::RowStream;
use sql_functions::FunctionContext;
use sql_parser::SessionsStatement;
use sql_types::PgType::{Int4, Int8, Text};
use sql_types::{Datum, Interval, PgType};
use txn::LockStrength;

use super::super::{Outcome, RowsTag, Session};

const SESSION_COLUMNS: &[(&str, PgType)] = &[
    ("node_id", Int8),
    ("pid", Int4),
    ("user_name", Text),
    ("database", Text),
    ("application_name", Text),
    ("statement_age", PgType::Interval),
    ("state", Text),
    ("statement", Text),
];
const TRANSACTION_COLUMNS: &[(&str, PgType)] = &[
    ("node_id", Int8),
    ("pid", Int4),
    ("user_name", Text),
    ("transaction_id", Text),
    ("age", PgType::Interval),
    ("state", Text),
    ("statement", Text),
];
const LOCK_COLUMNS: &[(&str, PgType)] = &[
    ("table_name", Text),
    ("key", Text),
    ("mode", Text),
    ("granted", PgType::Bool),
    ("pid", Int4),
    ("transaction_id", Text),
    ("age", PgType::Interval),
    ("waiters", PgType::Int4Array),
];

/// What the rows of such a statement consist of; `None` when it has none.
pub(super) fn columns(statement: SessionsStatement) -> Option<Arc<[Column]>> {
    let columns = match statement {
        SessionsStatement::ShowSessions => SESSION_COLUMNS,
        SessionsStatement::ShowTransactions => TRANSACTION_COLUMNS,
        SessionsStatement::ShowLocks => LOCK_COLUMNS,
        SessionsStatement::ShowHotKeys => super::bottlenecks::HOT_KEY_COLUMNS,
        SessionsStatement::ShowConflicts => super::bottlenecks::CONFLICT_COLUMNS,
        SessionsStatement::ShowTraces => super::show_traces::TRACE_COLUMNS,
        SessionsStatement::ShowTrace(_) => super::show_traces::SPAN_COLUMNS,
        SessionsStatement::CancelQuery(_) | SessionsStatement::CancelSession(_) => return None,
    };
    Some(columns.iter().map(|(name, ty)| Column::computed(*name, *ty)).collect())
}

impl Session {
    pub(super) async fn run_sessions_statement(&mut self, statement: SessionsStatement) -> Result<Outcome, SqlError> {
        let peers = &self.shared.resources.peers;
        let rows = match statement {
            SessionsStatement::CancelQuery(pid) => return self.signal(pid, Signal::Cancel, "CANCEL QUERY").await,
            SessionsStatement::CancelSession(pid) => {
                return self.signal(pid, Signal::Terminate, "CANCEL SESSION").await;
            }
            SessionsStatement::ShowSessions => {
                peers.sessions(&self.activity).await.into_iter().map(|session| self.session_row(session)).collect()
            }
            SessionsStatement::ShowLocks => by_key(&peers.locks(Some(&self.activity), false).await)
                .flat_map(|of_key| self.lock_rows(of_key))
                .collect(),
            SessionsStatement::ShowHotKeys => super::bottlenecks::hot_keys(self).await,
            SessionsStatement::ShowConflicts => super::bottlenecks::conflicts(self).await,
            SessionsStatement::ShowTraces => super::show_traces::list(self).await,
            SessionsStatement::ShowTrace(id) => super::show_traces::spans(self, id).await?,
            SessionsStatement::ShowTransactions => {
                let open = peers.sessions(&self.activity).await.into_iter().filter(|session| session.is_in_transaction);
                open.map(|session| self.transaction_row(session)).collect()
            }
        };
        let columns = columns(statement).unwrap_or_else(|| Arc::from([]));
        Ok(Outcome::Rows { columns, rows: RowStream::few(rows), tag: RowsTag::Fixed("SHOW") })
    }

    async fn signal(&mut self, pid: u64, signal: Signal, tag: &str) -> Result<Outcome, SqlError> {
        let peers = &self.shared.resources.peers;
        if let Ok(pid) = u32::try_from(pid) {
            peers
                .check_signal(FunctionContext { catalog: &self.catalog(), session: &self.view() }, pid, signal)
                .await?;
        }
        match u32::try_from(pid) {
            Ok(pid) if peers.signal(pid, signal).await? => match pid == self.activity.backend_pid {
                true => Err(SqlError::cancelled()),
                false => super::done(tag),
            },
            _ => Err(SqlError::new(code::UNDEFINED_OBJECT, format!("there is no session with process ID {pid}"))
                .hint("SHOW SESSIONS lists them.")),
        }
    }

    fn session_row(&self, session: SessionReport) -> Row {
        let catalog = self.shared.manager.current();
        vec![
            Datum::Int8(session.node_id as i64),
            Datum::Int4(session.backend_pid as i32),
            Datum::Text(session.user),
            catalog.database_by_id(session.database_id).map_or(Datum::Null, |known| Datum::Text(known.name.clone())),
            Datum::Text(session.application_name),
            self.age(session.statement_micros),
            Datum::Text(session.state),
            self.statement_of(session.user_id, session.statement),
        ]
    }

    fn statement_of(&self, user_id: u32, statement: String) -> Datum {
        if self.roles().sees_sessions_of(user_id) { Datum::Text(statement) } else { "<insufficient privilege>".into() }
    }

    fn transaction_row(&self, session: SessionReport) -> Row {
        let transaction = session.transaction().map_or(Datum::Null, |id| Datum::Text(id.to_string()));
        vec![
            Datum::Int8(session.node_id as i64),
            Datum::Int4(session.backend_pid as i32),
            Datum::Text(session.user),
            transaction,
            self.age(session.transaction_micros),
            Datum::Text(session.state),
            self.statement_of(session.user_id, session.statement),
        ]
    }

    /// A row for each who holds a key or waits for it. Only holders list their waiters: else a queue would be shown again in each row.
    /// Tables that statements merely use are left out.
    fn lock_rows(&self, of_key: &[LockReport]) -> Vec<Row> {
        let catalog = self.shared.manager.current();
        let (key, table) = match of_key[0].table {
            Some(_) if of_key.iter().all(|lock| lock.mode().is_weak()) => return Vec::new(),
            Some((id, _)) => ("the whole table".to_owned(), catalog.relation_name(id).map(str::to_owned)),
            None => self.key_words(&of_key[0].key),
        };
        let row = |(place, lock): (usize, &LockReport)| {
            let waiters = lock.is_granted.then(|| waiting_pids(of_key, place)).into_iter().flatten();
            let mode = match lock.strength() {
                LockStrength::None => "read",
                LockStrength::KeyShare => "key share",
                LockStrength::Share => "share",
                LockStrength::NoKeyUpdate => "no key update",
                LockStrength::Exclusive => "exclusive",
            };
            vec![
                table.clone().map_or(Datum::Null, Datum::Text),
                Datum::Text(key.clone()),
                lock.table.map_or(mode.into(), |(_, mode)| Datum::Text(mode.name())),
                Datum::Bool(lock.is_granted),
                lock.backend_pid.map_or(Datum::Null, |pid| Datum::Int4(pid as i32)),
                Datum::Text(lock.transaction_id()),
                Datum::Interval(Interval { months: 0, days: 0, micros: lock.age_micros }),
                Datum::array(Int4, waiters.map(|pid| Datum::Int4(pid as i32)).collect()),
            ]
        };
        of_key.iter().enumerate().map(row).collect()
    }

    /// How long ago that was. Another node's clock may be ahead of this one's.
    fn age(&self, since_micros: Option<i64>) -> Datum {
        let micros = since_micros.zip(self.now_micros()).map(|(since, now)| now.saturating_sub(since).max(0));
        micros.map_or(Datum::Null, |micros| Datum::Interval(Interval { months: 0, days: 0, micros }))
    }
}
