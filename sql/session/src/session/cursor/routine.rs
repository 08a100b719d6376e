//! The cursors that routines open. They compute their rows at once, unless their queries have side effects.

use std::sync::Arc;

use sql_error::{SqlError, code};
use sql_execute::{CursorPosition, CursorTargets};
use sql_parser::{CursorOptions, Direction, Statement};
use sql_types::Datum;

use super::Cursors;
use super::rows::CursorRows;
use crate::session::plan::{Plan, Planned};
use crate::session::{Outcome, Session};

impl Session {
    pub(in crate::session) fn generate_cursor_name(&mut self) -> String {
        loop {
            self.cursor_counters.unnamed += 1;
            let name = format!("<unnamed portal {}>", self.cursor_counters.unnamed);
            if self.cursor(&name).is_none() {
                return name;
            }
        }
    }

    /// OPEN. Unlike DECLARE, it takes any statement that returns rows.
    pub(in crate::session) async fn open_cursor(
        &mut self,
        (name, scrolls): (&str, Option<bool>),
        is_volatile: bool,
        planned: &Planned,
        statement: &Statement,
        params: &Arc<[Datum]>,
    ) -> Result<(), SqlError> {
        if let Plan::Cursor(plan) = &planned.plan
            && plan.name.is_empty()
        {
            self.check_writable(planned, statement)?;
            self.shield_cursors(planned, statement).await?;
            return self.declare(name, is_volatile, plan, planned, statement, params).await.map(drop);
        }

        let no_rows = || {
            SqlError::new(
                code::INVALID_CURSOR_DEFINITION,
                format!("cannot open {} query as cursor", statement.kind.command()),
            )
        };
        let returns_rows = match statement.executed_name() {
            Some(name) => self.prepared(&sql_bind::normalize(name))?.columns.is_some(),
            None => planned.columns.is_some(),
        };
        if !returns_rows || statement.properties().runs_procedure {
            return Err(no_rows());
        }
        let Outcome::Rows { columns, rows, .. } = Box::pin(self.run(planned, statement, params)).await? else {
            return Err(no_rows());
        };
        let mut rows = CursorRows::new(Ok(rows), scrolls, &self.memory);
        rows.complete().await?;

        let options = CursorOptions { scrolls, ..CursorOptions::default() };
        let cursor = self.new_cursor(name, options, columns, rows, CursorTargets::default(), statement, params)?;
        self.open.cursors.insert(name.to_owned(), cursor);
        Ok(())
    }

    /// Takes the cursors that survive a procedure's COMMIT or ROLLBACK: those of FOR loops, and the client's portals.
    pub(in crate::session) async fn detach_cursors(&mut self, of_loops: &[Arc<str>]) -> Result<Cursors, SqlError> {
        let mut kept = Cursors::new();
        for name in of_loops {
            self.resume_cursor(name, Direction::Forward(u64::MAX)).await?;
            let Some(mut cursor) = self.open.cursors.remove(&**name) else { continue };
            cursor.rows.complete().await?;
            cursor.position = CursorPosition::new(name, None, &self.memory);
            kept.insert(name.to_string(), cursor);
        }
        kept.extend(self.open.cursors.extract_if(.., |_, cursor| cursor.is_portal));
        Ok(kept)
    }
}
