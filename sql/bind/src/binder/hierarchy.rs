//! Reads a partitioned table or an inheritance parent as the UNION ALL of the tables that store its rows.
//!
//! Only the privileges and policies of the named table apply.
//!
//! Until its query is complete, a scan of the root stands for the hierarchy. The query's conditions then select the
//! partitions, so that the others are neither bound nor locked.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_catalog::{Hierarchy, Table};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::Binder;
use crate::errors::Result;
use crate::tree::{
    ColumnId, Comparison, Expr, Membership, Node, Op, PartitionLevel, Rel, Scan, SetKind, SetOperation, Traits,
};
use crate::values::ParamValues;
use crate::values::conditions::{Above, rename};

/// The hierarchies that a statement reads.
#[derive(Default)]
pub(super) struct Hierarchies {
    /// Those of the current [query](Binder::with_members), by the first column of the root's scan.
    pending: Option<BTreeMap<ColumnId, Mention>>,
    expanded: Vec<Mention>,
}

/// One occurrence of a hierarchy in a statement.
struct Mention {
    hierarchy: Arc<Hierarchy>,
    locator: Vec<ColumnId>,
}

impl Binder<'_> {
    /// A table with its descendants, if it is partitioned or has any.
    pub(crate) fn hierarchy_of(&self, table: &Arc<Table>) -> Option<Arc<Hierarchy>> {
        // A definition refers only to the named table.
        (!self.exprs.is_defining).then(|| Hierarchy::of(self.context.catalog, self.context.session, table)).flatten()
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

    /// All rows of a hierarchy, given the scan of its root. `row` has that scan's columns and the locator. The hidden
    /// columns get no values.
    pub(crate) fn scan_hierarchy(&mut self, hierarchy: &Arc<Hierarchy>, root: Rel, row: &[ColumnId]) -> Result<Rel> {
        let Some(pending) = &mut self.hierarchies.pending else {
            return self.with_members(|binder| binder.scan_hierarchy(hierarchy, root, row), |rel| rel);
        };

        let locator = row[hierarchy.root.columns.len()..].to_vec();
        pending.insert(row[0], Mention { hierarchy: hierarchy.clone(), locator });
        Ok(root)
    }

    /// Binds a whole query or write. Then replaces the roots of hierarchies in it by the members that it may need.
    pub(crate) fn with_members<T>(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<T>,
        rel_of: impl FnOnce(&mut T) -> &mut Rel,
    ) -> Result<T> {
        let enclosing = self.hierarchies.pending.replace(BTreeMap::new());
        let bound = bind(self);
        let pending = std::mem::replace(&mut self.hierarchies.pending, enclosing).unwrap_or_default();

        let mut bound = bound?;
        let rel = rel_of(&mut bound);
        if matches!(self.exprs.values, ParamValues::Awaited)
            && (!self.exprs.params.is_empty() || self.exprs.variables.is_routine())
        {
            self.dependence.analyze(rel, self.depth() > 0 || self.subplans > 0);
        }
        if !pending.is_empty() {
            self.expand_hierarchies(rel, pending)?;
        }
        Ok(bound)
    }

    /// The hierarchy whose rows an operator produces, and the columns of their locator.
    pub fn hierarchy_at(&self, rel: &Rel) -> Option<(Arc<Hierarchy>, Vec<ColumnId>)> {
        let mut defined = Vec::new();
        rel.node.add_defined(&mut defined);
        let found = self.hierarchies.expanded.iter().find(|mention| defined.contains(&mention.locator[0]))?;
        Some((found.hierarchy.clone(), found.locator.clone()))
    }

    fn expand_hierarchies(&mut self, rel: &mut Rel, mut pending: BTreeMap<ColumnId, Mention>) -> Result<()> {
        let mut found = BTreeMap::new();
        Above::default().for_each_scan(rel, &mut |scan, above| {
            found.extend(pending.remove(&scan.first).map(|mention| (scan.first, (mention, above.conditions(scan)))));
        });

        // The others belong to queries that were bound only for their columns.
        if !pending.is_empty() {
            rel.walk_with_subplans(&mut |part| {
                let is_left = matches!(&part.node, Node::Scan(scan) if pending.contains_key(&scan.first));
                assert!(!is_left, "a nested query has not expanded its hierarchies");
            });
        }
        self.replace_roots(rel, &found)?;
        self.hierarchies.expanded.extend(found.into_values().map(|(mention, _)| mention));
        Ok(())
    }

    fn replace_roots(&mut self, rel: &mut Rel, roots: &BTreeMap<ColumnId, (Mention, Vec<Expr>)>) -> Result<()> {
        let (filter, source) = match &rel.node {
            Node::Filter(conditions) => (&conditions[..], &rel.inputs[0]),
            _ => (&[][..], &*rel),
        };
        if let Node::Scan(root) = &source.node
            && let Some((mention, conditions)) = roots.get(&root.first)
        {
            *rel = self.members(root, mention, conditions, filter.to_vec())?;
            return Ok(());
        }
        rel.inputs.iter_mut().try_for_each(|input| level(|| self.replace_roots(input, roots)))
    }

    /// The rows that pass `filter`, from the members in which `conditions` can hold.
    fn members(&mut self, root: &Scan, mention: &Mention, conditions: &[Expr], mut filter: Vec<Expr>) -> Result<Rel> {
        let Mention { hierarchy, locator } = mention;
        let mut scans = Vec::new();
        if root.table.is_partitioned() {
            self.scan_partitions(root.clone(), Vec::new(), conditions, &mut scans)?;
        } else {
            for member in hierarchy.members.iter() {
                scans.push((self.plain_scan(&member.table)?, Vec::new()));
            }
        }

        let visible = Vec::from_iter(root.table.visible_positions.iter().map(|position| root.first + position));
        let columns = [&visible[..], locator].concat();
        let branches = scans.into_iter().map(|(scan, levels)| self.member_branch(hierarchy, scan, levels));
        let (mut inputs, sources) = branches.collect::<Result<(Vec<_>, Vec<_>)>>()?;

        let rel = match &sources[..] {
            [] => Rel::leaf(Node::Values(columns, Vec::new())),
            [sources] => {
                let mut branch = inputs.remove(0);
                let is_plain =
                    |test: &Expr| !test.traits.has(Traits::SUBQUERY) && !test.uses(|id| !visible.contains(&id));
                if filter.iter().all(is_plain) {
                    // The statement then has the form of one on a plain table, and can bypass the optimizer.
                    rename(&mut filter, |id| Some(sources[visible.iter().position(|own| *own == id)?]));
                    branch.inputs[0] = std::mem::take(&mut branch.inputs[0]).filter(std::mem::take(&mut filter));
                }
                branch.map(columns.into_iter().zip(sources.iter().map(|id| self.column(*id))).collect())
            }
            _ => {
                let union = SetOperation { kind: SetKind::Union, all: true, columns, sources };
                Rel::new(Node::SetOperation(Box::new(union)), inputs)
            }
        };
        Ok(rel.filter(filter))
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

fn oid_of(table: &Table) -> Expr {
    Expr::constant(Datum::Oid(table.id), PgType::Oid)
}
