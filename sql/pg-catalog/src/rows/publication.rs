//! `pg_publication` and the tables and functions that list its members.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::definition::StoredDefinition;
use sql_catalog::pg_catalog::context::listed_columns;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{ColumnDescriptor, PublicationDescriptor, Table, TablePublication};
use sql_context::{PostgresVersion, Row};
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};

use super::{Rows, char, int2, oid, optional, text};
use crate::Printer;

pub(super) fn pg_publication(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "oid",
            "pubname",
            "pubowner",
            "puballtables",
            "pubinsert",
            "pubupdate",
            "pubdelete",
            "pubtruncate",
            "pubviaroot",
            "pubgencols",
        ],
    );
    for publication in publications(context) {
        rows.push([
            oid(publication.id),
            text(&publication.name),
            oid(publication.owner),
            Datum::Bool(publication.has_all_tables),
            Datum::Bool(publication.actions.insert),
            Datum::Bool(publication.actions.update),
            Datum::Bool(publication.actions.delete),
            Datum::Bool(publication.actions.truncate),
            Datum::Bool(publication.is_via_root),
            char(if publication.has_generated_columns { 's' } else { 'n' }),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_publication_namespace(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "pnpubid", "pnnspid"]);
    for publication in publications(context) {
        for member in &publication.schemas {
            rows.push([oid(member.id), oid(publication.id), oid(member.schema_id)]);
        }
    }
    rows.finish()
}

pub(super) fn pg_publication_rel(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "prpubid", "prrelid", "prqual", "prattrs"]);
    for publication in publications(context) {
        for (user, member) in context.catalog.listed_tables(publication.id) {
            rows.push([
                oid(member.id),
                oid(publication.id),
                oid(user.id),
                condition(context, user, member.filter.as_ref()),
                member.columns.as_ref().map_or(Datum::Null, |ids| numbers(ids.iter().copied())),
            ]);
        }
    }
    rows.finish()
}

pub(super) fn pg_publication_tables(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["pubname", "schemaname", "tablename", "attnames", "rowfilter"]);
    for (user, included) in published_tables(context, &Vec::from_iter(publications(context))) {
        // PostgreSQL 15 also lists the generated columns, which it does not send.
        let lists_all = context.version() == PostgresVersion::V15 && !needs_column_list(context, user, &included);
        let columns: Vec<&ColumnDescriptor> =
            if lists_all { listed_columns(context, user).collect() } else { included.columns().collect() };
        let names = Vec::from_iter(columns.into_iter().map(|column| text(&column.name)));

        rows.push([
            text(&included.publication.name),
            optional(context.schema_name_of(user.schema_id)),
            text(&user.name),
            if names.is_empty() { Datum::Null } else { Datum::array(PgType::Name, names) },
            condition(context, user, included.filter),
        ]);
    }
    rows.finish()
}

/// `pg_get_publication_tables`: for one name as in PostgreSQL 15, or for an array of names as in later versions.
pub(crate) fn publication_tables(context: &Context, argument: &Datum) -> Result<Vec<Row>, SqlError> {
    let is_single = argument.as_str().is_some();
    let names = if is_single { std::slice::from_ref(argument) } else { argument.elements() };

    let mut named = Vec::new();
    for name in names {
        let null = || SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "null array element not allowed in this context");
        named.push(context.catalog.publication_named(context.session.database_id, name.as_str().ok_or_else(null)?)?);
    }

    // A partition is left out if another of the publications sends its changes as those of an ancestor.
    let mut tables = published_tables(context, &named);
    let roots = BTreeSet::from_iter(tables.iter().map(|(table, _)| table.id));
    tables
        .retain(|(table, _)| context.catalog.partition_ancestors(table).iter().all(|above| !roots.contains(&above.id)));

    let row = |(table, included): (&Arc<Table>, TablePublication<'_>)| {
        let has_columns = !is_single || needs_column_list(context, table, &included);
        let ids = Vec::from_iter(included.columns().filter(|_| has_columns).map(|column| column.id));
        let columns = if ids.is_empty() { Datum::Null } else { numbers(ids.into_iter()) };

        let values = [oid(included.publication.id), oid(table.id), columns, condition(context, table, included.filter)];
        Vec::from_iter(values.into_iter().skip(usize::from(is_single)))
    };
    Ok(tables.into_iter().map(row).collect())
}

fn publications(context: &Context) -> impl Iterator<Item = &PublicationDescriptor> {
    context.catalog.all::<PublicationDescriptor>(context.session.database_id)
}

/// For each of these publications in turn, the tables under whose names it sends changes.
fn published_tables<'a>(
    context: &'a Context,
    publications: &[&'a PublicationDescriptor],
) -> Vec<(&'a Arc<Table>, TablePublication<'a>)> {
    let mut found = Vec::new();
    for &publication in publications {
        for table in context.catalog.tables_of(publication.database_id) {
            let included = context.catalog.inclusion_in(publication, table);
            let is_sent =
                |own: &TablePublication<'_>| own.level == 0 && (publication.is_via_root || !table.is_partitioned());
            found.extend(included.filter(is_sent).map(|included| (table, included)));
        }
    }
    found
}

/// Whether a subscriber must not copy all columns of `pg_attribute`, which may show a hidden one.
fn needs_column_list(context: &Context, table: &Table, included: &TablePublication<'_>) -> bool {
    included.column_list.is_some() || listed_columns(context, table).any(|column| column.hidden)
}

fn numbers(ids: impl Iterator<Item = u32>) -> Datum {
    Datum::vector(PgType::Int2, ids.map(|id| int2(id as usize)).collect())
}

fn condition(context: &Context, table: &Table, filter: Option<&StoredDefinition>) -> Datum {
    optional(filter.map(|filter| Printer(context).expression(filter, Some(table.descriptor()))))
}
