//! SQL within PL/pgSQL: statements, INTO targets and loops over rows.

use std::sync::Arc;

use parking_lot::Mutex;
use sql_error::{SqlError, code};
use sql_parser::StatementKind;
use sql_parser::dml::{Body, Dml};
use sql_parser::plpgsql::{Iteration, Source, Sql, Target};
use sql_types::{Datum, Field, PgType, Type};

use super::Interpreter;
use super::cursors::OpenCursor;
use crate::host::Host;
use crate::result::{Fetch, StatementResult};
use crate::statements;
use crate::values::{convert, fields_of_type, has_routine_checks, is_one_value, row_to_value, without_routine_checks};

/// PostgreSQL's batch sizes for a FOR loop. They are observable if the query has side effects.
const FIRST_BATCH_ROWS: usize = 10;
const LATER_BATCH_ROWS: usize = 50;

/// The remaining iterations of a loop.
pub(super) enum LoopState<'a> {
    While(Option<Sql>),
    /// The variable, its next value, its last one, and the step.
    Integers(usize, i64, i64, i64),
    /// The fetched rows, in reverse order.
    Rows(&'a [Target], Arc<[Field]>, Arc<Mutex<StatementResult>>),
    /// The record variable, and the cursor that fills it.
    Cursor(&'a Target, OpenCursor),
    /// The array elements in reverse order, and their type.
    Elements(&'a [Target], Vec<Datum>, Type),
}

impl<'a, H: Host> Interpreter<'a, H> {
    async fn run_static(&mut self, sql: Sql, fetch: Fetch) -> Result<StatementResult, SqlError> {
        let is_volatile = self.is_volatile();
        self.is_stale = true;
        let checks = self.host.postponed_checks().mark();
        let delegates =
            usize::from(self.body.statements[sql].properties().runs_procedure && self.may_end_transaction());
        self.host.call_stack().non_atomic_depth += delegates;
        let result = Box::pin(statements::run_static(self.host, self.body, sql, &self.frame, is_volatile, fetch)).await;
        self.host.call_stack().non_atomic_depth -= delegates;
        self.host.postponed_checks().add_context(checks, || self.error_context());
        result
    }

    /// Runs an expression as a statement, and returns its value and type.
    pub(super) async fn value_of_query(&mut self, sql: Sql) -> Result<(Datum, Type), SqlError> {
        let mut result = self.run_static(sql, Fetch::First(2)).await?;
        match (result.fields.as_deref().unwrap_or_default(), result.rows.len()) {
            ([only], 0 | 1) => {
                Ok((result.rows.pop().and_then(|mut row| row.pop()).unwrap_or_default(), only.ty.clone()))
            }
            ([_], _) => Err(SqlError::new(code::CARDINALITY_VIOLATION, "query returned more than one row")),
            (fields, _) => Err(SqlError::syntax(format!("query returned {} columns", fields.len()))),
        }
    }

    pub(super) async fn run_source(&mut self, source: &Source, fetch: Fetch) -> Result<StatementResult, SqlError> {
        let in_statement = |error: SqlError, text: &str| {
            error.context(format!("SQL statement \"{}\"", sql_parser::without_connection_url(text)))
        };
        let (text, using) = match source {
            Source::Written(sql) => {
                let statement = &self.body.statements[*sql];
                return self.run_static(*sql, fetch).await.map_err(|error| in_statement(error, &statement.sql));
            }
            Source::Execute(text, using) => (self.value_as(*text, PgType::Text).await?, using),
        };

        let missing = || SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "query string argument of EXECUTE is null");
        let text = text.as_str().ok_or_else(missing)?;
        let is_volatile = self.is_volatile();
        let mut params = Vec::new();
        for value in using {
            params.push(self.value(*value).await?);
        }
        self.is_stale = true;
        let checks = self.host.postponed_checks().mark();
        let result = Box::pin(statements::run_dynamic(self.host, text, params, &self.frame, is_volatile, fetch)).await;

        self.host.postponed_checks().amend(checks, || {
            let (text, context) = (text.to_owned(), self.error_context());
            move |error| in_statement(error, &text).context(&context)
        });
        result.map_err(|error| in_statement(error, text))
    }

    /// The rows that a FOR loop fetches at once. PostgreSQL fetches one at a time where the routine could commit.
    fn batch_rows(&mut self, usual: usize) -> usize {
        let is_top_level = !self.host.state().is_in_block && self.host.call_stack().depth == 1;
        if is_top_level && self.routine.is_none_or(|routine| routine.is_procedure) { 1 } else { usual }
    }

    /// The next row of a FOR loop.
    async fn next_row(&mut self, result: &Mutex<StatementResult>) -> Result<Option<Vec<Datum>>, SqlError> {
        if result.lock().rows.is_empty() {
            let count = self.batch_rows(LATER_BATCH_ROWS);
            self.resume_loop_query(result, count).await?;
        }
        Ok(result.lock().rows.pop())
    }

    /// Computes up to `count` more rows of a FOR loop's query, if that is suspended.
    pub(super) async fn resume_loop_query(
        &mut self,
        result: &Mutex<StatementResult>,
        count: usize,
    ) -> Result<(), SqlError> {
        let Some(query) = result.lock().suspended.take() else { return Ok(()) };
        self.is_stale = true;
        let checks = self.host.postponed_checks().mark();
        let rows = self.host.fetch_more(*query, count).await;
        self.host.postponed_checks().add_context(checks, || self.error_context());

        let mut more = StatementResult::from_rows(Arc::default(), rows?, Fetch::All, self.host.state().memory).await?;
        let mut result = result.lock();
        more.rows.reverse();
        more.rows.append(&mut result.rows);
        *result = more;
        Ok(())
    }

    /// Runs a query, and returns its fields and rows.
    async fn query(&mut self, source: &Source, fetch: Fetch) -> Result<(Arc<[Field]>, StatementResult), SqlError> {
        let mut result = self.run_source(source, fetch).await?;
        let no_query =
            || SqlError::new(code::INVALID_CURSOR_DEFINITION, "cannot open a statement that returns no rows as cursor");
        Ok((result.fields.take().ok_or_else(no_query)?, result))
    }

    pub(super) fn set_row_count(&mut self, count: u64) {
        self.row_count = count;
        self.frame.set(self.found, Datum::Bool(count > 0));
    }

    pub(super) async fn perform(&mut self, query: Sql) -> Result<(), SqlError> {
        let count = self.run_source(&Source::Written(query), Fetch::Count).await?.count;
        self.set_row_count(count.unwrap_or_default());
        Ok(())
    }

    pub(super) async fn return_query(&mut self, source: &Source) -> Result<(), SqlError> {
        if !self.returns_set() {
            return Err(SqlError::new(code::DATATYPE_MISMATCH, "cannot use RETURN QUERY in a non-SETOF function"));
        }

        let (fields, result) = self.query(source, Fetch::All).await?;
        let context = self.host.context();
        self.set_row_count(result.rows.len() as u64);

        let ty = self.result.clone();
        let columns = fields_of_type(&context, &ty).unwrap_or_default();
        let calls_routines =
            columns.iter().map(|field| &field.ty).chain([&ty]).any(|ty| has_routine_checks(&context, ty));
        for mut row in result.rows {
            let value = if calls_routines {
                let value = match is_one_value(&context, &fields, &ty) {
                    true => (row.swap_remove(0), fields[0].ty.clone()),
                    false => (Datum::record(fields.clone(), row)?, PgType::Record.into()),
                };
                let (value, checked_type) = self.checked(value, &ty).await?;
                convert(&context, value, &checked_type, &ty)?
            } else {
                row_to_value(&context, row, &fields, &ty)?
            };
            self.returned.push(vec![value])?;
        }
        Ok(())
    }

    /// Runs a SQL statement or EXECUTE, and assigns its INTO targets.
    pub(super) async fn run_sql(&mut self, source: &Source, into: &[Target], is_strict: bool) -> Result<(), SqlError> {
        let statement = if let Source::Written(sql) = source { Some(&self.body.statements[*sql]) } else { None };
        let fetch = match statement {
            None if into.is_empty() => Fetch::Count,
            // EXECUTE runs its query to the end.
            None => Fetch::FirstAndCount,
            Some(_) if is_strict || self.is_checked("too_many_rows") => Fetch::First(2),
            Some(_) => Fetch::First(1),
        };

        let mut result = self.run_source(source, fetch).await?;
        let row = result.rows.drain(..).next();
        let count = result.count.unwrap_or_default();
        if let Some(targets) = result.targets.filter(|_| statement.is_some() && into.is_empty()) {
            return self.assign_outputs(&targets, row.unwrap_or_default(), &result.fields.unwrap_or_default()).await;
        }

        self.row_count = count;
        if statement.is_some() && result.count.is_some() {
            self.set_row_count(self.row_count);
        }

        // Unlike in PostgreSQL, a write that begins with WITH may return several rows, as it could in earlier releases.
        let changes_rows = || {
            matches!(statement.map(|statement| &**statement.kind),
                Some(StatementKind::Dml(Dml { with, body: Body::Write(_) })) if with.items.is_empty())
        };
        match (result.fields, into.is_empty()) {
            (Some(_), true) if statement.is_some() => Err(SqlError::syntax("query has no destination for result data")
                .hint("If you want to discard the results of a SELECT, use PERFORM instead.")),
            (_, true) => Ok(()),
            (None, false) => Err(SqlError::syntax("INTO used with a command that cannot return data")),
            (Some(_), false) if (is_strict && count != 1) || (count > 1 && changes_rows()) => {
                Err(self.not_one_row(count, &result.parameters))
            }
            (Some(fields), false) => {
                if statement.is_some() && count > 1 {
                    self.report("too_many_rows", self.not_one_row(count, &result.parameters))?;
                }
                self.assign_row(into, row.unwrap_or_default(), &fields).await
            }
        }
    }

    /// Assigns the outputs of CALL to its argument variables.
    async fn assign_outputs(
        &mut self,
        targets: &[Option<usize>],
        row: Vec<Datum>,
        fields: &[Field],
    ) -> Result<(), SqlError> {
        for ((target, value), field) in targets.iter().zip(row).zip(fields) {
            let message = || {
                format!(
                    "procedure parameter \"{}\" is an output parameter but corresponding argument is not writable",
                    field.name
                )
            };
            let place = self.frame.whole(target.ok_or_else(|| SqlError::syntax(message()))?);
            self.assign_checked(&place, (value, field.ty.clone())).await?;
        }
        Ok(())
    }

    /// Assigns a row to a row variable or to a list of variables. Extra values are dropped, and missing ones are NULL.
    pub(super) async fn assign_row(
        &mut self,
        targets: &[Target],
        mut row: Vec<Datum>,
        fields: &Arc<[Field]>,
    ) -> Result<(), SqlError> {
        let (places, context) =
            (targets.iter().map(|target| self.place(target)).collect::<Result<Vec<_>, _>>()?, self.host.context());
        let padding = Field { name: String::new(), ty: PgType::Unknown.into() };
        let padded = fields.iter().chain(std::iter::repeat(&padding));
        if let [only] = &places[..]
            && only.ty.base.is_row()
            && (only.ty.base == PgType::Record || !is_one_value(&context, fields, &only.ty))
        {
            let expected = fields_of_type(&context, &only.ty);
            let count = expected.as_ref().map_or(fields.len(), |expected| expected.len());
            self.check_field_counts(fields.len(), count)?;
            if let Some(expected) = expected.filter(|_| row.is_empty() && only.ty.base != PgType::Record) {
                // As in PostgreSQL, the nulls for a missing row are not checked against the domains of its fields.
                let nulls = Datum::record(expected, vec![Datum::Null; count])?;
                return self.assign_checked(only, (nulls, only.ty.base.into())).await;
            }
            row.resize(count, Datum::Null);
            let fields = if count == fields.len() { fields.clone() } else { padded.take(count).cloned().collect() };
            let fields = if only.ty.base == PgType::Record { without_routine_checks(&context, fields) } else { fields };
            let value = Datum::record(fields, row)?;
            return self.assign_checked(only, (value, PgType::Record.into())).await;
        }
        if !fields.is_empty() {
            self.check_field_counts(fields.len(), places.len())?;
        }

        // The nulls for a missing row have passed no constraint.
        let is_found = !row.is_empty();
        row.resize(places.len(), Datum::Null);
        for ((place, value), field) in places.iter().zip(row).zip(padded) {
            let ty = Type { domain: field.ty.domain.filter(|_| is_found), ..field.ty.clone() };
            self.assign_checked(place, (value, ty)).await?;
        }
        Ok(())
    }

    /// Evaluates the bounds, query or array of a loop.
    pub(super) async fn start_loop(
        &mut self,
        label: Option<&'a String>,
        iteration: &'a Iteration,
    ) -> Result<LoopState<'a>, SqlError> {
        Ok(match iteration {
            Iteration::While(condition) => LoopState::While(*condition),
            Iteration::Integers { name, is_reverse, from, to, by } => {
                let from = self.bound(*from, "lower bound").await?;
                let to = self.bound(*to, "upper bound").await?;
                let by = if let Some(by) = by { self.bound(*by, "BY value").await? } else { 1 };
                if by <= 0 {
                    return Err(SqlError::new(
                        code::INVALID_PARAMETER_VALUE,
                        "BY value of FOR loop must be greater than zero",
                    ));
                }
                let variable = self.frame.declare(label.map(String::as_str), name, PgType::Int4, Datum::Null);
                LoopState::Integers(variable, from, to, if *is_reverse { -by } else { by })
            }
            Iteration::Rows(targets, source) => {
                let fetch =
                    if self.is_volatile() { Fetch::Batch(self.batch_rows(FIRST_BATCH_ROWS)) } else { Fetch::All };
                let (fields, mut result) = self.query(source, fetch).await?;
                result.rows.reverse();
                if result.rows.is_empty() {
                    self.assign_row(targets, Vec::new(), &fields).await?;
                }
                let result = Arc::new(Mutex::new(result));
                let queries = &mut self.host.call_stack().loop_queries;
                queries.retain(|query| query.strong_count() > 0);
                queries.push(Arc::downgrade(&result));
                LoopState::Rows(targets, fields, result)
            }
            Iteration::Cursor { record, cursor, arguments } => {
                let cursor = Box::pin(self.start_cursor_loop(cursor, arguments)).await?;
                self.frame.declare(label.map(String::as_str), &record[0], PgType::Record, Datum::Null);
                LoopState::Cursor(record, cursor)
            }
            Iteration::Elements(targets, slice, array) => match self.value(*array).await? {
                (array @ Datum::Array(_), ty) if *slice > 0 => {
                    LoopState::Elements(targets, self.slices(targets, &array, *slice)?, ty.base.into())
                }
                (Datum::Null, _) => {
                    return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "FOREACH expression must not be null"));
                }
                (Datum::Array(array), _) => {
                    LoopState::Elements(targets, array.values.into_iter().rev().collect(), array.element.into())
                }
                (_, ty) => {
                    let message = format!("FOREACH expression must yield an array, not type {}", ty.base);
                    return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
                }
            },
        })
    }

    /// The subarrays that have an array's last `slice` dimensions, in reverse order.
    fn slices(&self, targets: &[Target], value: &Datum, slice: usize) -> Result<Vec<Datum>, SqlError> {
        let dimensions = value.dimensions();
        let (Datum::Array(array), Some(outer)) = (value, dimensions.len().checked_sub(slice)) else {
            let message = format!("slice dimension ({slice}) is out of the valid range 0..{}", dimensions.len());
            return Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, message));
        };
        if targets.len() > 1 || !self.place(&targets[0])?.ty.base.is_array() {
            let message = "FOREACH ... SLICE loop variable must be of an array type";
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        }

        let shape = &dimensions[outer..];
        let length = shape.iter().map(|dimension| dimension.length as usize).product();
        array
            .values
            .chunks(length)
            .rev()
            .map(|values| Datum::shaped_array(array.element, values.to_vec(), shape))
            .collect()
    }

    async fn bound(&mut self, sql: Sql, what: &str) -> Result<i64, SqlError> {
        let missing = || SqlError::new(code::NULL_VALUE_NOT_ALLOWED, format!("{what} of FOR loop cannot be null"));
        self.value_as(sql, PgType::Int4).await?.as_i64().ok_or_else(missing)
    }

    /// Starts the next iteration if integer arithmetic shows that there is one. Otherwise does nothing, and returns false.
    #[inline]
    pub(super) fn continues_now(&mut self, state: &mut LoopState<'a>) -> bool {
        match state {
            LoopState::While(condition) => {
                condition.is_none_or(|condition| self.integer_condition(condition) == Some(true))
            }
            LoopState::Integers(variable, next, last, step) => {
                let continues = (*next - *last).signum() != step.signum() && self.frame.set_integer(*variable, *next);
                *next += if continues { *step } else { 0 };
                continues
            }
            _ => false,
        }
    }

    /// Advances the loop variables. Returns false at the end of the loop.
    pub(super) async fn next_iteration(&mut self, state: &mut LoopState<'a>) -> Result<bool, SqlError> {
        match state {
            LoopState::While(condition) => return self.is_true(*condition).await,
            LoopState::Integers(_, next, last, step) if (*next - *last).signum() == step.signum() => return Ok(false),
            LoopState::Integers(variable, next, _, step) => {
                self.frame.set(*variable, Datum::Int4(*next as i32));
                *next += *step;
            }
            LoopState::Rows(targets, fields, result) => match self.next_row(result).await? {
                Some(row) => self.assign_row(targets, row, fields).await?,
                None => return Ok(false),
            },
            LoopState::Cursor(record, cursor) => return Box::pin(self.next_of_cursor(cursor, record)).await,
            LoopState::Elements(targets, elements, ty) => match (elements.pop(), &targets[..]) {
                (None, _) => return Ok(false),
                (Some(element), [only]) => {
                    let place = self.place(only)?;
                    self.assign_checked(&place, (element, ty.clone())).await?;
                }
                (Some(Datum::Record(row)), _) => self.assign_row(targets, row.values, &row.fields).await?,
                (Some(Datum::Null), _) => self.assign_row(targets, Vec::new(), &Arc::default()).await?,
                _ => {
                    return Err(SqlError::new(
                        code::DATATYPE_MISMATCH,
                        "cannot assign non-composite value to a row variable",
                    ));
                }
            },
        }
        Ok(true)
    }
}
