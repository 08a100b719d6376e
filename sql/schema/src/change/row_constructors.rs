//! Adapts stored `ROW(…)` expressions to a composite type that has gained or lost fields.
//!
//! A constructor lists its values by position. As in PostgreSQL, an added field is NULL and a dropped one is left out.

use sql_catalog::definition::{Constant, NodeId, NodeKind, Root, StoredDefinition, Tree};
use sql_catalog::{Catalog, Descriptor, TypeDefinition};
use sql_types::PgType;

/// Whether a descriptor has a row constructor, of whatever type.
pub(crate) fn has_constructor(catalog: &Catalog, id: u32) -> bool {
    let Some(object) = catalog.descriptor(id) else { return false };
    let trees = object.stored_definitions().into_iter().filter_map(StoredDefinition::resolved);
    trees.flat_map(|tree| &tree.nodes).any(|node| node.kind == NodeKind::Row)
}

/// The catalogs before and after a statement.
#[derive(Clone, Copy)]
pub(crate) struct Refit<'a> {
    pub before: &'a Catalog,
    pub after: &'a Catalog,
}

impl Refit<'_> {
    /// A descriptor with its constructors adapted; `None` if none of them changes.
    pub fn descriptor(self, id: u32) -> Option<Descriptor> {
        let old = self.before.descriptor(id)?;
        let old_definitions = old.stored_definitions();
        let mut object = self.after.descriptor(id)?;

        let mut is_changed = false;
        let mut refit = |stored: &mut StoredDefinition, ty: PgType| {
            // A definition that the statement has added was resolved against the new fields.
            if old_definitions.contains(&&*stored)
                && let Some(tree) = stored.resolved().and_then(|tree| self.tree(tree, ty))
            {
                *stored = StoredDefinition::Resolved(tree.into());
                is_changed = true;
            }
        };

        match &mut object {
            Descriptor::Table(table) => {
                for column in &mut table.columns {
                    let ty = column.ty;
                    column.default.iter_mut().chain(&mut column.generated).for_each(|stored| refit(stored, ty));
                }
                table.checks.iter_mut().for_each(|check| refit(&mut check.expression, PgType::Bool));
                let statistics = table.statistics.iter_mut().flat_map(|object| &mut object.expressions);
                statistics.for_each(|stored| refit(stored, PgType::Unknown));
                table.queries_mut().for_each(|view| refit(&mut view.query, PgType::Unknown));
            }
            Descriptor::Type(ty) => {
                let TypeDefinition::Domain(domain) = &mut ty.definition else { return None };
                let ty = domain.over.base;
                domain.default.iter_mut().for_each(|stored| refit(stored, ty));
                domain.checks.iter_mut().for_each(|check| refit(&mut check.expression, PgType::Bool));
            }
            Descriptor::Routine(routine) => {
                let statements = routine.standard_body.iter_mut().flat_map(|body| &mut body.statements);
                statements.for_each(|stored| refit(stored, PgType::Unknown));
                for parameter in &mut routine.parameters {
                    let ty = self.before.type_of(parameter.ty).map_or(PgType::Unknown, |ty| ty.base);
                    parameter.default.iter_mut().for_each(|stored| refit(stored, ty));
                }
            }
            _ => {}
        }
        is_changed.then_some(object)
    }

    /// `ty` is the type that the tree's value is assigned to. Returns `None` if nothing changes.
    fn tree(self, old: &Tree, ty: PgType) -> Option<Tree> {
        let casts = old.nodes.iter().filter(|node| matches!(node.kind, NodeKind::Cast | NodeKind::ImplicitCast));
        let mut pending = Vec::from_iter(casts.map(|cast| (cast.args[0], cast.ty.base)));
        if let Root::Expression(root) = old.root {
            pending.push((root, ty));
        }

        let mut tree = old.clone();
        while let Some((id, ty)) = pending.pop() {
            let args = &old[id].args;
            match old[id].kind {
                NodeKind::Array => {
                    let element = ty.element().unwrap_or(ty);
                    pending.extend(args.iter().map(|arg| (*arg, element)));
                }
                NodeKind::Row => pending.extend(self.constructor(&mut tree, id, args, ty).unwrap_or_default()),
                _ => {}
            }
        }
        (tree != *old).then_some(tree)
    }

    /// Gives a constructor one value for each current field of `ty`. Returns the values that it keeps, with their types.
    fn constructor(self, tree: &mut Tree, row: NodeId, values: &[NodeId], ty: PgType) -> Option<Vec<(NodeId, PgType)>> {
        let old =
            self.before.type_by_id(ty.oid()).filter(|old| ty.is_row() && old.attributes().len() == values.len())?;
        let old_ids = Vec::from_iter(old.numbered_attributes().map(|(id, _)| id));

        let mut args = Vec::new();
        let mut kept = Vec::new();
        for (id, field) in self.after.type_by_id(ty.oid())?.numbered_attributes() {
            let value = old_ids.binary_search(&id).ok().map(|position| values[position]);
            kept.extend(value.map(|value| (value, field.ty.base)));
            args.push(
                value.unwrap_or_else(|| tree.add(NodeKind::Constant(Constant::Null), Vec::new(), PgType::Unknown)),
            );
        }
        tree.nodes[row.0].args = args;
        Some(kept)
    }
}
