//! Functions on the session, on types and on relations.

use std::sync::LazyLock;

use PgType::{Bool, Int4, Name, Regtype, Text};
use sql_catalog::Extension;
use sql_catalog::pg_catalog::{self, SystemTable, acl_item_in};
use sql_context::settings::names_user;
use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, PgType};

use super::registry::{Arg, Call, Registry, Ret, fields_of, text};

const OPTION: &[(&str, PgType)] = &[("option_name", Text), ("option_value", Text)];
const EXTENSION: &[(&str, PgType)] = &[("name", Name), ("default_version", Text), ("comment", Text)];
const UPDATE_PATH: &[(&str, PgType)] = &[("source", Text), ("target", Text), ("path", Text)];
const GRANT: &[(&str, PgType)] =
    &[("grantor", PgType::Oid), ("grantee", PgType::Oid), ("privilege_type", Text), ("is_grantable", Bool)];
const CONTROL_SYSTEM: &[(&str, PgType)] = &[
    ("pg_control_version", Int4),
    ("catalog_version_no", Int4),
    ("system_identifier", PgType::Int8),
    ("pg_control_last_modified", PgType::TimestampTz),
];
static SETTING: LazyLock<Vec<(&str, PgType)>> =
    LazyLock::new(|| pg_settings().columns.iter().map(|column| (column.name, column.ty)).collect());

fn pg_settings() -> &'static SystemTable {
    pg_catalog::table("pg_catalog", "pg_settings").expect("a table of pg_catalog")
}

fn name(value: &str) -> Result<Datum, SqlError> {
    Ok(Datum::from(value))
}

pub(super) fn register(r: &mut Registry) {
    r.strict("version", &[], Text, |call, _| name(&call.context.session.settings.postgres_version().banner())).stable();
    for function in ["current_user", "user", "current_role", "getpgusername"] {
        r.strict(function, &[], Name, |call, _| name(&call.context.session.user().name)).stable();
    }
    r.strict("session_user", &[], Name, |call, _| name(&call.context.session.users.session.name)).stable();
    r.strict("system_user", &[], Text, |call, _| {
        Ok(call.context.session.activity.state.lock().system_user.clone().map_or(Datum::Null, Datum::Text))
    })
    .stable();
    r.strict("pg_trigger_depth", &[], Int4, |call, _| {
        Ok(Datum::Int4(call.context.session.activity.state.lock().trigger_depth.into()))
    })
    .stable();
    r.set("aclexplode", &[Arg::Is(PgType::TextArray)], Ret::Columns(GRANT), |call, a| {
        let (fields, mut rows) = (fields_of(GRANT), Vec::new());
        for item in a[0].elements().iter().map(text) {
            checkpoint::step();
            let invalid = || {
                SqlError::new(
                    code::INVALID_TEXT_REPRESENTATION,
                    format!("invalid input syntax for type aclitem: \"{item}\""),
                )
            };
            let item = acl_item_in(call.context.catalog, item).ok_or_else(invalid)?;
            rows.extend(item.privileges.each().map(|(one, _, word)| {
                let passes = Datum::Bool(item.grantable.has_any(one));
                Datum::record(
                    fields.clone(),
                    vec![Datum::Oid(item.grantor), Datum::Oid(item.grantee), word.into(), passes],
                )
            }));
        }
        Ok(Box::new(rows.into_iter()))
    })
    .stable();
    for function in ["current_database", "current_catalog"] {
        r.strict(function, &[], Name, |call, _| name(&call.context.session.database)).stable();
    }
    r.strict("current_schema", &[], Name, |call, _| {
        let (catalog, session) = (call.context.catalog, call.context.session);
        Ok(catalog.explicit_path(session).first().map_or(Datum::Null, |schema| Datum::from(schema.as_str())))
    })
    .stable();
    r.strict("pg_backend_pid", &[], Int4, |call, _| Ok(Datum::Int4(call.context.session.activity.backend_pid as i32)))
        .stable();
    r.set("pg_listening_channels", &[], Ret::Is(Text), |call, _| {
        let channels: Vec<String> = call.context.session.activity.channels.lock().keys().cloned().collect();
        Ok(Box::new(channels.into_iter().map(|channel| Ok(Datum::Text(channel)))))
    })
    .stable();
    r.polymorphic("pg_typeof", &[Arg::Any], Ret::Is(Regtype), |call, _| Ok(Datum::Oid(call.types[0].oid())))
        .called_on_null();
    settings(r);
    connection(r);
    monitoring(r);
    server(r);
    types(r);
    r.strict("unique_rowid", &[], PgType::Int8, |call, _| {
        Ok(Datum::Int8(call.context.session.row_ids.next(call.context.catalog.row_id_floor_ns)))
    })
    .volatile();
    r.polymorphic("num_nulls", &[Arg::Any; 2], Ret::Is(Int4), |_, a| Ok(count_nulls(a, true)))
        .variadic()
        .called_on_null();
    r.polymorphic("num_nonnulls", &[Arg::Any; 2], Ret::Is(Int4), |_, a| Ok(count_nulls(a, false)))
        .variadic()
        .called_on_null();
}

fn connection(r: &mut Registry) {
    /// The address or the port, by the function's result type, of one end of the connection.
    fn end(call: &Call<'_>, side: usize) -> Result<Datum, SqlError> {
        let Some(ends) = call.context.session.activity.state.lock().addresses else { return Ok(Datum::Null) };
        match call.result {
            Int4 => Ok(Datum::Int4(ends[side].port().into())),
            ty => sql_types::Network::parse(&ends[side].ip().to_canonical().to_string(), ty).map(Datum::Network),
        }
    }

    r.strict("inet_client_addr", &[], PgType::Inet, |call, _| end(call, 0)).stable();
    r.strict("inet_client_port", &[], Int4, |call, _| end(call, 0)).stable();
    r.strict("inet_server_addr", &[], PgType::Inet, |call, _| end(call, 1)).stable();
    r.strict("inet_server_port", &[], Int4, |call, _| end(call, 1)).stable();
}

fn monitoring(r: &mut Registry) {
    // As on a primary server.
    for (function, result) in [
        ("pg_last_wal_receive_lsn", PgType::Lsn),
        ("pg_last_wal_replay_lsn", PgType::Lsn),
        ("pg_last_xact_replay_timestamp", PgType::TimestampTz),
    ] {
        r.strict(function, &[], result, |_, _| Ok(Datum::Null)).volatile();
    }

    // No multixact is ever created, so the next ID stays 1. As in PostgreSQL, the invalid ID 0 is older than all.
    r.strict("mxid_age", &[PgType::Xid], Int4, |_, a| {
        Ok(Datum::Int4(match a[0].as_i64().unwrap_or_default() as i32 {
            0 => i32::MAX,
            id => 1_i32.wrapping_sub(id),
        }))
    })
    .stable();

    // Every transaction publishes its statistics by the time that it ends.
    r.strict("pg_stat_force_next_flush", &[], PgType::Void, |_, _| name("")).volatile();
    r.strict("pg_stat_get_snapshot_timestamp", &[], PgType::TimestampTz, |call, _| {
        let session = call.context.session;
        let is_used = session.settings.show("stats_fetch_consistency")? == "snapshot";
        let taken = session.activity.statistics.lock().fetched.snapshot_micros;
        Ok(taken.filter(|_| is_used).map_or(Datum::Null, Datum::TimestampTz))
    })
    .volatile();
    r.strict("pg_stat_clear_snapshot", &[], PgType::Void, |call, _| {
        call.context.session.activity.statistics.lock().fetched = Default::default();
        name("")
    })
    .volatile();
}

fn server(r: &mut Registry) {
    r.strict("pg_postmaster_start_time", &[], PgType::TimestampTz, |call, _| {
        Ok(Datum::TimestampTz(call.context.session.activity.node().started_micros))
    })
    .stable();
    r.strict("pg_conf_load_time", &[], PgType::TimestampTz, |call, _| {
        Ok(Datum::TimestampTz(call.context.session.activity.node().loaded_micros))
    })
    .stable();
    // The other fields describe PostgreSQL's control file.
    r.polymorphic("pg_control_system", &[], Ret::Columns(CONTROL_SYSTEM), |call, _| {
        let identifier = Datum::Int8(call.context.session.activity.node().system_identifier());
        Datum::record(fields_of(CONTROL_SYSTEM), vec![Datum::Null, Datum::Null, identifier, Datum::Null])
    })
    .volatile();
    // Every extension has one version.
    r.set("pg_extension_update_paths", &[Arg::Is(Name)], Ret::Columns(UPDATE_PATH), |_, a| {
        if text(&a[0]) != "plpgsql" && sql_catalog::Extension::named(text(&a[0])).is_none() {
            let message = format!("extension \"{}\" is not available", text(&a[0]));
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }
        Ok(Box::new(std::iter::empty()))
    })
    .stable();
    r.strict("current_query", &[], Text, |call, _| {
        let query = call.context.session.activity.state.lock().query.clone();
        Ok(query.as_deref().map_or(Datum::Null, Datum::from))
    })
    .volatile();

    // As in PostgreSQL without JIT compilation and without a logging collector.
    r.strict("pg_jit_available", &[], Bool, |_, _| Ok(Datum::Bool(false))).volatile();
    r.strict("pg_current_logfile", &[], Text, |_, _| Ok(Datum::Null)).volatile();
}

fn types(r: &mut Registry) {
    r.strict("pg_basetype", &[Regtype], Regtype, |call, a| {
        let catalog = call.context.catalog;
        let ty = a[0].as_i64().and_then(|oid| catalog.user_types().by_oid(oid as u32));
        let base = ty.map(|ty| catalog.domains_of(ty).last().map_or(ty, |(_, domain)| domain.over.declared()));
        Ok(base.map_or(Datum::Null, |base| Datum::Oid(base.oid())))
    })
    .stable();
    r.strict("oidvectortypes", &[PgType::OidVector], Text, oid_vector_types).stable();
    r.polymorphic("pg_column_size", &[Arg::Any], Ret::Is(Int4), |call, a| {
        Ok(Datum::Int4(i32::try_from(column_size(&a[0], call.types[0])).unwrap_or(i32::MAX)))
    })
    .stable();
    // Single values are never compressed.
    r.polymorphic("pg_column_compression", &[Arg::Any], Ret::Is(Text), |_, _| Ok(Datum::Null)).stable();
}

/// The width of a fixed-width type; otherwise the bytes of the encoded value, including its length.
fn column_size(value: &Datum, ty: PgType) -> usize {
    checkpoint::step();
    match (value, usize::try_from(ty.typlen())) {
        (Datum::Null, _) => 0,
        (Datum::Record(row), _) => {
            row.fields.iter().zip(&row.values).map(|(field, value)| column_size(value, field.ty.base)).sum()
        }
        (_, Ok(width)) => width,
        _ => {
            let mut packed = Vec::new();
            sql_storage::pack(&mut packed, value);
            // The leading varint names the type, which rows do not store.
            packed.len() - packed.iter().position(|byte| *byte < 0x80).map_or(0, |last| last + 1)
        }
    }
}

fn settings(r: &mut Registry) {
    r.set("pg_show_all_settings", &[], Ret::Columns(&SETTING), |call, _| {
        let (fields, rows) = (fields_of(&SETTING), pg_catalog::pg_settings(pg_settings(), &call.context.to_owned()));
        Ok(Box::new(rows.into_iter().map(move |row| Datum::record(fields.clone(), row))))
    })
    .stable();
    r.strict("pg_settings_get_flags", &[Text], PgType::TextArray, |call, a| {
        Ok(match sql_context::settings::definition(text(&a[0])) {
            Some(known) => Datum::array(Text, known.flags().map(Datum::from).collect()),
            None if call.context.session.settings.show(text(&a[0])).is_ok() => {
                Datum::array(Text, vec!["NO_SHOW_ALL".into()])
            }
            None => Datum::Null,
        })
    })
    .stable();
    r.set("pg_available_extensions", &[], Ret::Columns(EXTENSION), |_, _| {
        let (fields, all) = (fields_of(EXTENSION), Extension::all().iter().chain([&Extension::PLPGSQL.0]));
        let values = all.map(|known| [known.name, known.version, known.comment].map(Datum::from));
        Ok(Box::new(values.map(move |values| Datum::record(fields.clone(), values.into()))))
    })
    .stable();
    r.strict("current_setting", &[Text], Text, |call, a| {
        call.context.catalog.require_to_show(call.context.session, text(&a[0]))?;
        call.context.session.settings.show(text(&a[0])).and_then(name)
    })
    .stable();
    r.strict("current_setting", &[Text, Bool], Text, |call, a| match call.context.session.settings.show(text(&a[0])) {
        Err(_) if a[1] == Datum::Bool(true) => Ok(Datum::Null),
        shown => call.context.catalog.require_to_show(call.context.session, text(&a[0])).and(shown).and_then(name),
    })
    .stable();
    r.strict("set_config", &[Text, Text, Bool], Text, |call, a| {
        let (session, key) =
            (call.context.session, a[0].as_str().ok_or_else(|| SqlError::new("22004", "SET requires parameter name"))?);
        let (value, mut changed) =
            (a[1].as_str().unwrap_or_else(|| session.settings.reset_value(key)), session.settings.clone());
        if names_user(key) {
            let value = a[1].as_str().unwrap_or(if key.eq_ignore_ascii_case("role") {
                "none"
            } else {
                &session.users.authenticated.name
            });
            call.context.catalog.check_setting(session, key, value)?;
            session.asked_settings.ask(key, value, a[2] == Datum::Bool(true));
            return name(value);
        }
        call.context.catalog.check_setting(session, key, value)?;
        changed.put(key, value)?;
        session.asked_settings.ask(key, value, a[2] == Datum::Bool(true));
        changed.show(key).and_then(name)
    })
    .called_on_null()
    .with_effects();
    r.set("pg_options_to_table", &[Arg::Is(PgType::TextArray)], Ret::Columns(OPTION), |_, a| {
        let fields = fields_of(OPTION);
        Ok(Box::new(a[0].clone().into_elements().into_iter().map(move |option| {
            let (name, value) = text(&option).split_once('=').unzip();
            let values = vec![name.unwrap_or(text(&option)).into(), value.map_or(Datum::Null, Datum::from)];
            Datum::record(fields.clone(), values)
        })))
    });
}

fn oid_vector_types(call: &Call<'_>, arguments: &[Datum]) -> Result<Datum, SqlError> {
    let context = call.context.to_owned();
    let format_type = pg_catalog::functions().find(|function| function.name == "format_type").expect("it is built in");

    let mut names = Vec::new();
    for oid in checkpoint::each(arguments[0].elements().iter()) {
        names.push(text(&format_type.call(&context, &[oid.clone(), Datum::Null])?).to_owned());
    }
    Ok(Datum::Text(names.join(", ")))
}

fn count_nulls(values: &[Datum], wanted: bool) -> Datum {
    Datum::Int4(values.iter().filter(|value| value.is_null() == wanted).count() as i32)
}
