//! What stands outside tables: databases, schemas, settings, sessions.

use std::collections::BTreeMap;

use sql_context::Row;
use sql_context::settings::Definition;
use sql_types::{Datum, PgType};

use super::super::{Context, SystemTable};
use super::locks::lock_type;
use super::roles::acl;
use super::{FALSE, Rows, TRUE, char, oid, optional, text};
use crate::locks::LockReport;
use crate::peer_message::SessionReport;
use crate::{INFORMATION_SCHEMA_OID, PG_CATALOG_OID, SUPERUSER_OID};

/// PostgreSQL's number for UTF-8.
pub(super) const UTF8: i32 = 6;
/// The OID of the tablespace `pg_default`.
const DEFAULT_TABLESPACE: u32 = 1663;

pub(super) fn pg_namespace(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "nspname", "nspowner", "nspacl"]);
    rows.push([oid(PG_CATALOG_OID), text("pg_catalog"), oid(SUPERUSER_OID), Datum::Null]);
    rows.push([oid(INFORMATION_SCHEMA_OID), text("information_schema"), oid(SUPERUSER_OID), Datum::Null]);
    for schema in context.schemas() {
        rows.push([oid(schema.id), text(schema.name.as_str()), oid(schema.owner), acl(context, &schema.acl)]);
    }
    rows.finish()
}

pub(super) fn pg_database(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "oid",
            "datname",
            "datdba",
            "encoding",
            "datlocprovider",
            "datallowconn",
            "datconnlimit",
            "dattablespace",
            "datcollate",
            "datctype",
            "datacl",
        ],
    );
    for database in context.catalog.databases() {
        rows.push([
            oid(database.id),
            text(database.name.as_str()),
            oid(database.owner),
            Datum::Int4(UTF8),
            char('c'),
            TRUE,
            Datum::Int4(database.connection_limit.map_or(-1, u32::cast_signed)),
            oid(DEFAULT_TABLESPACE),
            text(database.locale.collate.as_str()),
            text(database.locale.ctype.as_str()),
            acl(context, &database.acl),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_settings(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "name",
            "setting",
            "unit",
            "category",
            "short_desc",
            "context",
            "vartype",
            "source",
            "min_val",
            "max_val",
            "enumvals",
            "boot_val",
            "reset_val",
            "pending_restart",
        ],
    );
    let settings = &context.session.settings;
    for known in sql_context::settings::definitions() {
        let (value, reset) = (settings.changed(known.name).unwrap_or(known.default), settings.reset_value(known.name));
        let source = match value {
            _ if value != reset => "session",
            _ if let Some(source) = stored_source(context, known, value) => source,
            _ if value != known.default && known.context == "postmaster" => "command line",
            _ if value != known.default => "client",
            _ => "default",
        };
        let (least, most) = known.bounds().unzip();
        rows.push([
            text(known.name),
            text(known.in_base_unit(value)),
            optional(Some(known.unit).filter(|unit| !unit.is_empty())),
            text("Settings"),
            text(known.description()),
            text(known.context),
            text(known.vartype),
            text(source),
            optional(least),
            optional(most),
            known.values().map_or(Datum::Null, |values| Datum::array(PgType::Text, values.map(text).collect())),
            text(known.in_base_unit(known.default)),
            text(known.in_base_unit(reset)),
            FALSE,
        ]);
    }
    rows.finish()
}

/// Which ALTER ROLE or ALTER DATABASE has given a setting this value, in the words of `pg_settings.source`.
fn stored_source(context: &Context, setting: &Definition, value: &str) -> Option<&'static str> {
    let role = context.catalog.role(context.session.activity.user.id)?;
    let database = context.catalog.database_by_id(context.session.database_id)?;
    let gives = |name: &str, stored: &str| {
        name.eq_ignore_ascii_case(setting.name)
            && setting
                .checked(stored)
                .is_ok_and(|stored| setting.in_base_unit(&stored).eq_ignore_ascii_case(&setting.in_base_unit(value)))
    };
    let role_gives = |id: u32| role.settings.iter().any(|(own, name, stored)| *own == id && gives(name, stored));

    if role_gives(database.id) {
        Some("database user")
    } else if role_gives(0) {
        Some("user")
    } else {
        database.settings.iter().any(|(name, stored)| gives(name, stored)).then_some("database")
    }
}

/// The rows of `pg_stat_activity`, for which all nodes have to be asked first.
pub fn pg_stat_activity(
    table: &SystemTable,
    context: &Context,
    sessions: Vec<SessionReport>,
    locks: &[LockReport],
) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "datid",
            "datname",
            "pid",
            "usesysid",
            "usename",
            "application_name",
            "xact_start",
            "query_start",
            "wait_event_type",
            "wait_event",
            "state",
            "query",
            "backend_type",
        ],
    );
    let roles = context.roles();
    let awaited: BTreeMap<_, _> =
        locks.iter().filter(|lock| !lock.is_granted).filter_map(|lock| Some((lock.backend_pid?, lock))).collect();
    for session in sessions {
        let is_shown = roles.sees_sessions_of(session.user_id);
        let shown = |value: Datum| if is_shown { value } else { Datum::Null };
        let (wait_type, wait) = match awaited.get(&session.backend_pid) {
            _ if session.state.starts_with("idle") => (text("Client"), text("ClientRead")),
            Some(lock) => (text("Lock"), text(lock_type(lock))),
            None => (Datum::Null, Datum::Null),
        };
        rows.push([
            oid(session.database_id),
            context
                .catalog
                .database_by_id(session.database_id)
                .map_or(Datum::Null, |database| text(database.name.as_str())),
            Datum::Int4(session.backend_pid as i32),
            oid(session.user_id),
            text(session.user),
            text(session.application_name),
            shown(session.transaction_micros.map_or(Datum::Null, Datum::TimestampTz)),
            shown(session.statement_micros.map_or(Datum::Null, Datum::TimestampTz)),
            shown(wait_type),
            shown(wait),
            shown(text(session.state)),
            text(if is_shown { &session.statement } else { "<insufficient privilege>" }),
            shown(text("client backend")),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_prepared_statements(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["name", "statement", "parameter_types", "from_sql", "prepare_time"]);
    for (name, prepared) in &context.session.activity.state.lock().prepared {
        let types = Datum::array(PgType::Regtype, prepared.params.iter().map(|ty| oid(ty.oid())).collect());
        rows.push([
            text(name.as_str()),
            text(&*prepared.sql),
            types,
            Datum::Bool(prepared.is_from_sql),
            prepared.prepared_micros.map_or(Datum::Null, Datum::TimestampTz),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_cursors(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["name", "statement", "is_holdable", "is_binary", "is_scrollable", "creation_time"]);
    for (name, cursor) in &context.session.activity.state.lock().cursors {
        rows.push([
            text(name.as_str()),
            text(&*cursor.text),
            Datum::Bool(cursor.is_holdable),
            Datum::Bool(cursor.is_binary),
            Datum::Bool(cursor.is_scrollable),
            cursor.created_micros.map_or(Datum::Null, Datum::TimestampTz),
        ]);
    }
    rows.finish()
}

/// The databases with none of their statistics, which nobody keeps.
pub(super) fn pg_stat_database(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["datid", "datname"]);
    for database in context.catalog.databases() {
        rows.push([oid(database.id), text(database.name.as_str())]);
    }
    rows.finish()
}
