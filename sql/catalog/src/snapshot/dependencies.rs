//! Queries on the [dependency graph](crate::dependency). Their cost follows the number of dependents, not the size of
//! the catalog.

use std::collections::BTreeSet;

use super::Catalog;
use crate::dependency::{DependencyKind, Edge, ObjectAddress, Part};
use crate::operator_class::OperatorClass;

impl Catalog {
    /// The edges that start in a descriptor.
    pub(crate) fn edges_from(&self, id: u32) -> &[crate::dependency::Edge] {
        self.graph.edges_from(id)
    }

    /// The dependencies on a descriptor and on its parts.
    pub fn edges_to(&self, id: u32) -> Vec<Edge> {
        let mut edges: Vec<Edge> = self.graph.edges_to(id).map(|edge| self.completed(edge)).collect();

        for (alias, part) in self.aliases(id) {
            let is_local = |edge: &Edge| self.database_of(edge.dependent.descriptor) == self.database_of(id);
            let local = self.graph.edges_to(alias).filter(is_local);
            edges.extend(local.map(|edge| Edge { referenced: ObjectAddress::new(id, part), ..edge }));
        }

        // A foreign key needs every partition of the table that it refers to.
        for (table, key) in self.references_to(id).filter(|(_, key)| key.referenced_table != id && key.parent.is_none())
        {
            let dependent = ObjectAddress::new(table.id, Part::Constraint(key.id));
            edges.push(Edge { dependent, referenced: ObjectAddress::whole(id), kind: DependencyKind::Normal });
        }
        edges
    }

    /// The dependencies on an object and on its columns.
    pub fn dependents(&self, object: ObjectAddress) -> Vec<Edge> {
        let mut edges = self.edges_to(object.descriptor);
        edges.retain(|edge| object.contains(edge.referenced));
        edges
    }

    /// The IDs of the other descriptors that depend directly on this one.
    pub fn referrers(&self, id: u32) -> BTreeSet<u32> {
        self.edges_to(id).iter().map(|edge| edge.dependent.descriptor).filter(|other| *other != id).collect()
    }

    /// The IDs of the descriptors that this one and its parts depend on directly.
    pub fn referenced_ids(&self, id: u32) -> BTreeSet<u32> {
        self.graph.edges_from(id).iter().map(|edge| self.provider(id, edge.referenced.descriptor)).collect()
    }

    /// The object that this one is an internal part of.
    pub fn internal_owner(&self, object: ObjectAddress) -> Option<ObjectAddress> {
        let own = self.graph.edges_from(object.descriptor).iter().filter(|edge| edge.dependent == object);
        let internal = own.map(|edge| self.completed(*edge)).find(|edge| edge.kind == DependencyKind::Internal);
        internal.map(|edge| edge.referenced)
    }

    /// The parent table's index, foreign key or trigger that this one, or the index of this constraint, is attached to.
    pub fn partition_owner(&self, object: ObjectAddress) -> Option<ObjectAddress> {
        let mut edges = self.graph.edges_from(object.descriptor).iter();
        let found = edges.find(|edge| edge.kind == DependencyKind::Partition && edge.dependent.oid() == object.oid());
        found.map(|edge| edge.referenced)
    }

    /// The OID of the parent table's constraint that a partition's key or foreign key is attached to.
    pub fn parent_constraint(&self, table: u32, constraint: u32) -> Option<u32> {
        let owner = self.partition_owner(ObjectAddress::new(table, Part::Constraint(constraint)))?;
        self.table(owner.descriptor)?.constraints().map(|(id, ..)| id).find(|id| *id == owner.oid())
    }

    /// Adds the facts that only the referenced table has.
    fn completed(&self, mut edge: Edge) -> Edge {
        let Some(table) = self.table(edge.referenced.descriptor) else { return edge };

        if edge.referenced == ObjectAddress::primary_key(table.id) {
            edge.referenced.part = Part::Constraint(table.primary_constraint().unwrap_or(&table.primary).id);
        }
        if let Part::Column(id) = edge.referenced.part
            && let Some(column) = table.column_by_id(id)
            && column.identity.and(column.sequence_id) == Some(edge.dependent.descriptor)
        {
            edge.kind = DependencyKind::Internal;
        }
        edge
    }

    /// The other OIDs by which definitions may refer to a descriptor or to its parts.
    fn aliases(&self, id: u32) -> Vec<(u32, Part)> {
        if let Some(table) = self.table(id) {
            table.all_indexes().map(|index| (index.id, Part::Index(index.id))).collect()
        } else if let Some(ty) = self.type_by_id(id) {
            let array = ty.pg_type().array().map(|array| (array.oid(), Part::ArrayType));
            array.into_iter().chain([(ty.relation_id(), Part::Whole)]).collect()
        } else if let Some(extension) = self.extensions.get(&id) {
            let classes = OperatorClass::all().filter(|class| class.extension == Some(&extension.name));
            let members = classes.map(|class| class.id).chain(self.extension_types(id).map(|ty| ty.oid()));
            members.map(|oid| (oid, Part::Whole)).collect()
        } else {
            Vec::new()
        }
    }
}
