//! `template1`, the database that CREATE DATABASE copies by default.

use std::sync::Arc;

use crate::{Acl, AclItem, Catalog, DatabaseDescriptor, Descriptor, ObjectKind, PUBLIC, Privileges, SUPERUSER_OID};

/// Its name.
pub const TEMPLATE1: &str = "template1";
/// Its OID. Descriptors use PostgreSQL's, 1, for other purposes.
pub const TEMPLATE1_OID: u32 = 12_990;

/// The database and its `public` schema.
pub fn template1() -> [Descriptor; 2] {
    let mut items = ObjectKind::Database.default_acl(SUPERUSER_OID);
    items.retain(|item| item.grantee != PUBLIC);
    items.insert(0, AclItem::new(PUBLIC, SUPERUSER_OID, Privileges::CONNECT));

    let database = DatabaseDescriptor {
        acl: Acl(Some(items)),
        comment: Some("default template for new databases".to_owned()),
        ..DatabaseDescriptor::new(TEMPLATE1_OID, TEMPLATE1, SUPERUSER_OID)
    };
    let public = database.public_schema(TEMPLATE1_OID + 1);
    [Descriptor::Database(database), Descriptor::Schema(public)]
}

impl DatabaseDescriptor {
    /// Whether any role with CREATEDB may copy it. `template1` needs no flag, which older nodes would drop.
    pub fn is_template(&self) -> bool {
        self.template_flag.unwrap_or(self.id == TEMPLATE1_OID)
    }
}

impl Catalog {
    /// The databases that SHOW lists. As in earlier releases, `template1` is not among them.
    pub fn listed_databases(&self) -> impl Iterator<Item = &Arc<DatabaseDescriptor>> {
        self.databases().filter(|database| database.name != TEMPLATE1 || !database.is_template())
    }
}
