//! The entries of a WINDOW clause that no call uses.
//!
//! In PostgreSQL, an aggregate in their keys makes the query an aggregate query. Released versions ignore such windows,
//! so they must add no error, parameter or dependency. They are resolved only to look for an aggregate, and then
//! discarded. If one takes effect, the tree gets `WINDOW name AS (PARTITION BY count(*))`, which has the same effect.

use std::ops::Range;

use sql_catalog::definition::{Call, CallSyntax, Callee, Key, NodeKind, Part, Select, SortKey, Tree, Window, WindowId};
use sql_types::PgType;

use super::WindowSyntax;
use crate::errors::Result;
use crate::expressions::aggregate::CallKind;
use crate::resolver::Resolver;

/// How expressions use the rows of their SELECT.
#[derive(Default)]
struct RowUse {
    has_aggregate: bool,
    /// A column is used outside the SELECT's aggregates, so it cannot be an aggregate query.
    has_column: bool,
}

impl<'a> Resolver<'a> {
    /// Adds the window that makes `select` an aggregate query, if an unused one does. `from` are the range entries of
    /// its FROM clause.
    pub(in crate::resolver) fn add_aggregating_window(
        &mut self,
        select: &mut Select,
        order_by: &[SortKey<Key>],
        from: &Range<usize>,
    ) -> Result<()> {
        let unused = self.scope().windows.iter().filter(|named| named.resolved.is_none());
        let unused = Vec::from_iter(unused.map(|named| (named.name.clone(), named.syntax)));
        // A recursive term with an aggregate would always have a row, and so never end.
        if unused.is_empty() || !select.group_by.is_empty() || select.having.is_some() || self.is_in_recursive_term() {
            return Ok(());
        }

        let keys = order_by.iter().map(|key| &key.key).chain(&select.distinct_on);
        let keys = keys.filter_map(|key| if let Key::Expression(id) = key { Some(*id) } else { None });
        let results = self.row_use(select.targets.iter().map(|target| target.value).chain(keys).map(Part::Node), from);
        if results.has_aggregate || results.has_column {
            return Ok(());
        }

        self.require_types()?;
        let uses = Vec::from_iter(unused.into_iter().map(|(name, syntax)| (name, self.row_use_of(syntax, from))));
        let is_valid = !uses.iter().any(|(_, own)| own.has_column);
        if let Some((name, _)) = uses.into_iter().find(|(_, own)| own.has_aggregate && is_valid) {
            let count = NodeKind::Call(Box::new(Call::new(Callee::BuiltIn("count".to_owned()), CallSyntax::Star)));
            let partition_by = vec![self.tree.add(count, Vec::new(), PgType::Int8)];
            select.windows.push(WindowId(self.tree.windows.len()));
            self.tree.windows.push(Window { name: Some(name), partition_by, order_by: Vec::new(), frame: None });
        }
        Ok(())
    }

    /// Resolves a window, and removes it again. An invalid one uses nothing.
    fn row_use_of(&mut self, syntax: WindowSyntax<'a>, from: &Range<usize>) -> RowUse {
        // Later subqueries must not be shared with one that is removed.
        let subqueries = self.scope().subqueries.take();
        let (size, scopes, with_items) = (self.tree_size(), self.scopes.len(), self.with_items.len());

        let found = self.add_window(None, syntax).map(|(id, _)| {
            let window = &self.tree[id];
            let keys = window.partition_by.iter().copied().chain(window.order_by.iter().map(|key| key.key));
            self.row_use(keys.map(Part::Node), from)
        });

        self.truncate_tree(size);
        self.scopes.truncate(scopes);
        self.with_items.truncate(with_items);
        self.scope().is_in_window = false;
        self.scope().subqueries = subqueries;
        found.unwrap_or_default()
    }

    fn row_use(&self, parts: impl Iterator<Item = Part>, from: &Range<usize>) -> RowUse {
        let mut found = RowUse::default();
        let mut pending = Vec::from_iter(parts.map(|part| (part, false)));
        while let Some((part, is_in_subquery)) = pending.pop() {
            // An aggregate belongs to the innermost query whose columns it uses, or else to the one that calls it.
            if self.is_aggregate_call(part)
                && innermost_range(&self.tree, part).map_or(!is_in_subquery, |range| from.contains(&range))
            {
                found.has_aggregate = true;
                continue;
            }

            found.has_column |= range_of(&self.tree, part).is_some_and(|range| from.contains(&range));
            let is_in_subquery = is_in_subquery || matches!(part, Part::Query(_));
            pending.extend(inner_parts(&self.tree, part).into_iter().map(|inner| (inner, is_in_subquery)));
        }
        found
    }

    fn is_aggregate_call(&self, part: Part) -> bool {
        let Part::Node(id) = part else { return false };
        let NodeKind::Call(call) = &self.tree[id].kind else { return false };
        call.over.is_none() && matches!(self.exprs.call_kind(call), CallKind::Aggregate | CallKind::Hypothetical)
    }
}

/// The last range entry that a part reads. Those of a subquery come after those of the queries around it.
fn innermost_range(tree: &Tree, part: Part) -> Option<usize> {
    let mut last = None;
    let mut pending = vec![part];
    while let Some(part) = pending.pop() {
        last = last.max(range_of(tree, part));
        pending.extend(inner_parts(tree, part));
    }
    last
}

/// The range entry of a column or a whole row.
fn range_of(tree: &Tree, part: Part) -> Option<usize> {
    let Part::Node(id) = part else { return None };
    match &tree[id].kind {
        NodeKind::Column(column) => Some(column.range.0),
        NodeKind::WholeRow(range) | NodeKind::SystemColumn(range, _) => Some(range.0),
        _ => None,
    }
}

/// The parts directly within one, with the items of a WITH clause.
fn inner_parts(tree: &Tree, part: Part) -> Vec<Part> {
    let mut parts = tree.parts_of(part);
    if let Part::Query(id) = part {
        parts.extend(tree[id].with.iter().map(|item| Part::Query(item.query)));
    }
    parts
}
