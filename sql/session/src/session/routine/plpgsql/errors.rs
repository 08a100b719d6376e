//! RAISE, ASSERT, GET DIAGNOSTICS, and blocks that handle exceptions.
//!
//! A handler never sees an error after which the transaction cannot go on, nor one for which a statement is executed again: conflicts,
//! deadlocks, cancellations and failures of the system.

use std::sync::Arc;

use sql_error::{RetryScope, SqlError, code, sqlstates_of};
use sql_parser::plpgsql::{Block, Raise, Sql, Step, Target};
use sql_types::{Datum, PgType};

use super::{Flow, Interpreter};
use crate::session::Notice;
use crate::session::routine::values::text_of;
use crate::session::settings::Severity;

/// What a notice takes beside its message.
const NOTICE_BYTES: usize = 512;

impl<'a> Interpreter<'a> {
    /// The steps of a block that has handlers: what they have done is undone before one of those runs.
    pub(super) async fn guarded(&mut self, block: &'a Block) -> Result<Flow<'a>, SqlError> {
        let transaction = self.session.handle().await?.transaction.clone();
        let (mark, writes, extent, at) = (self.session.mark(), self.session.calls.writes, self.frame.extent(), self.at);
        let nested = self.is_volatile().then(|| transaction.nest());
        let error = match self.steps(&block.steps).await {
            Ok(flow) => return Ok(flow),
            Err(error) => error,
        };
        let goes_on =
            self.session.open.handle.as_ref().is_some_and(|handle| Arc::ptr_eq(&handle.transaction, &transaction));
        let Some(handler) = handler_for(block, &error)?.filter(|_| goes_on) else { return Err(error) };
        if !nested.map_or(self.session.calls.writes == writes, |nested| nested.undo().is_ok()) {
            return Err(error);
        }
        self.session.settings.base().asked_settings.take();
        self.session.go_back(&mark).await;
        self.session.take_in_locked_since(&mark).await?;
        let error = self.session.in_words(error.context(self.whereabouts())).await;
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
        let (mut condition, mut message, mut parts) =
            (raise.condition.clone(), self.formatted(raise).await?, Vec::new());
        for (option, value) in &raise.options {
            let missing = || SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "RAISE statement option cannot be null");
            let text = self.text(*value).await?.ok_or_else(missing)?;
            let is_repeated = match *option {
                "errcode" => condition.replace(text).is_some(),
                "message" => message.replace(text).is_some(),
                _ => {
                    parts.push((*option, text));
                    parts.iter().filter(|(own, _)| own == option).count() > 1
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
        let bytes = NOTICE_BYTES + error.message.len() + parts.iter().map(|(_, text)| text.len()).sum::<usize>();
        let error = parts.into_iter().try_fold(error, with_part)?;
        let Some(severity) = raise.level else { return Err(error) };
        let levels = [
            ("DEBUG", Severity::Debug),
            ("LOG", Severity::Log),
            ("NOTICE", Severity::Notice),
            ("WARNING", Severity::Warning),
        ];
        if levels.iter().all(|(name, level)| *name != severity || self.session.settings.tells(*level)) {
            self.session.notices_hold.grow(bytes)?;
            self.session.notices.push(Notice { severity, error });
        }
        Ok(())
    }

    /// The format of RAISE with its arguments in it.
    async fn formatted(&mut self, raise: &Raise) -> Result<Option<String>, SqlError> {
        let Some(format) = &raise.format else { return Ok(None) };
        let (mut message, mut arguments, mut rest) = (String::new(), raise.arguments.iter(), &**format);
        while let Some((before, behind)) = rest.split_once('%') {
            message += before;
            rest = behind.strip_prefix('%').unwrap_or(behind);
            match if behind.starts_with('%') { None } else { arguments.next() } {
                Some(argument) => message += self.text(*argument).await?.as_deref().unwrap_or("<NULL>"),
                None => message.push('%'),
            }
        }
        Ok(Some(message + rest))
    }

    async fn text(&mut self, sql: Sql) -> Result<Option<String>, SqlError> {
        let (value, ty) = self.value(sql).await?;
        (!value.is_null()).then(|| text_of(&self.session.names(), &value, &ty)).transpose()
    }

    pub(super) async fn assert(&mut self, condition: Sql, message: Option<Sql>) -> Result<(), SqlError> {
        if self.settings().changed("plpgsql.check_asserts").is_some() || self.holds(Some(condition)).await? {
            return Ok(());
        }
        let message = if let Some(message) = message { self.text(message).await? } else { None };
        Err(SqlError::new(code::ASSERT_FAILURE, message.unwrap_or_else(|| "assertion failed".to_owned())))
    }

    /// The error whose handler runs.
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
                ("pg_context", _) => Some(self.whereabouts()),
                ("returned_sqlstate", Some(error)) => Some(error.sqlstate().to_owned()),
                ("message_text", Some(error)) => Some(error.message.clone()),
                ("pg_exception_detail", Some(error)) => error.detail.clone(),
                ("pg_exception_hint", Some(error)) => error.hint.clone(),
                ("pg_exception_context", Some(error)) => error.context.clone(),
                ("column_name", Some(error)) => error.column.clone(),
                ("constraint_name", Some(error)) => error.constraint.clone(),
                ("table_name", Some(error)) => error.table.clone(),
                ("schema_name", Some(error)) => error.schema.clone(),
                ("pg_datatype_name", Some(_)) => return Err(SqlError::unsupported("PG_DATATYPE_NAME")),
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
        "table" => error.table(text),
        "schema" => error.schema(text),
        other => return Err(SqlError::unsupported(format!("RAISE … USING {}", other.to_uppercase()))),
    })
}

fn unrecognized(condition: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("unrecognized exception condition \"{condition}\""))
}

/// The first handler of a block that is for an error.
fn handler_for<'b>(block: &'b Block, error: &SqlError) -> Result<Option<&'b [Step]>, SqlError> {
    if error.retry != RetryScope::None || matches!(&error.code[..2], "08" | "40" | "57" | "58" | "XX") {
        return Ok(None);
    }
    let own = error.sqlstate();
    for (conditions, steps) in &block.handlers {
        for condition in conditions {
            let is_for_it = if condition == "others" {
                !matches!(own, code::ASSERT_FAILURE | code::QUERY_CANCELED)
            } else {
                sqlstates_of(condition).next().ok_or_else(|| unrecognized(condition))?;
                sqlstates_of(condition).any(|named| own.starts_with(named.strip_suffix("000").unwrap_or(named)))
            };
            if is_for_it {
                return Ok(Some(steps));
            }
        }
    }
    Ok(None)
}
