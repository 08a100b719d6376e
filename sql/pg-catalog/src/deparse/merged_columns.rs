//! Columns merged by USING have no table to qualify them. Most equal one of their inputs, which is printed instead.

use sql_catalog::Catalog;
use sql_catalog::definition::{ColumnRef, JoinKind, NodeKind, RangeKind, Tree};
use sql_types::{Collation, PgType, Type};

use super::column_types::column_type;

/// Replaces each reference to a merged column with an input column that has the same value and type.
pub(super) fn replace_with_inputs(tree: &mut Tree, catalog: &Catalog) {
    for index in 0..tree.nodes.len() {
        if let NodeKind::Column(column) = tree.nodes[index].kind
            && matches!(tree[column.range].kind, RangeKind::Join(_))
            && let Some(input) = equal_input(tree, catalog, column, &tree.nodes[index].ty)
        {
            tree.nodes[index].kind = NodeKind::Column(input);
        }
    }
}

fn equal_input(tree: &Tree, catalog: &Catalog, column: ColumnRef, ty: &Type) -> Option<ColumnRef> {
    let RangeKind::Join(join) = &tree[column.range].kind else {
        return (column_type(tree, catalog, column)? == *ty).then_some(column);
    };

    let inputs = join.using.get(column.column as usize - 1)?;
    let candidates = match join.kind {
        JoinKind::Inner if has_one_form(ty) => &inputs[..],
        JoinKind::Inner | JoinKind::Left => &inputs[..1],
        JoinKind::Right => &inputs[1..],
        JoinKind::Full => &[],
    };
    candidates.iter().find_map(|input| equal_input(tree, catalog, *input, ty))
}

/// Whether equal values are identical, unlike `1.0` and `1.00`, or `a` and `A` as citext.
fn has_one_form(ty: &Type) -> bool {
    match ty.base {
        PgType::Text | PgType::Varchar | PgType::Name => !matches!(ty.collation, Collation::Other(_)),
        base => {
            base.is_integer() || base.is_oid() || base == PgType::Uuid || matches!(base.category(), 'B' | 'D' | 'E')
        }
    }
}
