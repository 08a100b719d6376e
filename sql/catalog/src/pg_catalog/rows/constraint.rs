//! Constraints.

use sql_context::Row;
use sql_types::{Datum, PgType};

use super::super::context::{attribute_number, index_columns, shown_columns, shown_indexes};
use super::super::{Context, SystemTable};
use super::{Rows, TRUE, char, int2, oid, optional, text};
use crate::Deferrability;

/// The columns of `pg_constraint` that there is something to say in.
const TOLD: [&str; 19] = [
    "oid",
    "conname",
    "connamespace",
    "contype",
    "condeferrable",
    "condeferred",
    "convalidated",
    "conrelid",
    "conindid",
    "confrelid",
    "confupdtype",
    "confdeltype",
    "confmatchtype",
    "conislocal",
    "connoinherit",
    "conkey",
    "confkey",
    "confdelsetcols",
    "conbin",
];

pub(super) fn pg_constraint(table: &SystemTable, context: &Context) -> Vec<Row> {
    let numbers = |ids: Vec<usize>| Datum::array(PgType::Int2, ids.into_iter().map(int2).collect());
    let of_ids = |ids: &[u32]| numbers(ids.iter().map(|id| *id as usize).collect());
    let mut rows = Rows::new(table, TOLD);
    for user in context.tables() {
        for (id, name, when) in user.constraints() {
            let index = shown_indexes(user).find(|index| index.id == id);
            let check = user.checks.iter().find(|check| check.id == id);
            let foreign = user.foreign_keys.iter().find(|key| key.id == id);
            let (kind, key, not_valid) = match (index, check, foreign) {
                (Some(index), ..) => {
                    let kind = if index.exclusion.is_some() { 'x' } else { 'u' };
                    let key = numbers(
                        index_columns(user, index)
                            .into_iter()
                            .take(index.columns.len())
                            .map(attribute_number)
                            .collect(),
                    );
                    (if id == user.primary.id { 'p' } else { kind }, key, false)
                }
                (_, Some(check), _) => {
                    let columns = shown_columns(user).filter(|column| mentions(&check.expression, &column.name));
                    ('c', numbers(columns.map(attribute_number).collect()), check.not_valid)
                }
                (.., Some(key)) => ('f', of_ids(&key.columns), key.not_valid),
                _ => continue,
            };
            rows.push([
                oid(id),
                text(name),
                oid(user.schema_id),
                char(kind),
                Datum::Bool(!when.is_immediate()),
                Datum::Bool(when == Deferrability::InitiallyDeferred),
                Datum::Bool(!not_valid),
                oid(user.id),
                oid(index.map(|index| index.id).or(foreign.map(|key| key.referenced_index)).unwrap_or(0)),
                oid(foreign.map_or(0, |key| key.referenced_table)),
                char(foreign.map_or(' ', |key| key.on_update.spelling().1)),
                char(foreign.map_or(' ', |key| key.on_delete.spelling().1)),
                char(foreign.map_or(' ', |key| if key.is_match_full { 'f' } else { 's' })),
                TRUE,
                Datum::Bool(kind != 'c'),
                key,
                foreign.map_or(Datum::Null, |key| of_ids(&key.referenced_columns)),
                foreign
                    .filter(|key| !key.set_on_delete.is_empty())
                    .map_or(Datum::Null, |key| of_ids(&key.set_on_delete)),
                optional(check.map(|check| &*check.expression)),
            ]);
        }
    }
    [rows.finish(), super::user_types::domain_constraints(table, context)].concat()
}

/// Whether an expression names a column: the name stands in it as a word.
pub(super) fn mentions(expression: &str, column: &str) -> bool {
    let word = |c: char| c.is_alphanumeric() || c == '_';
    expression.match_indices(column).any(|(at, found)| {
        let before = expression[..at].chars().next_back();
        let after = expression[at + found.len()..].chars().next();
        !before.is_some_and(word) && !after.is_some_and(word)
    })
}
