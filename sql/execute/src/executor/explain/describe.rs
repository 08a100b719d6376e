//! What each operator is called, and what is told of it.

use std::collections::BTreeSet;

use sql_bind::tree::{self, JoinKind, SetKind};
use sql_catalog::Table;
use sql_plan::physical::{Access, Equal, Path, PhysicalNode, PhysicalPlan, Scan};

use super::Printer;
use crate::regional::home;
use crate::report::{PlanNode, Property};

impl Printer<'_, '_> {
    pub(super) fn describe(&self, rel: &PhysicalPlan, is_vectorized: bool) -> PlanNode {
        let node = match &rel.node {
            PhysicalNode::Scan(scan) => return self.describe_scan(scan),
            PhysicalNode::Mutation(mutation) => return self.describe_mutation(rel, mutation),
            PhysicalNode::System { table, .. } => PlanNode::new("Seq Scan").on(table.name),
            PhysicalNode::Cte { cte, .. } => cte_scan(&cte.name),
            PhysicalNode::SharedCte { name, .. } | PhysicalNode::Supplied { name, .. } => cte_scan(name),
            PhysicalNode::Lock { .. } if crate::executor::demand::is_recheck(rel) => PlanNode::new("Recheck Rows"),
            PhysicalNode::Lock { .. } => PlanNode::new("LockRows"),
            PhysicalNode::Unit | PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } => PlanNode::new("Result"),
            PhysicalNode::Values { .. } => PlanNode::new("Values Scan"),
            PhysicalNode::Functions { .. } => PlanNode::new("Function Scan"),
            PhysicalNode::WorkTable { .. } => PlanNode::new("WorkTable Scan"),
            PhysicalNode::Join { kind: JoinKind::Expand, .. } => PlanNode::new("ProjectSet"),
            PhysicalNode::Join { kind, .. } => join(*kind, is_vectorized),
            PhysicalNode::Probe(probe) if probe.keys.is_empty() => PlanNode::new("Materialize"),
            PhysicalNode::Probe(probe) => PlanNode::new(if probe.is_indexed { "Hash or Index Lookup" } else { "Hash" }),
            PhysicalNode::Aggregate(aggregate) if aggregate.keys.is_empty() => {
                PlanNode::new("Aggregate").with("Strategy", "Plain")
            }
            PhysicalNode::Aggregate(_) => {
                PlanNode::new("Aggregate").titled("HashAggregate".into()).with("Strategy", "Hashed")
            }
            PhysicalNode::GroupAggregate(_) => {
                PlanNode::new("Aggregate").titled("GroupAggregate".into()).with("Strategy", "Sorted")
            }
            PhysicalNode::IncrementalSort { .. } => PlanNode::new("Incremental Sort"),
            PhysicalNode::Window(_) => PlanNode::new("WindowAgg"),
            PhysicalNode::Sort { .. } => PlanNode::new("Sort"),
            PhysicalNode::Unique { .. } => PlanNode::new("Unique"),
            PhysicalNode::Limit { .. } => PlanNode::new("Limit"),
            PhysicalNode::SetOperation(set) => match set.kind {
                SetKind::Union if !set.merge_order.is_empty() && !set.is_consecutive => PlanNode::new("Merge Append"),
                SetKind::Union => PlanNode::new("Append"),
                SetKind::Recursive(_) => PlanNode::new("Recursive Union"),
                kind => {
                    let command = format!("{kind:?}{}", if set.all { " All" } else { "" });
                    PlanNode::new("SetOp")
                        .titled(format!("HashSetOp {command}"))
                        .with("Strategy", "Hashed")
                        .with("Command", &command)
                }
            },
        };
        self.with_details(node, rel, is_vectorized)
    }

    fn with_details(&self, mut node: PlanNode, rel: &PhysicalPlan, is_vectorized: bool) -> PlanNode {
        match &rel.node {
            PhysicalNode::Functions { calls, .. } => {
                node.detail("Function Call", self.list(calls.iter().map(|(_, call)| call), ", "))
            }
            PhysicalNode::Join { .. } if rel.lookahead_rows > 0 && !is_vectorized => {
                node.detail("Lookups", "Batched".to_owned())
            }
            PhysicalNode::Join { on, .. } => node.detail("Join Filter", self.list(on, " AND ")),
            PhysicalNode::Probe(probe) if !probe.keys.is_empty() => {
                node.detail(
                    "Hash Cond",
                    format!("({}) = ({})", self.list(&probe.keys, ", "), self.list(&probe.values, ", ")),
                );
            }
            PhysicalNode::Aggregate(aggregate) | PhysicalNode::GroupAggregate(aggregate)
                if !aggregate.keys.is_empty() =>
            {
                node.details
                    .push(("Group Key", Property::List(aggregate.keys.iter().map(|id| self.column(*id)).collect())));
            }
            PhysicalNode::IncrementalSort { keys, presorted, .. } => {
                let leading = keys[..*presorted].iter().map(|key| self.column(key.column));
                node.details.push(("Sort Key", Property::List(keys.iter().map(|key| self.sort_key(*key)).collect())));
                node.details.push(("Presorted Key", Property::List(leading.collect())));
            }
            PhysicalNode::Sort { keys, .. } => {
                node.details.push(("Sort Key", Property::List(keys.iter().map(|key| self.sort_key(*key)).collect())));
            }
            _ => {}
        }
        node
    }

    fn describe_scan(&self, Scan { source: tree::Scan { table, .. }, access }: &Scan) -> PlanNode {
        let mut node = match &access.paths[..] {
            [] => PlanNode::new("Result"),
            [only] if only.index.is_none() && only.is_whole() && !access.reverse => {
                PlanNode::new("Seq Scan").on(&table.name)
            }
            paths => {
                let indexes: BTreeSet<&str> = paths.iter().map(|path| &*path.index_in(table).name).collect();
                let indexes = Vec::from_iter(indexes).join(", ");
                let kind = if access.covering_index.is_some() { "Index Only Scan" } else { "Index Scan" };
                let mut node = PlanNode::new(kind)
                    .titled(format!("{kind}{} using {indexes}", if access.reverse { " Backward" } else { "" }))
                    .with("Scan Direction", if access.reverse { "Backward" } else { "Forward" })
                    .with("Index Name", &indexes)
                    .on(&table.name);
                node.detail("Index Cond", Vec::from_iter(paths.iter().map(|path| self.path(table, path))).join(" OR "));
                let distance = access.nearest().and_then(|(path, query)| self.distance(table, path, query));
                node.detail("Order By", distance.unwrap_or_default());
                node
            }
        };
        if table.is_regional() && !access.paths.is_empty() {
            node.detail("Region Search", self.region_search(table, access));
        }
        node
    }

    /// Which regions of a REGIONAL BY ROW table a scan reads, and in what order.
    fn region_search(&self, table: &Table, access: &Access) -> String {
        let is_derived = |path: &Path| matches!(path.equal[..], [Equal::Region(Some(_)), ..]);
        let is_open = |path: &Path| matches!(path.equal[..], [] | [Equal::Region(None), ..]);
        match home(self.run.running, table) {
            _ if access.paths.iter().all(is_derived) => "computed from the conditions".to_owned(),
            _ if !access.paths.iter().any(is_open) => "named in the conditions".to_owned(),
            Some(home) if access.is_home_first(table) => format!("{} first, then the others", table.regions[home].name),
            _ if access.is_ordered && access.spans_regions(table) => "all, merged in index order".to_owned(),
            _ => "all".to_owned(),
        }
    }
}

fn cte_scan(name: &str) -> PlanNode {
    PlanNode::new("CTE Scan").titled(format!("CTE Scan on {name}")).with("CTE Name", name)
}

fn join(kind: JoinKind, is_vectorized: bool) -> PlanNode {
    let (node_type, way) =
        if is_vectorized || kind == JoinKind::Full { ("Hash Join", "Hash") } else { ("Nested Loop", "Nested Loop") };
    let node = PlanNode::new(node_type).with("Join Type", &format!("{kind:?}"));
    if kind == JoinKind::Inner { node } else { node.titled(format!("{way} {kind:?} Join")) }
}
