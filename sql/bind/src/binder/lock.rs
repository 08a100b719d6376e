//! FOR UPDATE and its kin: the rows of which tables they lock, and how.

use std::sync::Arc;

use sql_catalog::Table;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};
use sqlparser::ast::{self, LockType, NonBlock};

use super::scope::Item;
use super::{Binder, Result, fail, name_parts};
use crate::tree::{Expr, LockWait, LockedTable, Node, Rel, RowLock};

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
        let how = |(place, lock): (usize, &ast::LockClause)| {
            let strength = match (lock.lock_type, self.annotations.is_key_lock(select, place)) {
                (LockType::Share, true) => RowLock::KeyShare,
                (LockType::Share, false) => RowLock::Share,
                (LockType::Update, true) => RowLock::NoKeyUpdate,
                (LockType::Update, false) => RowLock::Update,
            };
            let wait = match lock.nonblock {
                None => LockWait::Wait,
                Some(NonBlock::SkipLocked) => LockWait::SkipLocked,
                Some(NonBlock::Nowait) => LockWait::NoWait,
            };
            (strength, wait)
        };
        let hows: Vec<(RowLock, LockWait)> = locks.iter().enumerate().map(how).collect();
        let Some(clause) = hows.first().map(|(strength, _)| words(*strength)) else { return Ok(Vec::new()) };
        self.locks_rows = Some(clause);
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
            return fail(code::FEATURE_NOT_SUPPORTED, format!("{clause} is not allowed with {what}"));
        }
        let mut wanted: Vec<Option<(RowLock, LockWait)>> = vec![None; scope.items.len()];
        for (lock, (strength, wait)) in locks.iter().zip(hows) {
            let place = lock.of.as_ref().map(|name| place_of(name, &scope.items, words(strength))).transpose()?;
            for known in &mut wanted[place.map_or(0..scope.items.len(), |place| place..place + 1)] {
                *known = Some(known.map_or((strength, wait), |known| (known.0.max(strength), known.1.max(wait))));
            }
        }
        scope.items.iter().zip(wanted).filter_map(|(item, how)| locked(item, how?).transpose()).collect()
    }
}

/// Locks the rows of a query. LIMIT counts those that are not skipped, and none is locked that it would leave out.
pub(super) fn locking(mut rel: Rel, tables: Vec<LockedTable>) -> Result<Rel> {
    let skips = tables.iter().any(|table| table.wait == LockWait::SkipLocked);
    match &rel.node {
        _ if tables.is_empty() => Ok(rel),
        Node::Limit(_, ties) if skips && !ties.is_empty() => {
            fail(code::SYNTAX_ERROR, "SKIP LOCKED and WITH TIES options cannot be used together")
        }
        Node::Limit(..) if skips => {
            let one_at_a_time = vec![Expr::constant(Datum::Int8(1), PgType::Int8)];
            Ok(rel.inputs.remove(0).then(Node::Lock(tables, one_at_a_time)).then(rel.node))
        }
        _ => Ok(rel.then(Node::Lock(tables, Vec::new()))),
    }
}

fn words(strength: RowLock) -> &'static str {
    match strength {
        RowLock::KeyShare => "FOR KEY SHARE",
        RowLock::Share => "FOR SHARE",
        RowLock::NoKeyUpdate => "FOR NO KEY UPDATE",
        RowLock::Update => "FOR UPDATE",
    }
}

fn place_of(name: &ast::ObjectName, items: &[Item], clause: &str) -> Result<usize> {
    let [name] = &name_parts(name)?[..] else {
        return fail(code::SYNTAX_ERROR, format!("{clause} must specify unqualified relation names"));
    };
    match items.iter().position(|item| item.name.as_ref() == Some(name)) {
        Some(place) if matches!(items[place].lockable, Lockable::Nothing) => {
            fail(code::FEATURE_NOT_SUPPORTED, format!("{clause} cannot be applied to \"{name}\""))
        }
        Some(place) => Ok(place),
        None => fail(code::UNDEFINED_TABLE, format!("relation \"{name}\" in {clause} clause not found in FROM clause")),
    }
}

fn locked(item: &Item, (strength, wait): (RowLock, LockWait)) -> Result<Option<LockedTable>> {
    let clause = words(strength);
    match &item.lockable {
        Lockable::Nothing => Ok(None),
        Lockable::Hidden(what) => Err(SqlError::unsupported(format!("{clause} of {what}"))),
        Lockable::Table(_) if item.is_present.is_some() => fail(
            code::FEATURE_NOT_SUPPORTED,
            format!("{clause} cannot be applied to the nullable side of an outer join"),
        ),
        Lockable::Table(table) if table.view.is_some() => {
            fail(code::WRONG_OBJECT_TYPE, format!("cannot lock rows in materialized view \"{}\"", table.name))
        }
        Lockable::Table(table) => Ok(Some(LockedTable { table: table.clone(), key: item.key.clone(), strength, wait })),
    }
}
