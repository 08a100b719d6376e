//! Plans restoring everything in a backup into an empty cluster, to verify it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::BoxFuture;
use sql_backup::{Chain, Node, Snapshot};
use sql_catalog::{Catalog, DatabaseDescriptor, Descriptor, FIRST_USER_ID, RoleDescriptor, SUPERUSER_OID};
use sql_error::SqlError;

use crate::plan::{Plan, placement};
use crate::request::{self, Connections, RestoreRequest, Selection};
use crate::surroundings;

/// A backup of some tables need not have the relations that they refer to.
const TABLE_FLAGS: [&str; 7] = [
    request::REHEARSAL,
    request::SKIP_FOREIGN_KEYS,
    request::SKIP_SEQUENCES,
    request::SKIP_SEQUENCE_OWNERS,
    request::SKIP_VIEWS,
    request::SKIP_ROUTINES,
    request::SKIP_POLICIES,
];

/// Reads every file of a chain, and plans the restore of its newest backup. Returns the notices of that restore.
///
/// # Errors
/// XX001, naming the first damaged or missing file; the error with which RESTORE would refuse.
pub fn verify<'a>(node: &'a Node, chain: &'a Chain) -> BoxFuture<'a, Result<Vec<String>, SqlError>> {
    Box::pin(async move {
        chain.verify(node).await?;

        let snapshot = chain.snapshot(None)?;
        let requests = requests(node, chain, &snapshot, SUPERUSER_OID).await?;
        let cluster = node.cluster.clone();
        let plan_all = move || -> Result<Vec<String>, SqlError> {
            let first_id = snapshot
                .descriptors
                .iter()
                .chain(&snapshot.neighbors)
                .flat_map(Descriptor::defined_ids)
                .fold(FIRST_USER_ID, u32::max)
                .saturating_add(1);
            let zones = Vec::from_iter(snapshot.zones.iter().map(|(_, zone)| zone));

            let mut notices = Vec::new();
            for request in requests {
                let target = empty_cluster(&snapshot, &Catalog::empty(0), &request);
                let plan = Plan::new(&request.source(&snapshot), &target, &request, first_id)?;
                placement::check_cluster(&*cluster, &plan.descriptors, &zones, false)?;
                check_contents(&snapshot, &plan)?;
                notices.extend(plan.large_object_notice(&snapshot));
                notices.extend(plan.notices);
            }
            Ok(notices)
        };
        node.database
            .tasks()
            .blocking(plan_all)
            .await
            .map_err(|error| error.context("planning a restore of the backup into an empty cluster"))
    })
}

/// The restores that together cover a backup.
pub(crate) async fn requests(
    node: &Node,
    chain: &Chain,
    snapshot: &Snapshot,
    role: u32,
) -> Result<Vec<RestoreRequest>, SqlError> {
    let mut requests = unconnected_requests(snapshot, role);
    for request in &mut requests {
        let connections = surroundings::connections(node, chain, snapshot, request).await?;
        request.connections = connections.map(|found| Connections { is_same_cluster: false, ..found });
    }
    Ok(requests)
}

fn unconnected_requests(snapshot: &Snapshot, role: u32) -> Vec<RestoreRequest> {
    let request = |selection: Selection, flags: &[&str]| RestoreRequest {
        selection,
        new_name: None,
        into_database: None,
        flags: flags.iter().copied().map(str::to_owned).collect(),
        role,
        connections: None,
        roles: snapshot.catalog.roles().map(|role| (role.id, role.id)).collect(),
    };
    if snapshot.scope.is_cluster() {
        return vec![request(Selection::Cluster, &[])];
    }

    let catalog = &snapshot.catalog;
    let databases = whole_databases(snapshot);
    let schemas = catalog.schemas().filter(|schema| !databases.contains(&schema.database_id));
    let mut relations = BTreeSet::from_iter(schemas.flat_map(|schema| catalog.contents_of(schema.id)));
    relations.retain(|id| catalog.table(*id).is_some() || catalog.sequence(*id).is_some());

    let mut requests = Vec::new();
    if !databases.is_empty() {
        requests.push(request(Selection::Databases(databases), &[]));
    }
    if !relations.is_empty() {
        requests.push(request(Selection::Relations(relations), &TABLE_FLAGS));
    }
    requests
}

/// The OIDs of the databases that a backup has completely at its timestamp.
pub(crate) fn whole_databases(snapshot: &Snapshot) -> BTreeSet<u32> {
    snapshot.whole_databases.iter().copied().filter(|id| snapshot.catalog.database_by_id(*id).is_some()).collect()
}

/// A catalog with only what an operator would create before the restore: the roles and, for tables, their databases.
///
/// The roles that `current` has keep its privileges.
pub(crate) fn empty_cluster(snapshot: &Snapshot, current: &Catalog, request: &RestoreRequest) -> Arc<Catalog> {
    let source = &snapshot.catalog;
    let mut target = Catalog::empty(0);
    for role in source.roles().chain(current.roles()) {
        target.insert(Descriptor::Role(RoleDescriptor::clone(role)));
    }

    for old in source.databases().filter(|_| matches!(request.selection, Selection::Relations(_))) {
        target.insert(Descriptor::Database(DatabaseDescriptor {
            locale: old.locale.clone(),
            regions: old.regions.clone(),
            zone: old.zone.clone(),
            ..DatabaseDescriptor::new(old.id, &old.name, request.role)
        }));

        if let Some(region_type) = old.regions.as_ref().and_then(|regions| source.descriptor(regions.type_id))
            && let Some(mut schema) = region_type.schema_id().and_then(|id| source.descriptor(id))
        {
            schema.set_owner(request.role);
            target.insert(schema);
            target.insert(region_type);
        }
    }
    Arc::new(target)
}

/// Checks that a backup has the indexes and the sequence values that a plan needs.
pub(crate) fn check_contents(snapshot: &Snapshot, plan: &Plan) -> Result<(), SqlError> {
    for table in &plan.tables {
        let indexes = table.old.all_indexes().filter(|index| !index.is_invalid);
        for keys in indexes.flat_map(|index| sql_catalog::IndexKeys::all_of(table.old.id, index)) {
            snapshot.pieces(table.old.id, keys.id())?;
        }
    }
    let mut sequences = plan.sequences.iter().filter_map(|(id, _)| snapshot.catalog.sequence(*id));
    sequences.try_for_each(|sequence| snapshot.sequence_state(sequence).map(drop))
}
