//! Plans a backup: its catalog, and the window of time to export from each index.
//!
//! Invariant (`new_span_is_whole`): an index that the parent lacks is exported with all its live entries, because loads
//! write below the commit that publishes them:
//!
//! ```text
//!   a row is loaded at 5 ─▶ backup at 10 ─▶ the index is published at 20 ─▶ the versions in (10, 30] lack the row
//! ```

use std::collections::{BTreeMap, BTreeSet};

use sql_catalog::{Descriptor, IndexKeys};
use sql_error::SqlError;
use txn::{Database, Timestamp};

use crate::manifest::{IndexSpan, Manifest, Revision};
use crate::mutation::{self, Mutant};
use crate::pager::Pager;
use crate::revisions::{self, catalog_of, configuration_spans, descriptor_span, descriptors_at};
use crate::selection::{ObjectHistory, Selection};
use crate::standalone::{inherit_zones, sanitize};

/// Adds the catalog and the spans to a manifest that has its scope and timestamps.
///
/// Every attempt of a job gets the same plan, except that a full backup's history may start later.
pub(crate) async fn plan(
    database: &Database,
    manifest: &mut Manifest,
    parent: Option<&Manifest>,
) -> Result<Selection, SqlError> {
    let mut spans = vec![descriptor_span()];
    if manifest.scope.is_cluster() {
        spans.extend(configuration_spans());
    }

    let mut all = Vec::new();
    for span in spans {
        let pager = Pager::history(span, manifest.covered_since(), since_max(manifest), manifest.end);
        manifest.raise_history_start(revisions::read(database, pager, &mut all).await?);
    }
    let descriptors_end = descriptor_span().end;
    let configuration = all.split_off(all.partition_point(|revision| revision.key < descriptors_end));

    // There is nothing to restore from before the cluster's first catalog.
    let founded = all.iter().map(|revision| revision.timestamp).min();
    manifest.raise_history_start(founded.ok_or_else(before_cluster)?);

    let (scope, end) = (manifest.scope.clone(), manifest.end);
    let select = move || {
        scope.check(&catalog_of(descriptors_at(&all, end)?))?;
        let mut selection = Selection::new(&scope, &all)?;
        inherit_zones(&mut selection, &all).map(|()| selection)
    };
    let selection = database.tasks().blocking(select).await?;
    manifest.whole_databases.clone_from(&selection.whole_databases);

    // The objects that one backup leaves out have no base for the next, and must not show through from the one before.
    let is_partial = manifest.lacks_large_objects || parent.is_some_and(|parent| parent.lacks_large_objects);
    let restarted = if is_partial { selection.large_object_tables() } else { BTreeSet::new() };

    for (id, object) in &selection.objects {
        tokio::task::coop::consume_budget().await;
        for (timestamp, descriptor) in &object.revisions {
            let mut stored = descriptor.clone();
            if let Some(stored) = &mut stored {
                sanitize(database, manifest, *timestamp, stored).await?;
            }
            let value =
                stored.as_ref().map(serde_json::to_vec).transpose().map_err(SqlError::internal)?.map(Into::into);
            manifest.revisions.push(Revision { key: object.key.clone(), timestamp: *timestamp, value });
        }
        let spans = index_spans(object, manifest, parent.filter(|_| !restarted.contains(id)));
        manifest.spans.extend(spans);
    }
    manifest.revisions.extend(configuration);
    manifest.revisions.extend(selection.neighbor_revisions(manifest.cluster_version)?);

    assert!(manifest.continues(parent), "new_span_is_whole: a backup does not continue its parent");
    Ok(selection)
}

/// See [`Pager::since_max`].
pub(crate) fn since_max(manifest: &Manifest) -> Timestamp {
    if manifest.parent.is_none() { manifest.end } else { manifest.start }
}

/// The indexes of a table that were public at some covered time, and their large values.
fn index_spans(object: &ObjectHistory, manifest: &Manifest, parent: Option<&Manifest>) -> Vec<IndexSpan> {
    let mut spans = BTreeMap::new();
    let mut until = manifest.end;
    for (timestamp, descriptor) in &object.revisions {
        let since = manifest.covered_since().max(*timestamp);
        if let Some(Descriptor::Table(table)) = descriptor
            && table.kind().has_storage()
            && since <= until
        {
            for index_id in table.all_indexes().flat_map(|index| IndexKeys::all_of(table.id, index)).map(IndexKeys::id)
            {
                let is_primary = index_id == table.primary.index_id;
                let new = IndexSpan { table_id: table.id, index_id, is_primary, until, ..IndexSpan::default() };
                spans.entry(index_id).or_insert(new).since = since;
            }
        }
        until = timestamp.prev();
    }

    for span in spans.values_mut() {
        span.is_whole = parent.is_none_or(|parent| !parent.ends_with(span.table_id, span.index_id));
        if !span.is_whole || is_by_time_alone(manifest) {
            span.since = manifest.start;
        }
    }
    spans.into_values().collect()
}

/// The export of a whole span.
pub(crate) fn pager(manifest: &Manifest, span: &IndexSpan) -> Pager {
    let mut pager = Pager::history(span.keys(), span.since, since_max(manifest), span.until);
    pager.export.includes_base = span.is_whole && !is_by_time_alone(manifest);
    pager.export.all_versions = manifest.history_start.is_some();
    pager
}

fn is_by_time_alone(manifest: &Manifest) -> bool {
    manifest.parent.is_some() && mutation::is(Mutant::IncrementByTimeAlone)
}

fn before_cluster() -> SqlError {
    SqlError::new(sql_error::code::INVALID_PARAMETER_VALUE, "AS OF SYSTEM TIME is before the cluster was created")
}
