//! The catalog objects that a definition refers to.

use std::collections::BTreeSet;

use sql_types::{Collation, PgType, Type};

use super::constant::Constant;
use super::field::{FieldOwner, FieldRef};
use super::node::{Callee, ColumnRef, Node, NodeKind};
use super::range::RangeKind;
use super::tree::Tree;

/// An object, or a part of one, that a definition needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reference {
    /// A column of the table that has the definition, by ID.
    OwnColumn(u32),
    /// The whole row of that table.
    OwnRow,
    /// A relation in FROM.
    Relation(u32),
    /// A relation's OID and the ID of one of its columns.
    Column(u32, u32),
    /// The whole row of a relation in FROM. This does not prevent dropping a column.
    WholeRow(u32),
    /// The primary key of this table, which a GROUP BY relies on.
    PrimaryKey(u32),
    /// A user-defined type that a constant, a cast or a column definition list has, or has an array of.
    Type(u32),
    /// A composite type's OID and the ID of one of its attributes.
    Attribute(u32, u32),
    /// The collation of a COLLATE clause, unless it is a standard one. It may be built in.
    Collation(u32),
    /// An enum label.
    Label(u32),
    /// A user-defined function.
    Routine(u32),
    /// An extension.
    Extension(u32),
    /// The value of a constant of this OID alias type, such as the `regclass` in `nextval`, or a sequence in FROM. The
    /// object may be built in, or may not exist.
    Object(PgType, u32),
}

impl Tree {
    /// Everything that the definition refers to directly.
    pub fn references(&self) -> BTreeSet<Reference> {
        let mut found: BTreeSet<_> = self.grouped_tables.iter().copied().map(Reference::PrimaryKey).collect();

        for node in &self.nodes {
            found.extend(self.node_reference(node));
            if let NodeKind::Constant(constant) = &node.kind {
                add_constant(constant, node.ty.base, &mut found);
            }
        }

        for range in &self.ranges {
            match &range.kind {
                RangeKind::Relation { id, .. } => found.extend([Reference::Relation(*id)]),
                RangeKind::Sequence(id) => found.extend([Reference::Object(PgType::Regclass, *id)]),
                RangeKind::Functions { column_types, .. } => {
                    found.extend(column_types.iter().filter_map(type_reference))
                }
                RangeKind::Join(join) => {
                    found.extend(join.using.iter().flatten().filter_map(|column| self.column_reference(*column)));
                }
                _ => {}
            }
        }
        found
    }

    /// The type of each node, and of each entry in a column definition list.
    pub(crate) fn declared_types(&self) -> impl Iterator<Item = PgType> {
        let listed = self.ranges.iter().flat_map(|range| match &range.kind {
            RangeKind::Functions { column_types, .. } => &column_types[..],
            _ => &[],
        });
        self.nodes.iter().map(|node| &node.ty).chain(listed).map(Type::declared)
    }

    fn node_reference(&self, node: &Node) -> Option<Reference> {
        match &node.kind {
            // PostgreSQL discards such a cast, which dumps put on each whole row.
            NodeKind::Cast if node.args.iter().any(|operand| self[*operand].ty == node.ty) => None,
            NodeKind::Constant(_) | NodeKind::Cast | NodeKind::ImplicitCast => type_reference(&node.ty),
            NodeKind::Collate(Collation::Other(id)) => Some(Reference::Collation(*id)),
            NodeKind::Column(column) => self.column_reference(*column),
            NodeKind::WholeRow(range) => match self[*range].kind {
                RangeKind::Owner => Some(Reference::OwnRow),
                RangeKind::Relation { id, .. } => Some(Reference::WholeRow(id)),
                _ => None,
            },
            NodeKind::Operator { extension, .. } => extension.map(Reference::Extension),
            NodeKind::Call(call) => match call.callee {
                Callee::BuiltIn(_) => None,
                Callee::Extension(id, _) => Some(Reference::Extension(id)),
                Callee::Constructor(id) => Some(Reference::Type(id)),
                Callee::Routine(id) => Some(Reference::Routine(id)),
            },
            NodeKind::Field(field) => field_reference(field),
            _ => None,
        }
    }

    fn column_reference(&self, mut reference: ColumnRef) -> Option<Reference> {
        loop {
            let index = (reference.column as usize).saturating_sub(1);
            match &self[reference.range].kind {
                RangeKind::Owner => return Some(Reference::OwnColumn(reference.column)),
                RangeKind::Relation { id, .. } => return Some(Reference::Column(*id, reference.column)),
                RangeKind::Functions { outputs, .. } => return field_reference(outputs.get(index)?.field.as_ref()?),
                RangeKind::AliasedJoin { inputs, .. } => reference = *inputs.get(index)?,
                _ => return None,
            }
        }
    }
}

fn type_reference(ty: &Type) -> Option<Reference> {
    ty.declared().user_oid().map(Reference::Type)
}

fn field_reference(field: &FieldRef) -> Option<Reference> {
    match *field {
        FieldRef::Declared(FieldOwner::Type(ty), id) => Some(Reference::Attribute(ty, id)),
        FieldRef::Declared(FieldOwner::Relation(table), id) => Some(Reference::Column(table, id)),
        FieldRef::Anonymous(..) => None,
    }
}

/// As in PostgreSQL, an OID within an array or a record is not a dependency.
fn add_constant(constant: &Constant, ty: PgType, found: &mut BTreeSet<Reference>) {
    match constant {
        Constant::Object(oid) if ty.is_oid() => found.extend([Reference::Object(ty, *oid)]),
        Constant::Label(id) => found.extend([Reference::Label(*id)]),
        Constant::Array { elements, .. } => elements.iter().for_each(|element| add_constant(element, ty, found)),
        Constant::Record(fields) => fields.iter().for_each(|(_, field)| add_constant(field, ty, found)),
        Constant::Null | Constant::Text(_) | Constant::Object(_) => {}
    }
}
