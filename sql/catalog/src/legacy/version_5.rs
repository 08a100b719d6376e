//! The forms of a tree that nodes of cluster version 5 cannot read or would misread.

use sql_types::{Folding, PgType, TypeSettings, parse_text};

use crate::Catalog;
use crate::definition::{
    Body, Callee, Constant, Cte, Node, NodeId, NodeKind, Range, RangeKind, SetClause, Tree, Write, WriteAction,
};

impl Tree {
    /// Whether storing it must wait for cluster version 6, apart from the built-in objects that it names. The caller
    /// judges constants, because their values depend on the catalog.
    pub fn has_forms_of_version_6(&self, is_new_constant: impl Fn(&Constant, PgType) -> bool) -> bool {
        let is_merge = |write: &Write| matches!(write.action, WriteAction::Merge(_));
        let is_merge_item = |item: &Cte| matches!(&self[item.query].body, Body::Write(write) if is_merge(write));
        let is_new_query = |body: &Body| match body {
            Body::Write(write) => {
                write.cursor.is_some()
                    || write.old.or(write.new).is_some()
                    || (is_merge(write) && write.returning.is_some())
                    || self.is_new_action(&write.action)
            }
            Body::Select(select) => select.has_distinct_sets,
            _ => false,
        };

        self.nodes.iter().any(|node| matches!(&node.kind, NodeKind::SystemColumn(_, name) if name == "xmax"))
            || self.nodes.iter().any(|node| matches!(node.kind, NodeKind::SqlJson(_)))
            || self.queries.iter().any(|query| is_new_query(&query.body) || query.with.iter().any(is_merge_item))
            || !self.derivations.is_empty()
            || self.has_sort_family()
            || self.nodes.iter().any(|node| compares_images(node) || self.is_traversal_column(node))
            || self
                .nodes
                .iter()
                .any(|node| self.literal(node).is_some_and(|constant| is_new_constant(constant, node.ty.base)))
            || self.nodes.iter().any(|node| self.is_new_ctid(node))
            || self.ranges.iter().any(|range| self.is_new_range(range))
    }

    /// The OIDs of the relations that it writes in a way that nodes of version 5 refuse for a view: by MERGE, or with an
    /// expression or a predicate after ON CONFLICT.
    pub fn targets_needing_tables(&self) -> impl Iterator<Item = u32> {
        let is_column = |element: &NodeId| matches!(self[*element].kind, NodeKind::Column(_));
        let needs_table = move |action: &WriteAction| match action {
            WriteAction::Insert(insertion) => insertion
                .conflict
                .iter()
                .any(|clause| clause.predicate.is_some() || !clause.elements.iter().all(is_column)),
            action => matches!(action, WriteAction::Merge(_)),
        };

        self.queries.iter().filter_map(move |query| match &query.body {
            Body::Write(write) if needs_table(&write.action) => match self[write.target].kind {
                RangeKind::Relation { id, .. } => Some(id),
                _ => None,
            },
            _ => None,
        })
    }

    fn has_sort_family(&self) -> bool {
        let of_calls =
            self.nodes.iter().filter_map(|node| if let NodeKind::Call(call) = &node.kind { Some(call) } else { None });
        let of_calls = of_calls.flat_map(|call| call.order_by.iter().chain(&call.within_group));

        of_calls.chain(self.windows.iter().flat_map(|window| &window.order_by)).any(|key| key.family.is_some())
            || self.queries.iter().flat_map(|query| &query.order_by).any(|key| key.family.is_some())
    }

    /// Whether a node is a column of SEARCH or CYCLE within the recursive term, whose range entry does not list it.
    fn is_traversal_column(&self, node: &Node) -> bool {
        let NodeKind::Column(reference) = node.kind else { return false };
        let range = &self[reference.range];
        matches!(range.kind, RangeKind::Cte(_)) && reference.column as usize > range.columns.len()
    }

    /// The `ctid` of a system table without OIDs.
    fn is_new_ctid(&self, node: &Node) -> bool {
        let NodeKind::SystemColumn(range, name) = &node.kind else { return false };
        let Range { kind, columns, .. } = &self[*range];
        name == "ctid"
            && matches!(kind, RangeKind::System { .. })
            && columns.first().is_some_and(|first| first != "oid")
    }

    fn literal<'t>(&'t self, node: &'t Node) -> Option<&'t Constant> {
        let literal = match (&node.kind, &node.args[..]) {
            (NodeKind::Cast | NodeKind::ImplicitCast, [arg]) if self[*arg].ty.base == PgType::Unknown => &self[*arg],
            _ => node,
        };
        if let NodeKind::Constant(constant) = &literal.kind { Some(constant) } else { None }
    }

    fn is_new_action(&self, action: &WriteAction) -> bool {
        let is_part = |target: &NodeId| !matches!(self[*target].kind, NodeKind::Column(_));
        let sets_part = |clause: &SetClause| matches!(clause, SetClause::Column(target, _) if is_part(target));

        match action {
            WriteAction::Insert(insertion) => {
                insertion.overrides_user_value
                    || insertion.columns.iter().any(is_part)
                    || insertion.conflict.iter().flat_map(|conflict| &conflict.assignments).any(sets_part)
            }
            WriteAction::Update(clauses) => clauses.iter().any(sets_part),
            WriteAction::Delete => false,
            WriteAction::Merge(clauses) => {
                clauses.iter().any(|clause| clause.lacks_source)
                    || clauses.iter().flat_map(|clause| &clause.action).any(|action| self.is_new_action(action))
            }
        }
    }

    fn is_new_range(&self, range: &Range) -> bool {
        match &range.kind {
            RangeKind::Relation { sample: Some(sample), .. } => !self.is_made_of_constants(sample.percentage),
            RangeKind::Sequence(_) => true,
            RangeKind::Join(_) => range.alias.is_some(),
            // A built-in function with a column definition list within ROWS FROM.
            RangeKind::Functions { calls, outputs, .. } => outputs.iter().any(|output| {
                let call = &self[calls[output.call]].kind;
                output.is_defined && matches!(call, NodeKind::Call(call) if matches!(call.callee, Callee::BuiltIn(_)))
            }),
            _ => false,
        }
    }

    fn is_made_of_constants(&self, id: NodeId) -> bool {
        let mut pending = vec![id];
        while let Some(next) = pending.pop() {
            match self[next].kind {
                NodeKind::Constant(_) | NodeKind::Cast | NodeKind::ImplicitCast | NodeKind::Operator { .. } => {
                    pending.extend(&self[next].args);
                }
                _ => return false,
            }
        }
        true
    }
}

impl Catalog {
    /// Whether a constant is or contains a value that nodes of cluster version 5 would misread.
    pub fn is_newer_constant(&self, constant: &Constant, ty: PgType) -> bool {
        let value = match constant {
            // The literal under a cast is text, whatever the type.
            Constant::Text(text) => parse_text(
                text,
                ty,
                -1,
                &TypeSettings { user_types: self.user_types().clone(), ..TypeSettings::default() },
            ),
            _ => self.constant_value(constant, ty, Folding::default()),
        };
        value.is_ok_and(|value| value.is_newer_than_postgres_15() || value.has_deep_jsonb())
    }
}

fn compares_images(node: &Node) -> bool {
    let (NodeKind::Operator { symbol, .. } | NodeKind::Any(symbol) | NodeKind::All(symbol)) = &node.kind else {
        return false;
    };
    matches!(symbol.as_str(), "*=" | "*<>" | "*<" | "*<=" | "*>" | "*>=")
}
