//! RAISE, ASSERT, GET DIAGNOSTICS, and blocks that handle exceptions.
//!
//! Handlers never see errors that end the transaction or retry a statement: conflicts, deadlocks, cancellations and
//! system failures.

use std::sync::Arc;

use sql_error::{SqlError, code, sqlstates_of};
use sql_parser::plpgsql::{Block, Raise, Sql, Step, Target};
use sql_types::{Datum, PgType};

use super::{Flow, Interpreter};
use crate::host::Host;
use crate::values::text_of;

impl<'a, H: Host> Interpreter<'a, H> {
    /// Runs a block with exception handlers. Its effects are rolled back before a handler runs.
    pub(super) async fn run_with_handlers(&mut self, block: &'a Block) -> Result<Flow<'a>, SqlError> {
        let (transaction, mark) = self.host.begin_subtransaction().await?;
        let writes = self.host.call_stack().writes;
        let extent = self.frame.extent();
        let at = self.at;

        let nested = self.is_volatile().then(|| transaction.nest());
        let immediate_checks = self.host.postponed_checks().pause();
        self.subtransactions += 1;
        let result = self.steps(&block.steps).await;
        self.subtransactions -= 1;
        drop(immediate_checks);
        let error = match result {
            Ok(flow) => return Ok(flow),
            Err(error) => error,
        };

        // Otherwise, an index entry would depend on the writer's privileges.
        let is_denied = error.code == code::INSUFFICIENT_PRIVILEGE && error.message.starts_with("permission denied");
        if is_denied && self.host.call_stack().computes_index_entry {
            return Err(error);
        }

        let is_still_open = self.host.state().transaction.is_some_and(|open| Arc::ptr_eq(open, &transaction));
        let Some(handler) = handler_for(block, &error)?.filter(|_| is_still_open) else { return Err(error) };
        if let Some(retry) = error.retry_after_change() {
            return Err(retry);
        }
        if !nested.map_or(self.host.call_stack().writes == writes, |nested| nested.undo().is_ok()) {
            return Err(error);
        }

        let error = error.context(self.error_context());
        self.is_stale = true;
        let error = self.host.abort_subtransaction(&mark, error).await?;

        self.frame.truncate(extent);
        self.at = at;
        self.frame.declare(None, "sqlstate", PgType::Text, error.sqlstate().into());
        self.frame.declare(None, "sqlerrm", PgType::Text, Datum::from(&*error.message));
        self.handled.push(error);
        let flow = self.steps(handler).await;
        self.handled.pop();
        flow
    }

    pub(super) async fn raise(&mut self, raise: &Raise) -> Result<(), SqlError> {
        if raise.condition.is_none() && raise.format.is_none() && raise.options.is_empty() {
            return Err(self.handled("RAISE without parameters")?.clone());
        }

        let mut condition = raise.condition.clone();
        let mut message = self.format_message(raise).await?;
        let mut parts = Vec::new();
        for (option, value) in &raise.options {
            let missing = || SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "RAISE statement option cannot be null");
            let text = self.text(*value).await?.ok_or_else(missing)?;
            let is_repeated = match *option {
                "errcode" => condition.replace(text).is_some(),
                "message" => message.replace(text).is_some(),
                _ => {
                    parts.push((*option, text));
                    parts.iter().filter(|(actual, _)| actual == option).count() > 1
                }
            };
            if is_repeated {
                return Err(SqlError::syntax(format!("RAISE option already specified: {}", option.to_uppercase())));
            }
        }

        let sqlstate = match (&condition, raise.level) {
            (Some(condition), _) => sqlstates_of(condition).next().ok_or_else(|| unrecognized(condition))?,
            (None, None) => code::RAISE_EXCEPTION,
            (None, Some("WARNING")) => code::WARNING,
            (None, Some(_)) => "00000",
        };

        let error =
            SqlError::raised(sqlstate, message.or_else(|| condition.clone()).unwrap_or_else(|| sqlstate.to_owned()));
        // Clients tell their own messages from the server's by this name.
        let error = parts.into_iter().try_fold(error, with_part)?.routine("exec_stmt_raise");
        let Some(severity) = raise.level else { return Err(error) };
        self.host.postponed_checks().verify().await?;
        let notice = error.context(self.error_context());
        self.host.send_notice(severity, notice)
    }

    /// Substitutes the arguments of RAISE into its format string.
    async fn format_message(&mut self, raise: &Raise) -> Result<Option<String>, SqlError> {
        let Some(format) = &raise.format else { return Ok(None) };
        let mut message = String::new();
        let mut arguments = raise.arguments.iter();
        let mut rest = &**format;
        while let Some((before, after)) = rest.split_once('%') {
            message += before;
            rest = after.strip_prefix('%').unwrap_or(after);
            match if after.starts_with('%') { None } else { arguments.next() } {
                Some(argument) => message += self.text(*argument).await?.as_deref().unwrap_or("<NULL>"),
                None => message.push('%'),
            }
        }
        Ok(Some(message + rest))
    }

    async fn text(&mut self, sql: Sql) -> Result<Option<String>, SqlError> {
        let (value, ty) = self.value(sql).await?;
        (!value.is_null()).then(|| text_of(&self.host.context(), &value, &ty)).transpose()
    }

    pub(super) async fn assert(&mut self, condition: Sql, message: Option<Sql>) -> Result<(), SqlError> {
        if self.settings().changed("plpgsql.check_asserts").is_some() || self.is_true(Some(condition)).await? {
            return Ok(());
        }

        let message = if let Some(message) = message { self.text(message).await? } else { None };
        Err(SqlError::new(code::ASSERT_FAILURE, message.unwrap_or_else(|| "assertion failed".to_owned())))
    }

    /// The error being handled.
    fn handled(&self, what: &str) -> Result<&SqlError, SqlError> {
        let outside = || {
            SqlError::new(
                code::STACKED_DIAGNOSTICS_WITHOUT_HANDLER,
                format!("{what} cannot be used outside an exception handler"),
            )
        };
        self.handled.last().ok_or_else(outside)
    }

    pub(super) fn diagnostics(&mut self, is_stacked: bool, items: &[(Target, String)]) -> Result<(), SqlError> {
        for (target, item) in items {
            let error = is_stacked.then(|| self.handled("GET STACKED DIAGNOSTICS")).transpose()?;
            let text = match (&**item, error) {
                ("row_count", None) => Some(self.row_count.to_string()),
                ("pg_routine_oid", None) => Some(self.routine.map_or(0, |routine| routine.id).to_string()),
                ("pg_context", _) => Some(self.error_context()),
                ("returned_sqlstate", Some(error)) => Some(error.sqlstate().to_owned()),
                ("message_text", Some(error)) => Some(error.message.clone()),
                ("pg_exception_detail", Some(error)) => error.detail.clone(),
                ("pg_exception_hint", Some(error)) => error.hint.clone(),
                ("pg_exception_context", Some(error)) => error.context.clone(),
                ("column_name", Some(error)) => error.column.clone(),
                ("constraint_name", Some(error)) => error.constraint.clone(),
                ("table_name", Some(error)) => error.table.clone(),
                ("schema_name", Some(error)) => error.schema.clone(),
                ("pg_datatype_name", Some(error)) => error.data_type.clone(),
                _ => {
                    return Err(SqlError::syntax(format!(
                        "diagnostics item {} is not allowed here",
                        item.to_uppercase()
                    )));
                }
            };
            self.assign(&self.place(target)?, (Datum::Text(text.unwrap_or_default()), PgType::Text.into()))?;
        }
        Ok(())
    }
}

fn with_part(error: SqlError, (option, text): (&str, String)) -> Result<SqlError, SqlError> {
    Ok(match option {
        "detail" => error.detail(text),
        "hint" => error.hint(text),
        "column" => error.column(text),
        "constraint" => error.constraint(text),
        "datatype" => error.data_type(text),
        "table" => error.table(text),
        "schema" => error.schema(text),
        other => return Err(SqlError::unsupported(format!("RAISE … USING {}", other.to_uppercase()))),
    })
}

fn unrecognized(condition: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("unrecognized exception condition \"{condition}\""))
}

/// The first handler of a block that matches an error.
fn handler_for<'b>(block: &'b Block, error: &SqlError) -> Result<Option<&'b [Step]>, SqlError> {
    if !error.is_recoverable() {
        return Ok(None);
    }

    let actual = error.sqlstate();
    for (conditions, steps) in &block.handlers {
        for condition in conditions {
            let is_match = if condition == "others" {
                !matches!(actual, code::ASSERT_FAILURE | code::QUERY_CANCELED)
            } else {
                sqlstates_of(condition).next().ok_or_else(|| unrecognized(condition))?;
                sqlstates_of(condition).any(|named| actual.starts_with(named.strip_suffix("000").unwrap_or(named)))
            };
            if is_match {
                return Ok(Some(steps));
            }
        }
    }
    Ok(None)
}
