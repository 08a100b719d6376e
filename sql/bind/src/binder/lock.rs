//! FOR UPDATE: the rows of which tables it locks.

use std::sync::Arc;

use sql_catalog::Table;
use sql_error::{SqlError, code};
use sqlparser::ast::{self, LockType};

use super::scope::Item;
use super::{Binder, Result, fail, name_parts};
use crate::tree::LockedTable;

/// What something in FROM is, as far as locks care.
#[derive(Clone, Default)]
pub(super) enum Lockable {
    /// Its rows are stored nowhere: a function, a WITH query.
    #[default]
    Nothing,
    Table(Arc<Table>),
    /// It is made of tables that are out of sight; what it is, in words.
    Hidden(&'static str),
}

impl Binder<'_> {
    /// The tables that these clauses lock, among those in the FROM of the SELECT at hand.
    pub(super) fn locked_tables(
        &mut self,
        locks: &[ast::LockClause],
        select: &ast::Select,
        is_grouped: bool,
    ) -> Result<Vec<LockedTable>> {
        if locks.is_empty() {
            return Ok(Vec::new());
        }
        if let Some(lock) = locks.iter().find(|lock| lock.lock_type == LockType::Share || lock.nonblock.is_some()) {
            return Err(SqlError::unsupported(format!("SELECT … {}", ast::LockClause { of: None, ..lock.clone() })));
        }
        self.locks_rows = true;
        let scope = self.scope();
        let obstacles = [
            (select.distinct.is_some(), "DISTINCT clause"),
            (is_grouped, "GROUP BY clause"),
            (select.having.is_some(), "HAVING clause"),
            (!scope.aggregates.is_empty(), "aggregate functions"),
            (!scope.windows.is_empty(), "window functions"),
            (!scope.set_functions.is_empty(), "set-returning functions in the target list"),
        ];
        if let Some((_, what)) = obstacles.iter().find(|(is_there, _)| *is_there) {
            return fail(code::FEATURE_NOT_SUPPORTED, format!("FOR UPDATE is not allowed with {what}"));
        }
        let mut is_locked = vec![locks.iter().any(|lock| lock.of.is_none()); scope.items.len()];
        for name in locks.iter().filter_map(|lock| lock.of.as_ref()) {
            is_locked[place_of(name, &scope.items)?] = true;
        }
        let items = scope.items.iter().zip(is_locked).filter(|(_, is_locked)| *is_locked);
        items.filter_map(|(item, _)| locked(item).transpose()).collect()
    }
}

fn place_of(name: &ast::ObjectName, items: &[Item]) -> Result<usize> {
    let [name] = &name_parts(name)?[..] else {
        return fail(code::SYNTAX_ERROR, "FOR UPDATE must specify unqualified relation names");
    };
    match items.iter().position(|item| item.name.as_ref() == Some(name)) {
        Some(place) if matches!(items[place].lockable, Lockable::Nothing) => {
            fail(code::FEATURE_NOT_SUPPORTED, format!("FOR UPDATE cannot be applied to \"{name}\""))
        }
        Some(place) => Ok(place),
        None => {
            fail(code::UNDEFINED_TABLE, format!("relation \"{name}\" in FOR UPDATE clause not found in FROM clause"))
        }
    }
}

fn locked(item: &Item) -> Result<Option<LockedTable>> {
    match &item.lockable {
        Lockable::Nothing => Ok(None),
        Lockable::Hidden(what) => Err(SqlError::unsupported(format!("FOR UPDATE of {what}"))),
        Lockable::Table(_) if item.is_present.is_some() => {
            fail(code::FEATURE_NOT_SUPPORTED, "FOR UPDATE cannot be applied to the nullable side of an outer join")
        }
        Lockable::Table(table) if table.view.is_some() => {
            fail(code::WRONG_OBJECT_TYPE, format!("cannot lock rows in materialized view \"{}\"", table.name))
        }
        Lockable::Table(table) => Ok(Some(LockedTable { table: table.clone(), key: item.key.clone() })),
    }
}
