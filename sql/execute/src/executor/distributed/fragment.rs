//! The part of a plan that runs beside the data: a scan, its filters and computed columns, and perhaps a partial aggregate or the first rows
//! of an order. It travels as JSON, and becomes an ordinary plan again where it runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_bind::tree::{Access, Aggregate, AggregateCall, ColumnId, Columns, Expr, Node, Rel, Scan, SortKey, Traits};
use sql_catalog::{Catalog, Table};
use sql_error::SqlError;
use sql_functions::AggregateFunction;
use sql_plan::QueryPlan;
use sql_types::{Datum, PgType, Type};

use super::expression::{EXPRESSION_LEVELS_MAX, WireExpr, types_of};
use crate::column_cache::ColumnKey;
use crate::columns::unpadded;
use crate::executor::{Execution, Result};

/// Of an order, at most so many first rows are picked at the leaseholders.
const TOP_ROWS_MAX: usize = 4_096;

#[derive(Serialize, Deserialize)]
pub(in crate::executor) struct Fragment {
    #[serde(rename = "table_id")]
    table_id: u32,
    /// The table's columns are numbered from this one.
    #[serde(rename = "first")]
    first: ColumnId,
    /// Those that are read. A node whose catalog would have them decoded otherwise refuses.
    #[serde(rename = "stored")]
    stored: BTreeMap<ColumnId, ColumnKey>,
    /// Of these and of all that it computes.
    #[serde(rename = "types")]
    types: BTreeMap<ColumnId, PgType>,
    /// From the scan upwards, each with the columns that it gives.
    #[serde(rename = "stages")]
    stages: Vec<(Stage, Vec<ColumnId>)>,
}

#[derive(Serialize, Deserialize)]
enum Stage {
    #[serde(rename = "Scan")]
    Scan,
    #[serde(rename = "Filter")]
    Filter(Vec<WireExpr>),
    #[serde(rename = "Map")]
    Map(Vec<(ColumnId, WireExpr)>),
    /// Its keys and its calls. It gives the latter first, in the order of the final aggregate's; for `avg`, a sum and then a count.
    #[serde(rename = "Aggregate")]
    Aggregate(Columns, Vec<(ColumnId, String, Vec<WireExpr>)>),
    /// So many rows, by columns each of which may be descending, and have NULL first.
    #[serde(rename = "Top")]
    Top(i64, Vec<(ColumnId, bool, bool)>),
}

impl Fragment {
    /// Of these operators, from a scan upwards; `None` unless all of them can travel.
    /// REQUIRES: only the last is a sort or an aggregate, and DataFusion takes that.
    pub fn of(operators: &[&Rel], scan: &Scan, run: &Execution<'_>) -> Option<Self> {
        let read = &operators.first()?.columns;
        let mut fragment = Fragment {
            table_id: scan.table.id,
            first: scan.first,
            stored: stored(&scan.table, scan.first, |id| read.contains(id))?,
            types: read.iter().map(|id| (*id, run.plan.columns[*id].ty.base)).collect(),
            stages: Vec::new(),
        };
        operators.iter().try_for_each(|rel| fragment.add(rel, run))?;
        (fragment.stored.len() == read.len()).then_some(fragment)
    }

    fn add(&mut self, rel: &Rel, run: &Execution<'_>) -> Option<()> {
        let mut used = Columns::new();
        rel.node.add_used(&mut used);
        if used.iter().any(|id| !self.types.contains_key(id)) {
            // It depends on an outer row.
            return None;
        }
        let wire = |expr: &Expr| WireExpr::of(expr, &run.running.eval_context(), EXPRESSION_LEVELS_MAX);
        let mut given = rel.columns.clone();
        let stage = match &rel.node {
            Node::Scan(_) => Stage::Scan,
            Node::Filter(conditions) => Stage::Filter(conditions.iter().map(wire).collect::<Option<_>>()?),
            Node::Map(list) => {
                self.types.extend(list.iter().map(|(id, _)| (*id, run.plan.columns[*id].ty.base)));
                Stage::Map(list.iter().map(|(id, expr)| Some((*id, wire(expr)?))).collect::<Option<_>>()?)
            }
            Node::Aggregate(aggregate) => {
                let (keys, mut calls) = (Columns::from_iter(aggregate.keys.iter().copied()), Vec::new());
                for (_, AggregateCall { function, args, .. }) in &aggregate.calls {
                    let args = &Vec::from_iter(args.iter().map(unpadded));
                    for name in if function.name == "avg" { vec!["sum", "count"] } else { vec![function.name] } {
                        let id = run.plan.columns.len() + calls.len();
                        self.types.insert(id, AggregateFunction::resolve(name, &types_of(args)).ok()?.result.base);
                        calls.push((id, name.to_owned(), args.iter().map(wire).collect::<Option<_>>()?));
                    }
                }
                given = calls.iter().map(|(id, ..)| id).chain(&keys).copied().collect();
                Stage::Aggregate(keys, calls)
            }
            Node::Sort(keys, needed) => {
                let rows = run.row_count(needed).ok()?.filter(|rows| (1..=TOP_ROWS_MAX).contains(rows))?;
                given.clone_from(&rel.inputs[0].columns);
                Stage::Top(rows as i64, keys.iter().map(|key| (key.column, key.descending, key.nulls_first)).collect())
            }
            _ => return None,
        };
        self.stages.push((stage, given));
        Some(())
    }

    /// The columns that it gives.
    pub fn columns(&self) -> impl Iterator<Item = (ColumnId, PgType)> {
        self.stages.last().into_iter().flat_map(|(_, ids)| ids).map(|id| (*id, self.types[id]))
    }

    /// What EXPLAIN calls it.
    pub fn name(&self) -> &'static str {
        match self.stages.last() {
            Some((Stage::Aggregate(..), _)) => "Partial Aggregate",
            Some((Stage::Top(..), _)) => "Top-N Sort",
            Some((Stage::Filter(_), _)) => "Filter",
            _ => "Projection",
        }
    }

    /// Its plan, over the table as this node has it.
    pub fn plan_in(&self, catalog: &Catalog) -> Result<QueryPlan> {
        self.to_plan(catalog.table(self.table_id).ok_or_else(|| SqlError::internal("no such table is known here"))?)
    }

    /// Its plan, over a version of its table.
    pub fn to_plan(&self, table: &Arc<Table>) -> Result<QueryPlan> {
        if stored(table, self.first, |id| self.stored.contains_key(id)).as_ref() != Some(&self.stored) {
            return Err(SqlError::internal("the table has other columns here"));
        }
        let mut below = None;
        for (stage, columns) in &self.stages {
            let is_vectorized = matches!(stage, Stage::Aggregate(..) | Stage::Top(..));
            let rel = Rel::new(self.node(stage, table)?, Vec::from_iter(below));
            below = Some(Rel { columns: columns.clone(), is_vectorized, ..rel });
        }
        let width = self.types.last_key_value().map_or(0, |(id, _)| id + 1);
        let column = |id| Type::from(self.types.get(&id).copied().unwrap_or(PgType::Unknown)).into();
        let (rel, columns) = (below.unwrap_or_default(), (0..width).map(column).collect());
        let mut plan = QueryPlan { rel, outputs: Vec::new(), columns, traits: Traits::default() };

        // Grouping by a character(n) is only vectorized if its length is known.
        for id in self.stored.keys() {
            plan.columns[*id].ty.typmod = table.columns[id - self.first].typmod;
        }
        Ok(plan)
    }

    fn node(&self, stage: &Stage, table: &Arc<Table>) -> Result<Node> {
        let exprs = |list: &[WireExpr]| list.iter().map(WireExpr::to_expr).collect::<Result<Vec<_>>>();
        Ok(match stage {
            Stage::Scan => Node::Scan(Box::new(Scan {
                table: table.clone(),
                first: self.first,
                statistics: None,
                access: Access::default(),
                virtual_columns: Arc::default(),
            })),
            Stage::Filter(conditions) => Node::Filter(exprs(conditions)?),
            Stage::Map(list) => {
                Node::Map(list.iter().map(|(id, expr)| Ok((*id, expr.to_expr()?))).collect::<Result<_>>()?)
            }
            Stage::Aggregate(keys, calls) => {
                let calls = calls.iter().map(|(id, name, args)| {
                    let args = exprs(args)?;
                    let function = AggregateFunction::resolve(name, &types_of(&args))?;
                    Ok((*id, AggregateCall { function, args, order: Vec::new(), is_distinct: false, filter: None }))
                });
                let (keys, calls) = (keys.iter().copied().collect(), calls.collect::<Result<_>>()?);
                Node::Aggregate(Box::new(Aggregate { keys, sets: None, calls }))
            }
            Stage::Top(rows, keys) => {
                let keys =
                    keys.iter().map(|&(column, descending, nulls_first)| SortKey { column, descending, nulls_first });
                Node::Sort(keys.collect(), vec![Expr::constant(Datum::Int8(*rows), PgType::Int8)])
            }
        })
    }
}

/// How some columns of a table are decoded; `None` if one is of a user's type.
fn stored(
    table: &Table,
    first: ColumnId,
    is_read: impl Fn(&ColumnId) -> bool,
) -> Option<BTreeMap<ColumnId, ColumnKey>> {
    let columns = table.codec.columns().map(|(column, position)| (first + position, column));
    columns.filter(|(id, _)| is_read(id)).map(|(id, column)| Some((id, ColumnKey::of(column)?))).collect()
}

#[cfg(test)]
mod formats;
