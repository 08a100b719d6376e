//! The composite type that every table and view has. It is derived from the relation and has no stored descriptor.

use sql_types::{Field, PgType};

use super::TableDescriptor;
use super::acl::Acl;
use super::user_type::{DroppedAttribute, TypeDefinition, TypeDescriptor};

impl TableDescriptor {
    /// The relation's row type. Its attribute IDs are the IDs of the visible columns, which ascend.
    pub fn row_type(&self) -> TypeDescriptor {
        let mut attributes = Vec::new();
        let mut dropped_attributes = Vec::new();
        let mut next_id = 1;
        for column in self.columns.iter().filter(|column| !column.hidden) {
            debug_assert!(column.id >= next_id, "the columns of {} are not in the order of their IDs", self.name);
            dropped_attributes.extend((next_id..column.id).map(|id| DroppedAttribute { id, has_slot: true }));
            attributes.push(Field { name: column.name.clone(), ty: column.full_type() });
            next_id = column.id + 1;
        }

        let own = TypeDescriptor::of_relation(self.id, self.schema_id, &self.name, self.owner, attributes);
        TypeDescriptor { dropped_attributes, ..own }
    }
}

impl TypeDescriptor {
    /// The row type of a relation that has no dropped columns.
    pub(crate) fn of_relation(relation: u32, schema_id: u32, name: &str, owner: u32, attributes: Vec<Field>) -> Self {
        TypeDescriptor {
            id: PgType::row_of(relation).oid(),
            schema_id,
            name: name.to_owned(),
            owner,
            acl: Acl::default(),
            definition: TypeDefinition::Composite(attributes),
            dropped_attributes: Vec::new(),
            part_comments: Vec::new(),
            array_dimensions: Vec::new(),
            named_types: Vec::new(),
            named_at_version: Some(kv_types::version::ClusterVersion::NEWEST.0),
            comment: None,
        }
    }
}
