//! What all objects have that belong to a role: an owner, and a list of what was granted on them.

use super::{
    Acl, ColumnDescriptor, DatabaseDescriptor, Descriptor, ExtensionDescriptor, ObjectKind, RoutineDescriptor,
    SchemaDescriptor, Securable, SequenceDescriptor, TableDescriptor, TypeDescriptor,
};

macro_rules! securable {
    ($($descriptor:ty: $kind:ident, $word:expr;)*) => {$(
        impl $descriptor {
            /// What it takes to tell who may do what with it.
            pub fn securable(&self) -> Securable<'_> {
                let word: fn(&Self) -> &'static str = $word;
                Securable { kind: ObjectKind::$kind, word: word(self), name: &self.name, owner: self.owner, acl: &self.acl }
            }
        }
    )*};
}

securable! {
    DatabaseDescriptor: Database, |_| "database";
    SchemaDescriptor: Schema, |_| "schema";
    TableDescriptor: Table, |table| table.kind().name();
    SequenceDescriptor: Sequence, |_| "sequence";
    TypeDescriptor: Type, |_| "type";
    RoutineDescriptor: Routine, RoutineDescriptor::kind;
}

impl ExtensionDescriptor {
    /// What it takes to tell who owns it. Nothing is granted on an extension.
    pub fn securable(&self) -> Securable<'_> {
        Securable { kind: ObjectKind::Column, word: "extension", name: &self.name, owner: self.owner, acl: &Acl(None) }
    }
}

impl TableDescriptor {
    /// The same of one of its columns, which is called as the table is.
    pub fn securable_column<'a>(&'a self, column: &'a ColumnDescriptor) -> Securable<'a> {
        Securable { kind: ObjectKind::Column, acl: &column.acl, ..self.securable() }
    }
}

impl Descriptor {
    /// What it takes to tell who may do what with it; `None` for a role.
    pub fn securable(&self) -> Option<Securable<'_>> {
        Some(match self {
            Descriptor::Database(database) => database.securable(),
            Descriptor::Schema(schema) => schema.securable(),
            Descriptor::Table(table) => table.securable(),
            Descriptor::Sequence(sequence) => sequence.securable(),
            Descriptor::Object(object) => object.securable(),
            Descriptor::Type(ty) => ty.securable(),
            Descriptor::Routine(routine) => routine.securable(),
            Descriptor::Extension(extension) => extension.securable(),
            Descriptor::Role(_) => return None,
        })
    }

    /// The schema that it is in, if it is in one.
    pub fn schema_id(&self) -> Option<u32> {
        match self {
            Descriptor::Object(object) => Some(object.schema_id),
            Descriptor::Table(table) => Some(table.schema_id),
            Descriptor::Sequence(SequenceDescriptor { schema_id, .. })
            | Descriptor::Type(TypeDescriptor { schema_id, .. })
            | Descriptor::Routine(RoutineDescriptor { schema_id, .. })
            | Descriptor::Extension(ExtensionDescriptor { schema_id, .. }) => Some(*schema_id),
            Descriptor::Database(_) | Descriptor::Schema(_) | Descriptor::Role(_) => None,
        }
    }

    /// Its own list, and then those of its columns.
    pub fn acls_mut(&mut self) -> Vec<&mut Acl> {
        match self {
            Descriptor::Table(table) => {
                std::iter::once(&mut table.acl).chain(table.columns.iter_mut().map(|column| &mut column.acl)).collect()
            }
            Descriptor::Database(DatabaseDescriptor { acl, .. })
            | Descriptor::Schema(SchemaDescriptor { acl, .. })
            | Descriptor::Sequence(SequenceDescriptor { acl, .. })
            | Descriptor::Type(TypeDescriptor { acl, .. })
            | Descriptor::Routine(RoutineDescriptor { acl, .. }) => vec![acl],
            Descriptor::Role(_) | Descriptor::Extension(_) | Descriptor::Object(_) => Vec::new(),
        }
    }

    /// The roles that own it, or that its privileges and policies name.
    pub fn named_roles(&mut self) -> Vec<u32> {
        let mut roles = Vec::from_iter(self.securable().map(|object| object.owner));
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
        let owner = match self {
            Descriptor::Object(object) => &mut object.owner,
            Descriptor::Table(table) => &mut table.owner,
            Descriptor::Database(DatabaseDescriptor { owner, .. })
            | Descriptor::Schema(SchemaDescriptor { owner, .. })
            | Descriptor::Sequence(SequenceDescriptor { owner, .. })
            | Descriptor::Type(TypeDescriptor { owner, .. })
            | Descriptor::Routine(RoutineDescriptor { owner, .. })
            | Descriptor::Extension(ExtensionDescriptor { owner, .. }) => owner,
            Descriptor::Role(_) => return,
        };
        let old = std::mem::replace(owner, new);
        self.acls_mut().into_iter().for_each(|acl| acl.change_owner(old, new));
    }
}
