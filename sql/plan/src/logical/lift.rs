//! Reads a logical plan back as bound operators.

use std::sync::Arc;

use datafusion::common::{JoinType, Result, internal_err};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{Expr as LogicalExpr, Join, LogicalPlan, Projection, TableScan, Union};
use sql_bind::tree::{Aggregate, ColumnId, Expr, JoinKind, Node, Rel, SetKind, SetOperation};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::calls::{lift_aggregate, lift_window};
use super::context::{Context, Scope, column_ids};
use super::expression::{lift_column, lift_literal, lift_sort_keys};
use super::operator::Operator;
use super::table::StoredTable;

type Opened = (Node, Vec<Arc<LogicalPlan>>);

impl Context {
    /// The whole plan as a bound tree.
    pub(crate) fn lift(self: &Arc<Self>, plan: LogicalPlan) -> Result<Rel> {
        let (mut rel, inputs) = self.open(plan)?;
        rel.inputs = inputs.into_iter().map(|input| level(|| self.lift(input))).collect::<Result<_>>()?;
        Ok(rel)
    }

    /// The topmost operator of a plan, and its inputs. Projections that compute nothing are skipped.
    pub(crate) fn open(self: &Arc<Self>, plan: LogicalPlan) -> Result<(Rel, Vec<LogicalPlan>)> {
        if let Some(operator) = Operator::of(&plan) {
            let (rel, inputs) = (operator.rel.clone(), operator.inputs.clone());
            drop(plan);
            return Ok((Arc::unwrap_or_clone(rel), inputs.into_iter().map(Arc::unwrap_or_clone).collect()));
        }

        let (node, inputs) = self.open_native(plan)?;
        let mut inputs = Vec::from_iter(inputs.into_iter().map(Arc::unwrap_or_clone));
        match node {
            Node::Map(list) if list.is_empty() => level(|| self.open(inputs.remove(0))),
            Node::Filter(conditions) if conditions.is_empty() => level(|| self.open(inputs.remove(0))),
            node => Ok((Rel::leaf(node), inputs)),
        }
    }

    fn open_native(self: &Arc<Self>, plan: LogicalPlan) -> Result<Opened> {
        Ok(match plan {
            LogicalPlan::EmptyRelation(empty) if empty.produce_one_row => (Node::Unit, Vec::new()),
            LogicalPlan::EmptyRelation(empty) => (Node::Values(column_ids(&empty.schema)?, Vec::new()), Vec::new()),
            LogicalPlan::Values(values) => {
                let rows = values.values.iter().map(|row| self.lift_exprs(row)).collect::<Result<_>>()?;
                (Node::Values(column_ids(&values.schema)?, rows), Vec::new())
            }
            LogicalPlan::TableScan(scan) => self.open_scan(scan)?,
            LogicalPlan::Filter(filter) => {
                (Node::Filter(self.lift_conditions([&filter.predicate])?), vec![filter.input])
            }
            LogicalPlan::Projection(projection) => {
                (Node::Map(self.computed_columns(&projection)?), vec![projection.input])
            }
            LogicalPlan::Join(join) => self.open_join(join)?,
            LogicalPlan::Aggregate(aggregate) => {
                let keys = aggregate.group_expr.iter().map(lift_column).collect::<Result<_>>()?;
                let calls = aggregate.aggr_expr.iter().map(|call| lift_aggregate(self, call)).collect::<Result<_>>()?;
                (Node::Aggregate(Box::new(Aggregate { keys, calls, ..Aggregate::default() })), vec![aggregate.input])
            }
            LogicalPlan::Window(window) => {
                (Node::Window(Box::new(lift_window(self, &window.window_expr)?)), vec![window.input])
            }
            // One pass of `push_down_limit` leaves the limit above the sort.
            LogicalPlan::Sort(sort) => {
                (Node::Sort(lift_sort_keys(&sort.expr)?, needed_rows(sort.fetch)), vec![sort.input])
            }
            LogicalPlan::Limit(limit) => {
                let count = |count: Option<Box<LogicalExpr>>| {
                    let value = count.map_or(Ok(Datum::Null), |count| lift_literal(&count, PgType::Int8));
                    value.map(|value| Expr::constant(value, PgType::Int8))
                };
                (Node::Limit(vec![count(limit.fetch)?, count(limit.skip)?], Vec::new()), vec![limit.input])
            }
            LogicalPlan::Union(union) => self.open_union(union)?,
            other => return internal_err!("unexpected node in an optimized plan: {}", other.display()),
        })
    }

    fn open_scan(&self, mut scan: TableScan) -> Result<Opened> {
        if !scan.filters.is_empty() {
            let conditions = self.lift_conditions(&std::mem::take(&mut scan.filters))?;
            return Ok((Node::Filter(conditions), vec![Arc::new(LogicalPlan::TableScan(scan))]));
        }

        let provider = source_as_provider(&scan.source)?;
        let Some(table) = provider.downcast_ref::<StoredTable>() else {
            return internal_err!("{} is not a stored table", scan.table_name);
        };
        let mut bound = Box::new(table.scan.clone());
        bound.access.wanted = needed_rows(scan.fetch);
        Ok((Node::Scan(bound), Vec::new()))
    }

    fn open_join(&self, Join { left, right, on, filter, join_type, .. }: Join) -> Result<Opened> {
        let (kind, inputs) = match (join_type, &on[..]) {
            (JoinType::Inner, []) => (JoinKind::Inner, vec![left, right]),
            (JoinType::Left, []) => (JoinKind::Left, vec![left, right]),
            (JoinType::Right, []) => (JoinKind::Left, vec![right, left]),
            (JoinType::Full, []) => (JoinKind::Full, vec![left, right]),
            _ => return internal_err!("unexpected {join_type} join with {} keys", on.len()),
        };
        Ok((Node::Join(kind, self.lift_conditions(&filter)?), inputs))
    }

    /// Undoes the renaming of each input's columns, so that a column is defined in one place again.
    fn open_union(self: &Arc<Self>, Union { mut inputs, schema }: Union) -> Result<Opened> {
        let mut sources = Vec::new();
        for input in &mut inputs {
            let LogicalPlan::Projection(projection) = &**input else {
                sources.push(column_ids(input.schema())?);
                continue;
            };

            let scope = Scope::new(&[projection.input.schema()])?;
            let mut ids = Vec::new();
            let mut computed = Vec::new();
            for value in self.lift_exprs(&projection.expr)? {
                ids.push(value.as_column().filter(|id| scope.contains(*id) && !ids.contains(id)).unwrap_or_else(
                    || {
                        let id = self.new_column(value.ty.clone());
                        computed.push((id, value));
                        id
                    },
                ));
            }

            sources.push(ids);
            *input = match computed.is_empty() {
                true => projection.input.clone(),
                false => Arc::new(self.operator(Rel::leaf(Node::Map(computed)), vec![(*projection.input).clone()])?),
            };
        }

        let set = SetOperation {
            kind: SetKind::Union,
            all: true,
            columns: column_ids(&schema)?,
            sources,
            merge_order: Vec::new(),
        };
        Ok((Node::SetOperation(Box::new(set)), inputs))
    }

    fn computed_columns(&self, projection: &Projection) -> Result<Vec<(ColumnId, Expr)>> {
        let mut list = Vec::new();
        for expr in projection.expr.iter().filter(|expr| !matches!(expr, LogicalExpr::Column(_))) {
            list.push((lift_column(expr)?, self.lift_expr(expr)?));
        }
        list.retain(|(id, value)| value.as_column() != Some(*id));
        Ok(list)
    }
}

fn needed_rows(fetch: Option<usize>) -> Vec<Expr> {
    Vec::from_iter(fetch.map(|rows| Expr::constant(Datum::Int8(rows as i64), PgType::Int8)))
}
