//! The SQL within PL/pgSQL: expressions, statements, and where their values and rows go.

use std::sync::Arc;

use sql_bind::tree::Expr;
use sql_error::{SqlError, code};
use sql_parser::plpgsql::{Iteration, Source, Sql, Target};
use sql_types::{Datum, Field, PgType, Type};

use super::Interpreter;
use crate::session::routine::body::{Answer, Wanted};
use crate::session::routine::frame::Place;
use crate::session::routine::values::{check_structure, convert, evaluate, fields_of_type, is_one_value, of_row};

/// The rows that PostgreSQL's FOR loop fetches at first, and each time after that. A query with effects makes them visible.
const FIRST_BATCH_ROWS: usize = 10;
const LATER_BATCH_ROWS: usize = 50;

/// What is left of a loop.
pub(super) enum Rounds<'a> {
    While(Option<Sql>),
    /// The variable, its next value, its last one, and the step.
    Integers(usize, i64, i64, i64),
    /// The rows that are computed so far, last first.
    Rows(&'a [Target], Arc<[Field]>, Answer),
    /// The elements likewise, and their type.
    Elements(&'a [Target], Vec<Datum>, Type),
}

impl<'a> Interpreter<'a> {
    async fn written(&mut self, sql: Sql, wanted: Wanted) -> Result<Answer, SqlError> {
        let is_volatile = self.is_volatile();
        Box::pin(self.session.run_written(self.body, sql, &self.frame, is_volatile, wanted)).await
    }

    /// The value of an expression, and its type.
    pub(super) async fn value(&mut self, sql: Sql) -> Result<(Datum, Type), SqlError> {
        let mut answer = self.written(sql, Wanted::First(2)).await?;
        match (answer.fields.as_deref().unwrap_or_default(), answer.rows.len()) {
            ([only], 0 | 1) => {
                Ok((answer.rows.pop().and_then(|mut row| row.pop()).unwrap_or_default(), only.ty.clone()))
            }
            ([_], _) => Err(SqlError::new(code::CARDINALITY_VIOLATION, "query returned more than one row")),
            (fields, _) => Err(SqlError::syntax(format!("query returned {} columns", fields.len()))),
        }
    }

    /// The same as a value of one type.
    pub(super) async fn value_as(&mut self, sql: Sql, to: PgType) -> Result<Datum, SqlError> {
        let (value, ty) = self.value(sql).await?;
        convert(&self.session.names(), value, &ty, &to.into())
    }

    /// Whether a condition is true, or there is none.
    pub(super) async fn holds(&mut self, condition: Option<Sql>) -> Result<bool, SqlError> {
        let Some(condition) = condition else { return Ok(true) };
        Ok(self.value_as(condition, PgType::Bool).await? == Datum::Bool(true))
    }

    pub(super) fn assign(&mut self, place: &Place, (value, ty): (Datum, Type)) -> Result<(), SqlError> {
        self.frame.assign(&self.session.names(), &self.session.memory, place, (value, &ty))
    }

    pub(super) fn place(&self, target: &Target) -> Result<Place, SqlError> {
        self.frame.find(&self.session.names(), target)
    }

    pub(super) async fn assignment(&mut self, target: &Target, subscripts: &[Sql], value: Sql) -> Result<(), SqlError> {
        let (value, place) = (self.value(value).await?, self.place(target)?);
        if subscripts.is_empty() {
            return self.assign(&place, value);
        }
        let no_array =
            || SqlError::unsupported(format!("assigning by a subscript to a variable of type {}", place.ty.base));
        let element = Type::new(place.ty.base.element().ok_or_else(no_array)?, place.ty.typmod);
        let names = self.session.names();
        let value = Expr::constant(convert(&names, value.0, &value.1, &element)?, element);
        let mut args = vec![Expr::constant(self.frame.read(&place), place.ty.base), value];
        for subscript in subscripts {
            args.push(Expr::constant(self.value_as(*subscript, PgType::Int4).await?, PgType::Int4));
        }
        self.assign(&place, (evaluate(&names, |binder| binder.call("[]=", args))?, place.ty.base.into()))
    }

    async fn answer(&mut self, source: &Source, wanted: Wanted) -> Result<Answer, SqlError> {
        let in_statement = |error: SqlError, text: &str| error.context(format!("SQL statement \"{text}\""));
        let (text, using) = match source {
            Source::Written(sql) => {
                let statement = &self.body.statements[*sql];
                return self.written(*sql, wanted).await.map_err(|error| in_statement(error, &statement.sql));
            }
            Source::Execute(text, using) => (self.value_as(*text, PgType::Text).await?, using),
        };
        let missing = || SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "query string argument of EXECUTE is null");
        let (text, is_volatile, mut params) = (text.as_str().ok_or_else(missing)?, self.is_volatile(), Vec::new());
        for value in using {
            params.push(self.value(*value).await?);
        }
        Box::pin(self.session.run_text(text, params, is_volatile, wanted))
            .await
            .map_err(|error| in_statement(error, text))
    }

    /// The rows that a FOR loop fetches at once. PostgreSQL fetches one at a time where the routine could commit.
    fn batch_rows(&self, usual: usize) -> usize {
        let is_top_level = !self.session.open.explicit && self.session.calls.depth == 1;
        if is_top_level && self.routine.is_none_or(|routine| routine.is_procedure) { 1 } else { usual }
    }

    /// The next row of a FOR loop.
    async fn next_row(&mut self, answer: &mut Answer) -> Result<Option<Vec<Datum>>, SqlError> {
        if answer.rows.is_empty()
            && let Some(query) = answer.suspended.take()
        {
            let count = self.batch_rows(LATER_BATCH_ROWS);
            let rows = Box::pin(self.session.resume_query(*query, count)).await?;
            *answer = Answer::of_rows(rows, Wanted::All, &self.session.memory).await?;
            answer.rows.reverse();
        }
        Ok(answer.rows.pop())
    }

    /// The rows of a query, and what they consist of.
    async fn query(&mut self, source: &Source, wanted: Wanted) -> Result<(Arc<[Field]>, Answer), SqlError> {
        let mut answer = self.answer(source, wanted).await?;
        let no_query =
            || SqlError::new(code::INVALID_CURSOR_DEFINITION, "cannot open a statement that returns no rows as cursor");
        Ok((answer.fields.take().ok_or_else(no_query)?, answer))
    }

    fn count(&mut self, count: u64) {
        self.row_count = count;
        self.frame.set(self.found, Datum::Bool(count > 0));
    }

    pub(super) async fn perform(&mut self, query: Sql) -> Result<(), SqlError> {
        let count = self.answer(&Source::Written(query), Wanted::Count).await?.count;
        self.count(count.unwrap_or_default());
        Ok(())
    }

    pub(super) async fn return_query(&mut self, source: &Source) -> Result<(), SqlError> {
        if !self.returns_set() {
            return Err(SqlError::new(code::DATATYPE_MISMATCH, "cannot use RETURN QUERY in a non-SETOF function"));
        }
        let ((fields, answer), names) = (self.query(source, Wanted::All).await?, self.session.names());
        answer.rows.iter().try_for_each(|row| check_structure(&names, &fields, row, &self.result))?;
        self.count(answer.rows.len() as u64);
        answer
            .rows
            .into_iter()
            .try_for_each(|row| self.returned.push(vec![of_row(&names, row, &fields, &self.result)?]))
    }

    /// A statement of SQL, or EXECUTE.
    pub(super) async fn run_sql(&mut self, source: &Source, into: &[Target], is_strict: bool) -> Result<(), SqlError> {
        let written = if let Source::Written(sql) = source { Some(&self.body.statements[*sql]) } else { None };
        let wanted = match written {
            None if into.is_empty() => Wanted::Count,
            // EXECUTE runs its query to the end.
            None => Wanted::FirstAndCount,
            Some(_) if is_strict || self.is_checked("too_many_rows") => Wanted::First(2),
            Some(_) => Wanted::First(1),
        };
        let mut answer = self.answer(source, wanted).await?;
        let (row, count) = (answer.rows.drain(..).next(), answer.count.unwrap_or_default());
        if let Some(targets) = answer.targets.filter(|_| written.is_some() && into.is_empty()) {
            return self.take_outputs(&targets, row.unwrap_or_default(), &answer.fields.unwrap_or_default());
        }
        self.row_count = count;
        if written.is_some() && answer.count.is_some() {
            self.count(self.row_count);
        }
        let changes_rows =
            written.is_some_and(|statement| matches!(&*statement.verb(), "INSERT" | "UPDATE" | "DELETE"));
        match (answer.fields, into.is_empty()) {
            (Some(_), true) if written.is_some() => Err(SqlError::syntax("query has no destination for result data")
                .hint("If you want to discard the results of a SELECT, use PERFORM instead.")),
            (_, true) => Ok(()),
            (None, false) => Err(SqlError::syntax("INTO used with a command that cannot return data")),
            (Some(_), false) if (is_strict && count != 1) || (changes_rows && count > 1) => {
                Err(self.not_one_row(count, &answer.parameters))
            }
            (Some(fields), false) => {
                if written.is_some() && count > 1 {
                    self.report("too_many_rows", self.not_one_row(count, &answer.parameters))?;
                }
                self.spread(into, row.unwrap_or_else(|| vec![Datum::Null; fields.len()]), &fields)
            }
        }
    }

    /// Gives the outputs of CALL to the variables that were its arguments.
    fn take_outputs(&mut self, targets: &[Option<usize>], row: Vec<Datum>, fields: &[Field]) -> Result<(), SqlError> {
        for ((target, value), field) in targets.iter().zip(row).zip(fields) {
            let message = || {
                format!(
                    "procedure parameter \"{}\" is an output parameter but corresponding argument is not writable",
                    field.name
                )
            };
            self.assign(
                &self.frame.whole(target.ok_or_else(|| SqlError::syntax(message()))?),
                (value, field.ty.clone()),
            )?;
        }
        Ok(())
    }

    /// Gives a row to one variable that is a row, or its values to one variable each. What is too much is dropped, what lacks is NULL.
    fn spread(&mut self, targets: &[Target], mut row: Vec<Datum>, fields: &Arc<[Field]>) -> Result<(), SqlError> {
        let (places, names) =
            (targets.iter().map(|target| self.place(target)).collect::<Result<Vec<_>, _>>()?, self.session.names());
        let lacking = Field { name: String::new(), ty: PgType::Unknown.into() };
        let padded = fields.iter().chain(std::iter::repeat(&lacking));
        if let [only] = &places[..]
            && only.ty.base.is_row()
            && (only.ty.base == PgType::Record || !is_one_value(&names, fields, &only.ty))
        {
            let count = fields_of_type(&names, &only.ty).map_or(fields.len(), |wanted| wanted.len());
            self.check_field_counts(fields.len(), count)?;
            row.resize(count, Datum::Null);
            return self
                .assign(only, (Datum::record(padded.take(count).cloned().collect(), row)?, PgType::Record.into()));
        }
        if !fields.is_empty() {
            self.check_field_counts(fields.len(), places.len())?;
        }
        row.resize(places.len(), Datum::Null);
        places
            .iter()
            .zip(row)
            .zip(padded)
            .try_for_each(|((place, value), field)| self.assign(place, (value, field.ty.clone())))
    }

    /// Begins a loop.
    pub(super) async fn rounds(
        &mut self,
        label: Option<&String>,
        iteration: &'a Iteration,
    ) -> Result<Rounds<'a>, SqlError> {
        Ok(match iteration {
            Iteration::While(condition) => Rounds::While(*condition),
            Iteration::Integers { name, is_reverse, from, to, by } => {
                let (from, to) = (self.bound(*from, "lower bound").await?, self.bound(*to, "upper bound").await?);
                let by = if let Some(by) = by { self.bound(*by, "BY value").await? } else { 1 };
                if by <= 0 {
                    return Err(SqlError::new(
                        code::INVALID_PARAMETER_VALUE,
                        "BY value of FOR loop must be greater than zero",
                    ));
                }
                let variable = self.frame.declare(label.map(String::as_str), name, PgType::Int4, Datum::Null);
                Rounds::Integers(variable, from, to, if *is_reverse { -by } else { by })
            }
            Iteration::Rows(targets, source) => {
                let wanted =
                    if self.is_volatile() { Wanted::Batch(self.batch_rows(FIRST_BATCH_ROWS)) } else { Wanted::All };
                let (fields, mut answer) = self.query(source, wanted).await?;
                answer.rows.reverse();
                if answer.rows.is_empty() {
                    self.spread(targets, vec![Datum::Null; fields.len()], &fields)?;
                }
                Rounds::Rows(targets, fields, answer)
            }
            Iteration::Elements(targets, array) => match self.value(*array).await? {
                (Datum::Null, _) => {
                    return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "FOREACH expression must not be null"));
                }
                (Datum::Array(array), _) => {
                    Rounds::Elements(targets, array.values.into_iter().rev().collect(), array.element.into())
                }
                (_, ty) => {
                    let message = format!("FOREACH expression must yield an array, not type {}", ty.base);
                    return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
                }
            },
        })
    }

    async fn bound(&mut self, sql: Sql, what: &str) -> Result<i64, SqlError> {
        let missing = || SqlError::new(code::NULL_VALUE_NOT_ALLOWED, format!("{what} of FOR loop cannot be null"));
        self.value_as(sql, PgType::Int4).await?.as_i64().ok_or_else(missing)
    }

    /// Gives the variables of a loop their next values. Answers whether there are any.
    pub(super) async fn next_round(&mut self, rounds: &mut Rounds<'a>) -> Result<bool, SqlError> {
        match rounds {
            Rounds::While(condition) => return self.holds(*condition).await,
            Rounds::Integers(_, next, last, step) if (*next - *last).signum() == step.signum() => return Ok(false),
            Rounds::Integers(variable, next, _, step) => {
                self.frame.set(*variable, Datum::Int4(*next as i32));
                *next += *step;
            }
            Rounds::Rows(targets, fields, answer) => match self.next_row(answer).await? {
                Some(row) => self.spread(targets, row, fields)?,
                None => return Ok(false),
            },
            Rounds::Elements(targets, elements, ty) => match (elements.pop(), &targets[..]) {
                (None, _) => return Ok(false),
                (Some(element), [only]) => self.assign(&self.place(only)?, (element, ty.clone()))?,
                (Some(Datum::Record(row)), _) => self.spread(targets, row.values, &row.fields)?,
                (Some(Datum::Null), _) => self.spread(targets, Vec::new(), &Arc::default())?,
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
