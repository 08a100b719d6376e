//! One SELECT: its select list, GROUP BY and locking clauses.

use sql_catalog::definition::{
    Body, Grouping, Key, Lock, LockStrength, LockWait, Query, RangeId, RangeKind, Select, Target,
};
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sqlparser::ast::{self, Expr as Ast, SelectItem, SelectItemQualifiedWildcardKind};

use super::column_name::name_of;
use super::scope::{Item, visible};
use super::subquery::Annotated;
use super::{Resolver, Value};
use crate::errors::{Result, fail};
use crate::expressions::columns::Output;
use crate::names::{name_parts, normalize, unnested};

/// The most columns of a select list.
const OUTPUTS_MAX: usize = 10_000;

impl<'a> Resolver<'a> {
    /// Resolves a SELECT in the current scope, with the ORDER BY and the locking clauses of the query around it.
    pub(super) fn select(
        &mut self,
        syntax: &'a ast::Select,
        around: Option<&'a ast::Query>,
    ) -> Result<(Query, Vec<Output>)> {
        if syntax.into.is_some() {
            return fail(code::SYNTAX_ERROR, "SELECT ... INTO is not allowed here");
        }
        let first_range = self.tree.ranges.len();
        let mut select = Select { from: self.from(&syntax.from)?, ..Select::default() };
        let from = first_range..self.tree.ranges.len();
        self.name_windows(&syntax.named_window)?;
        self.scope().subqueries = Some(Vec::new());

        let mut outputs = Vec::with_capacity(syntax.projection.len());
        for (name, Value { node, expr }) in self.targets(&syntax.projection)? {
            select.targets.push(Target { name: name.clone(), value: node });
            outputs.push(Output { name, expr });
        }
        select.filter = self.condition(syntax.selection.as_ref())?;
        select.having = self.condition(syntax.having.as_ref())?;

        let order_by = around.map(|query| self.order_by(query, &mut outputs)).transpose()?.unwrap_or_default();
        select.is_distinct = matches!(syntax.distinct, Some(ast::Distinct::Distinct));
        if let Some(ast::Distinct::On(keys)) = &syntax.distinct {
            let keys = keys.iter().map(|key| self.key(key, &mut outputs, "DISTINCT ON"));
            select.distinct_on = keys.collect::<Result<_>>()?;
        }
        if select.is_distinct && self.infers_types {
            outputs = self.exprs.resolve_outputs(outputs)?;
        }

        select.has_distinct_sets = self.input.annotations.has_distinct_sets(syntax);
        self.annotated.push(Annotated::DistinctSets(select.has_distinct_sets));
        select.group_by = match &syntax.group_by {
            ast::GroupByExpr::Expressions(elements, modifiers) if modifiers.is_empty() => {
                elements.iter().map(|element| self.grouping(element, &mut outputs)).collect::<Result<_>>()?
            }
            other => return Err(SqlError::unsupported(other)),
        };

        let locks = around.iter().flat_map(|query| &query.locks).enumerate();
        let locks = locks.map(|(index, lock)| self.lock(syntax, index, lock)).collect::<Result<_>>()?;

        select.windows = self.scope().windows.iter().filter_map(|named| Some(named.resolved.as_ref()?.0)).collect();
        select.windows.sort();
        if around.is_none_or(|query| query.locks.is_empty()) {
            self.add_aggregating_window(&mut select, &order_by, &from)?;
        }
        Ok((Query { order_by, locks, ..Body::Select(Box::new(select)).into() }, outputs))
    }

    /// A select list or RETURNING, with every `*` expanded.
    pub(super) fn targets(&mut self, items: &'a [SelectItem]) -> Result<Vec<(String, Value)>> {
        let mut targets = Vec::with_capacity(items.len());
        for item in items {
            match item {
                SelectItem::UnnamedExpr(expr) => {
                    let value = self.expression(expr)?;
                    targets.push((name_of(expr), value));
                }
                SelectItem::ExprWithAlias { expr, alias } => targets.push((normalize(alias), self.expression(expr)?)),
                SelectItem::Wildcard(_) if self.scope().items.is_empty() => {
                    return fail(code::SYNTAX_ERROR, "SELECT * with no tables specified is not valid");
                }
                SelectItem::Wildcard(_) => targets.extend(self.star()),
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                    targets.extend(self.qualified_star(name)?);
                }
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::Expr(row), _) => {
                    self.require_types()?;
                    let row = self.expression(row)?;
                    targets.extend(self.all_fields(&row)?);
                }
                SelectItem::ExprWithAliases { .. } => return Err(SqlError::unsupported(item)),
            }

            if targets.len() > OUTPUTS_MAX {
                return fail(code::TOO_MANY_COLUMNS, format!("target lists can have at most {OUTPUTS_MAX} entries"));
            }
        }
        Ok(targets)
    }

    fn grouping(&mut self, element: &'a Ast, outputs: &mut [Output]) -> Result<Grouping> {
        let mut lists =
            |lists: &'a [Vec<Ast>]| lists.iter().map(|keys| self.group_keys(keys, outputs)).collect::<Result<_>>();
        Ok(match unnested(element) {
            Ast::Rollup(keys) => Grouping::Rollup(lists(keys)?),
            Ast::Cube(keys) => Grouping::Cube(lists(keys)?),
            Ast::GroupingSets(members) => {
                let mut sets = Vec::new();
                for member in members {
                    match &member[..] {
                        [only] => match level(|| self.grouping(only, outputs))? {
                            Grouping::Sets(nested) => sets.extend(nested),
                            other => sets.push(other),
                        },
                        keys => sets.push(Grouping::Keys(self.group_keys(keys, outputs)?)),
                    }
                }
                Grouping::Sets(sets)
            }
            Ast::Tuple(keys) => Grouping::Keys(self.group_keys(keys, outputs)?),
            key => Grouping::Keys(self.group_keys(std::slice::from_ref(key), outputs)?),
        })
    }

    /// A name is that of an input column before it is that of a result column.
    fn group_keys(&mut self, keys: &'a [Ast], outputs: &mut [Output]) -> Result<Vec<Key>> {
        let resolve = |key: &'a Ast| {
            let name = if let Ast::Identifier(name) = unnested(key) { Some(normalize(name)) } else { None };
            match name.is_some_and(|name| visible(&self.scope().items).any(|column| column.name == name)) {
                true => self.key(key, &mut [], "GROUP BY"),
                false => self.key(key, outputs, "GROUP BY"),
            }
        };
        keys.iter().map(resolve).collect()
    }

    fn lock(&mut self, select: &ast::Select, index: usize, syntax: &ast::LockClause) -> Result<Lock> {
        let is_key_lock = self.input.annotations.is_key_lock(select, index);
        self.annotated.push(Annotated::KeyLock(is_key_lock));

        let strength = match (syntax.lock_type, is_key_lock) {
            (ast::LockType::Share, true) => LockStrength::KeyShare,
            (ast::LockType::Share, false) => LockStrength::Share,
            (ast::LockType::Update, true) => LockStrength::NoKeyUpdate,
            (ast::LockType::Update, false) => LockStrength::Update,
        };
        let wait = match syntax.nonblock {
            None => LockWait::Wait,
            Some(ast::NonBlock::SkipLocked) => LockWait::SkipLocked,
            Some(ast::NonBlock::Nowait) => LockWait::NoWait,
        };

        let of = syntax.of.as_ref().map(|name| self.locked_range(&name_parts(name)?, strength.clause())).transpose()?;
        Ok(Lock { strength, of, wait })
    }

    /// The entry after OF. As in PostgreSQL, that is the first item of its name.
    fn locked_range(&mut self, parts: &[String], clause: &str) -> Result<RangeId> {
        let [name] = parts else {
            return fail(code::SYNTAX_ERROR, format!("{clause} must specify unqualified relation names"));
        };
        let Some(range) = first_named(name, &self.scope().items) else {
            return fail(
                code::UNDEFINED_TABLE,
                format!("relation \"{name}\" in {clause} clause not found in FROM clause"),
            );
        };

        match self.tree[range].kind {
            RangeKind::Relation { .. } | RangeKind::Subquery { .. } => Ok(range),
            RangeKind::AliasedJoin { .. } => {
                fail(code::FEATURE_NOT_SUPPORTED, format!("{clause} cannot be applied to a join"))
            }
            _ => fail(code::FEATURE_NOT_SUPPORTED, format!("{clause} cannot be applied to \"{name}\"")),
        }
    }
}

/// The first item of this name, including those that a join's alias hides.
fn first_named(name: &str, items: &[Item<'_>]) -> Option<RangeId> {
    let mut open = Vec::from_iter(items.iter().rev());
    while let Some(item) = open.pop() {
        if item.name.as_deref() == Some(name) {
            return item.range;
        }
        open.extend(item.inputs.iter().rev());
    }
    None
}
