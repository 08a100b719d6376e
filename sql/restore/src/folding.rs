//! Converts a table that is restored into a database with another [`sql_types::Folding`].

use sql_catalog::{Catalog, ColumnDescriptor, IndexDescriptor, Table};
use sql_error::SqlError;
use sql_types::{Datum, PgType, TypeSettings, parse_text, to_text};

/// Refuses a partitioned table whose bounds overlap under its new folding.
pub(crate) fn check_bounds(catalog: &Catalog, table: &Table) -> Result<(), SqlError> {
    if table.partition_columns().any(|column| holds_citext(catalog, column.ty)) {
        catalog
            .children(table.id)
            .try_for_each(|partition| sql_schema::check_partition_bound(catalog, table, partition))?;
    }
    Ok(())
}

/// Whether the new folding may put rows outside their partition, or break a constraint between rows that no rebuild checks.
pub(crate) fn needs_validation(catalog: &Catalog, old: &Table, new: &Table) -> bool {
    old.text_rules.folding.case != new.text_rules.folding.case
        && new.columns.iter().any(|column| holds_citext(catalog, column.ty))
        && (new.is_partition()
            || !new.foreign_keys.is_empty()
            || new.indexes.iter().any(|index| index.is_checked_afterwards()))
}

/// Whether an index's entries may differ under the new folding.
pub(crate) fn changes_entries(catalog: &Catalog, old: &Table, new: &Table, index: &IndexDescriptor) -> bool {
    old.text_rules.folding != new.text_rules.folding
        && (index.kind().has_terms() || new.columns.iter().any(|column| holds_citext(catalog, column.ty)))
}

/// Converts the citext values in the rows of one table.
pub(crate) struct Refolder<'a> {
    columns: Vec<(usize, &'a ColumnDescriptor)>,
    settings: TypeSettings,
}

impl<'a> Refolder<'a> {
    pub fn new(catalog: &Catalog, old: &Table, new: &'a Table) -> Self {
        let folding = new.text_rules.folding;
        let mut columns = Vec::from_iter(new.columns.iter().enumerate());
        columns.retain(|(_, column)| old.text_rules.folding != folding && holds_citext(catalog, column.ty));

        let settings = TypeSettings { folding, user_types: catalog.user_types().clone(), ..TypeSettings::default() };
        Refolder { columns, settings }
    }

    pub fn convert(&self, row: &mut [Datum]) -> Result<(), SqlError> {
        for (at, column) in &self.columns {
            if !row[*at].is_null() {
                let text = to_text(&row[*at], column.ty, column.typmod, &self.settings);
                row[*at] = parse_text(&text, column.ty, column.typmod, &self.settings)?;
            }
        }
        Ok(())
    }
}

fn holds_citext(catalog: &Catalog, ty: PgType) -> bool {
    let fields = catalog.user_types().fields(ty).into_iter().flat_map(|fields| fields.iter());
    let mut parts = fields.map(|field| field.ty.base).chain(ty.element()).chain(ty.subtype());
    ty == PgType::Citext || parts.any(|part| holds_citext(catalog, part))
}
