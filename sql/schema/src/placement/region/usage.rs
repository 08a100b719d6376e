//! Proves that no table, definition or row uses a region that is being dropped.

use std::sync::Arc;

use sql_catalog::definition::Reference;
use sql_catalog::mutation::{self, Mutant};
use sql_catalog::{Catalog, Table, TableDescriptor, TableLocality};
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::codec::key_prefix;
use sql_types::Datum;
use txn::Span;

use crate::change::scan::Pages;
use crate::change::type_change::{Alteration, users_of};
use crate::context::Ddl;

/// A region as a value of the region enum.
#[derive(Clone, Copy)]
struct RegionValue<'a> {
    type_id: u32,
    name: &'a str,
}

impl RegionValue<'_> {
    fn occurs_in(self, value: &Datum) -> bool {
        match value {
            Datum::Enum(value) => value.type_oid == self.type_id && value.label == self.name,
            Datum::Array(array) => array.values.iter().any(|element| self.occurs_in(element)),
            Datum::Record(record) => record.values.iter().any(|field| self.occurs_in(field)),
            _ => false,
        }
    }
}

/// The error for a region that cannot be dropped.
pub(super) fn in_use(region: &str, reason: &str) -> SqlError {
    SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, format!("cannot drop region \"{region}\": {reason}"))
}

/// Refuses if a table is REGIONAL BY TABLE IN the region.
pub(super) fn check_no_table_at_home(catalog: &Catalog, database_id: u32, region: &str) -> Result<(), SqlError> {
    let locality = TableLocality::Region(region.to_owned());
    let Some(table) = catalog.tables_of(database_id).find(|table| table.locality == locality) else { return Ok(()) };
    Err(in_use(region, &format!("it is the home of table \"{}\"", table.name))
        .hint("Move the table with ALTER TABLE ... SET LOCALITY first."))
}

/// Refuses if a table has a hidden region column, whose default would fail in a database without regions.
pub(super) fn check_no_hidden_column(catalog: &Catalog, database_id: u32, region: &str) -> Result<(), SqlError> {
    for table in catalog.tables_of(database_id) {
        if let Some(column) = table.columns.iter().find(|column| column.is_hidden_region()) {
            let [relation, column] = [&table.name, &column.name].map(|name| quote_identifier(name));
            return Err(in_use(region, &format!("table \"{}\" has a hidden region column", table.name))
                .hint(format!("Run ALTER TABLE {relation} DROP COLUMN {column} first.")));
        }
    }
    Ok(())
}

/// Checks that no definition or row uses the region. Returns the descriptors to write for the locked tables.
pub(super) async fn release(
    ddl: &mut Ddl<'_>,
    alteration: &Alteration,
    name: &str,
) -> Result<Vec<TableDescriptor>, SqlError> {
    check_definitions(alteration, name)?;
    let region = RegionValue { type_id: alteration.ty.id, name };
    let running = ddl.running(Arc::from([]));

    let mut released = Vec::new();
    for table in &alteration.tables {
        assert!(
            table.region_column().is_none() || table.row_regions().len() == alteration.ty.labels().len(),
            "region_outlives_rows: table {} has other regions than its database",
            table.id
        );
        if table.kind().has_storage() && !mutation::is(Mutant::RegionDroppedUnchecked) {
            check_region_is_empty(&running, table, region).await?;
            check_other_columns(&running, table, region).await?;
        }

        // No row reads as such a missing value, or the checks would have found it.
        let mut descriptor = table.descriptor().clone();
        for (column, missing) in descriptor.columns.iter_mut().zip(table.absent_row()) {
            column.missing.take_if(|_| region.occurs_in(&missing));
        }
        released.push(descriptor);
    }
    Ok(released)
}

fn check_definitions(Alteration { ty, context, .. }: &Alteration, region: &str) -> Result<(), SqlError> {
    let label = ty.labels().iter().find(|label| label.label == region);
    let label = label.ok_or_else(|| SqlError::internal("the region enum lacks a region"))?.id;

    for user in users_of(&context.catalog, ty.id).into_iter().filter_map(|id| context.catalog.descriptor(id)) {
        let mut trees = user.stored_definitions().into_iter().filter_map(|definition| definition.resolved());
        let bounds = context.catalog.children(user.id()).filter_map(|child| child.partition_bound.as_ref());
        let is_in_bound = bounds.flat_map(|bound| bound.constants()).any(|value| value.has_label(label));
        if (is_in_bound || trees.any(|tree| tree.references().contains(&Reference::Label(label))))
            && let Some(object) = user.securable()
        {
            return Err(in_use(region, &format!("the definition of {} \"{}\" names it", object.word, object.name)));
        }
    }
    Ok(())
}

/// Reads at most one row from the region's part of a REGIONAL BY ROW table.
async fn check_region_is_empty(running: &Running, table: &Table, region: RegionValue<'_>) -> Result<(), SqlError> {
    let Some((_, value)) = table.row_regions().into_iter().find(|(name, _)| *name == region.name) else {
        return Ok(());
    };
    let keys = table.keys(&table.primary);
    let encoded = key_prefix(table, &table.primary, [&value])?.split_off(keys.prefix().len());

    for mut start in keys.bucket_prefixes() {
        start.extend(&encoded);
        let span = Span { end: kv_types::keys::prefix_end(&start), start: start.into() };
        if Pages::over(running, table, span).count_up_to(1).await? > 0 {
            return Err(in_use(region.name, &format!("table \"{}\" has rows in it", table.name))
                .hint("Delete the rows, or move them by updating their region column."));
        }
    }
    Ok(())
}

/// Scans a table if other columns than its region column can hold the value.
async fn check_other_columns(running: &Running, table: &Table, region: RegionValue<'_>) -> Result<(), SqlError> {
    let mut others = table.columns.iter().filter(|column| table.locality != TableLocality::ByRow(column.id));
    if !others.any(|column| running.catalog.is_made_of(column.ty, region.type_id)) {
        return Ok(());
    }
    if running.catalog.is_temporary(table.schema_id) {
        return Err(in_use(region.name, &format!("temporary table \"{}\" may contain it", table.name)));
    }

    let mut pages = Pages::new(running, table, &table.primary);
    while let Some(rows) = pages.next_rows().await? {
        if let Some(at) = rows.iter().find_map(|(_, row)| row.iter().position(|value| region.occurs_in(value))) {
            let reason = format!("column \"{}\" of table \"{}\" contains it", table.columns[at].name, table.name);
            return Err(in_use(region.name, &reason).hint("Update the rows, or drop the column."));
        }
    }
    Ok(())
}
