//! Subqueries: each runs when its value is first needed, and once for each value of its outer columns, unless it is volatile.

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::{Expr, Subquery, SubqueryKind, Traits};
use sql_context::interrupt::guarded;
use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, PgType, compare_sql};

use super::buffer::{KeyMap, KeyTable, NumberList, RowBuffer, key_of, packed};
use super::cursor::Cursor;
use super::{BYTES_A_STEP, Execution, Result, is_row_error};

/// What a subquery's results for former outer values may take; beyond that they are forgotten.
const CACHE_BYTES_MAX: usize = 8 << 20;

/// What a result takes besides its values, about.
const ANSWER_BYTES: usize = 384;

/// A hint with so many keys was underestimated, and is ignored.
const HINTED_KEYS_MAX: usize = 16_384;

/// The results of one subquery, by the values of its outer columns.
#[derive(Default)]
pub(super) struct Cache {
    answers: KeyMap<Arc<Answer>>,
    bytes: usize,
    /// The value of a scalar or EXISTS subquery that is the same for all outer rows.
    constant: Option<Datum>,
    /// The subquery is uncorrelated, so its statement must not run it again.
    pub runs_once: bool,
    /// Whether a hint has all its keys, once it has run.
    has_keys: Option<bool>,
}

/// As many of a subquery's rows as its kind needs.
#[derive(Default)]
pub(super) struct Answer {
    pub rows: RowBuffer,
    /// For IN: the keys of the rows, which are distinct, and the places of those with a NULL.
    keys: KeyTable,
    with_nulls: NumberList,
}

impl<'p> Execution<'p> {
    /// The value of an expression that is a subquery, given those of its operands.
    pub(super) async fn subquery(
        &mut self,
        expr: &'p Expr,
        subquery: &'p Subquery,
        operands: Vec<Datum>,
    ) -> Result<Datum> {
        let answer = self.answer(subquery).await?;
        let rows = (0..answer.rows.len()).map(|at| answer.rows.get(at));
        if subquery.kind != SubqueryKind::In {
            self.spend(rows.len() * BYTES_A_STEP)?;
        }
        let mut values = rows.clone().map(|row| row.map(|mut row| row.remove(0)));
        match subquery.kind {
            SubqueryKind::Exists => Ok(self.note_value(subquery, rows.len(), Datum::Bool(rows.len() > 0))),
            SubqueryKind::Scalar => {
                Ok(self.note_value(subquery, rows.len(), values.next().unwrap_or(Ok(Datum::Null))?))
            }
            // The rows may have spilled, but the array must fit in memory.
            SubqueryKind::Array => guarded(|| {
                let elements = values.inspect(report_size).collect::<Result<_>>()?;
                Ok(Datum::array(expr.ty.base.element().unwrap_or(PgType::Text), elements))
            }),
            SubqueryKind::NestedArray => guarded(|| {
                let mut all = Datum::array(expr.ty.base.element().unwrap_or(PgType::Text), Vec::new());
                values.inspect(report_size).try_for_each(|array| all.accumulate(array?)).map(|()| all)
            }),
            SubqueryKind::Keys => Ok(Datum::Bool(true)),
            SubqueryKind::In => answer.contains(&operands),
            SubqueryKind::Any if expr.args[operands.len()].traits.has(Traits::WAITS) => {
                Box::pin(self.any_waiting(&expr.args[operands.len()], &operands, &mut rows.clone())).await
            }
            SubqueryKind::Any => expr.holds_for_any(operands, rows, &self.context(&[])),
        }
    }

    /// Returns the value of a subquery that gave so many rows, and keeps it if no outer row can change it.
    fn note_value(&mut self, subquery: &Subquery, rows: usize, value: Datum) -> Datum {
        let is_empty =
            rows == 0 && !subquery.traits.has(Traits::VOLATILE) && self.is_always_empty(self.plan.subplan(subquery));
        if (subquery.outer.is_empty() || is_empty) && value.heap_bytes() <= ANSWER_BYTES {
            self.subqueries.entry(subquery.id).or_default().constant = Some(value.clone());
        }
        value
    }

    /// The value of a subquery, if it is known to be the same for all outer rows.
    pub(super) fn constant_value(&self, subquery: &Subquery) -> Option<&Datum> {
        self.subqueries.get(&subquery.id)?.constant.as_ref()
    }

    /// Whether the result for the current outer values is cached.
    pub(super) fn is_answered(&self, subquery: &Subquery) -> bool {
        let cache = self.subqueries.get(&subquery.id);
        cache.is_some_and(|cache| cache.answers.contains_key(&packed(self.values(&subquery.outer))))
    }

    pub(super) async fn answer(&mut self, subquery: &'p Subquery) -> Result<Arc<Answer>> {
        self.follow_settings();
        let outer = packed(self.values(&subquery.outer));
        if let Some(known) = self.subqueries.get(&subquery.id).and_then(|cache| cache.answers.get(&outer)) {
            Shortcut::SubqueryCache.reached_if(!subquery.outer.is_empty());
            return Ok(known.clone());
        }

        self.restart(self.plan.subplan(subquery), |cte| Some(cte.id) > subquery.enclosing_cte);
        let answer = Arc::new(self.run_subquery(subquery).await?);
        if subquery.outer.is_empty() || (!subquery.traits.has(Traits::VOLATILE) && Shortcut::SubqueryCache.is_enabled())
        {
            let cache = self.subqueries.entry(subquery.id).or_default();
            if cache.bytes > CACHE_BYTES_MAX {
                *cache = Cache::default();
            }
            cache.bytes += ANSWER_BYTES + outer.len() + answer.rows.bytes() + BYTES_A_STEP * answer.rows.len();
            cache.answers.insert(outer, answer.clone());
            cache.runs_once = subquery.outer.is_empty();
        }
        Ok(answer)
    }

    /// Computes the keys of a hint. Returns `false` if that fails for some row, or if they are too many.
    pub(super) async fn has_keys(&mut self, hint: &'p Subquery) -> Result<bool> {
        self.follow_settings();
        if let Some(known) = self.subqueries.get(&hint.id).and_then(|cache| cache.has_keys) {
            return Ok(known);
        }

        // It has the same columns as the subquery that it was derived from, which may be running.
        let row = self.row.clone();
        let answer = self.answer(hint).await;
        self.row = row;

        let has_keys = match answer {
            Err(error) if is_row_error(&error) || error.code == code::PROGRAM_LIMIT_EXCEEDED => false,
            answer => answer?.rows.len() < HINTED_KEYS_MAX,
        };
        self.subqueries.entry(hint.id).or_default().has_keys = Some(has_keys);
        Ok(has_keys)
    }

    async fn run_subquery(&mut self, subquery: &'p Subquery) -> Result<Answer> {
        let Subquery { kind, columns, .. } = subquery;
        let (mut cursor, mut answer) = (Cursor::new(self.plan.subplan(subquery)), Answer::default());
        while cursor.next(self).await? {
            match kind {
                SubqueryKind::Scalar if answer.rows.len() > 0 => {
                    let message = "more than one row returned by a subquery used as an expression";
                    return Err(SqlError::new(code::CARDINALITY_VIOLATION, message));
                }
                SubqueryKind::Keys if answer.rows.len() == HINTED_KEYS_MAX => break,
                SubqueryKind::In | SubqueryKind::Keys
                    if !answer.keys.insert(&key_of(self.values(columns))?, self)? =>
                {
                    continue;
                }
                SubqueryKind::In if self.values(columns).any(Datum::is_null) => {
                    answer.with_nulls.push(answer.rows.len(), self)?
                }
                _ => {}
            }
            self.keep(columns, &mut answer.rows)?;
            if *kind == SubqueryKind::Exists {
                break;
            }
        }
        Ok(answer)
    }
}

fn report_size(value: &Result<Datum>) {
    checkpoint::work(size_of::<Datum>() + value.as_ref().map_or(0, Datum::heap_bytes));
}

impl Answer {
    /// True if a row equals the values; else NULL if one does not differ from them in any field that both have.
    fn contains(&self, values: &[Datum]) -> Result<Datum> {
        let has_null = values.iter().any(Datum::is_null);
        if !has_null && self.keys.get(&key_of(values)?)?.is_some() {
            return Ok(Datum::Bool(true));
        }
        let with_nulls = (0..self.with_nulls.len()).map(|index| self.with_nulls.get(index));
        for at in with_nulls.chain((0..if has_null { self.rows.len() } else { 0 }).map(Ok)) {
            let at = at?;
            sql_context::interrupt::check_at(at)?;
            if self
                .rows
                .get(at)?
                .iter()
                .zip(values)
                .all(|(one, other)| compare_sql(one, other).is_none_or(|order| order.is_eq()))
            {
                return Ok(Datum::Null);
            }
        }
        Ok(Datum::Bool(false))
    }
}
