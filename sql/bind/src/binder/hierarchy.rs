//! Reads a partitioned table or an inheritance parent as the UNION ALL of the tables that store its rows.
//!
//! Only the privileges and policies of the named table apply.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_catalog::partition_map::PartitionMap;
use sql_catalog::{Hierarchy, Table};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::oid_dependence::routing_depends_on_ids;
use super::{Binder, Result};
use crate::tree::{ColumnId, Comparison, Expr, Membership, Node, Op, PartitionLevel, Rel, Scan, SetKind, SetOperation};

impl Binder<'_> {
    /// A table with its descendants, if it is partitioned or has any.
    pub(crate) fn hierarchy_of(&self, table: &Arc<Table>) -> Option<Arc<Hierarchy>> {
        // A definition refers only to the named table.
        self.recording.is_none().then(|| Hierarchy::of(self.context.catalog, self.context.session, table)).flatten()
    }

    /// New columns for the locator of a row.
    pub(super) fn locator_of(&mut self, hierarchy: &Hierarchy) -> Vec<ColumnId> {
        hierarchy.locator_types.iter().map(|ty| self.new_column(ty.clone())).collect()
    }

    /// New columns for a row of a table, followed by the locator if its descendants are included.
    pub(super) fn row_with_locator(&mut self, table: &Arc<Table>, hierarchy: Option<&Hierarchy>) -> Vec<ColumnId> {
        let mut columns = self.row_of(table);
        columns.extend(hierarchy.map_or_else(Vec::new, |hierarchy| self.locator_of(hierarchy)));
        columns
    }

    /// All rows of a hierarchy. `row` has the root's columns and the locator. The hidden columns get no values.
    pub(crate) fn scan_hierarchy(&mut self, hierarchy: &Arc<Hierarchy>, row: &[ColumnId]) -> Result<Rel> {
        let root = &hierarchy.root;
        let mut scans = Vec::new();
        if root.is_partitioned() {
            let scan = self.plain_scan(root)?;
            self.scan_partitions(scan, Vec::new(), &mut scans)?;
        } else {
            for member in hierarchy.members.iter() {
                scans.push((self.plain_scan(&member.table)?, Vec::new()));
            }
        }

        let visible = root.visible_positions.iter().map(|position| row[*position]);
        let columns = visible.chain(row[root.columns.len()..].iter().copied()).collect();
        if scans.is_empty() {
            return Ok(Rel::leaf(Node::Values(columns, Vec::new())));
        }

        let branches = scans.into_iter().map(|(scan, levels)| self.member_branch(hierarchy, scan, levels));
        let (inputs, sources) = branches.collect::<Result<(Vec<_>, Vec<_>)>>()?;
        let union = SetOperation { kind: SetKind::Union, all: true, columns, sources, merge_order: Vec::new() };
        Ok(Rel::new(Node::SetOperation(Box::new(union)), inputs))
    }

    /// A function of the primary key of whichever member stores a row.
    pub(super) fn by_member_key(
        &self,
        root: u32,
        locator: &[ColumnId],
        ty: PgType,
        function: impl Fn(Vec<Expr>) -> Option<Expr>,
    ) -> Option<Expr> {
        let hierarchy = self.hierarchy_of(self.context.catalog.table(root)?)?;
        let of_slots = |slots: &[usize]| function(slots.iter().map(|slot| self.column(locator[*slot])).collect());
        let Some(last) = hierarchy.members.last() else { return Some(Expr::constant(Datum::Null, ty)) };

        let mut arms = Vec::new();
        for member in hierarchy.members.iter().filter(|member| member.key_slots != last.key_slots) {
            arms.push(Expr::test(Op::Compare(Comparison::Equal), vec![self.column(locator[0]), oid_of(&member.table)]));
            arms.push(of_slots(&member.key_slots)?);
        }
        arms.push(of_slots(&last.key_slots)?);
        if arms.len() == 1 { arms.pop() } else { Some(Expr::new(Op::Case, arms, ty)) }
    }

    fn plain_scan(&mut self, table: &Arc<Table>) -> Result<Scan> {
        sql_context::interrupt::check()?;
        let Node::Scan(scan) = self.scan(table)?.0.node else { unreachable!("a table is scanned") };
        Ok(*scan)
    }

    /// Adds the scans of the leaves at or below a table, in the order of their bounds. `levels` lead to that table.
    fn scan_partitions(
        &mut self,
        scan: Scan,
        mut levels: Vec<PartitionLevel>,
        leaves: &mut Vec<(Scan, Vec<PartitionLevel>)>,
    ) -> Result<()> {
        let table = &scan.table;
        let Some(key) = &table.partition_key else {
            leaves.push((scan, levels));
            return Ok(());
        };

        let mut keys = Vec::new();
        for (index, position) in table.positions_of_ids(&key.columns).into_iter().enumerate() {
            let column = &table.columns[position];
            keys.extend((!column.is_virtual()).then(|| (index, self.column(scan.first + position))));
            keys.extend(scan.virtual_column(column.id).map(|form| (index, form.clone())));
        }
        if routing_depends_on_ids(self.context.catalog, table) {
            keys.clear();
        }

        let (map, depth) = (PartitionMap::shared(self.context.catalog, table)?, levels.len());
        levels.push(PartitionLevel { map: map.clone(), partition: 0, keys, tests: Vec::new() });

        for (index, partition) in map.partitions().enumerate() {
            let (below, mut levels) = (self.plain_scan(partition)?, levels.clone());
            levels[depth].partition = index;
            rename_keys(&mut levels, &scan, &below)?;
            level(|| self.scan_partitions(below, levels, leaves))?;
        }
        Ok(())
    }

    /// One input of the union, and its columns.
    fn member_branch(
        &mut self,
        hierarchy: &Arc<Hierarchy>,
        mut scan: Scan,
        levels: Vec<PartitionLevel>,
    ) -> Result<(Rel, Vec<ColumnId>)> {
        let table = &scan.table;
        let mut values =
            Vec::from_iter(hierarchy.locator_types.iter().map(|ty| Expr::constant(Datum::Null, ty.clone())));
        values[0] = oid_of(table);
        for (slot, position) in hierarchy.member(table.id)?.key_slots.iter().zip(&table.primary_positions) {
            values[*slot] = self.column(scan.first + position);
        }

        let locator = self.locator_of(hierarchy);
        let inherited = hierarchy.root.positions_in(table)?.into_iter().map(|(_, position)| scan.first + position);
        let sources = inherited.chain(locator.iter().copied()).collect();
        scan.membership = Some(Arc::new(Membership { hierarchy: hierarchy.clone(), levels }));
        Ok((Rel::leaf(Node::Scan(Box::new(scan))).map(locator.into_iter().zip(values).collect()), sources))
    }
}

/// Rewrites partition keys from the columns of a table's scan to those of its partition's.
fn rename_keys(levels: &mut [PartitionLevel], parent: &Scan, partition: &Scan) -> Result<()> {
    let positions = BTreeMap::from_iter(parent.table.positions_in(&partition.table)?);
    for (_, key) in levels.iter_mut().flat_map(|level| &mut level.keys) {
        key.walk_mut(&mut |part| {
            if let Some(position) = part.as_column().and_then(|id| positions.get(&parent.position(id)?)) {
                part.op = Op::Column(partition.first + position);
            }
        });
    }
    Ok(())
}

fn oid_of(table: &Table) -> Expr {
    Expr::constant(Datum::Oid(table.id), PgType::Oid)
}
