//! ALTER TABLE … SET LOCALITY. The change plan rewrites the table if an index gains or loses its region prefix.

use std::sync::Arc;

use sql_bind::Site;
use sql_catalog::definition::{Constant, Definition, NodeKind, Root, Tree};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, ColumnDescriptor, Table, TableDescriptor, TableLocality};
use sql_error::{SqlError, code};
use sql_parser::{LocalityClause, Statement};
use sqlparser::ast::{Expr, Ident};

use crate::change::plan::{Conversion, RowMapping};
use crate::context::Ddl;
use crate::definitions::{draft, resolve_expression};
use crate::tables::build::table_builder;
use crate::tables::foreign_key::is_key_of;

pub(super) async fn set_locality(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &Table,
    clause: &LocalityClause,
    mapping: &mut RowMapping,
) -> Result<Arc<Table>, SqlError> {
    let catalog = ddl.catalog();
    let mut builder = table_builder(ddl, table, statement);
    builder.set_locality(clause)?;
    check_foreign_keys(&catalog, &builder.table)?;

    if let Some(added) = builder.table.region_column().filter(|column| table.column_by_id(column.id).is_none()) {
        keep_rows_at_home(&ddl.context(), statement, table, added, mapping)?;
    }
    ddl.put_table(builder.table).await
}

/// Fills a new hidden column with each row's current region, so that the change moves no row out of it.
fn keep_rows_at_home(
    context: &Context,
    statement: &Statement,
    table: &Table,
    added: &ColumnDescriptor,
    mapping: &mut RowMapping,
) -> Result<(), SqlError> {
    let Some(old) = table.region_column() else {
        let home = current_home(&context.catalog, table)
            .ok_or_else(|| SqlError::internal("a table's home region is missing"))?;
        mapping.computed.push(ColumnDescriptor { default: Some(home.into()), ..added.clone() });
        return Ok(());
    };

    let value = Expr::Identifier(Ident::with_quote('"', &old.name));
    let using = resolve_expression(context, statement, &value, Site::Transform(&draft(table), added))?;
    mapping.conversions.push(Conversion {
        column_id: added.id,
        using: Some(using.into()),
        preserves_values: false,
        needs_rewrite: true,
    });
    Ok(())
}

/// The table's own region, or else the primary region, as a constant.
fn current_home(catalog: &Catalog, table: &Table) -> Option<Definition> {
    let regions = catalog.regions_of(table)?;
    let home = if let TableLocality::Region(region) = &table.locality { region } else { &regions.primary };
    let ty = catalog.type_by_id(regions.type_id)?;
    let label = ty.labels().iter().find(|label| label.label == *home)?;

    let mut tree = Tree::default();
    tree.root = Root::Expression(tree.add(NodeKind::Constant(Constant::Label(label.id)), Vec::new(), ty.pg_type()));
    Some(tree.into())
}

/// Refuses to remove an index's implicit region column while a foreign key references it.
fn check_foreign_keys(catalog: &Catalog, table: &TableDescriptor) -> Result<(), SqlError> {
    for (referencing, key) in catalog.references_to(table.id) {
        if !table
            .all_indexes()
            .any(|index| index.id == key.referenced_index && is_key_of(index, &key.referenced_columns))
        {
            let message = format!("cannot change the locality of table \"{}\"", table.name);
            let detail =
                format!("Foreign key \"{}\" of table \"{}\" references its region column.", key.name, referencing.name);
            return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message).detail(detail));
        }
    }
    Ok(())
}
