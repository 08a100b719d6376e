//! Selects the partitions that a statement may read or insert into, by its constants and parameter values.
//!
//! The planner prunes further with the conditions that it derives, and the executor with values that only it knows.

use std::collections::BTreeMap;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_catalog::Table;
use sql_catalog::partition_map::PartitionMap;
use sql_error::stack::level;

use super::Binder;
use crate::errors::Result;
use crate::oid_dependence::routing_depends_on_ids;
use crate::tree::{EvalContext, Expr, KeyTest, Node, Op, PartitionLevel, Scan};
use crate::values::conditions::rename;
use crate::values::{ParamValues, fixed_value, is_parametric};

/// Lists of values select too many combinations to cache their plans. Among so few partitions, the executor prunes.
const FEW_PARTITIONS: usize = 16;

impl Binder<'_> {
    /// Records the use of the partitions that can receive rows with these values for the columns at `positions`.
    pub(crate) fn use_partitions_for(
        &mut self,
        table: &Arc<Table>,
        positions: &[usize],
        rows: &[Vec<Expr>],
    ) -> Result<()> {
        let scanned = self.scanned.clone();
        let root = self.plain_scan(table)?;

        let has_value = |(position, value): (&usize, &Expr)| {
            let differs = Expr::test(Op::Distinct, vec![self.column(root.first + position), value.clone()]);
            Expr::test(Op::Not, vec![differs])
        };
        let is_row = |row: &Vec<Expr>| Expr::connect(Op::And, positions.iter().zip(row).map(has_value).collect());
        let condition = Expr::connect(Op::Or, rows.iter().map(is_row).collect());

        self.use_selected(&root, &[condition])?;
        self.scanned = scanned;
        Ok(())
    }

    pub(crate) fn plain_scan(&mut self, table: &Arc<Table>) -> Result<Scan> {
        sql_context::interrupt::check()?;
        let Node::Scan(scan) = self.scan(table)?.0.node else { unreachable!("a table is scanned") };
        Ok(*scan)
    }

    /// Adds the scans of the leaves at or below a table in which conditions can hold, in the order of their bounds.
    /// `levels` lead to that table.
    pub(super) fn scan_partitions(
        &mut self,
        scan: Scan,
        levels: Vec<PartitionLevel>,
        conditions: &[Expr],
        leaves: &mut Vec<(Scan, Vec<PartitionLevel>)>,
    ) -> Result<()> {
        if !scan.table.is_partitioned() {
            leaves.push((scan, levels));
            return Ok(());
        }

        let own = self.partition_level(&scan)?;
        for partition in self.select_partitions(&own, conditions) {
            let below = self.plain_scan(own.map.partition(partition))?;
            let mut levels = [&levels[..], &[PartitionLevel { partition, ..own.clone() }]].concat();
            let mut conditions = if below.table.is_partitioned() { conditions.to_vec() } else { Vec::new() };

            let keys = levels.iter_mut().flat_map(|level| &mut level.keys).map(|(_, key)| key);
            translate(keys.chain(&mut conditions), &scan, &below)?;
            level(|| self.scan_partitions(below, levels, &conditions, leaves))?;
        }
        Ok(())
    }

    /// Like [`Self::scan_partitions`], without binding the leaves.
    fn use_selected(&mut self, scan: &Scan, conditions: &[Expr]) -> Result<()> {
        let own = self.partition_level(scan)?;
        for partition in self.select_partitions(&own, conditions) {
            let table = own.map.partition(partition);
            self.tables.insert(table.id);

            if table.is_partitioned() {
                let below = self.plain_scan(table)?;
                let mut conditions = conditions.to_vec();
                translate(&mut conditions, scan, &below)?;
                level(|| self.use_selected(&below, &conditions))?;
            }
        }
        Ok(())
    }

    /// The key and the bounds of a partitioned table.
    fn partition_level(&self, scan: &Scan) -> Result<PartitionLevel> {
        let (catalog, table) = (self.context.catalog, &scan.table);
        let positions = table.partition_key.iter().flat_map(|key| table.positions_of_ids(&key.columns));

        let mut keys = Vec::new();
        for (index, position) in positions.enumerate() {
            let column = &table.columns[position];
            keys.extend((!column.is_virtual()).then(|| (index, self.column(scan.first + position))));
            keys.extend(scan.virtual_column(column.id).map(|form| (index, form.clone())));
        }
        if routing_depends_on_ids(catalog, table) {
            keys.clear();
        }
        Ok(PartitionLevel { map: PartitionMap::shared(catalog, table)?, partition: 0, keys, tests: Vec::new() })
    }

    /// The indexes of the partitions in which conditions can hold. Records how that depends on parameters.
    fn select_partitions(&mut self, level: &PartitionLevel, conditions: &[Expr]) -> Vec<usize> {
        let mut level = level.clone();
        if Shortcut::PartitionPruning.is_enabled() {
            level.derive_tests(conditions, &[]);
        }

        let count = level.map.partitions().len();
        let is_list = |test: &KeyTest| matches!(test, KeyTest::In(..) | KeyTest::Or(_));
        let mut tests = level.tests.iter().filter(|test| count > FEW_PARTITIONS || !is_list(test));
        let uses_values =
            !matches!(self.exprs.values, ParamValues::Any) && tests.any(|test| test.any_value(&is_parametric));

        let select = |params| {
            level.select(&|value| fixed_value(value, &EvalContext { params, ..EvalContext::new(self.context) }))
        };
        let selected = match self.exprs.values {
            ParamValues::Known { values, .. } if uses_values => select(values),
            ParamValues::Awaited if uses_values => Vec::new(),
            _ => select(&[]),
        };

        Shortcut::PartitionPruning.reached_if(selected.len() < count);
        self.dependence.choices.extend(uses_values.then(|| (level, selected.clone())));
        selected
    }
}

/// Rewrites expressions from the columns of a table's scan to those of its partition's.
fn translate<'e>(exprs: impl IntoIterator<Item = &'e mut Expr>, parent: &Scan, partition: &Scan) -> Result<()> {
    let positions = BTreeMap::from_iter(parent.table.positions_in(&partition.table)?);
    for expr in exprs {
        rename(std::slice::from_mut(expr), |id| Some(partition.first + positions.get(&parent.position(id)?)?));
    }
    Ok(())
}
