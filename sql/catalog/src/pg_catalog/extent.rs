//! The data that each size function counts. The executor measures it.
//!
//! Rows are stored in the primary index. Their keys count as the primary key's index, and their values, which hold every
//! column, as the table.

use bytes::Bytes;
use sql_error::{SqlError, code};
use sql_types::Datum;

use super::Context;
use super::context::Relation;
use crate::{Catalog, IndexDescriptor, Privileges, READ_ALL_STATS_OID, Table, peer_message};

/// A function that gives the size of an object in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named after its function")]
pub enum SizeFunction {
    Relation,
    Table,
    Indexes,
    TotalRelation,
    Database,
    Tablespace,
}

/// The part of each key-value pair that counts.
#[derive(Clone, Copy)]
#[allow(missing_docs, reason = "the names say it")]
pub enum Counted {
    Keys,
    Values,
    Both,
}

/// The data of an object.
#[derive(Default)]
pub struct Extent {
    /// The spans of its indexes, `[start, end)`.
    pub spans: Vec<((Bytes, Bytes), Counted)>,
    /// The size of its catalog descriptors.
    pub catalog_bytes: u64,
}

impl SizeFunction {
    /// The function with this name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Relation, Self::Table, Self::Indexes, Self::TotalRelation, Self::Database, Self::Tablespace]
            .into_iter()
            .find(|function| function.name() == name)
    }

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            Self::Relation => "pg_relation_size",
            Self::Table => "pg_table_size",
            Self::Indexes => "pg_indexes_size",
            Self::TotalRelation => "pg_total_relation_size",
            Self::Database => "pg_database_size",
            Self::Tablespace => "pg_tablespace_size",
        }
    }

    /// The data to measure for these arguments; `None` for an unknown OID.
    ///
    /// # Errors
    /// 3D000, 42704 or 22023 for an unknown name of a database, tablespace or fork; 42501.
    pub fn extent(self, context: &Context, args: &[Datum]) -> Result<Option<Extent>, SqlError> {
        let relation = || context.relation(args[0].as_i64()? as u32);
        match (self, args.get(1).and_then(Datum::as_str)) {
            (Self::Database, _) => of_database(context, &args[0]),
            (Self::Tablespace, _) => of_tablespace(context, &args[0]),
            (_, None | Some("main")) => Ok(relation().map(|relation| self.of_relation(&context.catalog, &relation))),
            // There are no free space maps, visibility maps or initialization forks.
            (_, Some("fsm" | "vm" | "init")) => Ok(relation().map(|_| Extent::default())),
            _ => Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "invalid fork name")),
        }
    }

    fn of_relation(self, catalog: &Catalog, relation: &Relation) -> Extent {
        let mut extent = Extent::default();
        match (relation, self) {
            (Relation::Table(table), _) if !table.kind().has_storage() => {}
            (Relation::Table(table), Self::TotalRelation) => extent.add_table(table),
            (Relation::Table(table), Self::Indexes) => {
                table.primary_key().into_iter().chain(&table.indexes).for_each(|index| extent.add_index(table, index))
            }
            (Relation::Table(table), _) => {
                let counted = if table.has_primary_key { Counted::Values } else { Counted::Both };
                extent.spans.push((table.index_span(&table.primary), counted));
                extent.spans.extend(table.stored_spans(&table.primary).skip(1).map(|span| (span, Counted::Both)));
            }
            (_, Self::Indexes) | (Relation::System(_) | Relation::Composite(_), _) => {}
            (Relation::Index(table, index), _) => extent.add_index(table, index),
            (Relation::Sequence(sequence), _) => extent.add_descriptor(catalog, sequence.id),
        }
        extent
    }
}

impl Extent {
    fn add_index(&mut self, table: &Table, index: &IndexDescriptor) {
        let counted = if index.index_id == table.primary.index_id { Counted::Keys } else { Counted::Both };
        self.spans.push((table.index_span(index), counted));
    }

    fn add_table(&mut self, table: &Table) {
        let spans = table.all_indexes().flat_map(|index| table.stored_spans(index));
        self.spans.extend(spans.map(|span| (span, Counted::Both)));
    }

    fn add_descriptor(&mut self, catalog: &Catalog, id: u32) {
        self.catalog_bytes += catalog.descriptor(id).map_or(0, |found| peer_message::encode(&found).len() as u64);
    }

    fn add_database(&mut self, catalog: &Catalog, id: u32) {
        self.add_descriptor(catalog, id);
        catalog.objects_in(id).for_each(|id| self.add_descriptor(catalog, id));
        catalog.tables_of(id).filter(|table| table.kind().has_storage()).for_each(|table| self.add_table(table));
    }
}

fn of_database(context: &Context, database: &Datum) -> Result<Option<Extent>, SqlError> {
    let found =
        match database.as_str() {
            Some(name) => Some(context.catalog.database(name).ok_or_else(|| {
                SqlError::new(code::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"))
            })?),
            None => database.as_i64().and_then(|id| context.catalog.database_by_id(id as u32)),
        };
    let Some(database) = found else { return Ok(None) };
    if !context.roles().has(READ_ALL_STATS_OID) {
        context.roles().require(database.securable(), Privileges::CONNECT)?;
    }

    let mut extent = Extent::default();
    extent.add_database(&context.catalog, database.id);
    Ok(Some(extent))
}

/// `pg_default` holds all databases, and `pg_global` the roles.
fn of_tablespace(context: &Context, tablespace: &Datum) -> Result<Option<Extent>, SqlError> {
    let (catalog, mut extent) = (&context.catalog, Extent::default());
    let Some(row) = super::builtin::find_object("pg_tablespace", "tablespace", tablespace)? else { return Ok(None) };

    if row[1].as_str() == Some("pg_default") {
        catalog.databases().for_each(|database| extent.add_database(catalog, database.id));
    } else if context.roles().has(READ_ALL_STATS_OID) {
        catalog.roles().for_each(|role| extent.add_descriptor(catalog, role.id));
    } else {
        return Err(SqlError::denied("permission denied for tablespace pg_global"));
    }
    Ok(Some(extent))
}
