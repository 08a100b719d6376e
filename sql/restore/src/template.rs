//! Lends the translation of OIDs to CREATE DATABASE … TEMPLATE.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::{Catalog, CatalogManager, DatabaseDescriptor, Descriptor};
use sql_error::SqlError;
use sql_schema::IdTranslation;
use sql_types::{Datum, PgType};

use crate::ids::IdMap;

/// Allocates the OIDs for copying a database's objects into `new_database`. Roles keep theirs.
pub async fn translate_ids(
    manager: &CatalogManager,
    catalog: Arc<Catalog>,
    database: &DatabaseDescriptor,
    objects: &[Descriptor],
    new_database: u32,
) -> Result<Box<dyn IdTranslation>, SqlError> {
    let mut old = BTreeSet::from_iter(objects.iter().flat_map(Descriptor::defined_ids));
    old.extend(Descriptor::Database(database.clone()).defined_ids());
    let unused = manager.allocate_ids(old.len() as u32 + 1).await?;

    // New OIDs keep the order of the old ones, so those of a type stay consecutive.
    let mut ids = IdMap { objects: old.into_iter().zip(unused + 1..).collect(), unused, ..IdMap::default() };
    ids.objects.insert(database.id, new_database);
    ids.roles.extend(catalog.roles().map(|role| (role.id, role.id)));
    Ok(Box::new(ids))
}

impl IdTranslation for IdMap {
    fn copy_of(&self, object: Descriptor) -> Descriptor {
        self.descriptor(object)
    }

    fn translate_value(&self, value: &mut Datum, ty: PgType) {
        self.translate(value, ty);
    }
}
