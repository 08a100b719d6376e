//! PostgreSQL's functions that finish deferred work on BRIN and GIN indexes. Here every write updates these indexes in
//! full, so the functions check their arguments and find no work.

use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};

use super::{Definition, existing_relation, fallible};
use crate::IndexMethod;
use crate::pg_catalog::Context;
use crate::pg_catalog::context::Relation;

pub(super) const FUNCTIONS: &[Definition] = &[
    fallible("brin_summarize_new_values", PgType::Int4, (1, 1), summarize),
    fallible("brin_summarize_range", PgType::Int4, (2, 2), summarize),
    fallible("brin_desummarize_range", PgType::Void, (2, 2), |context, arguments| {
        summarize(context, arguments).map(|_| Datum::Text(String::new()))
    }),
    fallible("gin_clean_pending_list", PgType::Int8, (1, 1), |context, arguments| {
        check_index(context, arguments, IndexMethod::Gin).map(|()| Datum::Int8(0))
    }),
];

fn summarize(context: &Context, arguments: &[Datum]) -> Result<Datum, SqlError> {
    if let Some(block) = arguments.get(1).and_then(Datum::as_i64).filter(|block| u32::try_from(*block).is_err()) {
        return Err(SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, format!("block number out of range: {block}")));
    }
    check_index(context, arguments, IndexMethod::Brin).map(|()| Datum::Int4(0))
}

fn check_index(context: &Context, arguments: &[Datum], method: IndexMethod) -> Result<(), SqlError> {
    let id = existing_relation(context, arguments)?.unwrap_or_default();
    match context.relation(id) {
        Some(Relation::Index(table, index)) if index.method == method => {
            context.catalog.enabled_in(&context.session).require_ownership(table.securable())
        }
        _ => {
            let name = sql_types::Names::relation_name(context, id).unwrap_or_else(|| id.to_string());
            let message = format!("\"{name}\" is not a {} index", method.name().to_uppercase());
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, message))
        }
    }
}
