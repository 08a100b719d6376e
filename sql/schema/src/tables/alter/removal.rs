//! DROP COLUMN and DROP CONSTRAINT, with the copies that descendants have inherited.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::{Catalog, ColumnDescriptor, Table};
use sql_error::SqlError;

use super::restrictions::check_not_in_key;
use crate::context::Ddl;
use crate::objects::dependents::drop_objects;

/// Drops a column or a constraint with its dependents. With `only`, the children's copies become their own.
///
/// A table that loses its primary key is rewritten with a hidden row ID.
pub(super) async fn drop_part(
    ddl: &mut Ddl<'_>,
    table: &Table,
    part: Part,
    only: bool,
    cascade: bool,
) -> Result<Arc<Table>, SqlError> {
    if matches!(part, Part::Column(id) if table.column_by_id(id).is_some_and(ColumnDescriptor::is_row_id)) {
        return Err(SqlError::unsupported("dropping the hidden row ID"));
    }

    let catalog = ddl.catalog();
    let dropped = if only { BTreeMap::from([(table.id, part)]) } else { with_copies(&catalog, table, part) };
    for (id, part) in &dropped {
        if let (Some(owner), Part::Column(column)) = (catalog.table(*id), part) {
            check_not_in_key(owner, *column, "drop")?;
        }
    }
    let targets = Vec::from_iter(dropped.iter().map(|(id, part)| ObjectAddress::new(*id, *part)));
    drop_objects(ddl, &targets, cascade).await?;

    for child in Vec::from_iter(ddl.catalog().children(table.id).filter(|_| only).cloned()) {
        let Some((copy, true)) = counterpart(table, part, &child) else { continue };
        let mut child = child.descriptor().clone();
        child.columns.iter_mut().for_each(|column| column.only_inherited &= copy != Part::Column(column.id));
        child.checks.iter_mut().for_each(|check| check.only_inherited &= copy != Part::Constraint(check.id));
        ddl.put_table(child).await?;
    }
    ddl.locked_table(table.id).await
}

/// The part, and each copy that its table has not declared and inherits from no remaining parent, by table.
fn with_copies(catalog: &Catalog, table: &Table, part: Part) -> BTreeMap<u32, Part> {
    let mut dropped = BTreeMap::from([(table.id, part)]);
    let mut pending = vec![table.id];

    while let Some(parent) = pending.pop() {
        for child in catalog.children(parent) {
            let Some((copy, true)) = counterpart(table, part, child) else { continue };
            let mut others =
                child.parents.iter().filter(|id| !dropped.contains_key(*id)).filter_map(|id| catalog.table(*id));
            if others.all(|other| counterpart(table, part, other).is_none()) && dropped.insert(child.id, copy).is_none()
            {
                pending.push(child.id);
            }
        }
    }
    dropped
}

/// The column or inheritable check of the same name in a related table, and whether it is only inherited there.
fn counterpart(table: &Table, part: Part, relative: &Table) -> Option<(Part, bool)> {
    if let Part::Column(id) = part {
        return relative.matching_column(table, id).map(|column| (Part::Column(column.id), column.only_inherited));
    }
    let own = table.checks.iter().find(|check| part == Part::Constraint(check.id) && !check.no_inherit)?;
    let found = relative.checks.iter().find(|check| check.name == own.name && !check.no_inherit)?;
    Some((Part::Constraint(found.id), found.only_inherited))
}
