//! The collations and text search objects that a session sees.

use sql_context::names::quote_identifier;
use sql_types::Collation;

use super::Context;
use crate::SchemaObject;

impl Context {
    /// Those of the session's database, without the built-in ones.
    pub fn objects(&self) -> impl Iterator<Item = &SchemaObject> {
        self.catalog.user_objects().filter(|object| self.is_own_schema(object.schema_id))
    }

    /// An object's name, qualified and quoted as the search path requires.
    pub fn object_name(&self, id: u32) -> Option<String> {
        let object = self.catalog.object(id)?;
        Some(match self.is_object_visible(object) {
            true => quote_identifier(&object.name),
            false => self.name_in_schema(object.schema_id, &object.name),
        })
    }

    /// A COLLATE clause, with a space before it.
    pub fn collate_clause(&self, collation: Collation) -> String {
        self.object_name(collation.oid()).map(|name| format!(" COLLATE {name}")).unwrap_or_default()
    }

    /// Whether an unqualified name finds the object.
    pub(crate) fn is_object_visible(&self, object: &SchemaObject) -> bool {
        let found = self.catalog.find_object(&self.session, object.class(), std::slice::from_ref(&object.name));
        found.is_ok_and(|found| found.id == object.id)
    }
}
