//! What stands outside tables: databases, schemas, settings, sessions.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use sql_catalog::locks::LockReport;
use sql_catalog::peer_message::{ClientReport, SessionReport};
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{DdlEvent, EventTriggerDescriptor};
use sql_catalog::{INFORMATION_SCHEMA_OID, PG_CATALOG_OID, SUPERUSER_OID};
use sql_context::Row;
use sql_types::{Datum, Interval, PgType, Special};

use super::locks::lock_type;
use super::roles::acl;
use super::{FIRST_MULTIXACT_ID, FIRST_TRANSACTION_ID, Rows, char, int4, oid, optional, text, texts};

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
            "datistemplate",
            "dathasloginevt",
            "datconnlimit",
            "dattablespace",
            "datcollate",
            "datctype",
            "daticulocale",
            "datlocale",
            "datcollversion",
            "datacl",
            "datminmxid",
            "datfrozenxid",
        ],
    );
    for database in context.catalog.databases() {
        rows.push([
            oid(database.id),
            text(database.name.as_str()),
            oid(database.owner),
            Datum::Int4(UTF8),
            char(if database.locale.icu.is_some() { 'i' } else { 'c' }),
            Datum::Bool(!database.refuses_connections),
            Datum::Bool(database.is_template()),
            Datum::Bool(
                context.catalog.all(database.id).any(|own: &EventTriggerDescriptor| own.event == DdlEvent::Login),
            ),
            Datum::Int4(database.connection_limit.map_or(-1, u32::cast_signed)),
            oid(DEFAULT_TABLESPACE),
            text(database.locale.collate.as_str()),
            text(database.locale.ctype.as_str()),
            super::optional(database.locale.icu.as_deref()),
            super::optional(database.locale.icu.as_deref()),
            super::optional(database.locale.version()),
            acl(context, &database.acl),
            oid(FIRST_MULTIXACT_ID),
            oid(FIRST_TRANSACTION_ID),
        ]);
    }
    rows.finish()
}

const ACTIVITY_COLUMNS: [&str; 18] = [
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
    "client_addr",
    "client_port",
    "backend_start",
    "state_change",
    "backend_xid",
];

/// The rows of `pg_stat_activity`, for which all nodes have to be asked first.
pub fn pg_stat_activity(
    table: &SystemTable,
    context: &Context,
    sessions: Vec<SessionReport>,
    locks: &[LockReport],
) -> Vec<Row> {
    let mut rows = Rows::new(table, ACTIVITY_COLUMNS);
    let roles = context.roles();
    let awaited: BTreeMap<_, _> =
        locks.iter().filter(|lock| !lock.is_granted).filter_map(|lock| Some((lock.backend_pid?, lock))).collect();
    for session in sessions {
        let is_shown = roles.sees_sessions_of(session.user_id);
        let shown = |value: Datum| if is_shown { value } else { Datum::Null };
        let [address, port, started] = session.client.as_ref().map(client_columns).unwrap_or_default();
        let is_wal_sender = session.client.as_ref().is_some_and(|client| client.wal_sender.is_some());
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
            text(if is_shown {
                session.text.as_deref().unwrap_or(&session.statement)
            } else {
                "<insufficient privilege>"
            }),
            shown(text(if is_wal_sender { "walsender" } else { "client backend" })),
            shown(address),
            shown(port),
            shown(started),
            shown(session.state_micros.map_or(Datum::Null, Datum::TimestampTz)),
            session.transaction_number.map_or(Datum::Null, |number| oid(number as u32)),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_prepared_statements(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "name",
            "statement",
            "parameter_types",
            "result_types",
            "from_sql",
            "prepare_time",
            "generic_plans",
            "custom_plans",
        ],
    );
    for (name, prepared) in &context.session.activity.state.lock().prepared {
        let types = Datum::array(PgType::Regtype, prepared.params.iter().map(|ty| oid(ty.oid())).collect());
        rows.push([
            text(name.as_str()),
            text(&*sql_parser::without_connection_url(&prepared.sql)),
            types,
            prepared.columns.as_ref().map_or(Datum::Null, |columns| {
                Datum::array(PgType::Regtype, columns.iter().map(|column| oid(column.ty.oid())).collect())
            }),
            Datum::Bool(prepared.is_from_sql),
            prepared.prepared_micros.map_or(Datum::Null, Datum::TimestampTz),
            Datum::Int8(prepared.plans.generic.load(Ordering::Relaxed)),
            Datum::Int8(prepared.plans.custom.load(Ordering::Relaxed)),
        ]);
    }
    rows.finish()
}

/// The rows of `pg_prepared_xacts`.
pub fn pg_prepared_xacts(
    table: &SystemTable,
    context: &Context,
    prepared: &[sql_catalog::prepared::Entry],
) -> Vec<Row> {
    let mut rows = Rows::new(table, ["transaction", "gid", "prepared", "owner", "database"]);
    for entry in prepared {
        rows.push([
            oid(entry.xid),
            text(entry.gid.as_str()),
            Datum::TimestampTz((entry.record.since_ns / 1_000) as i64),
            context.catalog.role(entry.owner).map_or(Datum::Null, |role| text(role.name.as_str())),
            context.catalog.database_by_id(entry.database_id).map_or(Datum::Null, |found| text(found.name.as_str())),
        ]);
    }
    rows.finish()
}

/// The events that `pg_stat_activity` can show.
pub(super) fn pg_wait_events(table: &SystemTable, _: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["type", "name", "description"]);
    for event in [
        ["Client", "ClientRead", "Waiting for the client's next message"],
        ["Lock", "advisory", "Waiting for an advisory lock"],
        ["Lock", "object", "Waiting for a lock on a catalog object"],
        ["Lock", "relation", "Waiting for a table lock"],
        ["Lock", "tuple", "Waiting for a row lock"],
    ] {
        rows.push(event.map(text));
    }
    rows.finish()
}

/// The rules that the session's node has loaded.
pub(super) fn pg_hba_file_rules(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "rule_number",
        "file_name",
        "line_number",
        "type",
        "database",
        "user_name",
        "address",
        "netmask",
        "auth_method",
        "options",
    ];
    let mut rows = Rows::new(table, names);
    for (number, rule) in (1..).zip(context.session.activity.node().access_rules.iter().cloned()) {
        let (file, line) = rule.source.unzip();
        rows.push([
            Datum::Int4(number),
            optional(file),
            line.map_or(Datum::Null, int4),
            text(rule.kind),
            texts(rule.databases),
            texts(rule.users),
            text(rule.address),
            optional(rule.netmask),
            text(rule.method),
            texts(rule.options),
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

/// The rows of `pg_stat_ssl`. Other roles' sessions are left out, as in PostgreSQL.
pub fn pg_stat_ssl(table: &SystemTable, context: &Context, sessions: Vec<SessionReport>) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["pid", "ssl", "version", "cipher", "bits", "client_dn", "client_serial", "issuer_dn"]);
    let roles = context.roles();
    for session in sessions.into_iter().filter(|session| roles.sees_sessions_of(session.user_id)) {
        let is_encrypted = session.client.as_ref().map_or(Datum::Null, |client| Datum::Bool(client.tls.is_some()));
        let (tls, [subject, serial, issuer]) =
            session.client.map(|client| (client.tls, client.certificate)).unwrap_or_default();
        let [version, cipher, bits] =
            tls.map(|(version, cipher, bits)| [text(version), text(cipher), Datum::Int4(bits)]).unwrap_or_default();
        let serial = serial.and_then(|digits| digits.parse().ok()).map_or(Datum::Null, Datum::Numeric);

        let pid = Datum::Int4(session.backend_pid as i32);
        rows.push([pid, is_encrypted, version, cipher, bits, optional(subject), serial, optional(issuer)]);
    }
    rows.finish()
}

/// The rows of `pg_stat_gssapi`. No session uses GSSAPI.
pub fn pg_stat_gssapi(table: &SystemTable, context: &Context, sessions: Vec<SessionReport>) -> Vec<Row> {
    let mut rows = Rows::new(table, ["pid"]).with_fixed(
        table,
        ["gss_authenticated", "encrypted", "credentials_delegated"].map(|name| (name, super::FALSE)),
    );
    let roles = context.roles();
    for session in sessions.into_iter().filter(|session| roles.sees_sessions_of(session.user_id)) {
        rows.push([Datum::Int4(session.backend_pid as i32)]);
    }
    rows.finish()
}

/// The rows of `pg_stat_replication`. Of other roles' connections only the names are shown, as in PostgreSQL.
pub fn pg_stat_replication(table: &SystemTable, context: &Context, sessions: Vec<SessionReport>) -> Vec<Row> {
    let names = [
        "pid",
        "usesysid",
        "usename",
        "application_name",
        "client_addr",
        "client_port",
        "backend_start",
        "state",
        "sent_lsn",
        "write_lsn",
        "flush_lsn",
        "replay_lsn",
        "write_lag",
        "flush_lag",
        "replay_lag",
        "sync_priority",
        "sync_state",
        "reply_time",
    ];
    let mut rows = Rows::new(table, names);
    let roles = context.roles();
    let position = |lsn: u64| if lsn == 0 { Datum::Null } else { Special::Lsn(lsn).into() };
    let lag = |micros: i64| Datum::Interval(Interval { months: 0, days: 0, micros });

    for session in sessions {
        let Some(client @ ClientReport { wal_sender: Some(sender), .. }) = &session.client else { continue };
        let [address, port, started] = client_columns(client);
        let [sent, written, flushed, applied] = sender.positions.map(position);
        let [write_lag, flush_lag, apply_lag] = sender.lag_micros.map(|micros| micros.map_or(Datum::Null, lag));
        let mut row = [
            Datum::Int4(session.backend_pid as i32),
            oid(session.user_id),
            text(session.user.as_str()),
            text(session.application_name.as_str()),
            address,
            port,
            started,
            text(sender.state.as_str()),
            sent,
            written,
            flushed,
            applied,
            write_lag,
            flush_lag,
            apply_lag,
            Datum::Int4(0),
            text("async"),
            sender.reply_micros.map_or(Datum::Null, Datum::TimestampTz),
        ];
        if !roles.sees_sessions_of(session.user_id) {
            row[4..].fill(Datum::Null);
        }
        rows.push(row);
    }
    rows.finish()
}

/// `client_addr`, `client_port` and `backend_start`.
fn client_columns(client: &ClientReport) -> [Datum; 3] {
    let address = sql_types::Network::parse(&client.address.ip().to_canonical().to_string(), PgType::Inet);
    [
        address.map_or(Datum::Null, Datum::Network),
        Datum::Int4(client.address.port().into()),
        client.started_micros.map_or(Datum::Null, Datum::TimestampTz),
    ]
}
