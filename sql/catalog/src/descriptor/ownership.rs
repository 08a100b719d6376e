//! The headers of the kinds that have no module of their own, and the operations on any descriptor's header.

use super::header::{CatalogObject, Header, HeaderMut, Kind, Parent, catalog_object};
use super::{
    Acl, ColumnDescriptor, DatabaseDescriptor, Descriptor, ExtensionDescriptor, ObjectKind, RoleDescriptor,
    RoutineDescriptor, SchemaDescriptor, SchemaObject, Securable, SequenceDescriptor, TableDescriptor, TablePart,
    TypeDescriptor,
};

catalog_object!(DatabaseDescriptor { kind: |_| Kind::new("database", "pg_database"), parent: Cluster, acl: Database });
catalog_object!(SchemaDescriptor {
    kind: |_| Kind::new("schema", "pg_namespace"),
    parent: Database(database_id),
    acl: Schema
});
catalog_object!(SequenceDescriptor {
    kind: |_| Kind::new("sequence", "pg_class"),
    parent: Schema(schema_id),
    acl: Sequence
});
catalog_object!(TypeDescriptor { kind: |_| Kind::new("type", "pg_type"), parent: Schema(schema_id), acl: Type });
catalog_object!(RoutineDescriptor {
    kind: |routine| Kind::new(routine.kind(), if routine.operator.is_some() { "pg_operator" } else { "pg_proc" }),
    parent: Schema(schema_id),
    acl: Routine
});
catalog_object!(SchemaObject {
    kind: |object| Kind::new(object.class().name(), object.class().system_table()),
    parent: Schema(schema_id)
});
catalog_object!(ExtensionDescriptor { kind: |_| Kind::new("extension", "pg_extension"), parent: Schema(schema_id) });

impl CatalogObject for RoleDescriptor {
    fn header(&self) -> Header<'_> {
        Header {
            kind: Kind::new("role", "pg_authid"),
            id: self.id,
            name: &self.name,
            parent: Parent::Cluster,
            owner: None,
            acl: None,
            comment: self.comment.as_deref(),
        }
    }

    fn header_mut(&mut self) -> HeaderMut<'_> {
        HeaderMut { name: Some(&mut self.name), comment: Some(&mut self.comment), ..HeaderMut::default() }
    }
}

impl CatalogObject for TableDescriptor {
    fn header(&self) -> Header<'_> {
        Header {
            kind: Kind::new(self.kind().name(), "pg_class"),
            id: self.id,
            name: &self.name,
            parent: Parent::Schema(self.schema_id),
            owner: Some(self.owner),
            acl: Some((ObjectKind::Table, &self.acl)),
            comment: self.comment(TablePart::Whole),
        }
    }

    fn header_mut(&mut self) -> HeaderMut<'_> {
        HeaderMut {
            name: Some(&mut self.name),
            parent: Some(&mut self.schema_id),
            owner: Some(&mut self.owner),
            acl: Some(&mut self.acl),
            comment: None,
        }
    }
}

impl TableDescriptor {
    /// The input of privilege checks.
    pub fn securable(&self) -> Securable<'_> {
        let word = self.kind().name();
        Securable { kind: ObjectKind::Table, word, name: &self.name, owner: self.owner, acl: &self.acl }
    }

    /// The same of one of its columns, which is called as the table is.
    pub fn securable_column<'a>(&'a self, column: &'a ColumnDescriptor) -> Securable<'a> {
        Securable { kind: ObjectKind::Column, acl: &column.acl, ..self.securable() }
    }
}

impl Descriptor {
    /// The properties that do not depend on its kind.
    pub fn header(&self) -> Header<'_> {
        self.object().header()
    }

    /// Those of them that can change.
    pub fn header_mut(&mut self) -> HeaderMut<'_> {
        self.object_mut().header_mut()
    }

    /// The input of privilege checks; `None` if nothing can be granted on it.
    pub fn securable(&self) -> Option<Securable<'_>> {
        self.header().securable()
    }

    /// The schema that it is in, if it is in one.
    pub fn schema_id(&self) -> Option<u32> {
        self.header().schema_id()
    }

    /// Its own list, and then those of its columns.
    pub fn acls_mut(&mut self) -> Vec<&mut Acl> {
        match self {
            Descriptor::Table(table) => {
                std::iter::once(&mut table.acl).chain(table.columns.iter_mut().map(|column| &mut column.acl)).collect()
            }
            other => Vec::from_iter(other.header_mut().acl),
        }
    }

    /// The roles that own it, or that its privileges and policies name.
    pub fn named_roles(&mut self) -> Vec<u32> {
        let mut roles = Vec::from_iter(self.header().owner);
        let items = self.acls_mut().into_iter().flat_map(|acl| acl.0.iter().flatten());
        roles.extend(items.flat_map(|item| [item.grantee, item.grantor]));
        for (_, acl) in self.built_in_acls_mut().into_iter().flat_map(|acls| acls.0.iter()) {
            roles.extend(acl.0.iter().flatten().flat_map(|item| [item.grantee, item.grantor]));
        }

        match self {
            Descriptor::Table(table) => {
                roles.extend(table.row_security.policies.iter().flat_map(|policy| &policy.roles))
            }
            Descriptor::Database(database) => {
                for entry in &database.default_privileges {
                    roles.extend(entry.items.iter().map(|item| item.grantee).chain([entry.role]));
                }
            }
            _ => {}
        }
        roles.retain(|role| *role != super::PUBLIC);
        roles
    }

    /// Gives it to a role, with all that its former owner had on it and has granted.
    pub fn set_owner(&mut self, new: u32) {
        let Some(owner) = self.header_mut().owner else { return };
        let old = std::mem::replace(owner, new);
        self.acls_mut().into_iter().for_each(|acl| acl.change_owner(old, new));
    }
}
