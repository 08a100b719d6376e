//! Traces the columns of a query to table statistics, through projections, unions and WITH queries.

use std::collections::BTreeSet;

use sql_bind::tree::{ColumnId, Cte, Expr, Node, Scan, SetOperation};

use super::{Analyzed, Column};
use crate::logical::LogicalNode;
use crate::physical::memo::Group;

/// Bounds the work for long chains of WITH queries, each of which is planned by itself.
const TRACED_CTES_MAX: usize = 16;

impl<'a> Analyzed<'a> {
    pub fn of(root: &'a Group) -> Self {
        let mut groups = Vec::new();
        root.walk(&mut |group| groups.push(group));

        let mut analyzed = Analyzed::default();
        let mut traced = BTreeSet::new();
        for group in groups.into_iter().rev() {
            match &group.node {
                LogicalNode::Scan(scan) => analyzed.add_scan(scan),
                LogicalNode::Map { values } => analyzed.add_values(values),
                LogicalNode::SetOperation(set) => analyzed.add_set(set),
                LogicalNode::Cte { cte, columns } => analyzed.add_cte(cte, columns, &mut traced),
                _ => {}
            }
        }
        analyzed
    }

    fn add_scan(&mut self, scan: &'a Scan) {
        if scan.statistics.is_some() {
            self.scans.insert(scan.first, scan);
        }
    }

    fn add_values(&mut self, values: &'a [(ColumnId, Expr)]) {
        for (id, value) in values {
            self.computed.insert(*id, value);
            self.derived.extend(self.column(value).map(|column| (*id, column)));
        }
    }

    /// The largest input stands for all.
    fn add_set(&mut self, set: &SetOperation) {
        for (position, id) in set.columns.iter().enumerate() {
            let sources = set.sources.iter().filter_map(|sources| self.column_by_id(sources[position]));
            let rows: f64 = sources.clone().map(|column| column.rows).sum();
            let Some(largest) = sources.max_by(|one, other| one.rows.total_cmp(&other.rows)) else { continue };

            let present = largest.rows * (1.0 - largest.statistics.null_fraction);
            let distinct =
                largest.distinct.map(|distinct| extrapolated(distinct, present, rows / largest.rows.max(1.0)));
            self.derived.insert(*id, Column { rows, distinct, ..largest });
        }
    }

    fn add_cte(&mut self, cte: &'a Cte, columns: &[ColumnId], traced: &mut BTreeSet<usize>) {
        let mut nodes = Vec::new();
        if traced.len() < TRACED_CTES_MAX
            && traced.insert(cte.id)
            && let Some(query) = cte.query()
        {
            query.walk(&mut |rel| nodes.push(&rel.node));
        }
        for node in nodes.into_iter().rev() {
            match node {
                Node::Scan(scan) => self.add_scan(scan),
                Node::Map(values) => self.add_values(values),
                Node::SetOperation(set) => self.add_set(set),
                Node::Cte(inner, columns) => self.add_cte(inner, columns, traced),
                _ => {}
            }
        }

        for (id, source) in columns.iter().zip(&cte.columns) {
            self.derived.extend(self.column_by_id(*source).map(|column| (*id, column)));
        }
    }
}

/// The distinct values among `factor` times as many rows, if all rows are drawn evenly from one set of values.
fn extrapolated(distinct: f64, rows: f64, factor: f64) -> f64 {
    const BISECTIONS: usize = 16;

    // With a mean of `draws` rows for each possible value, this fraction of the values occurs.
    let seen = |draws: f64| -(-draws).exp_m1();
    let duplicates = (rows / distinct.max(1.0)).max(1.0);
    let (mut low, mut high) = (0.0, duplicates);
    for _ in 0..BISECTIONS {
        let draws = f64::midpoint(low, high);
        if draws / seen(draws) < duplicates { low = draws } else { high = draws }
    }
    distinct * seen(high * factor.max(1.0)) / seen(high)
}
