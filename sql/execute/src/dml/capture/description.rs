//! Decides whether a table is recorded, and describes it and its publications for readers that have no catalog.

use std::sync::Arc;

use sql_catalog::pg_catalog::Context;
use sql_catalog::{
    Capture, CaptureScope, ColumnDescriptor, IndexDescriptor, PG_CATALOG_OID, PublicationDescriptor, Table,
    TableLocality, TablePublication,
};
use sql_changes::{Ancestor, Column, Published, RecordedTable, Relation, UserType};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_types::{PgType, UserKind};

use super::filter::RowFilter;
use super::{RecordedColumn, Recording, canonical_view};
use crate::Running;

/// `None` if none of the `captures` covers the table.
pub(super) fn describe(
    running: &Running,
    table: &Arc<Table>,
    captures: &[Capture],
) -> Result<Option<Recording>, SqlError> {
    let catalog = &running.catalog;
    let lineage = Vec::from_iter(std::iter::once(table).chain(catalog.partition_ancestors(table)));
    let mut publications = catalog.publications_of(table);
    // Otherwise a TRUNCATE would name a partitioned table, although the publication sends its partitions.
    publications.retain(|own| own.publication.is_via_root || !table.is_partitioned());
    let covers = |capture: &Capture| match &capture.scope {
        CaptureScope::Published => !publications.is_empty(),
        CaptureScope::AllTables => true,
        CaptureScope::Tables(ids) => lineage.iter().any(|table| ids.contains(&table.id)),
    };
    if !catalog.is_publishable(table) || !captures.iter().any(covers) {
        return Ok(None);
    }

    let names = Context { catalog: catalog.clone(), session: canonical_view(running, true) };
    let relation = relation_of(table, &names);
    let ancestors = lineage[1..].iter().map(|ancestor| ancestor_of(&relation, relation_of(ancestor, &names)));
    let others = catalog
        .all::<PublicationDescriptor>(running.view.database_id)
        .filter(|other| publications.iter().all(|own| own.publication.id != other.id));
    let description = RecordedTable {
        ancestors: ancestors.collect::<Result<_, _>>()?,
        publications: publications.iter().map(|own| published(own, lineage[own.level])).collect(),
        is_partitioned: table.is_partitioned(),
        other_publications: others.map(|other| RecordedTable::name_hash(&other.name)).collect(),
        relation,
    };

    let context = FunctionContext { catalog, session: &names.session };
    let mut filters = Vec::new();
    for (position, publication) in publications.iter().enumerate() {
        filters.extend(RowFilter::bind(position, publication, lineage[publication.level], table, context)?);
    }

    let home = if let TableLocality::Region(name) = &table.locality { Some(name.as_str()) } else { None };
    let columns = sent_columns(table)
        .enumerate()
        .map(|(at, (position, _))| RecordedColumn { position, is_key: is_key(&description, at) });
    Ok(Some(Recording {
        table: table.clone(),
        encoded: description.to_bytes(),
        columns: columns.collect(),
        filters,
        region: catalog.regions_of(table).map(|regions| regions.or_primary(home).to_owned()),
        prints_names: sent_columns(table).any(|(_, column)| may_print_names(column.ty)),
        description,
    }))
}

/// The columns of a table's tuples, with their positions in its rows.
fn sent_columns(table: &Table) -> impl Iterator<Item = (usize, &ColumnDescriptor)> {
    table.columns.iter().enumerate().filter(|(_, column)| !column.hidden && !column.is_computed_on_read)
}

/// Whether the column at a position in the tuples identifies rows, under the table's own name or an ancestor's.
fn is_key(table: &RecordedTable, at: usize) -> bool {
    let inherited =
        table.ancestors.iter().flat_map(|ancestor| ancestor.relation.columns.iter().zip(&ancestor.positions));
    let inherited = inherited.filter(|(_, position)| **position as usize == at).map(|(column, _)| column);
    table.relation.is_keyless()
        || inherited.chain([&table.relation.columns[at]]).any(|column| column.is_identity || column.is_primary_key)
}

fn may_print_names(ty: PgType) -> bool {
    match ty.element().unwrap_or(ty) {
        PgType::User(UserKind::Enum, _) => false,
        scalar => scalar.user_oid().is_some() || scalar.typname().starts_with("reg"),
    }
}

fn relation_of(table: &Table, names: &Context) -> Relation {
    let is_in = |index: Option<&IndexDescriptor>, id: u32| {
        index.is_some_and(|index| index.declared_columns().iter().any(|part| part.column_id == id))
    };
    let primary_key = table.primary_constraint().filter(|index| table.identifies_rows(index));
    let columns = sent_columns(table).map(|(_, column)| {
        let ty = column.full_type().declared();
        let type_modifier = if column.domain.is_some() { -1 } else { column.typmod };
        Column {
            name: column.name.clone(),
            type_id: ty.oid(),
            type_modifier,
            is_identity: table.has_full_identity() || is_in(table.identity_index(), column.id),
            is_primary_key: is_in(primary_key, column.id),
            is_generated: column.generated.is_some(),
            user_type: user_type(ty, type_modifier, column.ty, names),
        }
    });

    Relation {
        id: table.id,
        schema: names.schema_name_of(table.schema_id).unwrap_or_default().to_owned(),
        name: table.name.clone(),
        replica_identity: u32::from(table.replica_identity.unwrap_or('d')),
        columns: columns.collect(),
    }
}

/// `None` for a built-in type. The values of the `declared` type have the `stored` one.
fn user_type(declared: PgType, typmod: i32, stored: PgType, names: &Context) -> Option<UserType> {
    if declared.user_oid().is_none() && names.type_place(declared).0 == PG_CATALOG_OID {
        return None;
    }

    let base = if matches!(declared, PgType::User(UserKind::Domain, _)) { stored } else { declared };
    let (schema_id, base_name) = names.type_place(base);
    Some(UserType {
        formatted: names.type_name(declared, typmod),
        base_id: base.oid(),
        base_schema: names.schema_name_of(schema_id).unwrap_or_default().to_owned(),
        base_name,
    })
}

fn ancestor_of(partition: &Relation, relation: Relation) -> Result<Ancestor, SqlError> {
    let position_of = |column: &Column| {
        let position = partition.columns.iter().position(|own| own.name == column.name);
        position.map(|at| at as u32).ok_or_else(|| {
            SqlError::internal(format!("partition \"{}\" lacks column \"{}\"", partition.name, column.name))
        })
    };
    let positions = relation.columns.iter().map(position_of).collect::<Result<_, _>>()?;
    Ok(Ancestor { relation, positions })
}

/// `relation` is the table under whose name the publication sends the changes.
fn published(inclusion: &TablePublication<'_>, relation: &Table) -> Published {
    let ids = Vec::from_iter(inclusion.columns().map(|column| column.id));
    let columns = sent_columns(relation).zip(0..).filter(|((_, column), _)| ids.contains(&column.id));

    let actions = inclusion.publication.actions;
    Published {
        name: inclusion.publication.name.clone(),
        inserts: actions.insert,
        updates: actions.update,
        deletes: actions.delete,
        truncates: actions.truncate,
        ancestor: inclusion.level.checked_sub(1).map(|at| at as u32),
        columns: columns.map(|(_, at)| at).collect(),
    }
}
