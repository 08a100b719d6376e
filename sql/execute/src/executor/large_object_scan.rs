//! The rows that system tables have for large objects. There may be millions, so they are read in batches.

use std::collections::VecDeque;

use sql_catalog::large_objects::LargeObjectTables;
use sql_catalog::pg_catalog::{self, Context, SystemTable};
use sql_context::Row;
use sql_pg_catalog::Selection;
use sql_types::Datum;
use txn::OwnWrites;

use super::Result;
use crate::Running;
use crate::large_objects::{LargeObject, LargeObjectStore, StoredRows};

/// The scans that are left, and the conversion of their rows.
pub(super) struct LargeObjectScan {
    scans: VecDeque<StoredRows>,
    convert: fn(&Context, Row) -> Row,
    context: Context,
}

impl LargeObjectScan {
    /// `None` if the table has no such rows.
    pub async fn open(table: &SystemTable, selection: &Selection, running: &Running) -> Result<Option<Self>> {
        let (manager, database_id) = (&running.sequences.node.manager, running.view.database_id);
        let tables = match table.name {
            "pg_largeobject" | "pg_largeobject_metadata" => {
                Box::pin(LargeObjectTables::find(manager, &running.catalog, database_id)).await?
            }
            "pg_description" => LargeObjectTables::of(&manager.current(), database_id),
            _ => None,
        };
        let Some(tables) = tables else { return Ok(None) };

        let (stored, convert): (_, fn(&Context, Row) -> Row) = match table.name {
            "pg_largeobject" => (tables.pages.clone(), |_, row| row),
            "pg_largeobject_metadata" => (tables.metadata.clone(), metadata_row),
            _ => (tables.comments.clone(), description_row),
        };
        let transaction = running.transaction.clone();
        let store = LargeObjectStore { tables, transaction, own_writes: OwnWrites::BeforeStatement };
        let scans = match selection {
            Selection::Oids(ids) => ids.iter().map(|id| store.rows(&stored, Some(*id))).collect::<Result<_>>()?,
            _ => [store.rows(&stored, None)?].into(),
        };
        Ok(Some(LargeObjectScan { scans, convert, context: running.functions().to_owned() }))
    }

    /// The next batch, which may be empty; `None` after the last.
    pub async fn next(&mut self) -> Result<Option<Vec<Row>>> {
        while let Some(scan) = self.scans.front_mut() {
            if let Some(rows) = scan.next().await? {
                return Ok(Some(rows.into_iter().map(|row| (self.convert)(&self.context, row)).collect()));
            }
            self.scans.pop_front();
        }
        Ok(None)
    }
}

/// The comment on a large object, if the arguments of `obj_description` can stand for one.
pub(super) async fn comment(running: &Running, args: &[Datum]) -> Result<Datum> {
    let Some(id) = pg_catalog::oid_argument(args, 0) else { return Ok(Datum::Null) };
    let (manager, database_id) = (&running.sequences.node.manager, running.view.database_id);
    let tables = match args.get(1).map(Datum::as_str) {
        Some(Some("pg_largeobject")) => LargeObjectTables::find(manager, &running.catalog, database_id).await?,
        Some(_) => None,
        None => LargeObjectTables::of(&manager.current(), database_id),
    };
    let Some(tables) = tables else { return Ok(Datum::Null) };

    let transaction = running.transaction.clone();
    LargeObjectStore { tables, transaction, own_writes: OwnWrites::BeforeStatement }.comment(id).await
}

fn metadata_row(context: &Context, row: Row) -> Row {
    let object = LargeObject::of_row(&row);
    vec![Datum::Oid(object.id), Datum::Oid(object.owner), sql_pg_catalog::acl(context, &object.acl)]
}

fn description_row(_: &Context, mut row: Row) -> Row {
    let class = pg_catalog::table("pg_catalog", "pg_largeobject").map_or(0, |table| table.oid);
    row.splice(1..1, [Datum::Oid(class), Datum::Int4(0)]);
    row
}
