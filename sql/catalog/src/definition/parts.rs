//! Walks the parts of a tree.

use super::node::{NodeId, NodeKind, QueryId, RangeId, SortKey, Window, WindowId};
use super::query::{Body, Grouping, Key, Query, Select};
use super::range::RangeKind;
use super::tree::Tree;
use super::write::{SetClause, Write, WriteAction};

/// An entry of a [`Tree`].
#[derive(Clone, Copy, Debug)]
pub enum Part {
    /// An expression.
    Node(NodeId),
    /// A query.
    Query(QueryId),
    /// A range entry.
    Range(RangeId),
}

impl Tree {
    /// Whether these parts read the WITH query of this name that is visible around them.
    pub fn reads_cte(&self, parts: impl IntoIterator<Item = Part>, name: &str) -> bool {
        let mut pending = Vec::from_iter(parts);
        while let Some(part) = pending.pop() {
            match part {
                Part::Range(id) if matches!(&self[id].kind, RangeKind::Cte(own) if own == name) => return true,
                Part::Query(id) => {
                    // An item of the same name hides it from all that can see this item.
                    let Query { with, is_recursive, .. } = &self[id];
                    let hiding = with.iter().position(|item| item.name == name);
                    let outside = hiding.map_or(with.len(), |index| if *is_recursive { 0 } else { index + 1 });

                    pending.extend(with[..outside].iter().map(|item| Part::Query(item.query)));
                    if hiding.is_some() {
                        continue;
                    }
                }
                _ => {}
            }
            pending.extend(self.parts_of(part));
        }
        false
    }

    /// The parts directly within one, apart from the items of a WITH clause.
    pub fn parts_of(&self, part: Part) -> Vec<Part> {
        let mut parts = Parts::default();
        match part {
            Part::Node(id) => self.add_node(id, &mut parts),
            Part::Query(id) => {
                parts.query(&self[id]);
                if let Body::Select(select) = &self[id].body {
                    self.unused_windows(select).for_each(|window| parts.window(window));
                }
            }
            Part::Range(id) => match &self[id].kind {
                RangeKind::Owner | RangeKind::Sequence(_) | RangeKind::System { .. } | RangeKind::Cte(_) => {}
                RangeKind::Relation { sample, .. } => {
                    parts.nodes(sample.iter().flat_map(|sample| [Some(sample.percentage), sample.seed]).flatten());
                }
                RangeKind::Subquery { query, .. } => parts.0.push(Part::Query(*query)),
                RangeKind::Functions { calls, .. } => parts.nodes(calls.iter().copied()),
                RangeKind::Join(join) => {
                    parts.ranges(&[join.left, join.right]);
                    parts.nodes(join.on);
                }
                RangeKind::AliasedJoin { join, .. } => parts.ranges(&[*join]),
            },
        }
        parts.0
    }

    /// The entries of a WINDOW clause that no call names.
    pub fn unused_windows(&self, select: &Select) -> impl Iterator<Item = &Window> {
        let is_used = |id: WindowId| {
            self.nodes.iter().any(|node| matches!(&node.kind, NodeKind::Call(call) if call.over == Some(id)))
        };
        select.windows.iter().filter(move |id| !is_used(**id)).map(|id| &self[*id])
    }

    /// Whether one of its writes names a column of its target, or the whole row, other than to assign to it.
    pub fn reads_target(&self, write: &Write) -> bool {
        let is_target = |range: RangeId| [Some(write.target), write.old, write.new].contains(&Some(range));
        let references = self.nodes.iter().filter(|node| match node.kind {
            NodeKind::Column(column) => is_target(column.range),
            NodeKind::WholeRow(range) | NodeKind::SystemColumn(range, _) => is_target(range),
            _ => false,
        });
        references.count() > count_targets(&write.action)
    }

    fn add_node(&self, id: NodeId, parts: &mut Parts) {
        let keys = |keys: &[SortKey<NodeId>]| Vec::from_iter(keys.iter().map(|key| key.key));

        parts.nodes(self[id].args.iter().copied());
        match &self[id].kind {
            NodeKind::Subquery(_, query) => parts.0.push(Part::Query(*query)),
            NodeKind::Call(call) => {
                parts.nodes(keys(&call.order_by).into_iter().chain(keys(&call.within_group)).chain(call.filter));
                if let Some(window) = call.over {
                    parts.window(&self[window]);
                }
            }
            _ => {}
        }
    }
}

impl Write {
    /// The parts of ON CONFLICT and RETURNING, which are evaluated for each written row.
    pub fn per_row_parts(&self) -> Vec<Part> {
        let mut parts = Parts::default();
        parts.nodes(self.returning.iter().flatten().map(|(_, value)| *value));

        if let WriteAction::Insert(insertion) = &self.action
            && let Some(conflict) = &insertion.conflict
        {
            parts.nodes(conflict.elements.iter().copied().chain(conflict.predicate).chain(conflict.filter));
            parts.assignments(&conflict.assignments);
        }
        parts.0
    }
}

/// The number of columns and parts of columns that an action assigns to. Each has one node for its column.
fn count_targets(action: &WriteAction) -> usize {
    let width = |clause: &SetClause| if let SetClause::Row(targets, _) = clause { targets.len() } else { 1 };
    match action {
        WriteAction::Insert(insertion) => {
            let updated = insertion.conflict.iter().flat_map(|conflict| &conflict.assignments);
            insertion.columns.len() + updated.map(width).sum::<usize>()
        }
        WriteAction::Update(clauses) => clauses.iter().map(width).sum(),
        WriteAction::Delete => 0,
        WriteAction::Merge(clauses) => clauses.iter().flat_map(|clause| &clause.action).map(count_targets).sum(),
    }
}

#[derive(Default)]
struct Parts(Vec<Part>);

impl Parts {
    fn nodes(&mut self, ids: impl IntoIterator<Item = NodeId>) {
        self.0.extend(ids.into_iter().map(Part::Node));
    }

    fn window(&mut self, window: &Window) {
        self.nodes(window.partition_by.iter().copied().chain(window.order_by.iter().map(|key| key.key)));
        self.nodes(window.frame.iter().flat_map(|frame| frame.offsets()).flatten());
    }

    fn ranges(&mut self, ids: &[RangeId]) {
        self.0.extend(ids.iter().copied().map(Part::Range));
    }

    fn keys<'k>(&mut self, keys: impl IntoIterator<Item = &'k Key>) {
        self.nodes(keys.into_iter().filter_map(|key| if let Key::Expression(id) = key { Some(*id) } else { None }));
    }

    fn query(&mut self, query: &Query) {
        self.keys(query.order_by.iter().map(|key| &key.key));
        self.nodes(query.limit.into_iter().chain(query.offset));

        match &query.body {
            Body::Select(select) => {
                self.ranges(&select.from);
                self.nodes(select.targets.iter().map(|target| target.value).chain(select.filter).chain(select.having));
                self.keys(&select.distinct_on);
                select.group_by.iter().for_each(|element| self.grouping(element));
            }
            Body::Values(rows) => self.nodes(rows.iter().flatten().copied()),
            Body::SetOperation { left, right, .. } => self.0.extend([*left, *right].map(Part::Query)),
            Body::Nested(inner) => self.0.push(Part::Query(*inner)),
            Body::Write(write) => {
                self.ranges(&write.from);
                self.nodes(write.filter);
                self.action(&write.action);
                self.0.extend(write.per_row_parts());
            }
        }
    }

    fn grouping(&mut self, element: &Grouping) {
        match element {
            Grouping::Keys(keys) => self.keys(keys),
            Grouping::Rollup(lists) | Grouping::Cube(lists) => self.keys(lists.iter().flatten()),
            Grouping::Sets(sets) => sets.iter().for_each(|set| self.grouping(set)),
        }
    }

    fn action(&mut self, action: &WriteAction) {
        match action {
            WriteAction::Insert(insertion) => {
                self.nodes(insertion.columns.iter().chain(insertion.rows.iter().flatten().flatten()).copied());
                self.0.extend(insertion.query.map(Part::Query));
            }
            WriteAction::Update(clauses) => self.assignments(clauses),
            WriteAction::Delete => {}
            WriteAction::Merge(clauses) => {
                for clause in clauses {
                    self.nodes(clause.condition);
                    clause.action.iter().for_each(|action| self.action(action));
                }
            }
        }
    }

    fn assignments(&mut self, clauses: &[SetClause]) {
        for clause in clauses {
            match clause {
                SetClause::Column(target, value) => self.nodes([*target].into_iter().chain(*value)),
                SetClause::Row(_, query) => self.0.push(Part::Query(*query)),
            }
        }
    }
}
