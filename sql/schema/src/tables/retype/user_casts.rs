//! Makes user-defined casts follow a column's type. They are stored as marked calls of the old type's function.

use sql_catalog::definition::{Definition, Node, NodeKind, Root, StoredDefinition, Tree};
use sql_catalog::{Catalog, TableDescriptor};
use sql_error::SqlError;
use sql_types::Type;

use super::uses_any;
use crate::definitions::uses_whole_row;
use crate::tables::inheritance::remapped;

type Reparsed = Result<(StoredDefinition, Type), SqlError>;

/// Resolves an expression again with `reparse`, and with it the functions of its user-defined casts.
///
/// If a new type has no cast of its own, the old functions stay where they accept it. PostgreSQL would refuse the change or
/// convert through text, but earlier releases keep them.
pub(super) fn choose_again(stored: &StoredDefinition, reparse: impl Fn(&StoredDefinition) -> Reparsed) -> Reparsed {
    let Some(tree) = stored.resolved().filter(|_| stored.has_user_cast()) else { return reparse(stored) };

    match reparse(&with_explicit_casts(tree)) {
        Ok(new) if casts_through_text(&new.0) <= casts_through_text(stored) => Ok(new),
        other => reparse(stored).or(other),
    }
}

/// The operand of the user-defined cast that converts an expression to its column's type, if there is one.
pub(super) fn without_assignment_cast(stored: &StoredDefinition) -> Option<StoredDefinition> {
    let tree = stored.resolved()?;
    let root = Root::Expression(tree.expression().filter(|top| top.is_user_cast())?.args[0]);
    Some(Definition::from(Tree { root, ..Tree::clone(tree) }).into())
}

/// Gives a child the casts that were chosen for its parents' checks and indexes. Its own may have been plain calls, or
/// theirs, if one of the tables is from a dump or from before cluster version 6.
pub(super) fn follow_parents(child: &mut TableDescriptor, changed: &[u32], catalog: &Catalog) -> Result<(), SqlError> {
    let own = child.clone();
    let follows = |stored: &StoredDefinition, model: &StoredDefinition| {
        (stored.has_user_cast() || model.has_user_cast()) && uses_any(stored, changed) && !uses_whole_row(model)
    };

    for parent in own.parents.iter().filter_map(|id| catalog.table(*id)) {
        // One of several parents may be changed later.
        let has_new_type = |id: &u32| {
            let columns = parent.matching_column(&own, *id).zip(own.column_by_id(*id));
            columns.is_none_or(|(above, column)| above.full_type() == column.full_type())
        };
        if !changed.iter().all(has_new_type) {
            continue;
        }

        for check in &mut child.checks {
            let model = parent.checks.iter().find(|model| model.name == check.name && !model.no_inherit);
            if let Some(model) = model.filter(|model| follows(&check.expression, &model.expression)) {
                check.expression = remapped((&model.expression, parent), &own)?;
            }
        }

        for index in &own.indexes {
            let Some(above) = parent.indexes.iter().find(|above| index.parent == Some(above.id)) else { continue };
            for (id, model) in index.column_ids().zip(above.column_ids()) {
                if let Some(column) = child.columns.iter_mut().find(|column| column.id == id && column.is_virtual())
                    && let Some(model) = parent.column_by_id(model)
                    && let Some((stored, expression)) = column.generated.as_mut().zip(model.generated.as_ref())
                    && follows(stored, expression)
                {
                    *stored = remapped((expression, parent), &own)?;
                    (column.ty, column.typmod, column.collation) = (model.ty, model.typmod, model.collation);
                }
            }
        }
    }
    Ok(())
}

/// A copy for printing that has casts in place of the calls. As in PostgreSQL, implicit ones become explicit, so that
/// their results keep their types.
fn with_explicit_casts(stored: &Tree) -> StoredDefinition {
    let mut tree = stored.clone();
    for (node, original) in tree.nodes.iter_mut().zip(&stored.nodes) {
        let call = match original.kind {
            NodeKind::Cast => &stored[original.args[0]],
            _ => original,
        };
        if !call.is_user_cast() {
            continue;
        }

        // PostgreSQL does not store a cast to a column's own type.
        let operand = &stored[call.args[0]];
        let is_redundant = operand.kind == NodeKind::Cast
            && matches!(&stored[operand.args[0]], Node { kind: NodeKind::Column(_), ty, .. } if *ty == operand.ty);
        node.args.clone_from(if is_redundant { &operand.args } else { &call.args });
        node.kind = NodeKind::Cast;
    }
    Definition::from(tree).into()
}

/// Counts the casts between a string and another kind of type, which every type has.
fn casts_through_text(stored: &StoredDefinition) -> usize {
    let Some(tree) = stored.resolved() else { return 0 };
    let casts = tree.nodes.iter().filter(|node| node.kind == NodeKind::Cast);
    casts.filter(|cast| cast.ty.base.is_string() != tree[cast.args[0]].ty.base.is_string()).count()
}
