//! Functions on the session, on types and on relations.

use PgType::{Bool, Int4, Name, Regclass, Regtype, Text, Uuid};
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use super::registry::{Arg, Registry, Ret, fields_of, text};

const OPTION: &[(&str, PgType)] = &[("option_name", Text), ("option_value", Text)];

fn name(value: &str) -> Result<Datum, SqlError> {
    Ok(Datum::from(value))
}

pub(super) fn register(r: &mut Registry) {
    r.strict("version", &[], Text, |_, _| name(sql_context::VERSION)).stable();
    for function in ["current_user", "session_user", "user", "current_role"] {
        r.strict(function, &[], Name, |call, _| name(&call.context.session.user)).stable();
    }
    for function in ["current_database", "current_catalog"] {
        r.strict(function, &[], Name, |call, _| name(&call.context.session.database)).stable();
    }
    r.strict("current_schema", &[], Name, |call, _| {
        let (catalog, session) = (call.context.catalog, call.context.session);
        let exists = |name: &&String| *name == "pg_catalog" || catalog.schema(session.database_id, name).is_some();
        Ok(session
            .search_path
            .iter()
            .filter(|name| **name != session.temporary_schema)
            .find(exists)
            .map_or(Datum::Null, |schema| Datum::from(schema.as_str())))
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
    // No table is a partition of another one here. psql asks about each that has to do with a foreign key.
    r.set("pg_partition_ancestors", &[Arg::Is(Regclass)], Ret::Is(Regclass), |_, _| Ok(Box::new(std::iter::empty())));
    settings(r);
    for function in ["gen_random_uuid", "uuid_generate_v4"] {
        r.strict(function, &[], Uuid, |call, _| {
            let bytes = call.context.session.random.next_u128().to_be_bytes();
            Ok(Datum::Uuid(uuid::Builder::from_random_bytes(bytes).into_uuid().into_bytes()))
        })
        .volatile();
    }
    r.strict("unique_rowid", &[], PgType::Int8, |call, _| Ok(Datum::Int8(call.context.session.row_ids.next())))
        .volatile();
    r.polymorphic("num_nulls", &[Arg::Any; 2], Ret::Is(Int4), |_, a| Ok(count_nulls(a, true)))
        .variadic()
        .called_on_null();
    r.polymorphic("num_nonnulls", &[Arg::Any; 2], Ret::Is(Int4), |_, a| Ok(count_nulls(a, false)))
        .variadic()
        .called_on_null();
}

fn settings(r: &mut Registry) {
    r.strict("current_setting", &[Text], Text, |call, a| {
        call.context.session.settings.show(text(&a[0])).and_then(name)
    })
    .stable();
    r.strict("current_setting", &[Text, Bool], Text, |call, a| match call.context.session.settings.show(text(&a[0])) {
        Err(_) if a[1] == Datum::Bool(true) => Ok(Datum::Null),
        shown => shown.and_then(name),
    })
    .stable();
    r.strict("set_config", &[Text, Text, Bool], Text, |call, a| {
        let (session, key) =
            (call.context.session, a[0].as_str().ok_or_else(|| SqlError::new("22004", "SET requires parameter name"))?);
        let (value, mut changed) =
            (a[1].as_str().unwrap_or_else(|| session.settings.reset_value(key)), session.settings.clone());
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

fn count_nulls(values: &[Datum], wanted: bool) -> Datum {
    Datum::Int4(values.iter().filter(|value| value.is_null() == wanted).count() as i32)
}
