//! Filling new indexes from the rows that a locked table has, in bounded pages, sorted, to a place nobody sees yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_bind::Binder;
use sql_bind::dml::default_of;
use sql_bind::tree::Expr;
use sql_catalog::{ColumnDescriptor, IndexDescriptor, Table, TableDescriptor};
use sql_error::SqlError;
use sql_execute::codec::{Entry, index_entries};
use sql_execute::dml::rules::Rules;
use sql_execute::executor::Projection;
use sql_execute::{Duplicate, IndexLoad, Running};
use sql_types::Datum;

use crate::context::Ddl;
use crate::host::Scope;
use crate::verify::{Pages, not_created, of_existing_row, verify_exclusion};

/// Fills a secondary index that a table has just got, as the table's owner.
pub(crate) async fn fill_index(ddl: &mut Ddl<'_>, table: &Arc<Table>, index: &IndexDescriptor) -> Result<(), SqlError> {
    ddl.host.enter(Scope::Restricted(ddl.user_of(table.owner)?))?;
    let filled = write_index_entries(ddl, table, index).await;
    ddl.host.leave();
    filled
}

async fn write_index_entries(ddl: &mut Ddl<'_>, table: &Arc<Table>, index: &IndexDescriptor) -> Result<(), SqlError> {
    let running = ddl.running(Arc::from([]));
    let (rules, mut pages) = (Rules::bind(table, running.functions())?, Pages::new(&running, table, &table.primary));
    let mut filling = Filling::new(&running, table.id, index, 1);
    let ids = index.column_ids().chain(table.primary.column_ids());
    let needed: Vec<_> = ids.filter_map(|id| table.position_of_id(id)).collect();
    let is_computed = needed.iter().any(|position| table.columns[*position].is_virtual());
    let codec = table.codec.only(|position| is_computed || needed.contains(&position));
    let mut row = vec![Datum::Null; table.columns.len()];
    while let Some(page) = pages.next().await? {
        for stored in page {
            codec.decode_into(&stored.value, &mut row)?;
            if is_computed {
                rules.compute_virtual(&mut row, running.functions())?;
            }
            for entry in index_entries(table, index, &row)? {
                filling.put(&running, entry).await?;
            }
        }
    }
    filling.finish(&running).await?;
    verify_exclusion(ddl, table, index).await
}

/// Writes a table anew under another descriptor. A column gets what `values` has for its ID, of the old row, whose columns have the IDs
/// of their positions; else the value that it had, or its default if it is new.
pub(crate) async fn rewrite(
    ddl: &mut Ddl<'_>,
    old: &Arc<Table>,
    mut descriptor: TableDescriptor,
    values: BTreeMap<u32, Expr>,
) -> Result<Arc<Table>, SqlError> {
    for column in &mut descriptor.columns {
        column.missing = None;
        column.applies_collations = column.is_virtual();
    }
    let (new, running) =
        (ddl.put_emptied(descriptor).await?, Running { routines: Some(Arc::default()), ..ddl.running(Arc::from([])) });
    let (projection, rules) = (new_rows(&running, old, &new, values)?, Rules::of_valid(&new, running.functions())?);
    let filling = |index| Filling::new(&running, new.id, index, 1 + new.indexes.len());
    let mut fillings = Vec::from_iter(new.all_indexes().map(filling));
    let mut pages = Pages::new(&running, old, &old.primary);
    let written = Box::pin(async {
        while let Some(rows) = pages.next_rows().await? {
            running.catalog.statistics.count_modified(new.id, rows.len());
            for mut row in projection.apply(&running, rows.into_iter().map(|(_, row)| row).collect()).await? {
                rules.admit(&running, None, &mut row).await.map_err(|error| of_existing_row(error, &new))?;
                for filling in &mut fillings {
                    for entry in index_entries(&new, filling.index, &row)? {
                        filling.put(&running, entry).await?;
                    }
                }
            }
        }
        Ok(())
    });
    ddl.host.serve_alteration(&running, new.id, written).await?;
    for mut filling in fillings {
        filling.finish(&running).await?;
        verify_exclusion(ddl, &new, filling.index).await?;
    }
    Ok(new)
}

fn new_rows(
    running: &Running,
    old: &Arc<Table>,
    new: &Table,
    mut values: BTreeMap<u32, Expr>,
) -> Result<Projection, SqlError> {
    let mut binder = Binder::new(running.functions(), "", &[]);
    binder.add_table(old)?;
    let value = |column: &ColumnDescriptor| match (values.remove(&column.id), old.position_of_id(column.id)) {
        (Some(value), _) => Ok(value),
        (None, Some(position)) => Ok(binder.column(position)),
        (None, None) => default_of(column, &running.catalog, &running.view),
    };
    let values = new.columns.iter().map(value).collect::<Result<_, _>>()?;
    Ok(Projection::new((0..old.columns.len()).collect(), values, &binder.columns))
}

/// One index while it is filled.
struct Filling<'i> {
    index: &'i IndexDescriptor,
    load: IndexLoad,
}

impl<'i> Filling<'i> {
    /// For one of so many that are filled together.
    fn new(running: &Running, table_id: u32, index: &'i IndexDescriptor, among: usize) -> Self {
        Filling { index, load: IndexLoad::new(running, table_id, index, among, &[]) }
    }

    async fn put(&mut self, running: &Running, entry: Entry) -> Result<(), SqlError> {
        let duplicate = self.load.put(running, &entry).await?;
        self.refuse(duplicate)
    }

    async fn finish(&mut self, running: &Running) -> Result<(), SqlError> {
        let duplicate = self.load.flush(running).await?;
        self.refuse(duplicate)
    }

    fn refuse(&self, duplicate: Option<Duplicate>) -> Result<(), SqlError> {
        duplicate.map_or(Ok(()), |_| Err(not_created(self.index).detail("Some rows have the same key.")))
    }
}
