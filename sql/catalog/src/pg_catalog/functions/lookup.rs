//! From names to OIDs and back, and what the search path shows.

use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_types::{Datum, Encoding, PgType};

use super::{Definition, fallible, oid_argument, optional, strict};
use crate::ObjectDefinition;
use crate::pg_catalog::Context;
use crate::pg_catalog::builtin::{function_name, row_of};

pub(super) const FUNCTIONS: &[Definition] = &[
    strict("pg_table_is_visible", PgType::Bool, (1, 1), |context, arguments| {
        let relation = oid_argument(arguments, 0).and_then(|oid| context.relation(oid));
        relation.map_or(Datum::Null, |relation| Datum::Bool(context.is_visible(&relation)))
    }),
    strict("pg_type_is_visible", PgType::Bool, (1, 1), |context, arguments| {
        let known = oid_argument(arguments, 0).and_then(|oid| context.catalog.user_types().by_oid(oid));
        let of_user = known.and_then(|ty| context.catalog.type_by_id(ty.user_oid()?));
        let is_visible = of_user.is_none_or(|ty| context.is_type_visible(ty));
        known.map_or(Datum::Null, |ty| Datum::Bool(is_visible && context.extension_type_qualifier(ty).is_none()))
    }),
    strict("pg_function_is_visible", PgType::Bool, (1, 1), |context, arguments| {
        let oid = oid_argument(arguments, 0).unwrap_or(0);
        let of_user = context.listed_routine(oid).map(|routine| context.is_routine_visible(&routine));
        of_user
            .or_else(|| function_name(oid).map(|_| true))
            .or_else(|| context.is_member_visible(oid))
            .map_or(Datum::Null, Datum::Bool)
    }),
    strict("pg_statistics_obj_is_visible", PgType::Bool, (1, 1), |context, arguments| {
        oid_argument(arguments, 0).and_then(|id| context.is_statistics_visible(id)).map_or(Datum::Null, Datum::Bool)
    }),
    strict("pg_operator_is_visible", PgType::Bool, (1, 1), |context, arguments| {
        if let Some(operator) = oid_argument(arguments, 0).and_then(|id| context.catalog.routine(id)) {
            return Datum::Bool(context.is_routine_visible(operator));
        }
        let found = crate::pg_catalog::builtin::operators()
            .iter()
            .find(|operator| Some(operator.id) == oid_argument(arguments, 0));
        let of_extension = || context.is_member_visible(oid_argument(arguments, 0)?);
        found.map(|_| true).or_else(of_extension).map_or(Datum::Null, Datum::Bool)
    }),
    strict("pg_opclass_is_visible", PgType::Bool, (1, 1), |context, oid| visible(context, "pg_opclass", oid)),
    strict("pg_opfamily_is_visible", PgType::Bool, (1, 1), |context, oid| visible(context, "pg_opfamily", oid)),
    strict("pg_collation_is_visible", PgType::Bool, (1, 1), |context, oid| visible(context, "pg_collation", oid)),
    strict("pg_conversion_is_visible", PgType::Bool, (1, 1), |context, oid| visible(context, "pg_conversion", oid)),
    strict("pg_ts_config_is_visible", PgType::Bool, (1, 1), |context, oid| visible(context, "pg_ts_config", oid)),
    strict("pg_ts_dict_is_visible", PgType::Bool, (1, 1), |context, oid| visible(context, "pg_ts_dict", oid)),
    strict("pg_ts_parser_is_visible", PgType::Bool, (1, 1), |context, oid| visible(context, "pg_ts_parser", oid)),
    strict("pg_ts_template_is_visible", PgType::Bool, (1, 1), |context, oid| visible(context, "pg_ts_template", oid)),
    fallible("to_regclass", PgType::Regclass, (1, 1), |context, arguments| {
        find_object(context, arguments, PgType::Regclass)
    }),
    fallible("to_regtype", PgType::Regtype, (1, 1), |context, arguments| {
        find_object(context, arguments, PgType::Regtype)
    }),
    fallible("to_regnamespace", PgType::Regnamespace, (1, 1), |context, arguments| {
        find_object(context, arguments, PgType::Regnamespace)
    }),
    fallible("to_regrole", PgType::Regrole, (1, 1), |context, arguments| {
        find_object(context, arguments, PgType::Regrole)
    }),
    fallible("to_regproc", PgType::Regproc, (1, 1), |context, arguments| {
        find_object(context, arguments, PgType::Regproc)
    }),
    fallible("to_regprocedure", PgType::Regprocedure, (1, 1), |context, arguments| {
        find_object(context, arguments, PgType::Regprocedure)
    }),
    fallible("to_regoper", PgType::Regoper, (1, 1), |context, arguments| {
        find_object(context, arguments, PgType::Regoper)
    }),
    fallible("to_regcollation", PgType::Regcollation, (1, 1), |context, arguments| {
        find_object(context, arguments, PgType::Regcollation)
    }),
    fallible("to_regoperator", PgType::Regoperator, (1, 1), |context, arguments| {
        find_object(context, arguments, PgType::Regoperator)
    }),
    fallible("pg_collation_actual_version", PgType::Text, (1, 1), |context, arguments| {
        let id = oid_argument(arguments, 0).unwrap_or(0);
        match context.catalog.object(id).map(|object| &object.definition) {
            Some(ObjectDefinition::Collation(collation)) => Ok(optional(collation.locale.version())),
            _ => Err(SqlError::new(code::UNDEFINED_OBJECT, format!("collation with OID {id} does not exist"))),
        }
    }),
    fallible("pg_database_collation_actual_version", PgType::Text, (1, 1), |context, arguments| {
        let id = oid_argument(arguments, 0).unwrap_or(0);
        let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("database with OID {id} does not exist"));
        Ok(optional(context.catalog.database_by_id(id).ok_or_else(missing)?.locale.version()))
    }),
    strict("getdatabaseencoding", PgType::Name, (0, 0), |_, _| Datum::from("UTF8")),
    strict("pg_get_userbyid", PgType::Name, (1, 1), |context, arguments| {
        Datum::Text(context.catalog.role_name(oid_argument(arguments, 0).unwrap_or(0)))
    }),
    fallible("pg_get_serial_sequence", PgType::Text, (2, 2), serial_sequence),
    strict("current_schemas", PgType::NameArray, (1, 1), |context, arguments| {
        let explicit = context.catalog.explicit_path(&context.session);
        let temporary = context.schema_id_of("pg_temp").map(|_| context.session.temporary_schema.as_str());
        let is_shown = |name: &&str| arguments[0] == Datum::Bool(true) && explicit.iter().all(|named| named != name);
        let implicit = temporary.into_iter().chain(["pg_catalog"]).filter(is_shown);
        Datum::array(PgType::Name, implicit.chain(explicit.iter().map(String::as_str)).map(Datum::from).collect())
    }),
    strict("quote_ident", PgType::Text, (1, 1), |_, arguments| optional(arguments[0].as_str().map(quote_identifier))),
    strict("pg_encoding_to_char", PgType::Name, (1, 1), |_, arguments| {
        Datum::from(arguments[0].as_i64().and_then(Encoding::numbered).map_or("", Encoding::name))
    }),
    strict("pg_char_to_encoding", PgType::Int4, (1, 1), |_, arguments| {
        Datum::Int4(arguments[0].as_str().and_then(Encoding::named).map_or(-1, Encoding::number))
    }),
    strict("pg_encoding_max_length", PgType::Int4, (1, 1), |_, arguments| {
        let name = arguments[0].as_i64().and_then(Encoding::numbered).map(Encoding::name);
        name.map_or(Datum::Null, |name| {
            Datum::Int4(match name {
                "UTF8" | "EUC_TW" | "MULE_INTERNAL" | "GB18030" => 4,
                "EUC_JP" | "EUC_CN" | "EUC_KR" | "EUC_JIS_2004" | "JOHAB" => 3,
                "SJIS" | "BIG5" | "GBK" | "UHC" | "SHIFT_JIS_2004" => 2,
                _ => 1,
            })
        })
    }),
    strict("pg_client_encoding", PgType::Name, (0, 0), |context, _| {
        Datum::from(context.session.types.style.encoding.name())
    }),
    strict("pg_is_in_recovery", PgType::Bool, (0, 0), |_, _| Datum::Bool(false)),
    fallible("pg_is_wal_replay_paused", PgType::Bool, (0, 0), |_, _| {
        Err(SqlError::new("55000", "recovery is not in progress"))
    }),
    strict("pg_my_temp_schema", PgType::Oid, (0, 0), |context, _| {
        Datum::Oid(context.schema_id_of("pg_temp").unwrap_or(0))
    }),
    strict("pg_is_other_temp_schema", PgType::Bool, (1, 1), |context, arguments| {
        let other = oid_argument(arguments, 0).filter(|id| Some(*id) != context.schema_id_of("pg_temp"));
        Datum::Bool(other.is_some_and(|id| context.catalog.is_temporary(id)))
    }),
    // The built-in tablespaces have no location. 0 stands for the database's default.
    fallible("pg_tablespace_location", PgType::Text, (1, 1), |context, arguments| match oid_argument(arguments, 0) {
        Some(id @ 1..) if visible(context, "pg_tablespace", arguments).is_null() => {
            Err(SqlError::new("58P01", format!("tablespace with OID {id} does not exist")))
        }
        _ => Ok(Datum::from("")),
    }),
];

/// True for a row of a system table; NULL for an unknown OID.
fn visible(context: &Context, table: &str, arguments: &[Datum]) -> Datum {
    let object = oid_argument(arguments, 0).and_then(|id| context.catalog.object(id));
    if let Some(object) = object.filter(|object| object.class().system_table() == table) {
        return Datum::Bool(context.is_object_visible(object));
    }

    let group = oid_argument(arguments, 0).and_then(|id| context.catalog.get::<crate::OperatorGroup>(id));
    if let Some(group) = group.filter(|group| crate::OperatorGroup::kind(group.class.is_some()).system_table == table) {
        return Datum::Bool(context.is_operator_group_visible(group));
    }

    let is_from_extension = |id: u32| {
        matches!(table, "pg_opclass" | "pg_opfamily") && context.extension_classes().any(|(class, _)| class.id == id)
    };
    oid_argument(arguments, 0)
        .filter(|id| row_of(table, *id).is_some() || is_from_extension(*id))
        .map_or(Datum::Null, |_| Datum::Bool(true))
}

/// The qualified name of the sequence that belongs to a column: the table by name as SQL has it, the column by its bare name.
fn serial_sequence(context: &Context, arguments: &[Datum]) -> Result<Datum, SqlError> {
    let oid = match oid_argument(arguments, 0) {
        Some(oid) => oid,
        None => context.object_oid(arguments[0].as_str().unwrap_or_default(), PgType::Regclass)?,
    };
    let Some(table) = context.catalog.table(oid) else { return Ok(Datum::Null) };

    let name = arguments[1].as_str().unwrap_or_default();
    let column = table.column(name).ok_or_else(|| {
        SqlError::new(
            code::UNDEFINED_COLUMN,
            format!("column \"{name}\" of relation \"{}\" does not exist", table.name),
        )
    })?;
    let found = context.catalog.owned_sequences(table.id, Some(column.id)).next();
    Ok(optional(found.map(|sequence| context.name_in_schema(sequence.schema_id, &sequence.name))))
}

/// `to_regclass` and the like: a cast that gives NULL for a missing object.
fn find_object(context: &Context, arguments: &[Datum], ty: PgType) -> Result<Datum, SqlError> {
    const MISSING: [&str; 4] =
        [code::UNDEFINED_TABLE, code::UNDEFINED_OBJECT, code::UNDEFINED_FUNCTION, code::INVALID_SCHEMA_NAME];

    let Some(name) = arguments[0].as_str() else {
        return Ok(oid_argument(arguments, 0).map_or(Datum::Null, Datum::Oid));
    };
    match context.object_oid(name, ty) {
        Err(error) if MISSING.contains(&error.code) || error.code == code::AMBIGUOUS_FUNCTION => Ok(Datum::Null),
        found => found.map(Datum::Oid),
    }
}
