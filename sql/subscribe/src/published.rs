//! What the publisher sends of a table: its column list and row filters, and the COPY that selects them.

use std::collections::{BTreeMap, BTreeSet};

use sql_error::{SqlError, code};
use sql_upstream::{Connection, RemoteTable, quote_identifier, quote_literal};

/// A published table, as of a snapshot.
#[derive(Debug, Default)]
pub(crate) struct PublishedTable {
    /// Its qualified and quoted name.
    name: String,
    oid: String,
    is_partitioned: bool,
    /// The published columns.
    pub columns: BTreeSet<String>,
    /// The row filter of each of its publications.
    filters: BTreeSet<Option<String>>,
}

/// Describes the tables of some publications.
pub(crate) async fn published_tables(
    connection: &mut Connection,
    publications: &[String],
) -> Result<BTreeMap<RemoteTable, PublishedTable>, SqlError> {
    let (filter, is_published) = match connection.major_version() {
        ..15 => ("NULL::text", "a.attgenerated = ''"),
        // Version 15 lists generated columns, but does not stream them.
        15..18 => ("t.rowfilter", "a.attname = ANY (t.attnames) AND a.attgenerated = ''"),
        _ => ("t.rowfilter", "a.attname = ANY (t.attnames)"),
    };
    let publications = Vec::from_iter(publications.iter().map(|name| quote_literal(name))).join(", ");
    let query = format!(
        "SELECT t.schemaname, t.tablename, c.oid, c.relkind, {filter}, a.attname
        FROM pg_catalog.pg_publication_tables t
        JOIN pg_catalog.pg_namespace n ON n.nspname = t.schemaname
        JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename
        LEFT JOIN pg_catalog.pg_attribute a
            ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND {is_published}
        WHERE t.pubname IN ({publications})"
    );

    let mut tables = BTreeMap::new();
    for row in connection.query(&query).await? {
        let Ok([Some(schema), Some(name), Some(oid), Some(kind), filter, column]) = <[_; 6]>::try_from(row) else {
            return Err(SqlError::new(code::DATA_EXCEPTION, "the publisher has described a table incompletely"));
        };
        let qualified = format!("{}.{}", quote_identifier(&schema), quote_identifier(&name));
        let new = || PublishedTable { name: qualified, oid, is_partitioned: kind == "p", ..PublishedTable::default() };

        let table = tables.entry(RemoteTable { schema, name }).or_insert_with(new);
        table.filters.insert(filter);
        table.columns.extend(column);
    }
    Ok(tables)
}

impl PublishedTable {
    /// The COPY of some quoted columns of the rows that any of its publications includes.
    pub fn copy_statement(&self, columns: &str) -> String {
        let filters: Option<Vec<_>> =
            self.filters.iter().map(|filter| Some(format!("({})", filter.as_ref()?))).collect();
        let condition = filters.map_or(String::new(), |filters| format!(" WHERE {}", filters.join(" OR ")));
        let only = if self.is_partitioned { "" } else { "ONLY " };
        format!("COPY (SELECT {columns} FROM {only}{}{condition}) TO STDOUT", self.name)
    }

    /// Fails if DDL has rewritten or replaced the table since the snapshot, to which it then looks empty.
    /// REQUIRES: the connection's transaction has read the table, and so holds its lock.
    pub async fn check_not_rewritten(&self, connection: &mut Connection) -> Result<(), SqlError> {
        let table = format!("{}::pg_catalog.regclass::pg_catalog.oid", quote_literal(&self.name));
        let query = format!(
            "SELECT 1 WHERE {table} <> {}::pg_catalog.oid OR EXISTS (
                SELECT FROM pg_catalog.pg_class c
                WHERE c.oid IN (SELECT {table}
                    UNION ALL SELECT relid::pg_catalog.oid FROM pg_catalog.pg_partition_tree({table}))
                AND c.relkind = 'r' AND c.relfilenode <> pg_catalog.pg_relation_filenode(c.oid))",
            quote_literal(&self.oid)
        );
        if connection.query(&query).await?.is_empty() {
            return Ok(());
        }
        let message = format!("table {} was rewritten on the publisher after the snapshot of its copy", self.name);
        Err(SqlError::new(code::SERIALIZATION_FAILURE, message))
    }
}
