//! Which statement comes next, by its first words. Every statement is recognised here: PostgreSQL's, Meridian's own, and those that are
//! refused by name.

use sql_error::SqlError;
use sqlparser::parser::Parser;

use super::view::select_into;
use super::{Grammar, Result};
use crate::statement::StatementKind;
use crate::{AccessStatement, ObjectStatement, RoutineStatement, StatisticsStatement};

/// PostgreSQL's commands that Meridian does not have.
const ABSENT_COMMANDS: [&str; 3] = ["import foreign schema", "load", "security label"];

/// What PostgreSQL can create, alter or drop. Where Meridian has no rule for that, it is refused by name.
const OBJECTS: [&str; 22] = [
    "access method",
    "aggregate",
    "cast",
    "collation",
    "conversion",
    "database",
    "default conversion",
    "extension",
    "foreign data wrapper",
    "foreign table",
    "language",
    "materialized view",
    "operator",
    "rule",
    "schema",
    "sequence",
    "server",
    "system",
    "tablespace",
    "text search",
    "transform",
    "view",
];

impl Grammar<'_, '_> {
    /// One statement, without its semicolon.
    pub(super) fn statement(&mut self) -> Result<StatementKind> {
        let tree = match (self.peek(), self.peek_nth(1)) {
            ("select" | "with" | "values" | "table" | "(" | "insert" | "update" | "delete" | "merge", _) => {
                return self.preparable().map(select_into);
            }
            _ if let Some(command) = ABSENT_COMMANDS.iter().find(|command| self.at(command)) => {
                Err(SqlError::unsupported(command.to_uppercase()))
            }
            ("backup" | "restore", _) => return self.backup_statement().map(Box::new).map(StatementKind::Backup),
            ("show", "backup" | "backups") if self.peek_nth(2) != "." => {
                return self.backup_statement().map(Box::new).map(StatementKind::Backup);
            }
            ("create" | "show" | "pause" | "resume" | "drop", "schedule" | "schedules") if self.peek_nth(2) != "." => {
                return self.schedule_statement().map(StatementKind::Schedule);
            }
            _ if self.at("create changefeed") || self.at("show changefeed jobs") => {
                return self.changefeed_statement().map(StatementKind::Changefeed);
            }
            ("batch", _) => return self.batch_statement().map(Box::new).map(StatementKind::Batch),
            ("alter", "changefeed") => Err(SqlError::unsupported("ALTER CHANGEFEED")),
            _ if self.at_connection_statement() => {
                return self.connection_statement().map(Box::new).map(StatementKind::Connection);
            }
            ("alter", "backup") => Err(SqlError::unsupported("ALTER BACKUP [SCHEDULE]")),
            ("comment", _) => return self.comment(),
            ("grant" | "revoke", _) => return self.grant().map(access),
            ("reassign", _) => return self.reassign_owned().map(access),
            ("do", _) => return self.do_block(),
            ("call", _) => self.call_procedure(),
            ("lock", _) => self.lock_table(),
            ("create", _) => return self.create(),
            ("alter", _) => return self.alter(),
            ("drop", _) => return self.drop(),
            ("refresh", _) => return self.refresh(),
            ("truncate", _) => self.truncate(),
            ("copy", _) => return self.copy().map(StatementKind::Copy),
            ("begin" | "start", _) => return self.begin(),
            ("commit" | "rollback", "prepared") => return self.two_phase(),
            ("prepare", _) if self.at("prepare transaction '") => return self.two_phase(),
            ("commit" | "end" | "rollback" | "abort", _) => self.end_of_transaction(),
            ("savepoint" | "release", _) => self.savepoint(),
            ("declare" | "fetch" | "move" | "close", _) => return self.cursor_statement(),
            ("prepare", _) => return self.prepare(),
            ("execute", _) => return self.execute().map(StatementKind::Execute),
            ("deallocate", _) => return self.deallocate(),
            ("explain", _) => return self.explain(),
            ("discard", _) => self.expect("discard").and_then(|()| self.by_sqlparser(Parser::parse_discard)),
            ("set" | "reset", "cluster") if self.peek_nth(2) == "setting" => return self.set_cluster_setting(),
            ("set", "constraints") if !matches!(self.peek_nth(2), "=" | "to" | ".") => return self.set_constraints(),
            ("set", _) => return self.set(),
            ("reset", _) => self.reset(),
            ("show" | "pause" | "resume" | "cancel", "job" | "jobs") if self.peek_nth(2) != "." => {
                return self.job_statement().map(StatementKind::Jobs);
            }
            ("show", _) => return self.show(),
            ("listen" | "unlisten" | "notify", _) => return self.channel_statement().map(StatementKind::Channel),
            ("cancel", _) => return self.cancel(),
            ("check", "replicas" | "table") => return self.check(),
            ("vacuum" | "analyze" | "analyse" | "checkpoint" | "reindex" | "cluster", _) => return self.maintenance(),
            _ => self.unexpected(),
        };
        tree.map(StatementKind::Sql)
    }

    fn create(&mut self) -> Result<StatementKind> {
        self.advance();
        let or_replace = self.behind("or", |grammar| grammar.expect("replace"))?.is_some();
        let has_scope = self.take("global") || self.take("local");
        let is_temporary = self.take("temporary") || self.take("temp");
        // What is unlogged may be lost in a crash, which is not promised to happen.
        let is_unlogged = !has_scope && !is_temporary && self.take("unlogged");
        match self.peek() {
            _ if has_scope && !is_temporary => self.unexpected(),
            "view" | "recursive" if !is_unlogged => self.create_view(or_replace, is_temporary),
            "function" | "procedure" if !is_temporary && !is_unlogged => self.create_routine(or_replace).map(routine),
            "trigger" | "constraint" if !is_temporary && !is_unlogged => self.create_trigger(or_replace).map(routine),
            "aggregate" if !is_temporary && !is_unlogged => self.create_aggregate(or_replace).map(routine),
            "trusted" | "procedural" | "language" if !is_temporary && !is_unlogged => {
                self.create_language(or_replace).map(routine)
            }
            _ if or_replace => self.absent_object("CREATE "),
            "table" => self.create_table(is_temporary, is_unlogged),
            "sequence" => self.create_sequence(is_temporary),
            _ if is_temporary => self.absent_object("CREATE TEMPORARY "),
            _ if is_unlogged => self.absent_object("CREATE UNLOGGED "),
            "materialized" => self.create_materialized_view(),
            "cast" => self.create_cast().map(routine),
            _ if self.at_operator_group() => self.create_operator_group().map(object),
            "operator" => self.create_operator().map(routine),
            "index" | "unique" => self.create_index(),
            _ if let Some(class) = self.object_class() => self.create_schema_object(class).map(object),
            "schema" => self.create_schema(),
            "database" => self.create_database(),
            "type" | "domain" => self.create_type(),
            "role" | "user" | "group" if !self.at("user mapping") => self.create_role().map(access),
            "subscription" => self.create_subscription().map(object),
            "statistics" => self.create_statistics().map(statistics),
            "policy" => self.create_policy().map(access),
            "extension" => self.create_extension().map(routine),
            "publication" => self.create_publication().map(object),
            "event" => self.create_event_trigger().map(object),
            _ => self.absent_object("CREATE "),
        }
    }

    fn alter(&mut self) -> Result<StatementKind> {
        self.advance();
        if let Some(statement) = self.alter_named_object()? {
            return Ok(object(statement));
        }

        match self.peek() {
            "table" => self.alter_table(),
            "view" | "materialized" => self.alter_view(),
            "index" => self.alter_index(),
            "type" | "domain" => self.alter_type(),
            _ if let Some(class) = self.object_class() => self.alter_schema_object(class).map(object),
            "database" if self.peek_nth(2) == "refresh" => self.refresh_collation_version().map(object),
            "sequence" => self.alter_sequence(),
            "extension" => self.alter_extension().map(routine),
            "database" if self.at_alter_regions() => self.alter_regions().map(object),
            "partition" | "range" => self.configure_zone(),
            "database" if self.peek_nth(2) == "configure" => self.configure_zone(),
            "database" if matches!(self.peek_nth(2), "set" | "reset") => self.configure_database().map(access),
            "database" if self.peek_nth(2) != "refresh" => self.alter_database_options().map(object),
            "role" | "user" | "group" if !self.at("user mapping") => self.alter_role().map(access),
            _ if self.at_operator_group() => self.alter_operator_group().map(object),
            "aggregate" | "operator" => self.alter_aggregate_or_operator().map(object),
            "default" => self.default_privileges().map(access),
            "function" | "procedure" | "routine" => self.alter_routine().map(object),
            "trigger" | "policy" => self.alter_part().map(object),
            "subscription" => self.alter_subscription().map(object),
            "statistics" => self.alter_statistics().map(statistics),
            "large" => self.alter_large_object().map(object),
            "publication" => self.alter_publication().map(object),
            "event" => self.alter_event_trigger().map(object),
            _ => self.absent_object("ALTER "),
        }
    }

    fn drop(&mut self) -> Result<StatementKind> {
        self.advance();
        match self.dropped_kind() {
            Some(kind) => self.drop_objects(kind),
            None => match self.peek() {
                "database" => self.drop_database().map(object),

                "role" | "user" | "group" | "owned" if !self.at("user mapping") => self.drop_roles().map(access),
                "statistics" => self.drop_statistics().map(statistics),
                _ => self.drop_any_object(),
            },
        }
    }

    /// 0A000 if PostgreSQL has the kind of object that comes next, else 42601.
    pub(super) fn absent_object(&mut self, verb: &str) -> Result<StatementKind> {
        self.refuse_any(verb, &["user mapping"])?;
        while self.choose(["trusted", "procedural"].map(|word| (word, ()))).is_some() {}
        self.refuse_any(verb, &OBJECTS)?;
        self.unexpected()
    }
}

fn object(statement: ObjectStatement) -> StatementKind {
    StatementKind::Object(Box::new(statement))
}

fn access(statement: AccessStatement) -> StatementKind {
    object(ObjectStatement::Access(statement))
}

fn routine(statement: RoutineStatement) -> StatementKind {
    object(ObjectStatement::Routine(statement))
}

fn statistics(statement: StatisticsStatement) -> StatementKind {
    object(ObjectStatement::Statistics(statement))
}
