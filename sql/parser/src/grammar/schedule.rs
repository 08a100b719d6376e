//! Statements about backup schedules, in CockroachDB's syntax.
//!
//! ```text
//!   CREATE SCHEDULE [IF NOT EXISTS] [label] FOR BACKUP [targets] INTO 'url' [WITH options]
//!       RECURRING 'cron' [FULL BACKUP {'cron' | ALWAYS}] [WITH SCHEDULE OPTIONS options]
//!   SHOW SCHEDULES [FOR BACKUP]      {SHOW | PAUSE | RESUME | DROP} SCHEDULE {id | label}
//! ```

use sql_error::SqlError;
use sqlparser::ast::{Expr, Value};
use sqlparser::tokenizer::Token;

use super::{Grammar, Result};
use crate::schedule_statement::{CreateSchedule, ScheduleStatement};

impl Grammar<'_, '_> {
    /// REQUIRES: the next words are one of the verbs, and SCHEDULE or SCHEDULES.
    pub(super) fn schedule_statement(&mut self) -> Result<ScheduleStatement> {
        let verb = self.advance();
        let statement = match (verb, self.advance()) {
            ("show", "schedules") => {
                self.take("for backup");
                ScheduleStatement::Show(None)
            }
            (_, "schedules") => return Err(SqlError::unsupported(format!("{} SCHEDULES", verb.to_uppercase()))),
            ("create", _) => ScheduleStatement::Create(Box::new(self.create_schedule()?)),
            ("pause", _) => ScheduleStatement::Pause(Box::new(self.name_as_text()?)),
            ("resume", _) => ScheduleStatement::Resume(Box::new(self.name_as_text()?)),
            ("drop", _) => ScheduleStatement::Drop(Box::new(self.name_as_text()?)),
            _ => ScheduleStatement::Show(Some(Box::new(self.name_as_text()?))),
        };
        if self.at_end() { Ok(statement) } else { self.unexpected() }
    }

    fn create_schedule(&mut self) -> Result<CreateSchedule> {
        let if_not_exists = self.take("if not exists");
        let label = (if_not_exists || !self.at("for")).then(|| self.name_as_text()).transpose()?;
        self.expect("for backup")?;
        let targets = self.backup_targets()?;
        self.expect("into")?;
        let collection = self.collection()?;
        let backup_options = self.backup_options()?;

        self.expect("recurring")?;
        let recurrence = self.string_or_parameter()?;
        let is_always_full = self.take("full backup always");
        let full_recurrence =
            if is_always_full { None } else { self.behind("full backup", Self::string_or_parameter)? };
        let options = self
            .behind("with schedule options", |grammar| grammar.backup_option_list(grammar.at("(")))?
            .unwrap_or_default();

        Ok(CreateSchedule {
            if_not_exists,
            label,
            targets,
            collection,
            backup_options,
            recurrence,
            full_recurrence,
            is_always_full,
            options,
        })
    }

    /// A number, name, string or parameter.
    pub(super) fn name_as_text(&mut self) -> Result<Expr> {
        let text = match self.token().clone() {
            Token::Number(digits, _) => {
                self.advance();
                digits
            }
            Token::Word(_) => self.folded()?,
            _ => return self.string_or_parameter(),
        };
        Ok(Expr::value(Value::SingleQuotedString(text)))
    }
}
