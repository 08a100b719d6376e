//! Reads the facts that a restore of tables needs besides the two catalogs.

use std::collections::BTreeSet;
use std::sync::Arc;

use clock::TimeSlice;
use kv_types::version::Feature;
use sql_backup::{Chain, Needs, Node, Rows, Snapshot, Store};
use sql_catalog::pg_catalog::Context;
use sql_catalog::sequence_counter::{CounterRecord, SequenceState};
use sql_catalog::{Catalog, Descriptor, FIRST_USER_ID, Table};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_execute::codec::decode_row;
use sql_pg_catalog::partition_bound;
use sql_types::{Datum, PgType};

use crate::large_values::BackedUpValues;
use crate::plan::Plan;
use crate::request::{Connections, RestoreRequest, SCHEMA_ONLY, SKIP_SEQUENCES, Selection};

/// An older node that took the job over would publish the tables alone, or leave their foreign keys unvalidated.
const CONNECTIONS: Feature = Feature::v6("connecting restored tables to existing ones");

/// Bounds the size of the job's payload, since a value can be any number.
const UNKNOWN_MAX: usize = 1_000;

/// `None` unless the request is for tables, and the cluster can connect them.
pub(crate) async fn connections(
    node: &Node,
    chain: &Chain,
    snapshot: &Snapshot,
    request: &RestoreRequest,
) -> Result<Option<Connections>, SqlError> {
    let Selection::Relations(ids) = &request.selection else { return Ok(None) };
    if node.cluster.require(CONNECTIONS).is_err() {
        return Ok(None);
    }

    // Older backups of tables do not have the text search objects that only values name.
    let lacks_configurations = snapshot.catalog.databases().any(|one| !snapshot.whole_databases.contains(&one.id))
        && chain.layers.iter().any(|layer| layer.cluster_version < CONNECTIONS.since.0);

    let mut named = BTreeSet::new();
    let tables = Vec::from_iter(ids.iter().flat_map(|id| snapshot.catalog.table_tree(*id)));
    for table in tables {
        let may_lack = Needs::are_in_rows(table) || (lacks_configurations && Needs::has_configurations(table));
        if table.kind().has_storage() && may_lack && !request.has(SCHEMA_ONLY) {
            named.extend(named_objects(node, chain, snapshot, table).await?);
        }
    }

    let known = known_ids(snapshot);
    let (named_by_values, unsaved_configurations) = named.into_iter().partition(|id| known.contains(id));

    let cluster_id = sql_backup::cluster_id(node).await?;
    let unsaved = snapshot.neighbors.iter().filter(|object| matches!(object, Descriptor::Sequence(_)));
    Ok(Some(Connections {
        is_same_cluster: chain.layers.iter().all(|layer| layer.cluster_id == cluster_id),
        named_by_values,
        unsaved_configurations,
        unsaved_sequences: unsaved.map(Descriptor::id).collect(),
        stale_checksum: 0,
        left_out: 0,
    }))
}

/// The objects of the backup that the `regtype` and similar values of a table name, and unknown text search objects.
async fn named_objects(
    node: &Node,
    chain: &Chain,
    snapshot: &Snapshot,
    table: &Table,
) -> Result<BTreeSet<u32>, SqlError> {
    let known = known_ids(snapshot);
    let mut named = BTreeSet::new();
    let mut slice = TimeSlice::begin();

    let mut large_values = BackedUpValues::new(node, &chain.access, snapshot, table)?;
    for piece in snapshot.pieces(table.id, table.primary.index_id)? {
        let mut rows = Rows::new(Store::open(node, &chain.access)?, piece);
        while let Some(batch) = rows.next().await? {
            for (key, row) in batch.iter() {
                slice.give_way().await;
                let whole = large_values.complete(key, row).await?;
                for (column, value) in table.columns.iter().zip(&decode_row(table, whole.as_deref().unwrap_or(row))?) {
                    visit_aliases(value, column.ty, &mut |ty, oid| {
                        let is_text_search = matches!(ty, PgType::Regconfig | PgType::Regdictionary);
                        if known.contains(&oid) || (is_text_search && oid >= FIRST_USER_ID && named.len() < UNKNOWN_MAX)
                        {
                            named.insert(oid);
                        }
                    });
                }
            }
        }
    }
    Ok(named)
}

fn known_ids(snapshot: &Snapshot) -> BTreeSet<u32> {
    snapshot.descriptors.iter().chain(&snapshot.neighbors).flat_map(Descriptor::defined_ids).collect()
}

fn visit_aliases(value: &Datum, ty: PgType, visit: &mut dyn FnMut(PgType, u32)) {
    match value {
        Datum::Oid(oid) if !matches!(ty, PgType::Oid | PgType::Xid) => visit(ty, *oid),
        Datum::Array(array) => array.values.iter().for_each(|element| visit_aliases(element, array.element, visit)),
        Datum::Record(record) => {
            for (field, value) in record.fields.iter().zip(&record.values) {
                visit_aliases(value, field.ty.base, visit);
            }
        }
        _ => {}
    }
}

/// Refuses an existing sequence that would generate the values of restored rows again.
pub(crate) async fn check_sequences(node: &Node, snapshot: &Snapshot, plan: &Plan) -> Result<(), SqlError> {
    let mut used = BTreeSet::new();
    for table in &plan.tables {
        let edges = Descriptor::Table(Box::new(table.old.descriptor().clone())).edges();
        used.extend(edges.iter().map(|edge| edge.referenced.descriptor));
    }

    let current = node.manager.current();
    for id in used {
        let Some((old, new)) = snapshot.catalog.sequence(id).zip(current.sequence(plan.ids.object(id))) else {
            continue;
        };
        let saved = snapshot.sequence_state(old)?;
        if new.cycle || !saved.is_called {
            continue;
        }

        let unused = SequenceState { last_value: new.start, is_called: false };
        let state =
            CounterRecord::read(&node.database, new.counter().id).await?.map_or(unused, |found| found.state(new));
        let lead = (i128::from(state.last_value) - i128::from(saved.last_value)) * i128::from(new.increment.signum());
        if lead < i128::from(!state.is_called) {
            let message = format!("existing sequence \"{}\" would repeat values of the restored rows", new.name);
            let hint = format!("Advance it to {} with setval, or use the option {SKIP_SEQUENCES}.", saved.last_value);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint));
        }
    }
    Ok(())
}

/// A notice for each detached partition whose parent exists, with the statement that attaches it again.
pub(crate) fn attach_notices(source: Catalog, plan: &Plan, session: &SessionView) -> Vec<String> {
    let context = Context::with_names(Arc::new(source), session.clone());
    let name = |table: &Table| {
        let parts = [&plan.catalog.schema_by_id(table.schema_id)?.name, &table.name];
        Some(parts.map(|part| sql_context::names::quote_identifier(part)).join("."))
    };

    let restored = BTreeSet::from_iter(plan.descriptors.iter().map(Descriptor::id));
    let notice = |old: &Arc<Table>| {
        let new = plan.catalog.table(plan.ids.object(old.id)).filter(|new| restored.contains(&new.id))?;
        let parent = plan.catalog.table(*plan.ids.namesakes.get(old.parents.first()?)?)?;
        let bound = partition_bound(&context, old).filter(|_| !new.is_partition() && parent.is_partitioned())?;
        Some(format!("to attach it again: ALTER TABLE {} ATTACH PARTITION {} {bound}", name(parent)?, name(new)?))
    };
    context.catalog.tables().filter_map(notice).collect()
}
