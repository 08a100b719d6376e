//! Queries and their range entries.

use sql_catalog::definition::{
    Body, Callee, Cte, Grouping, JoinKind, Key, Lock, LockStrength, LockWait, NodeId, NodeKind, QueryId, RangeId,
    RangeKind, Sample, Select, SetOperator,
};
use sql_error::stack::level;
use sql_parser::{Cycle, ROWS_FROM, Search, Traversal, syntax};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{self, Expr as Ast, JoinConstraint, JoinOperator, SetExpr, TableFactor};

use super::{Expander, pin, pinned_type, quoted};
use crate::binder::is_bare;

impl Expander<'_> {
    pub fn query(&mut self, id: QueryId) -> Box<ast::Query> {
        let with = level(|| self.with_clause(id));
        self.query_after(with, id)
    }

    pub(super) fn with_clause(&mut self, id: QueryId) -> Option<ast::With> {
        let stored = &self.tree[id];
        (!stored.with.is_empty()).then(|| ast::With {
            with_token: AttachedToken::empty(),
            recursive: stored.is_recursive,
            cte_tables: stored.with.iter().map(|cte| self.cte(cte)).collect(),
        })
    }

    /// A query with this WITH clause instead of its own.
    pub(super) fn query_after(&mut self, with: Option<ast::With>, id: QueryId) -> Box<ast::Query> {
        level(|| {
            let stored = &self.tree[id];
            let mut query = syntax::query_of(with, self.body(&stored.body));

            if !stored.order_by.is_empty() {
                let kind = ast::OrderByKind::Expressions(self.sort_keys(&stored.order_by, Self::key));
                query.order_by = Some(ast::OrderBy { kind, interpolate: None });
            }
            if let Some(limit) = stored.limit {
                let quantity = Some(self.expression(limit));
                query.fetch = Some(ast::Fetch { with_ties: stored.with_ties, percent: false, quantity });
            }
            if let Some(offset) = stored.offset {
                let offset = Some(ast::Offset { value: self.expression(offset), rows: ast::OffsetRows::None });
                query.limit_clause = Some(ast::LimitClause::LimitOffset { limit: None, offset, limit_by: Vec::new() });
            }
            if let SetExpr::Select(select) = &*query.body {
                query.locks =
                    stored.locks.iter().enumerate().map(|(index, lock)| self.lock(select, index, lock)).collect();
            }
            query
        })
    }

    fn body(&mut self, body: &Body) -> Box<SetExpr> {
        Box::new(match body {
            Body::Select(select) => SetExpr::Select(self.select(select)),
            Body::Values(rows) => {
                let rows = rows.iter().map(|row| ast::Parens::with_empty_span(self.expressions(row))).collect();
                SetExpr::Values(ast::Values { explicit_row: false, value_keyword: false, rows })
            }
            Body::SetOperation { operator, is_all, left, right } => SetExpr::SetOperation {
                op: match operator {
                    SetOperator::Union => ast::SetOperator::Union,
                    SetOperator::Intersect => ast::SetOperator::Intersect,
                    SetOperator::Except => ast::SetOperator::Except,
                },
                set_quantifier: if *is_all { ast::SetQuantifier::All } else { ast::SetQuantifier::None },
                left: self.set_operand(*left),
                right: self.set_operand(*right),
            },
            Body::Write(_) => unreachable!("only a statement and its WITH items modify rows"),
            Body::Nested(query) => SetExpr::Query(self.query(*query)),
        })
    }

    fn set_operand(&mut self, id: QueryId) -> Box<SetExpr> {
        let query = self.query(id);
        if query.with.is_none() && is_bare(&query) { query.body } else { Box::new(SetExpr::Query(query)) }
    }

    fn select(&mut self, stored: &Select) -> Box<ast::Select> {
        let from = stored.from.iter().map(|range| self.joined(*range)).collect();
        let targets = stored.targets.iter().map(|target| ast::SelectItem::ExprWithAlias {
            expr: self.expression(target.value),
            alias: quoted(&target.name),
        });
        let mut select = syntax::select_of(targets.collect(), from);

        select.select_token.0.span = self.next_span();
        select.distinct = match &stored.distinct_on[..] {
            [] => stored.is_distinct.then_some(ast::Distinct::Distinct),
            keys => Some(ast::Distinct::On(self.keys(keys))),
        };
        select.selection = stored.filter.map(|filter| self.expression(filter));
        select.having = stored.having.map(|having| self.expression(having));

        let elements = stored.group_by.iter().map(|element| self.grouping(element)).collect();
        select.group_by = ast::GroupByExpr::Expressions(elements, Vec::new());
        select
    }

    fn key(&mut self, key: Key) -> Ast {
        match key {
            Key::Output(index) => Ast::value(ast::Value::Number((index + 1).to_string(), false)),
            Key::Expression(id) => self.expression(id),
        }
    }

    fn keys(&mut self, keys: &[Key]) -> Vec<Ast> {
        keys.iter().map(|key| self.key(*key)).collect()
    }

    fn grouping(&mut self, element: &Grouping) -> Ast {
        match element {
            Grouping::Keys(keys) => Ast::Tuple(self.keys(keys)),
            Grouping::Rollup(lists) => Ast::Rollup(lists.iter().map(|keys| self.keys(keys)).collect()),
            Grouping::Cube(lists) => Ast::Cube(lists.iter().map(|keys| self.keys(keys)).collect()),
            Grouping::Sets(sets) => Ast::GroupingSets(sets.iter().map(|set| vec![self.grouping(set)]).collect()),
        }
    }

    pub(super) fn cte(&mut self, cte: &Cte) -> ast::Cte {
        use ast::CteAsMaterialized::{Materialized, NotMaterialized};
        let name = ast::Ident { span: self.next_span(), ..quoted(&cte.name) };

        let search = cte.search.as_ref().map(|search| Search {
            is_depth_first: search.is_depth_first,
            by: search.by.iter().map(quoted).collect(),
            sequence: quoted(&search.sequence),
        });
        let cycle = cte.cycle.as_ref().map(|cycle| Cycle {
            by: cycle.by.iter().map(quoted).collect(),
            mark: quoted(&cycle.mark),
            values: cycle.values.map(|values| values.map(|value| self.expression(value))),
            path: quoted(&cycle.path),
        });
        if search.is_some() || cycle.is_some() {
            self.annotations.add_traversal(&name, Traversal { search, cycle });
        }

        ast::Cte {
            alias: syntax::alias(false, name, cte.column_aliases.iter().map(quoted).collect()),
            query: self.query(cte.query),
            from: None,
            materialized: cte.is_materialized.map(|is_on| if is_on { Materialized } else { NotMaterialized }),
            closing_paren_token: AttachedToken::empty(),
        }
    }

    fn lock(&mut self, select: &ast::Select, index: usize, lock: &Lock) -> ast::LockClause {
        if matches!(lock.strength, LockStrength::KeyShare | LockStrength::NoKeyUpdate) {
            self.annotations.add_key_lock(select, index);
        }

        ast::LockClause {
            lock_type: match lock.strength {
                LockStrength::KeyShare | LockStrength::Share => ast::LockType::Share,
                LockStrength::NoKeyUpdate | LockStrength::Update => ast::LockType::Update,
            },
            of: lock.of.map(|range| vec![pin(range.0)].into()),
            nonblock: match lock.wait {
                LockWait::Wait => None,
                LockWait::SkipLocked => Some(ast::NonBlock::SkipLocked),
                LockWait::NoWait => Some(ast::NonBlock::Nowait),
            },
        }
    }

    pub(super) fn joined(&mut self, mut id: RangeId) -> ast::TableWithJoins {
        let tree = self.tree;
        let mut joins = Vec::new();

        while let RangeKind::Join(join) = &tree[id].kind {
            let constraint = match join.on {
                Some(condition) => JoinConstraint::On(self.expression(condition)),
                None if join.using.is_empty() => JoinConstraint::None,
                None => JoinConstraint::Using(vec![vec![pin(id.0)].into()]),
            };
            let join_operator = match join.kind {
                JoinKind::Inner => JoinOperator::Inner(constraint),
                JoinKind::Left => JoinOperator::Left(constraint),
                JoinKind::Right => JoinOperator::Right(constraint),
                JoinKind::Full => JoinOperator::FullOuter(constraint),
            };
            joins.push(ast::Join { relation: level(|| self.factor(join.right)), global: false, join_operator });
            id = join.left;
        }

        joins.reverse();
        ast::TableWithJoins { relation: level(|| self.factor(id)), joins }
    }

    pub(super) fn factor(&mut self, id: RangeId) -> TableFactor {
        let tree = self.tree;
        let mut alias = syntax::alias(true, pin(id.0), Vec::new());

        match &tree[id].kind {
            RangeKind::Cte(name) => syntax::table(vec![quoted(name)].into(), false, Some(alias)),
            kind @ (RangeKind::Owner | RangeKind::Relation { .. } | RangeKind::System { .. }) => {
                // The alias identifies the relation. No WITH query has the empty name.
                let is_only = matches!(kind, RangeKind::Relation { is_only: true, .. });
                let mut table = syntax::table(vec![quoted("")].into(), is_only, Some(alias));
                if let (TableFactor::Table { sample, .. }, RangeKind::Relation { sample: stored, .. }) =
                    (&mut table, kind)
                {
                    *sample = stored.map(|stored| self.sample(stored));
                }
                table
            }
            RangeKind::Subquery { query, is_lateral } => TableFactor::Derived {
                lateral: *is_lateral,
                subquery: self.query(*query),
                alias: Some(alias),
                sample: None,
            },
            RangeKind::Functions { calls, column_types, outputs, with_ordinality, is_lateral, .. } => {
                let (name, args) = if !column_types.is_empty()
                    && outputs.iter().all(|output| !output.is_defined)
                    && let NodeKind::Call(call) = &tree[calls[0]].kind
                    && let Callee::BuiltIn(name) = &call.callee
                {
                    alias.columns.extend(tree[id].columns.iter().enumerate().map(|(index, name)| {
                        ast::TableAliasColumnDef { name: quoted(name), data_type: Some(pinned_type(&[id.0, index])) }
                    }));
                    (quoted(name), self.arguments(call, &tree[calls[0]].args))
                } else {
                    let entries = calls.iter().enumerate().map(|(index, call)| self.listed_call(id, index, *call));
                    (ROWS_FROM.into(), entries.map(syntax::positional).collect())
                };

                TableFactor::Function {
                    lateral: *is_lateral,
                    name: vec![name].into(),
                    args,
                    with_ordinality: *with_ordinality,
                    alias: Some(alias),
                }
            }
            RangeKind::Join(_) => TableFactor::NestedJoin { table_with_joins: Box::new(self.joined(id)), alias: None },
            RangeKind::AliasedJoin { join, .. } => {
                TableFactor::NestedJoin { table_with_joins: Box::new(self.joined(*join)), alias: Some(alias) }
            }
        }
    }

    /// The entry of ROWS FROM at this index, with its column definition list.
    fn listed_call(&mut self, range: RangeId, index: usize, call: NodeId) -> Ast {
        let columns = self.tree[range].defined_columns(index).into_iter();
        let columns = Vec::from_iter(columns.map(|(name, ty)| (quoted(name), pinned_type(&[range.0, ty]))));
        let call = self.expression(call);
        if columns.is_empty() { call } else { syntax::defined_call(call, columns) }
    }

    fn sample(&mut self, sample: Sample) -> ast::TableSampleKind {
        let method =
            if sample.is_bernoulli { ast::TableSampleMethod::Bernoulli } else { ast::TableSampleMethod::System };
        syntax::table_sample(method, self.expression(sample.percentage), sample.seed.map(|seed| self.expression(seed)))
    }
}
