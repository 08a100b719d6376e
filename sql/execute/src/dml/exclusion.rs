//! The constraints that are checked by looking for other rows: EXCLUDE, and UNIQUE where it is deferrable.
//!
//! Their indexes take any row. An inverted index is searched by all columns that are compared by `=` and by one that can
//! overlap. An ordered index is searched by its leading `=` columns, and read whole if it has none. All operators are then
//! tested on each row found.

mod condition;
mod turns;

use bytes::Bytes;
use sql_bind::Binder;
use sql_bind::tree::{Expr, Op};
use sql_catalog::{IndexDescriptor, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::{Datum, PgType};
use txn::{Isolation, ReadKind};

use self::condition::Condition;
use super::error_detail;
use super::pending::Pending;
use super::rules::Rules;
use super::search::{Search, first_found, values_at};
use crate::Running;
use crate::codec::{column_prefix, is_indexed};
use crate::deferred::{Check, Subject};

/// One such constraint, bound.
pub struct ExclusionCheck<'r> {
    rules: &'r Rules,
    index: &'r IndexDescriptor,
    positions: Vec<usize>,
    condition: Condition<'r>,
}

/// A checked row that is in the index.
struct Candidate {
    /// Its position among the checked rows.
    at: usize,
    key: Bytes,
    row: Row,
    /// Its values in the index.
    values: Row,
}

/// Why conflicts are searched for.
#[derive(Clone, Copy, PartialEq)]
enum Purpose {
    /// Nothing relies on their absence.
    Look,
    /// The commit verifies their absence. The search `waits` for intents if some values are not announced.
    Enforce { waits: bool },
}

/// The position of a checked row, and its error.
type Violation = (usize, SqlError);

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
                    vec![Expr::test(Op::Distinct, binder.exprs.comparable("=", one, other)?.into())],
                ));
            }
            let test = binder.exprs.operator(operator(place), one, other)?;
            let message = || format!("operator {} is not a comparison", operator(place));
            if test.ty.base == PgType::Bool { Ok(test) } else { Err(SqlError::new(code::WRONG_OBJECT_TYPE, message())) }
        };
        let conflict = Expr::connect(Op::And, positions.iter().enumerate().map(test).collect::<Result<_, SqlError>>()?);
        let condition = Condition { table: &rules.table, index, conflict };
        Ok(ExclusionCheck { rules, index, positions, condition })
    }

    /// The first of these rows, each with its key, that another one conflicts with: its place, and the error.
    pub async fn first_violation(
        &self,
        running: &Running,
        rows: Vec<(Bytes, Row)>,
    ) -> Result<Option<(usize, SqlError)>, SqlError> {
        let candidates = self.candidates(running, rows).await?;
        Ok(self.first_conflict(running, &candidates, Purpose::Look).await?.map(|(_, violation)| violation))
    }

    /// The same for rows that the transaction has written. Waits for conflicting writers, and holds until the commit.
    pub(super) async fn enforce(
        &self,
        running: &Running,
        rows: Vec<(Bytes, Row)>,
    ) -> Result<Option<Violation>, SqlError> {
        let candidates = self.candidates(running, rows).await?;
        let values = Vec::from_iter(candidates.iter().map(|candidate| &candidate.values));
        let announcement = Box::pin(turns::take_turn(running, &self.condition, &values)).await?;

        let purpose = Purpose::Enforce { waits: announcement.is_incomplete };
        let violation = self.lasting_conflict(running, &candidates, purpose).await?;
        if violation.is_some() {
            running.transaction.retract(announcement).await;
        }
        Ok(violation)
    }

    /// Whether a row that ON CONFLICT proposes conflicts with a stored one.
    pub(super) async fn rejects(&self, running: &Running, row: Row) -> Result<bool, SqlError> {
        let candidates = self.candidates(running, vec![(Bytes::new(), row)]).await?;
        Ok(self.lasting_conflict(running, &candidates, Purpose::Look).await?.is_some())
    }

    async fn candidates(&self, running: &Running, rows: Vec<(Bytes, Row)>) -> Result<Vec<Candidate>, SqlError> {
        let mut candidates = Vec::new();
        for (at, (key, mut row)) in rows.into_iter().enumerate() {
            self.rules.recompute_virtual(running, &mut row).await?;
            let values = values_at(&row, &self.positions);
            self.refuse_empty_period(&values)?;
            if is_indexed(&self.rules.table, self.index, &row)
                && (self.index.nulls_not_distinct || !values.iter().any(Datum::is_null))
            {
                candidates.push(Candidate { at, key, row, values });
            }
        }
        Ok(candidates)
    }

    /// An empty range overlaps nothing, so it would allow duplicates in a key WITHOUT OVERLAPS.
    fn refuse_empty_period(&self, values: &[Datum]) -> Result<(), SqlError> {
        let is_empty = values.last().is_some_and(|period| !period.is_null() && period.spans().is_empty());
        if !self.index.is_temporal_key() || !is_empty {
            return Ok(());
        }
        let table = &self.rules.table;
        let column = &table.columns[self.positions[values.len() - 1]].name;
        let message =
            format!("empty WITHOUT OVERLAPS value found in column \"{column}\" in relation \"{}\"", table.name);
        Err(SqlError::new(code::CHECK_VIOLATION, message))
    }

    /// The first conflict that is left once the other row's writer, if any, has ended.
    async fn lasting_conflict(
        &self,
        running: &Running,
        candidates: &[Candidate],
        purpose: Purpose,
    ) -> Result<Option<Violation>, SqlError> {
        let transaction = &running.transaction;
        let mut awaited = None;
        loop {
            let mark = transaction.mark_checks();
            let Some((other, violation)) = self.first_conflict(running, candidates, purpose).await? else {
                return Ok(None);
            };
            transaction.forget_checks(mark);
            if awaited.replace(other.clone()) == Some(other.clone()) {
                return Ok(Some(violation));
            }

            transaction.wait_for_writers(&[other], ReadKind::Newest).await?;
            if !transaction.has_observed_after(transaction.read_timestamp()) {
                return Ok(Some(violation));
            }
        }
    }

    /// The first violation, with the key of the other row.
    async fn first_conflict(
        &self,
        running: &Running,
        candidates: &[Candidate],
        purpose: Purpose,
    ) -> Result<Option<(Bytes, Violation)>, SqlError> {
        let searches = Vec::from_iter(candidates.iter().map(|candidate| self.conflict(running, candidate, purpose)));
        first_found(searches).await
    }

    async fn conflict(
        &self,
        running: &Running,
        own: &Candidate,
        purpose: Purpose,
    ) -> Result<Option<(Bytes, Violation)>, SqlError> {
        let is_verified = purpose != Purpose::Look || running.transaction.isolation() == Isolation::Serializable;
        let kind = if is_verified { ReadKind::Constraint } else { ReadKind::Newest };
        let mut search = search_conflicts(&self.rules.table, self.index, &own.row, own.key.clone())?;
        if matches!(purpose, Purpose::Enforce { waits: true }) {
            search.wait_for_intents();
        }

        while let Some((key, mut other)) = search.next(running, kind).await? {
            self.rules.recompute_virtual(running, &mut other).await?;
            let values = values_at(&other, &self.positions);
            // The row is read after its entry, and may have left a partial index since.
            if is_indexed(&self.rules.table, self.index, &other)
                && self.condition.conflicts(running, &own.values, &values)?
            {
                let error = self.error(&own.row, &[own.values.clone(), values].concat(), running.functions());
                return Ok(Some((key, (own.at, error))));
            }
        }
        Ok(None)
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

/// The rows that may conflict with `row` in an index, except the one whose key is `skipped`.
pub(super) fn search_conflicts<'t>(
    table: &'t Table,
    index: &IndexDescriptor,
    row: &[Datum],
    skipped: Bytes,
) -> Result<Search<'t>, SqlError> {
    let own = values_at(row, &table.declared_positions(index));
    let Some(exclusion) = index.exclusion.as_ref().filter(|_| index.kind().has_terms()) else {
        let is_equal = |place: &usize| index.exclusion.as_ref().is_none_or(|own| own.operators[*place] == "=");
        return Search::new(table, index, &own[..(0..own.len()).take_while(is_equal).count()], skipped);
    };
    // A change of a column's type can leave none that overlaps.
    let Some((equal, column)) = table.combined_columns(index) else {
        return Search::new(table, index, &[], skipped);
    };

    let prefix = column_prefix(table, index, &equal, column, row)?;
    let ranges = match table.term_kind(index, column).search(&exclusion.operators[column], &own[column]).first() {
        Some(ranges) => ranges.iter().map(|range| range.after(&prefix)).collect(),
        None => vec![prefix.into()],
    };
    Ok(Search::of_terms(table, index, ranges, skipped))
}

/// Logs the check of a row's new entry in an index, and queues it unless the write itself checks the entry.
pub(super) fn note_new_entry(
    running: &Running,
    table: &Table,
    index: &IndexDescriptor,
    row_key: &[u8],
    pending: &mut Pending,
) -> Result<(), SqlError> {
    let key = vec![Datum::Bytea(row_key.to_vec())];
    running.log_check(table, index.id, Check::Exclusion, &key);
    if !index.is_checked_afterwards() {
        return Ok(());
    }
    pending.check_later(Subject { table: table.id, constraint: index.id, check: Check::Exclusion }, key)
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
