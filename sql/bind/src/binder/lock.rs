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

use sql_catalog::definition::{self as def, Body, LockStrength, QueryId, RangeId, Select, Tree};
use sql_error::stack::level;
use sql_error::{SqlError, code};

use super::Binder;
use super::item::{Item, Lockable, SubqueryLocks};
use super::query::Query;
use crate::errors::{Result, fail};
use crate::expressions::columns::Output;
use crate::tree::{ColumnId, Expr, LockPhase, LockWait, LockedTable, Node, Rel, RowLock, Traits};

/// What a locking clause asks for.
#[derive(Clone, Copy)]
pub(super) struct LockMode {
    strength: LockStrength,
    wait: LockWait,
}

/// The locking clauses of one SELECT.
#[derive(Default)]
pub(super) struct Locks {
    /// Its own, each with the entry after OF.
    written: Vec<(Option<RangeId>, LockMode)>,
    /// What the query asks for in whose FROM it stands.
    pushed_down: Option<LockMode>,
    /// What it tells that query, once it is bound.
    result: SubqueryLocks,
}

impl Locks {
    /// Takes in the clauses of the SELECT, before its FROM is lowered.
    pub fn add(&mut self, locks: &[def::Lock]) {
        self.written.extend(locks.iter().map(|lock| {
            let wait = match lock.wait {
                def::LockWait::Wait => LockWait::Wait,
                def::LockWait::SkipLocked => LockWait::SkipLocked,
                def::LockWait::NoWait => LockWait::NoWait,
            };
            (lock.of, LockMode { strength: lock.strength, wait })
        }));
    }

    fn clauses(&self) -> impl Iterator<Item = (Option<RangeId>, LockMode)> {
        self.written.iter().copied().chain(self.pushed_down.map(|mode| (None, mode)))
    }

    /// The strongest mode that is asked for a range entry.
    pub fn mode_of(&self, range: Option<RangeId>) -> Option<LockMode> {
        let modes = self.clauses().filter(|(of, _)| of.is_none() || *of == range).map(|(_, mode)| mode);
        modes.reduce(|one, other| LockMode {
            strength: one.strength.max(other.strength),
            wait: one.wait.max(other.wait),
        })
    }

    /// Adds the tables that are locked among these items. Answers whether they have any, be it one that a subquery locks itself.
    fn gather(&self, items: &[Item], is_nullable: bool, tables: &mut Vec<LockedTable>) -> Result<bool> {
        let mut has_tables = false;
        for item in items {
            let is_nullable = is_nullable || item.is_present.is_some();

            let strength = match (&item.lockable, self.mode_of(item.range)) {
                (Lockable::Join(hidden), _) => {
                    has_tables |= level(|| self.gather(hidden, is_nullable, tables))?;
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
                        strength: row_lock(strength),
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
                        strength: row_lock(strength),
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
                let message = format!("{} cannot be applied to the nullable side of an outer join", strength.clause());
                return fail(code::FEATURE_NOT_SUPPORTED, message);
            }
            has_tables = true;
        }
        Ok(has_tables)
    }
}

impl Binder<'_> {
    /// Binds a subquery in FROM, or the query of a view, under the locking clause that covers it, if one does.
    pub(super) fn query_in_from(
        &mut self,
        tree: &Tree,
        id: QueryId,
        mode: Option<LockMode>,
    ) -> Result<(Query, Lockable)> {
        let (bound, locks) = match mode {
            Some(mode) => level(|| self.with(tree, id, |binder| binder.push_down(tree, id, mode)))?,
            None => (self.merged_query(tree, id)?, SubqueryLocks::default()),
        };
        Ok((Query { rel: bound.rel, outputs: self.exprs.resolve_outputs(bound.outputs)? }, Lockable::Subquery(locks)))
    }

    fn push_down(&mut self, tree: &Tree, id: QueryId, mode: LockMode) -> Result<(Query, SubqueryLocks)> {
        sql_context::interrupt::check()?;
        let clause = mode.strength.clause();
        match &tree[id].body {
            Body::Select(select) => self.nested(|binder| {
                binder.scope().locks.pushed_down = Some(mode);
                let bound = binder.select(tree, select, &tree[id])?;
                Ok((bound, std::mem::take(&mut binder.scope().locks.result)))
            }),
            Body::SetOperation { .. } => {
                fail(code::FEATURE_NOT_SUPPORTED, format!("{clause} is not allowed with UNION/INTERSECT/EXCEPT"))
            }
            // The parser has merged all others with the query in their parentheses.
            Body::Nested(_) => {
                Err(SqlError::unsupported(format!("{clause} of a query with a second WITH, ORDER BY, LIMIT or OFFSET")))
            }
            _ => Ok((self.query_behind_with(tree, id)?, SubqueryLocks::default())),
        }
    }

    /// The tables that the SELECT at hand locks, or leaves for the query around it to lock.
    pub(super) fn locked_tables(&mut self, select: &Select, is_grouped: bool) -> Result<Vec<LockedTable>> {
        let Some((_, first)) = self.scope().locks.clauses().next() else { return Ok(Vec::new()) };
        let clause = first.strength.clause();
        self.locks_rows = Some(clause);
        let scope = self.scope();
        let obstacles = [
            (select.is_distinct || !select.distinct_on.is_empty(), "DISTINCT clause"),
            (is_grouped, "GROUP BY clause"),
            (select.having.is_some(), "HAVING clause"),
            (!scope.aggregates.is_empty(), "aggregate functions"),
            (!scope.windows.is_empty(), "window functions"),
            (!scope.set_functions.is_empty(), "set-returning functions in the target list"),
        ];
        if let Some((_, what)) = obstacles.iter().find(|(is_there, _)| *is_there) {
            return fail(code::FEATURE_NOT_SUPPORTED, format!("{clause} is not allowed with {what}"));
        }

        let mut tables = Vec::new();
        scope.locks.result.has_tables = scope.locks.gather(&scope.items, false, &mut tables)?;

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

fn row_lock(strength: LockStrength) -> RowLock {
    match strength {
        LockStrength::KeyShare => RowLock::KeyShare,
        LockStrength::Share => RowLock::Share,
        LockStrength::NoKeyUpdate => RowLock::NoKeyUpdate,
        LockStrength::Update => RowLock::Update,
    }
}
