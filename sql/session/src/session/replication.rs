//! Executes replication commands. Only a session that was opened for replication gets them.

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::Pin;
use sql_changes::Lsn;
use sql_context::{CancelToken, Column, Deadline};
use sql_decoding::PluginOption;
use sql_error::{SqlError, code};
use sql_execute::RowStream;
use sql_types::{Datum, PgType};
use txn::{Timestamp, TxnOptions};

use super::slots::release_slot;
use super::{Outcome, RowsTag, Session, done};
use crate::walsender::{Action, ChangeStream, ReplicationCommand, SnapshotAction};

/// How long `IDENTIFY_SYSTEM` waits for the sequencer, which a prepared transaction can block.
const SEQUENCER_WAIT: Duration = Duration::from_secs(2);

/// The result of a replication command.
pub enum ReplicationReply {
    /// A row or a command tag.
    Outcome(Outcome),
    /// `START_REPLICATION`.
    Stream(Box<ChangeStream>),
}

impl Session {
    /// Whether the session accepts replication commands.
    pub fn is_wal_sender(&self) -> bool {
        self.activity.state.lock().wal_sender.is_some()
    }

    /// Whether it keeps the snapshot of a new slot readable for other sessions.
    pub fn has_exported_snapshot(&self) -> bool {
        self.slot_snapshot.is_some()
    }

    /// Ends that, as the client's next command does.
    pub fn release_exported_snapshot(&mut self) {
        self.slot_snapshot = None;
    }

    /// Executes a replication command. As in PostgreSQL, `statement_timeout` does not apply.
    ///
    /// # Errors
    /// The command's; 25P02, 57014.
    pub async fn run_replication_command(
        &mut self,
        command: ReplicationCommand,
        cancel: &CancelToken,
    ) -> Result<ReplicationReply, SqlError> {
        let ReplicationCommand { text, action } = command;
        self.activity.runs(&text, &text, self.now_micros(), false);
        if self.settings.show("log_replication_commands")? == "on" {
            tracing::info!(pid = self.activity.backend_pid, command = &*text, "received a replication command");
        }
        if self.open.failed {
            return Err(SqlError::in_failed_transaction());
        }
        Deadline::after(None).hold(cancel, Box::pin(execute(self, action))).await
    }
}

async fn execute(session: &mut Session, action: Action) -> Result<ReplicationReply, SqlError> {
    let outcome = match action {
        Action::IdentifySystem => identify_system(session).await,
        Action::CreateSlot { name, is_temporary, plugin, snapshot } => {
            create_slot(session, name, is_temporary, plugin, snapshot).await
        }
        Action::DropSlot { name, waits } => session.drop_slot(&name, waits).await.and(done("DROP_REPLICATION_SLOT")),
        Action::AlterSlot { name } => {
            // The parser has accepted only what holds for every slot.
            release_slot(session.claim_slot(&name).await?).await;
            done("ALTER_REPLICATION_SLOT")
        }
        Action::ReadSlot { name } => read_slot(session, &name).await,
        Action::Start { name, start, options } => return start_stream(session, &name, start, &options).await,
    };
    outcome.map(ReplicationReply::Outcome)
}

async fn identify_system(session: &mut Session) -> Result<Outcome, SqlError> {
    let slots = &session.shared.slots;
    let position = match tokio::time::timeout(SEQUENCER_WAIT, slots.current_lsn()).await {
        Ok(position) => position?,
        Err(_) => slots.sequenced_lsn().await?,
    };

    Ok(one_row(
        "IDENTIFY_SYSTEM",
        [
            ("systemid", PgType::Text, Datum::Text(session.activity.node().system_identifier().to_string())),
            ("timeline", PgType::Int4, Datum::Int4(1)),
            ("xlogpos", PgType::Text, Datum::Text(position.to_string())),
            ("dbname", PgType::Text, Datum::Text(session.settings.base().database.clone())),
        ],
    ))
}

async fn create_slot(
    session: &mut Session,
    name: String,
    is_temporary: bool,
    plugin: String,
    action: SnapshotAction,
) -> Result<Outcome, SqlError> {
    check_transaction(session, action)?;
    let scope = sql_decoding::scope_of(&plugin)?;
    let (claim, snapshot) = session.create_slot(&name, &plugin, scope, is_temporary).await?;
    let start = claim.slot().confirmed;

    let shared = share_snapshot(session, snapshot, action).await;
    release_slot(claim).await;
    Ok(one_row(
        "CREATE_REPLICATION_SLOT",
        [
            ("slot_name", PgType::Text, Datum::Text(name)),
            ("consistent_point", PgType::Text, Datum::Text(start.to_string())),
            ("snapshot_name", PgType::Text, shared?.map_or(Datum::Null, Datum::Text)),
            ("output_plugin", PgType::Text, Datum::Text(plugin)),
        ],
    ))
}

fn check_transaction(session: &Session, action: SnapshotAction) -> Result<(), SqlError> {
    let open = &session.open;
    let (code, rule) = match action {
        SnapshotAction::Export if open.explicit => {
            (code::ACTIVE_SQL_TRANSACTION, "(SNAPSHOT 'export') must not be called inside a transaction")
        }
        SnapshotAction::Use if !open.explicit => {
            (code::NO_ACTIVE_SQL_TRANSACTION, "(SNAPSHOT 'use') must be called inside a transaction")
        }
        SnapshotAction::Use if !open.savepoints.is_empty() => {
            (code::ACTIVE_SQL_TRANSACTION, "(SNAPSHOT 'use') must not be called in a subtransaction")
        }
        SnapshotAction::Use if open.statements > 0 || open.as_of.is_some() => {
            (code::ACTIVE_SQL_TRANSACTION, "(SNAPSHOT 'use') must be called before any query")
        }
        _ => return Ok(()),
    };
    Err(SqlError::new(code, format!("CREATE_REPLICATION_SLOT ... {rule}")))
}

/// Keeps a slot's snapshot from garbage collection, and returns its name if it is exported.
async fn share_snapshot(
    session: &mut Session,
    snapshot: Timestamp,
    action: SnapshotAction,
) -> Result<Option<String>, SqlError> {
    let name = format!("{}.{:010}", snapshot.wall_ns, snapshot.logical);
    match action {
        SnapshotAction::Nothing => Ok(None),
        SnapshotAction::Use => {
            for statement in sql_parser::parse(&format!("SET TRANSACTION SNAPSHOT '{name}'"))? {
                session.adopt_as_of(&statement, None).await?;
            }
            session.handle().await.map(|_| None)
        }
        SnapshotAction::Export => {
            let pin = Pin::new(&session.shared.manager, &session.activity);
            pin.reads_from(snapshot);
            session.slot_snapshot = Some(Box::new(pin));

            // This waits until the snapshot is in the past on the clock of any node that may import it.
            let reader =
                session.shared.database.begin(TxnOptions { as_of: Some(snapshot), ..TxnOptions::default() })?;
            reader.export_snapshot().await?;
            Ok(Some(name))
        }
    }
}

async fn read_slot(session: &mut Session, name: &str) -> Result<Outcome, SqlError> {
    if session.shared.slots.list().await?.slots.iter().any(|slot| slot.name == name) {
        let message = "cannot use READ_REPLICATION_SLOT with a logical replication slot";
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }

    let columns = [("slot_type", PgType::Text), ("restart_lsn", PgType::Text), ("restart_tli", PgType::Int8)];
    Ok(one_row("READ_REPLICATION_SLOT", columns.map(|(name, ty)| (name, ty, Datum::Null))))
}

async fn start_stream(
    session: &mut Session,
    name: &str,
    start: Lsn,
    options: &[PluginOption],
) -> Result<ReplicationReply, SqlError> {
    // An open transaction would keep its locks and its snapshot for as long as the stream runs.
    if session.open.explicit {
        let message = "START_REPLICATION cannot run inside a transaction block";
        return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message));
    }

    // Such a position is from another server, and would skip changes silently. Some consumers add one to their last.
    let end = session.shared.slots.sequenced_lsn().await?;
    if start.0 > end.0 + 1 {
        let message = format!("requested starting point {start} is ahead of the end of the change log {end}");
        let hint = "If the consumer has stored a position of another server, reset it.";
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message).hint(hint));
    }

    let claim = session.claim_slot(name).await?;
    let stream = ChangeStream::start(&session.shared, session.settings.base(), &session.memory, &claim, start, options);
    if stream.is_err() {
        release_slot(claim).await;
    }
    Ok(ReplicationReply::Stream(Box::new(stream?)))
}

fn one_row<const N: usize>(tag: &'static str, fields: [(&str, PgType, Datum); N]) -> Outcome {
    let columns: Arc<[Column]> = fields.iter().map(|(name, ty, _)| Column::computed(*name, *ty)).collect();
    let row = fields.into_iter().map(|(.., value)| value).collect();
    Outcome::Rows { columns, rows: RowStream::few(vec![row]), tag: RowsTag::Fixed(tag) }
}
