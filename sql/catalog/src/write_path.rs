//! Where the rows go that a statement writes to a view.
//!
//! ```text
//!   UPDATE outer_view …      outer_view ─▶ inner_view ─▶ table
//!                            outer_view ─▶ inner_view with an INSTEAD OF trigger
//! ```
//!
//! Source: PostgreSQL 15 manual, CREATE VIEW (updatable views).

use std::sync::Arc;

use sql_error::{SqlError, code};

use crate::{Catalog, Command, Table, Updatability};

/// The relation that a statement names, the views below it, and last the table, or the view whose triggers take the rows.
#[derive(Clone, Debug)]
pub struct WritePath {
    relations: Vec<Arc<Table>>,
    command: Command,
}

impl WritePath {
    /// The path of a command from a relation. It ends at a view only `with_triggers`.
    ///
    /// # Errors
    /// 55000 for a view that is not updatable, 42809 for a materialized one, 42P17 for one that is its own base.
    pub fn of(catalog: &Catalog, named: &Arc<Table>, command: Command, with_triggers: bool) -> Result<Self, SqlError> {
        let mut path = WritePath { relations: vec![named.clone()], command };
        while let Some(view) = &path.end().view {
            let (name, verb) = (&path.end().name, command.word());
            if path.end().is_materialized_view() {
                let message = format!("cannot change materialized view \"{name}\"");
                return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message));
            }
            if with_triggers && path.end().has_instead_of(command) {
                break;
            }
            let base = view.base();
            let has_columns =
                command == Command::Delete || base.is_some_and(|base| base.column_ids.iter().any(Option::is_some));
            let Some(base) = base.filter(|_| has_columns).and_then(|base| catalog.table(base.table)) else {
                let such = match &view.updatability {
                    Updatability::Refused(such) => such,
                    Updatability::Through(_) => "that have no updatable columns",
                    Updatability::Unknown => "that an earlier build has made, until they are replaced,",
                };
                let message = format!("cannot {} view \"{name}\"", path.action());
                return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                    .detail(format!("Views {such} are not automatically updatable."))
                    .hint(format!("To enable {verb} on the view, provide an INSTEAD OF {verb} trigger.")));
            };
            if path.relations.iter().any(|passed| passed.id == base.id) {
                let message = format!("infinite recursion detected in rules for relation \"{}\"", base.name);
                return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
            }
            path.relations.push(base.clone());
        }
        Ok(path)
    }

    /// The path of a statement that passes no rows on to the relations below this one.
    pub fn ending_at(named: &Arc<Table>) -> Self {
        WritePath { relations: vec![named.clone()], command: Command::Update }
    }

    /// All of them, from the one that is named on.
    pub fn relations(&self) -> &[Arc<Table>] {
        &self.relations
    }

    /// The one that takes the rows.
    pub fn end(&self) -> &Arc<Table> {
        self.relations.last().expect("there is at least the one that is named")
    }

    /// The position that a column of the named relation has in each of them.
    ///
    /// # Errors
    /// 0A000 if one of the views computes it.
    pub fn positions(&self, named: usize) -> Result<Vec<usize>, SqlError> {
        let mut positions = vec![named];
        for (view, base) in self.relations.iter().zip(&self.relations[1..]) {
            let position = positions[positions.len() - 1];
            let id = view.view.as_ref().and_then(|view| *view.base()?.column_ids.get(position)?);
            positions.push(id.and_then(|id| base.position_of_id(id)).ok_or_else(|| {
                let column = &view.columns[position].name;
                let message = format!("cannot {} column \"{column}\" of view \"{}\"", self.action(), view.name);
                SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
                    .detail("View columns that are not columns of their base relation are not updatable.")
            })?);
        }
        Ok(positions)
    }

    /// Whether the command can succeed. INSERT and UPDATE need a column that no view on the path computes.
    pub fn is_usable(&self) -> bool {
        let mut columns = 0..self.relations[0].columns.len();
        self.command == Command::Delete || self.relations.len() == 1 || columns.any(|at| self.positions(at).is_ok())
    }

    fn action(&self) -> &'static str {
        match self.command {
            Command::Insert => "insert into",
            Command::Delete => "delete from",
            _ => "update",
        }
    }
}
