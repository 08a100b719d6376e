//! The name of a statement's command, such as `CREATE TABLE`, as PostgreSQL words it in messages and command tags.

use sqlparser::ast;

use crate::dml::{Body, Command};
use crate::{
    AccessStatement, BackupAction, ChannelStatement, ConnectionAction, CursorStatement, EventTriggerStatement,
    GrantClauses, JobAction, NamedPart, ObjectClass, ObjectStatement, ObjectTarget, RoutineStatement,
    ScheduleStatement, SchemaObjectStatement, SessionsStatement, StatementKind, StatisticsStatement, TableStatement,
    TwoPhaseAction, TypeStatement,
};

impl StatementKind {
    /// The name of its command, in capitals.
    pub fn command(&self) -> String {
        use StatementKind as Kind;
        let name = match self {
            Kind::Table(statement) => return of_table(statement),
            Kind::Object(statement) => return of_object(statement),
            Kind::Type(statement) => of_type(statement),
            Kind::Sql(statement) => of_sql(statement),
            Kind::Empty => "",
            Kind::Stored { command, .. } => command,
            Kind::Dml(dml) => match &dml.body {
                Body::Query(_) => "SELECT",
                Body::Write(write) => of_write(&write.command),
            },
            Kind::Copy(copy) if copy.is_output => "COPY",
            Kind::Copy(_) => "COPY FROM",
            Kind::Begin { tag, .. } | Kind::Maintenance { tag, .. } => tag,
            Kind::TwoPhase { action: TwoPhaseAction::Prepare, .. } => "PREPARE TRANSACTION",
            Kind::TwoPhase { action: TwoPhaseAction::Commit, .. } => "COMMIT PREPARED",
            Kind::TwoPhase { action: TwoPhaseAction::Rollback, .. } => "ROLLBACK PREPARED",
            Kind::Set { .. } | Kind::SetTransactionTime { .. } => "SET",
            Kind::SetConstraints { .. } => "SET CONSTRAINTS",
            Kind::SetClusterSetting { .. } => "SET CLUSTER SETTING",
            Kind::Prepare { .. } => "PREPARE",
            Kind::Execute(execute) if execute.into.is_some() => "CREATE TABLE AS",
            Kind::Execute(_) => "EXECUTE",
            Kind::Deallocate { .. } => "DEALLOCATE",
            Kind::Explain(_) => "EXPLAIN",
            Kind::Do { .. } => "DO",
            Kind::Login => "LOGIN",
            Kind::Cursor(CursorStatement::Declare { .. }) => "DECLARE CURSOR",
            Kind::Cursor(CursorStatement::Fetch { is_move: true, .. }) => "MOVE",
            Kind::Cursor(CursorStatement::Fetch { .. }) => "FETCH",
            Kind::Cursor(CursorStatement::Close { .. }) => "CLOSE",
            Kind::Channel(ChannelStatement::Listen(_)) => "LISTEN",
            Kind::Channel(ChannelStatement::Unlisten(_)) => "UNLISTEN",
            Kind::Channel(ChannelStatement::Notify(..)) => "NOTIFY",
            Kind::Analyze { is_vacuum: true, .. } => "VACUUM",
            Kind::Analyze { .. } => "ANALYZE",
            Kind::CreateSchema { .. } => "CREATE SCHEMA",
            Kind::SplitAt { .. } | Kind::PartitionBy { .. } => "ALTER TABLE",
            Kind::ConfigureZone { .. } => "CONFIGURE ZONE",
            Kind::CheckTable { .. } => "CHECK TABLE",
            Kind::CheckReplicas { .. } => "CHECK REPLICAS",
            Kind::Backup(backup) => of_backup(&backup.action),
            Kind::Batch(_) => "BATCH",
            Kind::Changefeed(crate::ChangefeedStatement::Create(_)) => "CREATE CHANGEFEED",
            Kind::Changefeed(crate::ChangefeedStatement::Show) => "SHOW",
            Kind::Jobs(jobs) => of_jobs(jobs.action),
            Kind::Schedule(statement) => of_schedule(statement),
            Kind::Connection(statement) => of_connection(&statement.action),
            Kind::Sessions(SessionsStatement::CancelQuery(_)) => "CANCEL QUERY",
            Kind::Sessions(SessionsStatement::CancelSession(_)) => "CANCEL SESSION",
            Kind::Sessions(_)
            | Kind::ShowSetting { .. }
            | Kind::ShowObjects { .. }
            | Kind::ShowPartitions { .. }
            | Kind::ShowZones { .. }
            | Kind::ShowRegions(_)
            | Kind::ShowZoneViolations
            | Kind::ShowUnavailableRanges
            | Kind::ShowCriticalLocalities
            | Kind::ShowCluster
            | Kind::ShowClusterSettings { .. }
            | Kind::ShowRanges { .. }
            | Kind::ExplainRange { .. }
            | Kind::ShowClock
            | Kind::ShowDiagnostics
            | Kind::ShowTimeZoneRules
            | Kind::ShowNodes => "SHOW",
        };
        name.to_owned()
    }
}

fn of_sql(statement: &ast::Statement) -> &'static str {
    match statement {
        ast::Statement::Query(_) => "SELECT",
        ast::Statement::Call(_) => "CALL",
        ast::Statement::Commit { .. } => "COMMIT",
        ast::Statement::Rollback { .. } => "ROLLBACK",
        ast::Statement::Savepoint { .. } => "SAVEPOINT",
        ast::Statement::ReleaseSavepoint { .. } => "RELEASE",
        ast::Statement::Reset(_) => "RESET",
        ast::Statement::Discard { .. } => "DISCARD",
        ast::Statement::Lock(_) => "LOCK TABLE",
        ast::Statement::Truncate(_) => "TRUNCATE TABLE",
        // The grammar builds no other tree of sqlparser's.
        _ => "this statement",
    }
}

fn of_write(command: &Command) -> &'static str {
    match command {
        Command::Insert(_) => "INSERT",
        Command::Update(..) => "UPDATE",
        Command::Delete(_) => "DELETE",
        Command::Merge(_) => "MERGE",
    }
}

fn of_table(statement: &TableStatement) -> String {
    let name = match statement {
        TableStatement::Alter { kind, .. } => return format!("ALTER {kind}"),
        TableStatement::Drop(objects) => return format!("DROP {}", objects.object_type),
        TableStatement::Create { .. } => "CREATE TABLE",
        TableStatement::CreateAs { .. } => "CREATE TABLE AS",
        TableStatement::CreateView { .. } => "CREATE VIEW",
        TableStatement::CreateMaterialized { .. } => "CREATE MATERIALIZED VIEW",
        TableStatement::CreateIndex(_) => "CREATE INDEX",
        TableStatement::CreateSequence(_) => "CREATE SEQUENCE",
        TableStatement::Refresh { .. } => "REFRESH MATERIALIZED VIEW",
        TableStatement::Reindex { .. } => "REINDEX",
    };
    name.to_owned()
}

fn of_type(statement: &TypeStatement) -> &'static str {
    match statement {
        TypeStatement::CreateEnum { .. }
        | TypeStatement::CreateComposite { .. }
        | TypeStatement::CreateRange { .. } => "CREATE TYPE",
        TypeStatement::CreateDomain { .. } => "CREATE DOMAIN",
        TypeStatement::Alter { is_domain: true, .. } => "ALTER DOMAIN",
        TypeStatement::Alter { .. } => "ALTER TYPE",
    }
}

fn of_object(statement: &ObjectStatement) -> String {
    let kind_of = |part: &NamedPart| if part.is_trigger { "TRIGGER" } else { "POLICY" };
    let name = match statement {
        ObjectStatement::Routine(statement) => return of_routine(statement),
        ObjectStatement::Alter { target, .. } => return format!("ALTER {}", target.keywords()),
        ObjectStatement::Drop { targets, .. } => {
            return format!("DROP {}", targets.first().map(ObjectTarget::keywords).unwrap_or_default());
        }
        ObjectStatement::RenamePart { part, .. } => return format!("ALTER {}", kind_of(part)),
        ObjectStatement::SchemaObject(class, statement) => {
            let verb = match statement {
                SchemaObjectStatement::Create { .. } => "CREATE",
                SchemaObjectStatement::Alter { .. } => "ALTER",
            };
            return format!("{verb} {}", class.name().to_uppercase());
        }
        ObjectStatement::Access(statement) => of_access(statement),
        ObjectStatement::Comment { .. } => "COMMENT",
        ObjectStatement::AlterSequence { .. } => "ALTER SEQUENCE",
        ObjectStatement::EventTrigger(EventTriggerStatement::Create { .. }) => "CREATE EVENT TRIGGER",
        ObjectStatement::EventTrigger(EventTriggerStatement::SetFiring { .. }) => "ALTER EVENT TRIGGER",
        ObjectStatement::Publication(crate::PublicationStatement::Create { .. }) => "CREATE PUBLICATION",
        ObjectStatement::Publication(_) => "ALTER PUBLICATION",
        ObjectStatement::OperatorGroup(_, action) => match **action {
            crate::OperatorGroupAction::CreateFamily => "CREATE OPERATOR FAMILY",
            crate::OperatorGroupAction::CreateClass { .. } => "CREATE OPERATOR CLASS",
            _ => "ALTER OPERATOR FAMILY",
        },
        ObjectStatement::Subscription(statement) => match statement.action {
            crate::SubscriptionAction::Create { .. } => "CREATE SUBSCRIPTION",
            _ => "ALTER SUBSCRIPTION",
        },
        ObjectStatement::SetLargeObjectOwner { .. } => "ALTER LARGE OBJECT",
        ObjectStatement::CreateDatabase { .. } => "CREATE DATABASE",
        ObjectStatement::AlterRegions { .. }
        | ObjectStatement::AlterDatabase { .. }
        | ObjectStatement::RefreshCollationVersion(_) => "ALTER DATABASE",
        ObjectStatement::DropDatabase { .. } => "DROP DATABASE",
        ObjectStatement::RenameIndex { .. } | ObjectStatement::AttachIndex { .. } => "ALTER INDEX",
        ObjectStatement::Statistics(StatisticsStatement::Create { .. }) => "CREATE STATISTICS",
        ObjectStatement::Statistics(StatisticsStatement::Drop { .. }) => "DROP STATISTICS",
        ObjectStatement::Statistics(_) => "ALTER STATISTICS",
    };
    name.to_owned()
}

fn of_routine(statement: &RoutineStatement) -> String {
    let with_class = |verb: &str, class: ObjectClass| format!("{verb} {class:?}").to_uppercase();
    let name = match statement {
        RoutineStatement::Alter { routine, .. } => return with_class("ALTER", routine.class),
        RoutineStatement::Create(routine) if routine.is_procedure => "CREATE PROCEDURE",
        RoutineStatement::Create(_) => "CREATE FUNCTION",
        RoutineStatement::CreateAggregate { .. } => "CREATE AGGREGATE",
        RoutineStatement::CreateOperator { .. } => "CREATE OPERATOR",
        RoutineStatement::AlterOperator { .. } => "ALTER OPERATOR",
        RoutineStatement::CreateCast { .. } => "CREATE CAST",

        RoutineStatement::CreateTrigger(_) => "CREATE TRIGGER",
        RoutineStatement::CreateExtension { .. } => "CREATE EXTENSION",
        RoutineStatement::UpdateExtension { .. } => "ALTER EXTENSION",
    };
    name.to_owned()
}

fn of_access(statement: &AccessStatement) -> &'static str {
    match statement {
        AccessStatement::CreateRole { .. } => "CREATE ROLE",
        AccessStatement::Configure { role: None, .. } => "ALTER DATABASE",
        AccessStatement::AlterRole { .. }
        | AccessStatement::AlterGroup { .. }
        | AccessStatement::RenameRole { .. }
        | AccessStatement::Configure { .. }
        | AccessStatement::ConfigureAllRoles { .. } => "ALTER ROLE",
        AccessStatement::DropRoles { .. } => "DROP ROLE",
        AccessStatement::Membership { change: GrantClauses { is_grant: true, .. }, .. } => "GRANT ROLE",
        AccessStatement::Membership { .. } => "REVOKE ROLE",
        AccessStatement::Privileges { change: GrantClauses { is_grant: true, .. }, .. } => "GRANT",
        AccessStatement::Privileges { .. } => "REVOKE",
        AccessStatement::DefaultPrivileges { .. } => "ALTER DEFAULT PRIVILEGES",
        AccessStatement::ReassignOwned { .. } => "REASSIGN OWNED",
        AccessStatement::DropOwned { .. } => "DROP OWNED",
        AccessStatement::Policy(policy) if policy.is_new => "CREATE POLICY",
        AccessStatement::Policy(_) => "ALTER POLICY",
    }
}

fn of_backup(action: &BackupAction) -> &'static str {
    match action {
        BackupAction::Backup(_) => "BACKUP",
        BackupAction::Restore(_) => "RESTORE",
        BackupAction::ShowBackup | BackupAction::ShowBackups => "SHOW",
    }
}

fn of_jobs(action: JobAction) -> &'static str {
    match action {
        JobAction::Show | JobAction::ShowWhenComplete => "SHOW",
        JobAction::Pause => "PAUSE JOBS",
        JobAction::Resume => "RESUME JOBS",
        JobAction::Cancel => "CANCEL JOBS",
    }
}

fn of_schedule(statement: &ScheduleStatement) -> &'static str {
    match statement {
        ScheduleStatement::Create(_) => "CREATE SCHEDULE",
        ScheduleStatement::Show(_) => "SHOW",
        ScheduleStatement::Pause(_) => "PAUSE SCHEDULE",
        ScheduleStatement::Resume(_) => "RESUME SCHEDULE",
        ScheduleStatement::Drop(_) => "DROP SCHEDULE",
    }
}

fn of_connection(action: &ConnectionAction) -> &'static str {
    match action {
        ConnectionAction::Create(_) => "CREATE EXTERNAL CONNECTION",
        ConnectionAction::Alter(_) => "ALTER EXTERNAL CONNECTION",
        ConnectionAction::Drop => "DROP EXTERNAL CONNECTION",
        ConnectionAction::Show => "SHOW",
        ConnectionAction::Grant(_) => "GRANT",
        ConnectionAction::Revoke(_) => "REVOKE",
    }
}
