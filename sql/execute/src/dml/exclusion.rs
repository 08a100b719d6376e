//! The constraints that are checked by looking for other rows: EXCLUDE, and UNIQUE where it is deferrable.
//!
//! Their indexes take any row. An inverted index is searched by all columns that are compared by `=` and by one that can
//! overlap. An ordered index is searched by its leading `=` columns, and read whole if it has none. All operators are then
//! tested on each row found.

use bytes::Bytes;
use sql_bind::Binder;
use sql_bind::tree::{EvalContext, Expr, Op};
use sql_catalog::{IndexDescriptor, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::{Datum, PgType};

use super::error_detail;
use super::rules::Rules;
use super::search::{Search, first_found, values_at};
use crate::Running;
use crate::codec::{column_prefix, is_indexed};

/// One such constraint, bound.
pub struct ExclusionCheck<'r> {
    rules: &'r Rules,
    index: &'r IndexDescriptor,
    positions: Vec<usize>,
    /// How many of its first columns are compared by `=`.
    equal: usize,
    /// Over the values of one row, then those of another: whether they must not both be there.
    conflict: Expr,
}

impl<'r> ExclusionCheck<'r> {
    /// That of an index of the table which these rules are of.
    ///
    /// # Errors
    /// 42883 or 42809 where an operator does not compare the values of its column.
    pub fn bind(rules: &'r Rules, index: &'r IndexDescriptor, context: FunctionContext<'_>) -> Result<Self, SqlError> {
        let (positions, mut binder) = (rules.table.declared_positions(index), Binder::new(context, "", &[]));
        let operator = |place: usize| index.exclusion.as_ref().map_or("=", |exclusion| &exclusion.operators[place]);
        let test = |(place, position): (usize, &usize)| {
            let collation = rules.table.key_collation(&index.declared_columns()[place]).unwrap_or_default();
            let ty = sql_types::Type { collation, ..rules.table.columns[*position].ty.into() };
            let [one, other] = [place, positions.len() + place].map(|id| Expr::column(id, ty.clone()));
            if index.nulls_not_distinct {
                return Ok(Expr::test(
                    Op::Not,
                    vec![Expr::test(Op::Distinct, binder.comparable("=", one, other)?.into())],
                ));
            }
            let test = binder.operator(operator(place), one, other)?;
            let message = || format!("operator {} is not a comparison", operator(place));
            if test.ty.base == PgType::Bool { Ok(test) } else { Err(SqlError::new(code::WRONG_OBJECT_TYPE, message())) }
        };
        let conflict = Expr::connect(Op::And, positions.iter().enumerate().map(test).collect::<Result<_, SqlError>>()?);
        let equal = (0..positions.len()).take_while(|place| operator(*place) == "=").count();
        Ok(ExclusionCheck { rules, index, positions, equal, conflict })
    }

    /// The first of these rows, each with its key, that another one conflicts with: its place, and the error.
    pub async fn first_violation(
        &self,
        running: &Running,
        rows: Vec<(Bytes, Row)>,
    ) -> Result<Option<(usize, SqlError)>, SqlError> {
        let searches = rows.into_iter().enumerate().map(|(at, (key, row))| self.violation(running, at, key, row));
        first_found(searches.collect::<Vec<_>>()).await
    }

    async fn violation(
        &self,
        running: &Running,
        at: usize,
        key: Bytes,
        mut row: Row,
    ) -> Result<Option<(usize, SqlError)>, SqlError> {
        let table = &self.rules.table;
        self.rules.compute_virtual(running, &mut row).await?;
        let own = values_at(&row, &self.positions);
        if !is_indexed(table, self.index, &row) || (own.iter().any(Datum::is_null) && !self.index.nulls_not_distinct) {
            return Ok(None);
        }

        let mut search = self.search(key, &row, &own)?;
        while let Some((_, mut other)) = search.next(running).await? {
            self.rules.compute_virtual(running, &mut other).await?;
            let both = [own.clone(), values_at(&other, &self.positions)].concat();
            if self.conflict.eval(&EvalContext { row: &both, ..running.eval_context() })? == Datum::Bool(true) {
                return Ok(Some((at, self.error(&row, &both, running.functions()))));
            }
        }
        Ok(None)
    }

    /// The other rows that may conflict with one, whose values in the index are `own`.
    fn search(&self, key: Bytes, row: &[Datum], own: &[Datum]) -> Result<Search<'r>, SqlError> {
        let (table, index) = (&*self.rules.table, self.index);
        let Some(exclusion) = index.exclusion.as_ref().filter(|_| index.is_inverted()) else {
            return Search::new(table, index, &own[..self.equal], key);
        };
        // A change of a column's type can leave none that overlaps.
        let Some((equal, column)) = table.combined_columns(index) else {
            return Search::new(table, index, &[], key);
        };

        let prefix = column_prefix(table, index, &equal, column, row)?;
        let ranges = match table.term_kind(index, column).search(&exclusion.operators[column], &own[column]).first() {
            Some(ranges) => ranges.iter().map(|range| range.after(&prefix)).collect(),
            None => vec![prefix.into()],
        };
        Ok(Search::of_terms(table, index, ranges, key))
    }

    fn error(&self, row: &[Datum], both: &[Datum], context: FunctionContext<'_>) -> SqlError {
        let (table, name) = (&self.rules.table, &self.index.name);
        if self.index.exclusion.is_none() {
            return unique_violation(table, self.index, row, context);
        }
        let keys =
            [0, self.positions.len()].map(|from| error_detail::key(table, &self.positions, &both[from..], context));
        let detail = match keys {
            [Some(own), Some(other)] => format!("Key {own} conflicts with existing key {other}."),
            _ => "Key conflicts with existing key.".to_owned(),
        };
        SqlError::new(
            code::EXCLUSION_VIOLATION,
            format!("conflicting key value violates exclusion constraint \"{name}\""),
        )
        .detail(detail)
        .table_in(table.schema_id, &table.name)
        .constraint(name)
    }
}

/// The error for a row whose key in an index exists already.
pub(super) fn unique_violation(
    table: &Table,
    index: &IndexDescriptor,
    row: &[Datum],
    context: FunctionContext<'_>,
) -> SqlError {
    let positions = table.declared_positions(index);
    let message = format!("duplicate key value violates unique constraint \"{}\"", index.name);
    let error =
        SqlError::new(code::UNIQUE_VIOLATION, message).table_in(table.schema_id, &table.name).constraint(&index.name);

    match error_detail::key(table, &positions, &values_at(row, &positions), context) {
        Some(key) => error.detail(format!("Key {key} already exists.")),
        None => error,
    }
}
