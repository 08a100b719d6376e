//! What each kind of statement may do, who may run it, and where it is logged.
//!
//! Sessions and routines decide by these properties, never by a statement's text. A new kind of statement states its own
//! in [`Statement::properties`], whose match is exhaustive. What a query or DML writes depends on the catalog, so its
//! plan knows that.

use sqlparser::ast::{self, ObjectName};

use crate::dml::Preparable;
use crate::{
    ChannelStatement, ConnectionAction, CopySource, CopyStatement, CursorStatement, Explain, Explained, Maintained,
    ScheduleStatement, SessionsStatement, Set, Statement, StatementKind, TableStatement, TwoPhaseAction, ZoneTarget,
};

/// The properties of a statement that follow from its syntax tree.
#[derive(Clone, Copy, Debug)]
pub struct Properties<'a> {
    /// It changes stored data or takes a strong table lock, so a read-only transaction refuses it.
    pub writes: bool,
    /// It writes, but leaves all data as it was. Only a transaction that reads the past refuses it.
    pub preserves_data: bool,
    /// It may change rows that an open cursor of its transaction has yet to read.
    pub may_change_rows: bool,
    /// It looks up names while it runs, rather than when it is planned.
    pub resolves_names_late: bool,
    /// It needs only the node's own state, so it takes no snapshot and works without a quorum.
    pub is_about_session: bool,
    /// It can run again in a new transaction.
    pub is_repeatable: bool,
    /// It contains a query or DML whose plan may depend on the values of parameters.
    pub has_plan: bool,
    /// It is CALL or DO, whose routine may end the transaction.
    pub runs_procedure: bool,
    /// Its part in the control of transactions.
    pub control: Option<Control>,
    /// Only a client can run it, not a routine. That also holds for the control of transactions.
    pub is_top_level_only: bool,
    /// It changes the session's prepared statements, channels or cursors, which a security-restricted operation must not.
    pub changes_session: bool,
    /// The right that it needs before it starts. Privileges on the objects that it uses are checked where they are used.
    pub right: Option<Right<'a>>,
    /// The lowest `log_statement` that logs it. A plan that changes a table lowers this to [`LogLevel::Mod`].
    pub log_level: LogLevel,
    /// It belongs in the audit log.
    pub is_audited: bool,
    /// `pg_stat_statements` counts it.
    pub is_counted: bool,
    /// Statistics show its constants, without which it would be unrecognizable.
    pub keeps_constants: bool,
    /// It may be traced. A statement that reads or configures traces would replace the session's latest one.
    pub is_traced: bool,
}

/// A statement's part in the control of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    /// BEGIN or START TRANSACTION.
    Begin,
    /// SET TRANSACTION or SET SESSION CHARACTERISTICS.
    SetModes,
    /// SAVEPOINT or RELEASE.
    Savepoint,
    /// COMMIT, ROLLBACK \[TO\] or PREPARE TRANSACTION. These also run in a failed transaction.
    End,
    /// COMMIT PREPARED or ROLLBACK PREPARED.
    EndPrepared,
}

/// A right that a statement needs.
#[derive(Clone, Copy, Debug)]
pub enum Right<'a> {
    /// Ownership of a table, or of the table of an index. The keys of its ranges show what is in its rows.
    Ownership(&'a ObjectName),
    /// The privileges of `pg_read_all_stats`.
    Monitor,
    /// The privileges of `pg_checkpoint`.
    Checkpoint,
    /// ALTER SYSTEM on a cluster setting.
    AlterSystem(&'a str),
    /// USAGE on a language.
    Language(&'static str),
    /// Being a superuser, with the action in the words of an error.
    Superuser(&'static str),
}

/// A value of `log_statement`. Each also logs the statements of those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// DDL and other changes of the configuration.
    Ddl,
    /// Changes of rows.
    Mod,
    /// Everything.
    All,
}

const PLAIN: Properties<'static> = Properties {
    writes: false,
    preserves_data: false,
    may_change_rows: false,
    resolves_names_late: false,
    is_about_session: false,
    is_repeatable: true,
    has_plan: false,
    runs_procedure: false,
    control: None,
    is_top_level_only: false,
    changes_session: false,
    right: None,
    log_level: LogLevel::All,
    is_audited: false,
    is_counted: true,
    keeps_constants: false,
    is_traced: true,
};
const QUERY: Properties<'static> = Properties { has_plan: true, ..PLAIN };
const LOOKUP: Properties<'static> = Properties { resolves_names_late: true, ..PLAIN };
const SESSION: Properties<'static> = Properties { is_about_session: true, ..PLAIN };
const SETTING: Properties<'static> = Properties { is_traced: false, ..SESSION };
const CLUSTER_REPORT: Properties<'static> = Properties { right: Some(Right::Monitor), ..PLAIN };
const NODE_REPORT: Properties<'static> = Properties { is_about_session: true, ..CLUSTER_REPORT };
const WRITE: Properties<'static> = Properties { writes: true, ..LOOKUP };
const ADMINISTRATION: Properties<'static> = Properties { log_level: LogLevel::Ddl, is_audited: true, ..WRITE };
const DDL: Properties<'static> = Properties { keeps_constants: true, ..ADMINISTRATION };

impl Statement {
    /// Its properties.
    #[inline]
    pub fn properties(&self) -> Properties<'_> {
        use StatementKind as Kind;
        match &**self.kind {
            Kind::Empty | Kind::Jobs(_) | Kind::Channel(ChannelStatement::Notify(..)) => PLAIN,
            Kind::Sql(statement) => of_sql(statement),
            Kind::Dml(_) | Kind::Stored { .. } => QUERY,
            Kind::Copy(copy) => of_copy(copy),
            Kind::Explain(explain) => of_explain(explain),
            Kind::Cursor(cursor) => of_cursor(cursor),
            Kind::Login => Properties { is_counted: false, is_traced: false, ..PLAIN },
            Kind::Do { .. } => {
                let right = Some(Right::Language("plpgsql"));
                Properties { runs_procedure: true, keeps_constants: true, right, ..LOOKUP }
            }

            Kind::Begin { .. } => controlling(Control::Begin),
            Kind::TwoPhase { action: TwoPhaseAction::Prepare, .. } => controlling(Control::End),
            Kind::TwoPhase { .. } => controlling(Control::EndPrepared),
            Kind::SetTransactionTime { .. } => Properties { control: Some(Control::SetModes), ..SESSION },
            Kind::Set { set: Set::Transaction(_) | Set::SessionCharacteristics(_), .. } => {
                Properties { control: Some(Control::SetModes), ..SETTING }
            }
            // Deferred triggers may fire.
            Kind::SetConstraints { are_deferred, .. } => Properties { may_change_rows: !are_deferred, ..PLAIN },

            Kind::Set { .. } => SETTING,
            Kind::Prepare { .. } => Properties { changes_session: true, is_counted: false, ..PLAIN },
            Kind::Deallocate { .. } => Properties { changes_session: true, is_counted: false, ..SESSION },
            Kind::Execute(execute) if execute.into.is_none() => Properties { may_change_rows: true, ..PLAIN },
            // It runs a CREATE TABLE AS, which is audited.
            Kind::Execute(_) => Properties { may_change_rows: true, is_audited: false, ..ADMINISTRATION },
            Kind::Channel(_) => Properties { changes_session: true, ..PLAIN },
            Kind::Maintenance { tag: "CHECKPOINT", .. } => Properties { right: Some(Right::Checkpoint), ..SESSION },
            // It starts a transaction only where it records the clustered index, and may do so in a read-only one.
            Kind::Maintenance { objects, .. } if matches!(objects[..], [Maintained::Index(..)]) => {
                Properties { is_about_session: true, ..LOOKUP }
            }
            Kind::ShowSetting { .. } | Kind::Analyze { .. } | Kind::Maintenance { .. } => SESSION,

            Kind::Table(table) => {
                let preserves_data = matches!(**table, TableStatement::Reindex { .. });
                Properties { may_change_rows: true, preserves_data, ..DDL }
            }
            Kind::Object(_) | Kind::Type(_) | Kind::CreateSchema { .. } => DDL,

            Kind::Batch(_) => Properties { log_level: LogLevel::Mod, ..WRITE },
            Kind::Backup(backup) if !backup.creates_job() => PLAIN,
            Kind::Schedule(ScheduleStatement::Show(_)) | Kind::Changefeed(crate::ChangefeedStatement::Show) => PLAIN,
            Kind::Connection(connection) if matches!(connection.action, ConnectionAction::Show) => PLAIN,
            Kind::ConfigureZone { target: ZoneTarget::DefaultRange | ZoneTarget::SystemRange, .. } => {
                Properties { right: Some(Right::Superuser("configure the cluster")), ..ADMINISTRATION }
            }
            Kind::Backup(_) | Kind::Schedule(_) | Kind::Connection(_) | Kind::Changefeed(_) => ADMINISTRATION,
            Kind::ConfigureZone { .. } | Kind::PartitionBy { .. } => ADMINISTRATION,
            Kind::SetClusterSetting { name, .. } => {
                Properties { right: Some(Right::AlterSystem(name)), is_traced: false, ..ADMINISTRATION }
            }
            Kind::SplitAt { relation, .. } => Properties { is_audited: true, ..owning(relation, LOOKUP) },

            Kind::CheckTable { table } => owning(table, PLAIN),
            Kind::ShowRanges { table: Some(table), .. } | Kind::CheckReplicas { table: Some(table) } => {
                owning(table, LOOKUP)
            }
            Kind::ShowObjects { .. } | Kind::ShowPartitions { .. } | Kind::ShowZones { .. } => LOOKUP,
            Kind::ShowRegions(_) => LOOKUP,
            Kind::ShowRanges { .. } | Kind::CheckReplicas { .. } => CLUSTER_REPORT,
            Kind::ShowZoneViolations | Kind::ShowCriticalLocalities => CLUSTER_REPORT,
            Kind::ShowCluster | Kind::ShowClusterSettings { .. } | Kind::ShowNodes | Kind::ShowClock => NODE_REPORT,
            Kind::ShowUnavailableRanges | Kind::ExplainRange { .. } | Kind::ShowTimeZoneRules => NODE_REPORT,
            Kind::ShowDiagnostics => Properties { right: Some(Right::Superuser("read the logs of nodes")), ..SESSION },
            Kind::Sessions(statement) => of_sessions(*statement),
        }
    }

    /// Whether it may be executed in a failed transaction: COMMIT, ROLLBACK and their kin.
    pub fn ends_transaction(&self) -> bool {
        self.properties().control == Some(Control::End)
    }

    /// Whether it is SET TRANSACTION.
    pub fn sets_transaction(&self) -> bool {
        self.properties().control == Some(Control::SetModes)
    }

    /// Whether it is BEGIN or one of its kin.
    pub fn begins_transaction(&self) -> bool {
        self.properties().control == Some(Control::Begin)
    }
}

fn controlling(control: Control) -> Properties<'static> {
    Properties { control: Some(control), ..PLAIN }
}

fn owning<'a>(table: &'a ObjectName, rest: Properties<'a>) -> Properties<'a> {
    Properties { right: Some(Right::Ownership(table)), ..rest }
}

fn of_sql(statement: &ast::Statement) -> Properties<'static> {
    use ast::LockTableMode::{AccessShare, RowExclusive, RowShare};
    use ast::Statement as Sql;
    match statement {
        Sql::Query(_) => QUERY,
        Sql::Call(_) => Properties { runs_procedure: true, ..PLAIN },
        Sql::Commit { .. } | Sql::Rollback { .. } => controlling(Control::End),
        Sql::Savepoint { .. } | Sql::ReleaseSavepoint { .. } => controlling(Control::Savepoint),
        Sql::Reset(_) => SETTING,
        Sql::Discard { .. } => {
            Properties { may_change_rows: true, changes_session: true, is_top_level_only: true, ..SESSION }
        }
        Sql::Lock(ast::Lock { lock_mode: Some(AccessShare | RowShare | RowExclusive), .. }) => {
            Properties { may_change_rows: true, ..PLAIN }
        }
        Sql::Lock(_) => Properties { may_change_rows: true, ..WRITE },
        Sql::Truncate(_) => Properties { may_change_rows: true, log_level: LogLevel::Mod, ..ADMINISTRATION },
        // The grammar builds no other tree of sqlparser's.
        _ => Properties { may_change_rows: true, ..DDL },
    }
}

fn of_copy(copy: &CopyStatement) -> Properties<'static> {
    Properties {
        may_change_rows: !copy.is_output || matches!(copy.source, CopySource::Query(Preparable::Dml(_))),
        // Its data is gone after the first attempt.
        is_repeatable: false,
        is_top_level_only: true,
        ..if copy.is_output { PLAIN } else { WRITE }
    }
}

fn of_explain(explain: &Explain) -> Properties<'static> {
    let is_dml = matches!(explain.statement, Explained::Statement(Preparable::Dml(_)));
    let log_level = if is_dml { LogLevel::Mod } else { LogLevel::All };
    Properties { may_change_rows: explain.analyzes(), log_level, ..QUERY }
}

fn of_cursor(statement: &CursorStatement) -> Properties<'static> {
    match statement {
        CursorStatement::Declare { options, .. } => Properties { changes_session: options.is_holdable, ..QUERY },
        CursorStatement::Fetch { .. } => SESSION,
        CursorStatement::Close { .. } => Properties { changes_session: true, ..SESSION },
    }
}

fn of_sessions(statement: SessionsStatement) -> Properties<'static> {
    use SessionsStatement as Sessions;
    match statement {
        Sessions::ShowLocks | Sessions::ShowHotKeys | Sessions::ShowConflicts => NODE_REPORT,
        Sessions::ShowTraces | Sessions::ShowTrace(_) => Properties { is_traced: false, ..SESSION },
        Sessions::ShowSessions | Sessions::ShowTransactions => SESSION,
        Sessions::CancelQuery(_) | Sessions::CancelSession(_) => SESSION,
    }
}
