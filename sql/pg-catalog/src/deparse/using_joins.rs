//! Turns USING into ON where the search path does not find its `=`, because USING cannot name a schema.

use sql_catalog::Catalog;
use sql_catalog::definition::{
    Body, Call, CallSyntax, Callee, ColumnRef, Constant, JoinKind, NodeId, NodeKind, QueryId, RangeKind, Select,
    Target, Tree,
};
use sql_catalog::pg_catalog::Context;
use sql_error::stack::level;
use sql_types::PgType;

use super::column_types::{column_base, column_type};
use super::normalize::operator;
use super::qualifier::hidden_comparison;

/// If any join needs it, converts all of them: an outer join may merge the columns of an inner one again.
pub(super) fn convert(tree: &mut Tree, context: &Context) {
    let catalog = &*context.catalog;
    let is_hidden = |pair: &[ColumnRef; 2]| {
        hidden_comparison(context, pair.map(|column| column_base(tree, catalog, column).unwrap_or(PgType::Void)))
            .is_some()
    };
    if !tree.ranges.iter().any(|range| matches!(&range.kind, RangeKind::Join(join) if join.using.iter().any(is_hidden)))
    {
        return;
    }

    let original = tree.clone();
    let mut converter = Converter { original: &original, tree, catalog };
    for (index, node) in original.nodes.iter().enumerate() {
        if let NodeKind::Column(column) = node.kind
            && matches!(original[column.range].kind, RangeKind::Join(_))
        {
            let value = converter.value(column);
            let value = converter.tree.add(NodeKind::Cast, vec![value], node.ty.clone());
            converter.tree.nodes[index] = converter.tree[value].clone();
        }
    }
    (0..original.ranges.len()).for_each(|index| converter.range(index));
}

struct Converter<'a> {
    original: &'a Tree,
    tree: &'a mut Tree,
    catalog: &'a Catalog,
}

impl Converter<'_> {
    fn range(&mut self, index: usize) {
        let mut range = self.original.ranges[index].clone();
        match range.kind.clone() {
            RangeKind::Join(mut join) if !join.using.is_empty() => {
                let mut tests = Vec::new();
                for pair in std::mem::take(&mut join.using) {
                    let sides = pair.map(|column| self.value(column));
                    tests.push(self.tree.add(operator("="), sides.into(), PgType::Bool));
                }
                join.on =
                    Some(if tests.len() == 1 { tests[0] } else { self.tree.add(NodeKind::And, tests, PgType::Bool) });
                range = RangeKind::Join(join).into();
            }
            // Only a subquery can give the alias the same columns as before.
            RangeKind::AliasedJoin { join, inputs } => {
                let columns = range.columns.iter().zip(inputs);
                let targets =
                    columns.map(|(name, input)| Target { name: name.clone(), value: self.value(input) }).collect();
                range.kind = RangeKind::Subquery { query: QueryId(self.tree.queries.len()), is_lateral: true };
                self.tree
                    .queries
                    .push(Body::Select(Box::new(Select { targets, from: vec![join], ..Select::default() })).into());
            }
            _ => return,
        }
        self.tree.ranges[index] = range;
    }

    /// An expression for a column that uses no merged column. `void` stands for a type that the tree does not show.
    fn value(&mut self, column: ColumnRef) -> NodeId {
        let (original, catalog) = (self.original, self.catalog);
        let base = column_base(original, catalog, column);
        let ty = column_type(original, catalog, column).unwrap_or_else(|| base.unwrap_or(PgType::Void).into());

        let join = match &original[column.range].kind {
            RangeKind::Join(join) => join,
            // An unused column of an aliased join may have been dropped.
            RangeKind::Relation { .. } if base.is_none() => {
                return self.tree.add(NodeKind::Constant(Constant::Null), Vec::new(), PgType::Text);
            }
            _ => return self.tree.add(NodeKind::Column(column), Vec::new(), ty),
        };

        let mut input = |side: usize| {
            let value = level(|| self.value(join.using[column.column as usize - 1][side]));
            match base {
                Some(base) if base != self.tree[value].ty.base => self.tree.add(NodeKind::Cast, vec![value], base),
                _ => value,
            }
        };
        match join.kind {
            JoinKind::Inner | JoinKind::Left => input(0),
            JoinKind::Right => input(1),
            JoinKind::Full => {
                let inputs = vec![input(0), input(1)];
                let call = Call::new(Callee::BuiltIn("coalesce".to_owned()), CallSyntax::Plain);
                self.tree.add(NodeKind::Call(Box::new(call)), inputs, ty)
            }
        }
    }
}
