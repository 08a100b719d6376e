//! The types of installed extensions. They have fixed OIDs and no descriptors, so the extension's descriptor stands for them.

use std::sync::Arc;

use sql_types::PgType;

use super::Catalog;
use crate::operator_class::OperatorClass;
use crate::{Extension, ExtensionDescriptor, FIRST_USER_ID};

impl Catalog {
    /// The types and array types of the extension with this OID.
    pub fn extension_types(&self, id: u32) -> impl Iterator<Item = PgType> {
        self.extensions
            .get(&id)
            .and_then(|installed| Extension::named(&installed.name))
            .into_iter()
            .flat_map(Extension::pg_types)
    }

    /// The objects that the script of the extension with this OID created.
    pub fn script_members(&self, id: u32) -> &[u32] {
        self.extensions.get(&id).map_or(&[], |extension| &extension.members)
    }

    /// The type of this name that an extension has put into a schema.
    pub fn extension_type_in(&self, schema_id: u32, name: &str) -> Option<PgType> {
        let installed = self.extensions().filter(|extension| extension.schema_id == schema_id);
        installed.flat_map(|extension| self.extension_types(extension.id)).find(|ty| ty.typname() == name)
    }

    /// Whether an extension in a schema [reserves](Extension::reserved_types) the name of a type.
    pub fn is_reserved_type_name(&self, schema_id: u32, name: &str) -> bool {
        self.extension_type_in(schema_id, name).is_some_and(|ty| !ty.needs_version_6())
    }

    /// The extension that provides a type in a database.
    pub fn extension_of_type(&self, database_id: u32, ty: PgType) -> Option<&Arc<ExtensionDescriptor>> {
        ty.is_from_extension().then(|| self.extension(database_id, Extension::of_type(ty)?.name))?
    }

    /// Whether an extension in one of these schemas [reserves](Extension::reserves) a signature.
    pub fn is_extension_function(&self, schemas: &[u32], name: &str, args: &[PgType]) -> bool {
        self.extension_with(schemas, name).is_some()
            && Extension::of_function(name).is_some_and(|extension| extension.reserves(name, args))
    }

    /// The descriptor that `dependent` needs because it refers to an OID: the extension, if that is the OID of a member.
    pub fn provider(&self, dependent: u32, referenced: u32) -> u32 {
        let name = match PgType::from_oid(referenced).and_then(Extension::of_type) {
            Some(extension) => Some(extension.name),
            None if referenced >= FIRST_USER_ID => None,
            None => OperatorClass::all().find(|class| class.id == referenced).and_then(|class| class.extension),
        };
        let extension = name.and_then(|name| self.extension(self.database_of(dependent)?, name));
        extension.map_or(referenced, |extension| extension.id)
    }
}
