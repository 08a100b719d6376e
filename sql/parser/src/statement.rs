//! A parsed statement: sqlparser's tree, or a node of ours for what only Meridian has (`ALTER TABLE … SPLIT AT`, `SHOW RANGES`, …).

use std::ops::ControlFlow;
use std::sync::Arc;

use sql_context::memory::Hold;
use sql_error::stack::{Deep, with_room};
use sqlparser::ast::{self, Expr, Ident, ObjectName};

use crate::annotations::Annotations;
use crate::copy_statement::CopyStatement;
use crate::cursor_statement::{CursorOptions, CursorStatement};
use crate::dml::{Body, Command, Dml, Preparable};
use crate::session_statement::{Execute, Explain, Set, TransactionMode};
use crate::visit::{Step, walk};

/// One parsed statement.
#[derive(Clone, Debug)]
pub struct Statement {
    /// The whole text it came with, which error positions count in.
    pub text: Arc<str>,
    /// Its text, without the semicolon.
    pub sql: Arc<str>,
    /// The same for statements that differ only in constants, letter case, spacing and comments.
    pub fingerprint: u64,
    /// What it says.
    pub kind: Arc<Deep<StatementKind>>,
    /// What it says beside its tree.
    pub annotations: Arc<Annotations>,
    /// The past that it reads, or that its transaction is to read.
    pub as_of: Option<Arc<ast::Expr>>,
    /// What all statements of its text take together, where that is counted.
    pub hold: Option<Arc<Hold>>,
}

/// What a statement says.
#[expect(
    clippy::large_enum_variant,
    reason = "the largest is by far the most frequent, and each lies behind its own Arc"
)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
#[derive(Clone, Debug)]
pub enum StatementKind {
    /// Nothing.
    Empty,
    /// What sqlparser has a tree for.
    Sql(ast::Statement),
    /// INSERT, UPDATE, DELETE, MERGE, or a query with one of them in its WITH clause.
    Dml(Dml),
    /// A query or DML in a routine's standard body, whose resolved tree is in the catalog. `command` is its first word.
    Stored { command: &'static str, modifies_rows: bool },
    /// COPY.
    Copy(CopyStatement),
    /// `{BEGIN | START TRANSACTION} [mode, …]`, with its command tag.
    Begin { tag: &'static str, modes: Vec<TransactionMode> },
    /// `SET [SESSION | LOCAL] …`.
    Set { set: Set, is_local: bool },
    /// `PREPARE name [(type, …)] AS statement`.
    Prepare { name: Ident, data_types: Vec<ast::DataType>, statement: Preparable },
    /// EXECUTE.
    Execute(Execute),
    /// `DEALLOCATE name`; `None` for ALL.
    Deallocate { name: Option<Ident> },
    /// `{PREPARE TRANSACTION | COMMIT PREPARED | ROLLBACK PREPARED} 'gid'`.
    TwoPhase { action: TwoPhaseAction, gid: String },
    /// EXPLAIN.
    Explain(Explain),
    /// `CREATE SCHEMA [IF NOT EXISTS] [name] [AUTHORIZATION owner] elements`, with a name or an owner at least.
    CreateSchema {
        if_not_exists: bool,
        name: Option<ast::Ident>,
        owner: Option<ast::Owner>,
        elements: Vec<StatementKind>,
    },
    /// `ALTER {TABLE | INDEX} t [UN]SPLIT AT VALUES (…), …`; without rows `UNSPLIT ALL`.
    SplitAt { relation: ast::ObjectName, rows: Vec<Vec<ast::Expr>>, is_undone: bool },
    /// `ALTER {TABLE | INDEX} t PARTITION BY …`.
    PartitionBy { relation: ast::ObjectName, by: Partitioning },
    /// `SHOW PARTITIONS FROM {TABLE | INDEX} t`.
    ShowPartitions { relation: ast::ObjectName },
    /// `ALTER … CONFIGURE ZONE …`.
    ConfigureZone { target: ZoneTarget, change: ZoneChange },
    /// `SHOW ZONE CONFIGURATION FROM …`, `SHOW [ALL] ZONE CONFIGURATIONS`.
    ShowZones { target: Option<ZoneTarget> },
    /// `SHOW REGIONS …`, `SHOW SURVIVAL GOAL …`.
    ShowRegions(crate::region_statement::RegionReport),
    /// `SHOW ZONE VIOLATIONS`.
    ShowZoneViolations,
    /// `SHOW UNAVAILABLE RANGES`.
    ShowUnavailableRanges,
    /// `SHOW CRITICAL LOCALITIES`.
    ShowCriticalLocalities,
    /// DDL for tables, views, indexes and sequences.
    Table(Box<crate::TableStatement>),
    /// `SET CONSTRAINTS {ALL | name, …} {DEFERRED | IMMEDIATE}`; no names for ALL.
    SetConstraints { names: Vec<ObjectName>, are_deferred: bool },
    /// CREATE, ALTER or DROP of a type or a domain.
    Type(Box<crate::TypeStatement>),
    /// What makes or changes any other object of the catalog.
    Object(Box<crate::ObjectStatement>),
    /// `DO 'body'`, in PL/pgSQL.
    Do { body: String },
    /// Fires the event triggers for `login`. It has no syntax.
    Login,
    /// BACKUP, RESTORE, SHOW BACKUP or SHOW BACKUPS.
    Backup(Box<crate::backup_statement::BackupStatement>),
    /// DECLARE, FETCH, MOVE or CLOSE.
    Cursor(CursorStatement),
    /// LISTEN, UNLISTEN or NOTIFY.
    Channel(ChannelStatement),
    /// What operators ask about the sessions of all nodes.
    Sessions(SessionsStatement),
    /// CREATE CHANGEFEED or SHOW CHANGEFEED JOBS.
    Changefeed(crate::changefeed_statement::ChangefeedStatement),
    /// BATCH UPDATE or BATCH DELETE.
    Batch(Box<crate::BatchStatement>),
    /// A statement about jobs.
    Jobs(crate::job_statement::JobStatement),
    /// CREATE, SHOW, PAUSE, RESUME or DROP SCHEDULE.
    Schedule(crate::schedule_statement::ScheduleStatement),
    /// A statement about external connections.
    Connection(Box<crate::connection_statement::ConnectionStatement>),
    /// `SHOW CLUSTER`.
    ShowCluster,
    /// `CHECK TABLE t`.
    CheckTable { table: ast::ObjectName },
    /// `SHOW [HOT] RANGES [FROM {TABLE | INDEX} t] [IN LOCALITY '…']`.
    ShowRanges { table: Option<ast::ObjectName>, locality: Option<String>, hot: bool },
    /// `SHOW RANGE <id> WHY`.
    ExplainRange { range_id: u64 },
    /// `SHOW CLOCK`.
    ShowClock,
    /// `SHOW DIAGNOSTICS`.
    ShowDiagnostics,
    /// `SHOW TIME ZONE RULES`.
    ShowTimeZoneRules,
    /// `SHOW NODES`.
    ShowNodes,
    /// `CHECK REPLICAS [FROM TABLE t]`.
    CheckReplicas { table: Option<ast::ObjectName> },
    /// `SHOW CLUSTER SETTING name`, `SHOW CLUSTER SETTINGS`.
    ShowClusterSettings { name: Option<String> },
    /// `SET CLUSTER SETTING name = value`; `None` for DEFAULT, and RESET.
    SetClusterSetting { name: String, value: Option<String> },
    /// `SHOW setting`, `SHOW ALL`.
    ShowSetting { name: String },
    /// `SHOW TABLES | SCHEMAS | DATABASES | INDEXES FROM t | COLUMNS FROM t | CREATE TABLE t`: answered by a query.
    ShowObjects { what: &'static str, table: Option<ast::ObjectName> },
    /// `SET TRANSACTION AS OF SYSTEM TIME …` without other modes, and `SET TRANSACTION SNAPSHOT`.
    SetTransactionTime { is_snapshot: bool },
    /// ANALYZE, VACUUM or both, and the tables that it names; none for all of the database.
    Analyze { is_vacuum: bool, is_analyze: bool, tables: Vec<Maintained>, skips_locked: bool },
    /// REINDEX SYSTEM, CLUSTER or CHECKPOINT, for which there is nothing to do: its tag, why, and what it names.
    Maintenance { tag: &'static str, why: &'static str, objects: Vec<Maintained> },
}

impl From<crate::TableStatement> for StatementKind {
    fn from(statement: crate::TableStatement) -> Self {
        StatementKind::Table(Box::new(statement))
    }
}

impl From<Preparable> for StatementKind {
    fn from(statement: Preparable) -> Self {
        match statement {
            Preparable::Query(query) => StatementKind::Sql(ast::Statement::Query(query)),
            Preparable::Dml(dml) => StatementKind::Dml(dml),
        }
    }
}

/// A statement about a channel of notifications.
#[derive(Clone, Debug)]
pub enum ChannelStatement {
    /// `LISTEN channel`.
    Listen(Ident),
    /// `UNLISTEN channel`; `None` for `*`.
    Unlisten(Option<Ident>),
    /// `NOTIFY channel [, 'payload']`.
    Notify(Ident, String),
}

/// A step of a two-phase commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TwoPhaseAction {
    /// `PREPARE TRANSACTION`.
    Prepare,
    /// `COMMIT PREPARED`.
    Commit,
    /// `ROLLBACK PREPARED`.
    Rollback,
}

/// A statement about the sessions of all nodes.
#[derive(Clone, Copy, Debug)]
pub enum SessionsStatement {
    /// `SHOW SESSIONS`.
    ShowSessions,
    /// `SHOW TRANSACTIONS`.
    ShowTransactions,
    /// `SHOW LOCKS`.
    ShowLocks,
    /// `SHOW HOT KEYS`.
    ShowHotKeys,
    /// `SHOW CONFLICTS`.
    ShowConflicts,
    /// `SHOW TRACES`.
    ShowTraces,
    /// `SHOW TRACE ['id']`. Without an ID, the session's latest.
    ShowTrace(Option<u128>),
    /// `CANCEL QUERY pid`.
    CancelQuery(u64),
    /// `CANCEL SESSION pid`.
    CancelSession(u64),
}

/// What a statement of maintenance names, and so must exist.
#[derive(Clone, Debug)]
pub enum Maintained {
    /// A table or an index, and some of its columns.
    Relation {
        /// Its name.
        name: ObjectName,
        /// The listed columns.
        columns: Vec<Ident>,
        /// ONLY: without its partitions.
        only: bool,
    },
    /// A table and one of its indexes.
    Index(ObjectName, Ident),
    /// A database.
    Database(Ident),
}

/// Whose zone a statement is about.
#[derive(Clone, Debug)]
pub enum ZoneTarget {
    /// `RANGE default`.
    DefaultRange,
    /// `RANGE system`.
    SystemRange,
    /// A database.
    Database(Ident),
    /// A table or an index.
    Relation(ObjectName),
    /// A partition of one.
    Partition(Ident, ObjectName),
}

/// What becomes of it.
#[derive(Clone, Debug)]
pub enum ZoneChange {
    /// It inherits everything again.
    Discard,
    /// Variables get values; `None` for one that is inherited again.
    Using(Vec<(String, Option<String>)>),
}

/// What follows PARTITION BY; nothing for NOTHING.
#[derive(Clone, Debug, Default)]
pub struct Partitioning {
    /// RANGE, not LIST.
    pub is_range: bool,
    /// The columns that tell the partitions apart.
    pub columns: Vec<Ident>,
    /// Those of the partitions.
    pub names: Vec<Ident>,
    /// For each name the rows of its list; or its two bounds, of which MINVALUE and MAXVALUE are empty.
    pub values: Vec<Vec<Vec<Expr>>>,
}

impl Statement {
    /// The statement's text.
    pub fn sql(&self) -> &str {
        &self.sql
    }

    /// Its tree, if that is one of sqlparser's.
    pub fn ast(&self) -> Option<&ast::Statement> {
        match &**self.kind {
            StatementKind::Sql(statement) => Some(statement),
            _ => None,
        }
    }

    /// How deep it nests: what is done with it needs room on the stack for that.
    pub fn levels(&self) -> usize {
        self.kind.levels()
    }

    /// Whether there is nothing in it.
    pub fn is_empty(&self) -> bool {
        matches!(**self.kind, StatementKind::Empty)
    }

    /// A statement without text.
    pub fn empty() -> Self {
        let nothing: Arc<str> = Arc::from("");
        Statement {
            text: nothing.clone(),
            sql: nothing,
            kind: Arc::new(Deep::new(0, StatementKind::Empty)),
            annotations: Arc::default(),
            as_of: None,
            fingerprint: 0,
            hold: None,
        }
    }

    /// The statement that a session begins with if its database has event triggers for `login`.
    pub fn login() -> Self {
        Statement { kind: Arc::new(Deep::new(0, StatementKind::Login)), ..Statement::empty() }
    }

    /// A statement within another: what PREPARE prepares, what EXPLAIN explains.
    pub fn inner(&self, statement: Preparable) -> Self {
        let kind = Arc::new(Deep::new(self.levels(), statement.into()));
        Statement { kind, as_of: None, ..self.clone() }
    }

    /// Turns a query into the DECLARE of a cursor that is named when it is opened. Other statements stay as they are.
    #[must_use]
    pub fn into_cursor(self, scrolls: Option<bool>) -> Self {
        let Some(ast::Statement::Query(query)) = self.ast() else { return self };
        let declare = CursorStatement::Declare {
            name: Ident::new(""),
            options: CursorOptions { scrolls, ..CursorOptions::default() },
            query: with_room(self.levels(), || query.clone()),
        };
        Statement { kind: Arc::new(Deep::new(self.levels(), StatementKind::Cursor(declare))), ..self }
    }

    /// The query of an INSERT or CREATE TABLE AS, if it has `AS OF SYSTEM TIME`. The clause applies only to that query.
    pub fn historical_source(&self) -> Option<&ast::Query> {
        self.as_of.as_ref()?;
        match &**self.kind {
            StatementKind::Dml(Dml { body: Body::Write(write), .. }) => match &write.command {
                Command::Insert(insert) => insert.source.as_deref(),
                _ => None,
            },
            StatementKind::Table(table) => match &**table {
                crate::TableStatement::CreateAs { query: Preparable::Query(query), .. } => Some(query),
                _ => None,
            },
            _ => None,
        }
    }

    /// Whether it is a query or DML by itself.
    pub fn is_preparable(&self) -> bool {
        matches!(
            **self.kind,
            StatementKind::Sql(ast::Statement::Query(_)) | StatementKind::Dml(_) | StatementKind::Stored { .. }
        )
    }

    /// The prepared statement that it executes, if it is a plain EXECUTE.
    pub fn executed_name(&self) -> Option<&Ident> {
        match &**self.kind {
            StatementKind::Execute(Execute { name, into: None, .. }) => Some(name),
            _ => None,
        }
    }

    /// Its EXPLAIN, if it is one.
    pub fn as_explain(&self) -> Option<&Explain> {
        if let StatementKind::Explain(explain) = &**self.kind { Some(explain) } else { None }
    }
}

/// Calls `visit` for each step of the query or the DML that a statement executes. The written table is not a step.
pub fn walk_statement(statement: &Statement, visit: &mut dyn FnMut(Step<'_>)) {
    let _ = with_room(statement.levels(), || {
        let visit: &mut dyn FnMut(Step<'_>) -> ControlFlow<()> = &mut |step| {
            visit(step);
            ControlFlow::Continue(())
        };
        match &**statement.kind {
            StatementKind::Sql(tree) => walk(tree, visit),
            StatementKind::Dml(tree) => walk(tree, visit),
            StatementKind::Batch(batch) => walk(&batch.dml, visit),
            StatementKind::Cursor(CursorStatement::Declare { query, .. }) => walk(query, visit),
            StatementKind::Table(table) => match &**table {
                crate::TableStatement::CreateAs { query: Preparable::Query(query), .. } => walk(query, visit),
                _ => ControlFlow::Continue(()),
            },
            _ => ControlFlow::Continue(()),
        }
    });
}
