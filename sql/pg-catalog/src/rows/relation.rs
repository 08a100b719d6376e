//! Tables, views, indexes and sequences as relations.

use std::collections::{BTreeMap, BTreeSet};

use sql_catalog::pg_catalog::context::{index_columns, shown_columns, shown_indexes, system_schema_id};
use sql_catalog::pg_catalog::{Context, SystemTable, file_node};
use sql_catalog::{ColumnDescriptor, ForeignKeyDescriptor, SUPERUSER_OID, Table};
use sql_context::{PostgresVersion, Row};
use sql_types::Datum;

use super::attribute::last_attribute_number;
use super::roles::acl_of;
use super::{
    FALSE, FIRST_MULTIXACT_ID, FIRST_TRANSACTION_ID, Rows, TRUE, char, int2, int4, oid, option_list, optional, text,
};
use crate::define::partition;
use crate::deparse::Style;
use crate::{Printer, Selection};

/// The access method of tables.
const HEAP: u32 = 2;
/// The unit of `relpages`.
const PAGE_BYTES: usize = 8192;

/// One relation, as far as `pg_class` tells relations apart.
#[derive(Default)]
struct Class<'a> {
    id: u32,
    /// Where its rows are: what changes when it is truncated or rewritten.
    place: u32,
    name: &'a str,
    schema_id: u32,
    owner: u32,
    access_method: u32,
    kind: char,
    columns: usize,
    checks: usize,
    has_indexes: bool,
    options: Datum,
    is_partition: bool,
    has_children: bool,
}

const CLASS_COLUMNS: [&str; 28] = [
    "oid",
    "relname",
    "relnamespace",
    "relowner",
    "relam",
    "relfilenode",
    "relkind",
    "relnatts",
    "relchecks",
    "relhasindex",
    "reloptions",
    "reltuples",
    "relpersistence",
    "relispopulated",
    "relreplident",
    "reltype",
    "relhastriggers",
    "relhasrules",
    "relrowsecurity",
    "relforcerowsecurity",
    "relacl",
    "relpages",
    "relispartition",
    "relhassubclass",
    "relpartbound",
    "reloftype",
    "relminmxid",
    "relfrozenxid",
];

pub(super) fn pg_class(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let mut rows = Rows::new(table, CLASS_COLUMNS);
    let row_types: BTreeMap<u32, u32> =
        context.composites().chain(context.row_types()).map(|ty| (ty.relation_id(), ty.id)).collect();
    let (sizes, unlogged) = (analyzed_sizes(context, selection), unlogged_relations(context));
    for class in classes(context, selection) {
        let (tuples, pages) =
            sizes.get(&class.id).copied().unwrap_or(if class.kind == 'S' { (1.0, 1) } else { (-1.0, 0) });
        let user = context.catalog.table(class.id);
        let view = user.and_then(|table| table.view.as_ref());
        let granted =
            user.map(|table| table.securable()).or_else(|| Some(context.catalog.sequence(class.id)?.securable()));
        let oldest = |id| oid(if matches!(class.kind, 'r' | 'm') { id } else { 0 });
        rows.push([
            oid(class.id),
            text(class.name),
            oid(class.schema_id),
            oid(class.owner),
            oid(class.access_method),
            oid(class.place),
            char(class.kind),
            int2(class.columns),
            int2(class.checks),
            Datum::Bool(class.has_indexes),
            class.options,
            Datum::Float4(tuples),
            char(if context.catalog.is_temporary(class.schema_id) {
                't'
            } else if unlogged.contains(&class.id) {
                'u'
            } else {
                'p'
            }),
            Datum::Bool(view.is_none_or(|view| view.is_populated)),
            char(
                user.filter(|table| !table.is_plain_view()).map_or('n', |table| table.replica_identity.unwrap_or('d')),
            ),
            oid(row_types.get(&class.id).copied().unwrap_or(0)),
            Datum::Bool(has_triggers(context, class.id)),
            Datum::Bool(view.is_some()),
            Datum::Bool(user.is_some_and(|table| table.row_security.is_enabled)),
            Datum::Bool(user.is_some_and(|table| table.row_security.is_forced)),
            granted.map_or(Datum::Null, |granted| acl_of(context, granted)),
            int4(pages),
            Datum::Bool(class.is_partition),
            Datum::Bool(class.has_children),
            optional(user.and_then(|table| partition::bound(context, table))),
            oid(user.and_then(|table| table.of_type).unwrap_or(0)),
            oldest(FIRST_MULTIXACT_ID),
            oldest(FIRST_TRANSACTION_ID),
        ]);
    }
    rows.finish()
}

/// The rows and the pages of data that ANALYZE found, by the OID of a table or of an index that has all its rows.
fn analyzed_sizes(context: &Context, selection: &Selection) -> BTreeMap<u32, (f32, usize)> {
    let mut sizes = BTreeMap::new();
    for table in selection.tables(context) {
        let Some(statistics) = context.catalog.statistics.of(table) else { continue };
        if table.is_partitioned() {
            let tree = context.catalog.table_tree(table.id).into_iter();
            let rows = tree.filter_map(|member| context.catalog.statistics.of(member)).map(|found| found.rows as f32);
            sizes.insert(table.id, (rows.sum(), 0));
            continue;
        }

        let size = |columns: Vec<&ColumnDescriptor>| {
            let found = columns.into_iter().filter_map(|column| statistics.column(column));
            let width: f64 = found.map(|column| column.width as f64 * (1.0 - column.null_fraction)).sum();
            (statistics.rows as f32, ((width.max(1.0) * statistics.rows as f64) as usize).div_ceil(PAGE_BYTES))
        };
        sizes.insert(table.id, size(shown_columns(table).collect()));
        for index in shown_indexes(table).filter(|index| index.predicate.is_none()) {
            sizes.insert(index.id, size(index_columns(table, index)));
        }
    }
    sizes
}

/// The OIDs of the tables that were declared UNLOGGED, and of their indexes and sequences.
fn unlogged_relations(context: &Context) -> BTreeSet<u32> {
    let mut ids = BTreeSet::new();
    for table in context.tables().filter(|table| table.is_unlogged) {
        ids.insert(table.id);
        ids.extend(shown_indexes(table).map(|index| index.id));
        ids.extend(context.catalog.owned_sequences(table.id, None).map(|sequence| sequence.id));
    }
    ids
}

/// Whether a table would have triggers in PostgreSQL, which checks some constraints by them. Up to version 17, psql shows
/// foreign keys, and pg_dump dumps them, only if it has.
fn has_triggers(context: &Context, id: u32) -> bool {
    let is_old = context.session.settings.postgres_version() < PostgresVersion::V18;
    let has_key_triggers = |key: &ForeignKeyDescriptor| is_old || !key.not_enforced;
    context.catalog.table(id).is_some_and(|table| {
        !table.triggers.is_empty()
            || table.foreign_keys.iter().any(has_key_triggers)
            || context.catalog.references_to(id).any(|(_, key)| has_key_triggers(key))
            || table.indexes.iter().any(|index| !index.deferrability.is_immediate())
    })
}

fn classes<'c>(context: &'c Context, selection: &Selection) -> Vec<Class<'c>> {
    let mut classes: Vec<Class<'_>> = selection.system_tables(context).map(system).collect();
    for table in selection.tables(context) {
        classes.push(user_table(context, table));
        classes.extend(shown_indexes(table).map(|index| Class {
            id: index.id,
            place: file_node(table, index, index.id).unwrap_or(0),
            name: &index.name,
            schema_id: table.schema_id,
            owner: table.owner,
            access_method: index.declared_method().oid(),
            kind: if table.is_partitioned() { 'I' } else { 'i' },
            is_partition: index.parent.is_some(),
            has_children: context.catalog.attached_indexes(table.id, index.id).next().is_some(),
            columns: index.declared_columns().len() + index.included.len(),
            checks: 0,
            has_indexes: false,
            options: option_list(&index.shown_options()),
        }));
    }
    classes.extend(context.sequences().filter(|sequence| selection.includes(sequence.id, &sequence.name)).map(
        |sequence| Class {
            id: sequence.id,
            place: sequence.id,
            name: &sequence.name,
            schema_id: sequence.schema_id,
            owner: sequence.owner,
            access_method: 0,
            kind: 'S',
            columns: 3,
            ..Class::default()
        },
    ));
    classes.extend(context.composites().map(|ty| Class {
        id: ty.relation_id(),
        place: 0,
        name: &ty.name,
        schema_id: ty.schema_id,
        owner: ty.owner,
        access_method: 0,
        kind: 'c',
        columns: ty.attributes().len() + ty.dropped_attributes.len(),
        ..Class::default()
    }));
    classes
}

fn system(table: &'static SystemTable) -> Class<'static> {
    Class {
        id: table.oid,
        place: if table.kind == 'v' { 0 } else { table.oid },
        name: table.name,
        schema_id: system_schema_id(table),
        owner: SUPERUSER_OID,
        access_method: if table.kind == 'r' { HEAP } else { 0 },
        kind: table.kind,
        columns: table.columns.len(),
        ..Class::default()
    }
}

fn user_table<'c>(context: &Context, table: &'c Table) -> Class<'c> {
    let has_rows = table.kind().has_storage() && !table.is_partitioned();
    Class {
        id: table.id,
        place: file_node(table, &table.primary, table.id).unwrap_or(0),
        name: &table.name,
        schema_id: table.schema_id,
        owner: table.owner,
        access_method: if has_rows { HEAP } else { 0 },
        kind: if table.is_partitioned() { 'p' } else { table.kind().code() },
        is_partition: table.is_partition(),
        has_children: context.catalog.has_children(table.id),
        columns: last_attribute_number(context, table) as usize,
        checks: match context.session.settings.postgres_version() {
            PostgresVersion::V15 => table.checks.len() + table.listed_not_nulls(PostgresVersion::V15).len(),
            _ => table.checks.len(),
        },
        has_indexes: shown_indexes(table).next().is_some(),
        options: option_list(&table.options),
    }
}

pub(super) fn pg_tables(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        ["schemaname", "tablename", "tableowner", "hasindexes", "hasrules", "hastriggers", "rowsecurity"],
    );
    for class in classes(context, &Selection::All).into_iter().filter(|class| matches!(class.kind, 'r' | 'p')) {
        rows.push([
            optional(context.schema_name_of(class.schema_id)),
            text(class.name),
            text(context.catalog.role_name(class.owner)),
            Datum::Bool(class.has_indexes),
            FALSE,
            Datum::Bool(has_triggers(context, class.id)),
            Datum::Bool(context.catalog.table(class.id).is_some_and(|table| table.row_security.is_enabled)),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_views(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["schemaname", "viewname", "viewowner", "definition"]);
    for view in context.tables().filter(|table| table.is_plain_view()) {
        let schema = optional(context.schema_name_of(view.schema_id));
        rows.push([
            schema,
            text(&*view.name),
            text(context.catalog.role_name(view.owner)),
            optional(Printer(context).view(view, Style::Plain)),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_matviews(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["schemaname", "matviewname", "matviewowner", "hasindexes", "ispopulated", "definition"]);
    for user in context.tables() {
        let Some(view) = user.view.as_ref().filter(|_| user.is_materialized_view()) else { continue };
        rows.push([
            optional(context.schema_name_of(user.schema_id)),
            text(&*user.name),
            text(context.catalog.role_name(user.owner)),
            Datum::Bool(!user.indexes.is_empty()),
            Datum::Bool(view.is_populated),
            optional(Printer(context).view(user, Style::Plain)),
        ]);
    }
    rows.finish()
}

/// PostgreSQL keeps the query of a view as a rule, which has the view's OID here. There are no other rules.
pub(super) fn pg_rewrite(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["oid", "rulename", "ev_class", "ev_type", "ev_enabled", "is_instead", "ev_action"])
            .with_fixed(table, [("ev_qual", text("<>"))]);
    for view in context.tables().filter(|table| table.kind().has_query()) {
        let action = optional(super::view_action::action(view));
        rows.push([oid(view.id), text("_RETURN"), oid(view.id), char('1'), char('O'), TRUE, action]);
    }
    rows.finish()
}

/// The tables. Their block counts are NULL.
pub(super) fn pg_statio_tables(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["relid", "schemaname", "relname"]);
    for user in context.tables().filter(|table| table.kind().has_storage()) {
        rows.push([oid(user.id), optional(context.schema_name_of(user.schema_id)), text(&*user.name)]);
    }
    rows.finish()
}

/// The same for sequences.
pub(super) fn pg_statio_sequences(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["relid", "schemaname", "relname"]);
    for sequence in context.sequences() {
        rows.push([oid(sequence.id), optional(context.schema_name_of(sequence.schema_id)), text(&*sequence.name)]);
    }
    rows.finish()
}
