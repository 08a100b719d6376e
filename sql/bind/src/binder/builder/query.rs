//! Queries.

use sql_catalog::definition::{
    Body, Cte, Cycle, Grouping, Key, Lock, LockStrength, LockWait, NodeKind, Query, QueryId, Search, Select,
    SetOperator, Target,
};
use sql_error::stack::level;
use sql_types::{Datum, PgType};
use sqlparser::ast::{self, Expr as Ast, SelectItem, SelectItemQualifiedWildcardKind as Wildcard, SetExpr};

use super::Builder;
use crate::binder::column_name::name_of;
use crate::binder::expression::unnested;
use crate::binder::recording::unrecorded;
use crate::binder::{Result, normalize};

impl<'a> Builder<'a> {
    pub fn query(&mut self, syntax: &'a ast::Query) -> Result<QueryId> {
        self.add_query(|builder| {
            let ctes = syntax.with.iter().flat_map(|with| &with.cte_tables);
            let mut query = Query {
                with: ctes.map(|cte| builder.cte(cte)).collect::<Result<_>>()?,
                is_recursive: syntax.with.as_ref().is_some_and(|with| with.recursive),
                ..builder.body(&syntax.body)?.into()
            };

            if let Some(ast::OrderBy { kind: ast::OrderByKind::Expressions(keys), .. }) = &syntax.order_by {
                query.order_by = builder.sort_keys(keys, Self::key)?;
            }
            if let Some(ast::LimitClause::LimitOffset { limit, offset, .. }) = &syntax.limit_clause {
                query.limit = builder.optional(limit.as_ref())?;
                query.offset = builder.optional(offset.as_ref().map(|offset| &offset.value))?;
            }
            if let Some(fetch) = &syntax.fetch {
                query.with_ties = fetch.with_ties;
                query.limit = Some(match &fetch.quantity {
                    Some(count) => builder.expression(count)?,
                    None => builder.constant(&Datum::Int4(1), PgType::Int4)?,
                });
            }
            if let SetExpr::Select(select) = &*syntax.body {
                let locks = syntax.locks.iter().enumerate();
                query.locks = locks.map(|(index, lock)| builder.lock(select, index, lock)).collect::<Result<_>>()?;
            }
            Ok(query)
        })
    }

    pub(super) fn add_query(&mut self, build: impl FnOnce(&mut Self) -> Result<Query>) -> Result<QueryId> {
        let outer = std::mem::take(&mut self.scope);
        let mut query = level(|| build(self))?;
        let inner = std::mem::replace(&mut self.scope, outer);

        if let Body::Select(select) = &mut query.body {
            select.windows = inner.named_windows;
        }
        self.tree.queries.push(query);
        Ok(QueryId(self.tree.queries.len() - 1))
    }

    fn body(&mut self, syntax: &'a SetExpr) -> Result<Body> {
        Ok(match syntax {
            SetExpr::Select(select) => Body::Select(Box::new(self.select(select)?)),
            SetExpr::Query(query) => Body::Nested(self.query(query)?),
            SetExpr::Values(values) => {
                let rows = &self.recording.value_lists.find(values).unwrap_or(values).rows;
                Body::Values(rows.iter().map(|row| self.operands(row.iter())).collect::<Result<_>>()?)
            }
            SetExpr::SetOperation { left, op, set_quantifier, right } => Body::SetOperation {
                operator: match op {
                    ast::SetOperator::Union => SetOperator::Union,
                    ast::SetOperator::Intersect => SetOperator::Intersect,
                    ast::SetOperator::Except | ast::SetOperator::Minus => SetOperator::Except,
                },
                is_all: *set_quantifier == ast::SetQuantifier::All,
                left: self.set_operand(left)?,
                right: self.set_operand(right)?,
            },
            _ => return Err(unrecorded()),
        })
    }

    fn set_operand(&mut self, syntax: &'a SetExpr) -> Result<QueryId> {
        match syntax {
            SetExpr::Query(query) => self.query(query),
            body => self.add_query(|builder| builder.body(body).map(Query::from)),
        }
    }

    fn select(&mut self, syntax: &'a ast::Select) -> Result<Select> {
        let from = syntax.from.iter().map(|item| self.joined(item)).collect::<Result<_>>()?;
        let mut select = Select { from, ..Select::default() };
        self.scope.subqueries = Some(Vec::new());

        for item in &syntax.projection {
            select.targets.extend(self.targets(item)?);
        }
        select.filter = self.optional(syntax.selection.as_ref())?;
        if let ast::GroupByExpr::Expressions(elements, _) = &syntax.group_by {
            select.group_by = elements.iter().map(|element| self.grouping(element)).collect::<Result<_>>()?;
        }
        select.having = self.optional(syntax.having.as_ref())?;

        match &syntax.distinct {
            Some(ast::Distinct::Distinct) => select.is_distinct = true,
            Some(ast::Distinct::On(keys)) => select.distinct_on = self.keys(keys)?,
            Some(ast::Distinct::All) | None => {}
        }
        Ok(select)
    }

    pub(super) fn targets(&mut self, item: &'a SelectItem) -> Result<Vec<Target>> {
        let columns = match item {
            SelectItem::UnnamedExpr(expr) => {
                return Ok(vec![Target { name: name_of(expr), value: self.expression(expr)? }]);
            }
            SelectItem::ExprWithAlias { expr, alias } => {
                return Ok(vec![Target { name: normalize(alias), value: self.expression(expr)? }]);
            }
            SelectItem::QualifiedWildcard(Wildcard::Expr(row), _) => {
                let fields = self.fields(&self.recording.value(row)?.ty).into_iter();
                let row = self.expression(row)?;
                let targets = fields.map(|(stored, field)| Target {
                    name: field.name,
                    value: self.tree.add(NodeKind::Field(stored), vec![row], field.ty),
                });
                return Ok(targets.collect());
            }
            SelectItem::QualifiedWildcard(Wildcard::ObjectName(name), _) => {
                self.recording.stars.find(name).ok_or_else(super::star_of_parameter)?
            }
            star => self.recording.stars.get(star)?,
        };
        columns
            .iter()
            .map(|column| Ok(Target { name: column.name.clone(), value: self.star_column(column)? }))
            .collect()
    }

    fn key(&mut self, syntax: &'a Ast) -> Result<Key> {
        match self.recording.keys.get(syntax)? {
            Some(output) => Ok(Key::Output(*output)),
            None => self.expression(syntax).map(Key::Expression),
        }
    }

    fn keys(&mut self, syntax: &'a [Ast]) -> Result<Vec<Key>> {
        syntax.iter().map(|key| self.key(key)).collect()
    }

    fn grouping(&mut self, element: &'a Ast) -> Result<Grouping> {
        Ok(match unnested(element) {
            Ast::GroupingSets(members) => {
                let mut sets = Vec::new();
                for member in members {
                    let set = match &member[..] {
                        [only] => level(|| self.grouping(only))?,
                        keys => Grouping::Keys(self.keys(keys)?),
                    };
                    match set {
                        Grouping::Sets(nested) => sets.extend(nested),
                        other => sets.push(other),
                    }
                }
                Grouping::Sets(sets)
            }
            Ast::Rollup(lists) => Grouping::Rollup(lists.iter().map(|keys| self.keys(keys)).collect::<Result<_>>()?),
            Ast::Cube(lists) => Grouping::Cube(lists.iter().map(|keys| self.keys(keys)).collect::<Result<_>>()?),
            Ast::Tuple(keys) => Grouping::Keys(self.keys(keys)?),
            key => Grouping::Keys(vec![self.key(key)?]),
        })
    }

    pub(super) fn cte(&mut self, syntax: &'a ast::Cte) -> Result<Cte> {
        let traversal = self.annotations.traversal(&syntax.alias.name);
        let search = traversal.and_then(|traversal| traversal.search.as_ref()).map(|search| Search {
            is_depth_first: search.is_depth_first,
            by: search.by.iter().map(normalize).collect(),
            sequence: normalize(&search.sequence),
        });

        Ok(Cte {
            name: normalize(&syntax.alias.name),
            column_aliases: syntax.alias.columns.iter().map(|column| normalize(&column.name)).collect(),
            is_materialized: syntax
                .materialized
                .as_ref()
                .map(|written| *written == ast::CteAsMaterialized::Materialized),
            query: self.query(&syntax.query)?,
            search,
            cycle: traversal
                .and_then(|traversal| traversal.cycle.as_ref())
                .map(|cycle| self.cycle(cycle))
                .transpose()?,
        })
    }

    fn cycle(&mut self, syntax: &'a sql_parser::Cycle) -> Result<Cycle> {
        Ok(Cycle {
            by: syntax.by.iter().map(normalize).collect(),
            mark: normalize(&syntax.mark),
            values: match &syntax.values {
                Some([marked, unmarked]) => Some([self.expression(marked)?, self.expression(unmarked)?]),
                None => None,
            },
            path: normalize(&syntax.path),
        })
    }

    fn lock(&self, select: &ast::Select, index: usize, syntax: &ast::LockClause) -> Result<Lock> {
        Ok(Lock {
            strength: match (syntax.lock_type, self.annotations.is_key_lock(select, index)) {
                (ast::LockType::Share, true) => LockStrength::KeyShare,
                (ast::LockType::Share, false) => LockStrength::Share,
                (ast::LockType::Update, true) => LockStrength::NoKeyUpdate,
                (ast::LockType::Update, false) => LockStrength::Update,
            },
            of: self.recording.locked.get(select)?[index].map(|range| self.range_id(range)).transpose()?,
            wait: match syntax.nonblock {
                None => LockWait::Wait,
                Some(ast::NonBlock::SkipLocked) => LockWait::SkipLocked,
                Some(ast::NonBlock::Nowait) => LockWait::NoWait,
            },
        })
    }
}
