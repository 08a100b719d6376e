//! Converts a table that is restored into a database with another [`Folding`].

use sql_catalog::{Catalog, ColumnDescriptor, IndexDescriptor, Table, TableDescriptor};
use sql_error::SqlError;
use sql_types::{Datum, Folding, PgType, TypeSettings, parse_text, to_text};

/// Gives a table the folding of its new database.
///
/// # Errors
/// 0A000 if a partition key or a constraint depends on citext. Unique keys are checked when they are rebuilt.
pub(crate) fn adopt(
    catalog: &Catalog,
    table: &mut TableDescriptor,
    folding: Folding,
    has_rows: bool,
) -> Result<(), SqlError> {
    let old = std::mem::replace(&mut table.text_rules.folding, folding);
    if old.case == folding.case {
        return Ok(());
    }

    let mut constrained = Vec::from_iter(table.partition_columns().map(|column| column.id));
    if has_rows {
        let unchecked =
            table.indexes.iter().filter(|index| index.exclusion.is_some() || index.deferrability != Default::default());
        constrained.extend(unchecked.flat_map(|index| index.column_ids()));
        constrained.extend(table.foreign_keys.iter().flat_map(|key| key.columns.iter().copied()));
    }

    let computed = constrained.iter().filter_map(|id| table.column_by_id(*id)?.generated.as_ref());
    let inputs = Vec::from_iter(computed.flat_map(|expression| expression.own_columns()));
    constrained.extend(inputs);

    match constrained.iter().filter_map(|id| table.column_by_id(*id)).find(|column| holds_citext(catalog, column.ty)) {
        None => Ok(()),
        Some(column) => Err(SqlError::unsupported(format!(
            "restoring table \"{}\" into a database where citext has other case rules",
            table.name
        ))
        .detail(format!("A partition key or a constraint compares its column \"{}\".", column.label()))
        .hint("Restore its whole database, or use pg_dump.")),
    }
}

/// Whether an index's entries may differ under the new folding.
pub(crate) fn changes_entries(catalog: &Catalog, old: &Table, new: &Table, index: &IndexDescriptor) -> bool {
    old.text_rules.folding != new.text_rules.folding
        && (index.is_inverted() || new.columns.iter().any(|column| holds_citext(catalog, column.ty)))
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
