//! The history of the system keys that backups store: descriptors, cluster settings and named zones.

use bytes::Bytes;
use kv_types::keys;
use sql_catalog::{Catalog, Descriptor, NamedZone, sequence_key};
use sql_error::SqlError;
use txn::{Database, Span, Timestamp};

use crate::manifest::Revision;
use crate::pager::Pager;

/// Precedes the keys of neighbors among a manifest's revisions. It sorts after all system keys.
pub(crate) const NEIGHBOR_PREFIX: &[u8] = b"neighbor/";

/// The system keys that a backup reads. They must stay readable from its start.
pub fn system_spans() -> Vec<Span> {
    let counters = Span { start: sequence_key(0), end: sequence_key(u32::MAX) };
    [descriptor_span(), counters].into_iter().chain(configuration_spans()).collect()
}

/// The catalog exactly as it was stored at a timestamp, with the privileges and indexes of that time.
///
/// # Errors
/// As any historical read.
pub async fn catalog_at(database: &Database, timestamp: Timestamp) -> Result<Catalog, SqlError> {
    let mut revisions = Vec::new();
    read(database, Pager::history(descriptor_span(), timestamp, timestamp, timestamp), &mut revisions).await?;
    Ok(catalog_of(descriptors_at(&revisions, timestamp)?))
}

pub(crate) fn descriptor_span() -> Span {
    let (start, end) = sql_catalog::descriptor_span();
    Span { start, end }
}

/// The cluster settings and the named zones.
pub(crate) fn configuration_spans() -> [Span; 2] {
    let zones = Span { start: keys::zones(NamedZone::Default as u64), end: keys::zones(NamedZone::System as u64 + 1) };
    [keys::system_span(b's'), zones]
}

/// Appends a span's revisions, and returns the timestamp from which they are complete.
pub(crate) async fn read(database: &Database, pager: Pager, out: &mut Vec<Revision>) -> Result<Timestamp, SqlError> {
    let copy = |key: &[u8], timestamp, value: Option<&[u8]>| {
        out.push(Revision { key: Bytes::copy_from_slice(key), timestamp, value: value.map(Bytes::copy_from_slice) });
    };
    pager.for_each(database, copy).await
}

/// The keys and values that are live at a timestamp.
pub(crate) fn visible_at(revisions: &[Revision], timestamp: Timestamp) -> impl Iterator<Item = (&Bytes, &Bytes)> {
    revisions.chunk_by(|one, next| one.key == next.key).filter_map(move |of_key| {
        let revision = of_key.iter().find(|revision| revision.timestamp <= timestamp)?;
        Some((&revision.key, revision.value.as_ref()?))
    })
}

pub(crate) fn descriptors_at(revisions: &[Revision], timestamp: Timestamp) -> Result<Vec<Descriptor>, SqlError> {
    let prefix = descriptor_span().start;
    visible_at(revisions, timestamp)
        .filter(|(key, _)| key.starts_with(&prefix))
        .map(|(_, value)| decode(value))
        .collect()
}

pub(crate) fn neighbors_at(revisions: &[Revision], timestamp: Timestamp) -> Result<Vec<Descriptor>, SqlError> {
    let neighbors = visible_at(revisions, timestamp).filter(|(key, _)| key.starts_with(NEIGHBOR_PREFIX));
    neighbors.map(|(_, value)| decode(value)).collect()
}

pub(crate) fn catalog_of(descriptors: impl IntoIterator<Item = Descriptor>) -> Catalog {
    let mut catalog = Catalog::empty(0);
    descriptors.into_iter().for_each(|descriptor| catalog.insert(descriptor));
    catalog
}

pub(crate) fn decode(value: &[u8]) -> Result<Descriptor, SqlError> {
    serde_json::from_slice(value).map_err(|error| SqlError::internal(format!("cannot decode a descriptor: {error}")))
}
