//! FOR UPDATE and its kin: the rows of which tables they lock, and how.
//!
//! A clause that covers a view or a subquery in FROM is pushed down to the tables in there, but not into WITH queries. Their rows are
//! locked as late as can be, so that those which the query around it leaves out stay free:
//!
//! ```text
//!   SELECT … FROM (SELECT … FROM t) s WHERE … FOR UPDATE            t ─▶ WHERE ─▶ lock
//!   SELECT … FROM (SELECT … FROM t LIMIT 5) s WHERE … FOR UPDATE    t ─▶ LIMIT ─▶ lock ─▶ WHERE
//! ```
//!
//! As in PostgreSQL, a subquery locks its rows itself if it has a LIMIT, which counts those that are not skipped, or a locking clause
//! of its own.

use std::sync::Arc;

use sql_catalog::{Hierarchy, Table};
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sqlparser::ast::{self, LockType, NonBlock, SetExpr};

use super::scope::Item;
use super::{Binder, Output, Query, Result, fail, name_parts};
use crate::tree::{ColumnId, Expr, LockPhase, LockWait, LockedTable, Node, Rel, RowLock, Traits};

/// What a locking clause asks for.
#[derive(Clone, Copy)]
pub(super) struct LockMode {
    strength: RowLock,
    wait: LockWait,
}

/// The locking clauses of one SELECT.
#[derive(Default)]
pub(super) struct Locks {
    /// Its own, each with the name behind OF.
    written: Vec<(Option<String>, LockMode)>,
    /// What the query asks for in whose FROM it stands.
    pushed_down: Option<LockMode>,
    /// What it tells that query, once it is bound.
    result: SubqueryLocks,
}

/// What has become of a clause that was pushed down into a view or a subquery.
#[derive(Clone, Default)]
pub(super) struct SubqueryLocks {
    /// It has met a table, at whatever depth.
    has_tables: bool,
    /// The tables whose rows are left for the query around it to lock.
    pulled_up: Vec<LockedTable>,
}

/// What something in FROM is, as far as locks care.
#[derive(Clone, Default)]
pub(super) enum Lockable {
    /// Its rows are stored nowhere: a function, a WITH query.
    #[default]
    Nothing,
    Table(Arc<Table>),
    /// A table with its descendants.
    Hierarchy(Arc<Hierarchy>),
    /// A view, too.
    Subquery(SubqueryLocks),
    /// A join with an alias, which hides these from all but the locking clauses.
    Join(Vec<Item>),
}

impl Locks {
    fn clauses(&self) -> impl Iterator<Item = (Option<&str>, LockMode)> {
        let written = self.written.iter().map(|(of, mode)| (of.as_deref(), *mode));
        written.chain(self.pushed_down.map(|mode| (None, mode)))
    }

    /// The lock mode of the FROM item that follows `earlier`. As in PostgreSQL, `OF name` covers only the first item of
    /// that name.
    pub fn mode_of_next(&self, name: Option<&str>, earlier: &[Item]) -> Option<LockMode> {
        self.mode_of(name.filter(|name| !self.written.is_empty() && first_named(name, earlier).is_none()))
    }

    /// The strongest of what is asked for what has this name in FROM.
    fn mode_of(&self, name: Option<&str>) -> Option<LockMode> {
        let modes = self.clauses().filter(|(of, _)| of.is_none() || *of == name).map(|(_, mode)| mode);
        modes.reduce(|one, other| LockMode {
            strength: one.strength.max(other.strength),
            wait: one.wait.max(other.wait),
        })
    }

    /// Adds the tables that are locked among these items. Answers whether they have any, be it one that a subquery locks itself.
    /// `from` is the whole FROM list.
    fn gather(&self, from: &[Item], items: &[Item], is_nullable: bool, tables: &mut Vec<LockedTable>) -> Result<bool> {
        let mut has_tables = false;
        for item in items {
            let is_nullable = is_nullable || item.is_present.is_some();
            let is_first = |name: &&str| first_named(name, from).is_some_and(|first| std::ptr::eq(first, item));
            let strength = match (&item.lockable, self.mode_of(item.name.as_deref().filter(is_first))) {
                (Lockable::Join(hidden), _) => {
                    has_tables |= level(|| self.gather(from, hidden, is_nullable, tables))?;
                    continue;
                }
                (Lockable::Table(table), Some(_)) if table.kind().has_query() => {
                    let message = format!("cannot lock rows in materialized view \"{}\"", table.name);
                    return fail(code::WRONG_OBJECT_TYPE, message);
                }
                (Lockable::Table(table), Some(LockMode { strength, wait })) => {
                    tables.push(LockedTable {
                        table: table.clone(),
                        hierarchy: None,
                        key: item.key.clone(),
                        strength,
                        wait,
                        phase: LockPhase::Both,
                    });
                    strength
                }
                (Lockable::Hierarchy(hierarchy), Some(LockMode { strength, wait })) => {
                    let (table, hierarchy) = (hierarchy.root.clone(), Some(hierarchy.clone()));
                    tables.push(LockedTable {
                        table,
                        hierarchy,
                        key: item.locator.clone(),
                        strength,
                        wait,
                        phase: LockPhase::Both,
                    });
                    strength
                }
                (Lockable::Subquery(inner), Some(mode)) if inner.has_tables => {
                    tables.extend(inner.pulled_up.iter().cloned());
                    mode.strength
                }
                _ => continue,
            };
            if is_nullable {
                let message = format!("{} cannot be applied to the nullable side of an outer join", words(strength));
                return fail(code::FEATURE_NOT_SUPPORTED, message);
            }
            has_tables = true;
        }
        Ok(has_tables)
    }
}

impl Binder<'_> {
    /// Takes in the clauses of the SELECT at hand, before its FROM is bound.
    pub(super) fn note_locks(&mut self, locks: &[ast::LockClause], select: &ast::Select) -> Result<()> {
        for (place, lock) in locks.iter().enumerate() {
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
            let mut of = lock.of.as_ref().map(name_parts).transpose()?.unwrap_or_default();
            if of.len() > 1 {
                return fail(
                    code::SYNTAX_ERROR,
                    format!("{} must specify unqualified relation names", words(strength)),
                );
            }
            self.scope().locks.written.push((of.pop(), LockMode { strength, wait }));
        }
        Ok(())
    }

    /// Binds a subquery in FROM, or the query of a view, under the locking clause that covers it, if one does.
    pub(super) fn query_in_from(&mut self, query: &ast::Query, mode: Option<LockMode>) -> Result<(Query, Lockable)> {
        let (bound, locks) = match mode {
            Some(mode) => level(|| self.with(query, |binder| binder.push_down(query, mode)))?,
            None => (self.merged_query(query)?, SubqueryLocks::default()),
        };
        Ok((Query { rel: bound.rel, outputs: self.resolve_outputs(bound.outputs)? }, Lockable::Subquery(locks)))
    }

    fn push_down(&mut self, query: &ast::Query, mode: LockMode) -> Result<(Query, SubqueryLocks)> {
        sql_context::interrupt::check()?;
        let clause = words(mode.strength);
        match &*query.body {
            SetExpr::Select(select) => self.nested(|binder| {
                binder.scope().locks.pushed_down = Some(mode);
                let bound = binder.select(select, Some(query))?;
                Ok((bound, std::mem::take(&mut binder.scope().locks.result)))
            }),
            SetExpr::SetOperation { .. } => {
                fail(code::FEATURE_NOT_SUPPORTED, format!("{clause} is not allowed with UNION/INTERSECT/EXCEPT"))
            }
            // The parser has merged all others with the query in their parentheses.
            SetExpr::Query(_) => {
                Err(SqlError::unsupported(format!("{clause} of a query with a second WITH, ORDER BY, LIMIT or OFFSET")))
            }
            _ => Ok((self.query_behind_with(query)?, SubqueryLocks::default())),
        }
    }

    /// The tables that the SELECT at hand locks, or leaves for the query around it to lock.
    pub(super) fn locked_tables(&mut self, select: &ast::Select, is_grouped: bool) -> Result<Vec<LockedTable>> {
        let Some((_, first)) = self.scope().locks.clauses().next() else { return Ok(Vec::new()) };
        let clause = words(first.strength);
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
        for (of, mode) in &scope.locks.written {
            of.iter().try_for_each(|name| check_named(name, &scope.items, words(mode.strength)))?;
        }
        let mut tables = Vec::new();
        scope.locks.result.has_tables = scope.locks.gather(&scope.items, &scope.items, false, &mut tables)?;

        if let (Some(mut recording), Some(scope)) = (self.recorder(), self.scopes.last()) {
            let named = scope.locks.written.iter().map(|(of, _)| first_named(of.as_ref()?, &scope.items)?.range);
            recording.locked.insert(select, named.collect());
        }
        Ok(tables)
    }

    /// Locks the rows of the SELECT at hand, unless the query around it can. LIMIT counts those that are not skipped, and none is
    /// locked that it would leave out.
    pub(super) fn locking(&mut self, mut rel: Rel, outputs: &mut [Output], tables: Vec<LockedTable>) -> Result<Rel> {
        let locks = &mut self.scope().locks;
        let skips = tables.iter().any(|table| table.wait == LockWait::SkipLocked);
        match &rel.node {
            _ if tables.is_empty() => Ok(rel),
            Node::Limit(_, ties) if skips && !ties.is_empty() => {
                if locks.written.iter().any(|(_, mode)| mode.wait == LockWait::SkipLocked) {
                    return fail(code::SYNTAX_ERROR, "SKIP LOCKED and WITH TIES options cannot be used together");
                }
                Err(SqlError::unsupported("SKIP LOCKED of a view or a subquery that has WITH TIES"))
            }
            _ if !locks.written.is_empty() && may_write(&rel, outputs) => Ok(self.lock_around(rel, outputs, &tables)),
            Node::Limit(..) if skips => Ok(rel.inputs.remove(0).then(Node::Lock(tables, true)).then(rel.node)),
            node if matches!(node, Node::Limit(..)) || !locks.written.is_empty() => {
                Ok(rel.then(Node::Lock(tables, false)))
            }
            _ => {
                locks.result.pulled_up = tables;
                Ok(rel)
            }
        }
    }

    /// Locks each row, computes the select list, and skips the row if that has changed it. LIMIT counts the remaining rows.
    fn lock_around(&mut self, mut rel: Rel, outputs: &mut [Output], tables: &[LockedTable]) -> Rel {
        let limit = matches!(rel.node, Node::Limit(..)).then(|| take_top(&mut rel));
        let computed = is_writing_map(&rel).then(|| take_top(&mut rel));

        let in_phase = |phase| Vec::from_iter(tables.iter().map(|table| LockedTable { phase, ..table.clone() }));
        let locked = rel.then(Node::Lock(in_phase(LockPhase::Acquire), limit.is_some()));

        let rel = self.compute_effects(computed.into_iter().fold(locked, Rel::then), outputs);
        limit.into_iter().fold(rel.then(Node::Lock(in_phase(LockPhase::Recheck), false)), Rel::then)
    }
}

/// Whether a select list may change rows. With an OFFSET, it is already computed below the limit.
fn may_write(rel: &Rel, outputs: &[Output]) -> bool {
    outputs.iter().any(|output| output.expr.traits.has(Traits::SEES_WRITES))
        || (matches!(rel.node, Node::Limit(..)) && is_writing_map(&rel.inputs[0]))
}

fn is_writing_map(rel: &Rel) -> bool {
    let writes = |(_, expr): &(ColumnId, Expr)| expr.traits.has(Traits::SEES_WRITES);
    matches!(&rel.node, Node::Map(list) if list.iter().any(writes))
}

/// Replaces an operator with its input.
fn take_top(rel: &mut Rel) -> Node {
    let input = rel.inputs.remove(0);
    std::mem::replace(rel, input).node
}

fn words(strength: RowLock) -> &'static str {
    match strength {
        RowLock::KeyShare => "FOR KEY SHARE",
        RowLock::Share => "FOR SHARE",
        RowLock::NoKeyUpdate => "FOR NO KEY UPDATE",
        RowLock::Update => "FOR UPDATE",
    }
}

/// Checks a name behind OF.
fn check_named(name: &str, items: &[Item], clause: &str) -> Result<()> {
    match first_named(name, items).map(|item| &item.lockable) {
        Some(Lockable::Table(_) | Lockable::Hierarchy(_) | Lockable::Subquery(_)) => Ok(()),
        Some(Lockable::Join(_)) => fail(code::FEATURE_NOT_SUPPORTED, format!("{clause} cannot be applied to a join")),
        Some(Lockable::Nothing) => {
            fail(code::FEATURE_NOT_SUPPORTED, format!("{clause} cannot be applied to \"{name}\""))
        }
        None => fail(code::UNDEFINED_TABLE, format!("relation \"{name}\" in {clause} clause not found in FROM clause")),
    }
}

/// The first item of this name, including those that a join's alias hides.
fn first_named<'i>(name: &str, items: &'i [Item]) -> Option<&'i Item> {
    let mut open: Vec<&Item> = items.iter().rev().collect();
    while let Some(item) = open.pop() {
        if item.name.as_deref() == Some(name) {
            return Some(item);
        }
        if let Lockable::Join(hidden) = &item.lockable {
            open.extend(hidden.iter().rev());
        }
    }
    None
}
