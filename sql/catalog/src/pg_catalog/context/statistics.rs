//! Statistics objects by name and by OID.

use std::sync::Arc;

use sql_context::names::quote_identifier;

use super::Context;
use crate::{StatisticsDescriptor, Table};

/// One, with its table.
type Found<'c> = (&'c Arc<Table>, &'c StatisticsDescriptor);

impl Context {
    /// The statistics objects of the session's database.
    pub fn statistics_objects(&self) -> impl Iterator<Item = Found<'_>> {
        self.tables().flat_map(|table| std::iter::repeat(table).zip(&table.statistics))
    }

    /// The statistics object with this OID, with its table.
    pub fn statistics_by_id(&self, id: u32) -> Option<Found<'_>> {
        self.statistics_objects().find(|(_, object)| object.id == id)
    }

    /// The statistics object of this name in a schema, with its table.
    pub fn statistics_in(&self, schema_id: u32, name: &str) -> Option<Found<'_>> {
        self.statistics_objects().find(|(table, object)| table.schema_id == schema_id && object.name == name)
    }

    /// The same by `name`, on the search path, or by `schema.name`.
    pub fn find_statistics(&self, parts: &[String]) -> Option<Found<'_>> {
        match parts {
            [name] => self.searched_schemas().into_iter().find_map(|schema_id| self.statistics_in(schema_id, name)),
            [schema, name] => self.statistics_in(self.schema_id_of(schema)?, name),
            _ => None,
        }
    }

    pub(crate) fn is_statistics_visible(&self, id: u32) -> Option<bool> {
        let name = std::slice::from_ref(&self.statistics_by_id(id)?.1.name);
        Some(self.find_statistics(name).is_some_and(|(_, found)| found.id == id))
    }

    /// With its schema where it is not found without.
    pub fn statistics_name(&self, id: u32) -> Option<String> {
        let (table, object) = self.statistics_by_id(id)?;
        Some(match self.is_statistics_visible(id)? {
            true => quote_identifier(&object.name),
            false => self.name_in_schema(table.schema_id, &object.name),
        })
    }
}
