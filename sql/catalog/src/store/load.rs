//! Reads the catalog, whole or by the log of its changes.
//!
//! Each version records the IDs of its changed objects in two rings of keys. The short ring is read with the version
//! number, and serves a node that keeps up. The long ring serves a node that has fallen behind, and holds large changes.
//! Every entry names its version, so a stale slot, or one that an older release did not write, leads to a full read.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::future::try_join_all;
use shortcuts::Shortcut;
use sql_error::SqlError;
use txn::Transaction;

use super::{decode, decode_counter, encode, read_span};
use crate::{Catalog, Descriptor, keys};

/// Limits on the IDs in an entry of each ring.
const SHORT_ENTRY_MAX: usize = 32;
const LONG_ENTRY_MAX: usize = 4_096;

/// Limit on concurrent scans.
const SCANS_MAX: usize = 32;
/// If many descriptors have changed, one scan reads those whose IDs are at most this far apart.
const ID_GAP_MAX: u32 = 32;

/// Reads the catalog at the transaction's snapshot, and shares unchanged objects with `known`. Returns `None` if the
/// cluster has no catalog yet. The reads are not validated when the transaction commits.
pub(crate) async fn load(transaction: &Transaction, known: &Catalog) -> Result<Option<Catalog>, SqlError> {
    let head = read_span(transaction, keys::head_span()).await?;
    let Some(version) = head.get(&keys::version_key()) else { return Ok(None) };
    let version = decode_counter(version)?;

    let mut catalog = match changes_between(transaction, &head, known.version, version).await? {
        Some(changed) if changed.is_empty() || Shortcut::CatalogChangeLog.is_taken() => {
            load_changed(transaction, known, changed).await?
        }
        _ => load_all(transaction, known).await?,
    };

    catalog.version = version;
    catalog.sequence_epoch = head.get(&keys::sequence_epoch_key()).map_or(Ok(0), |epoch| decode_counter(epoch))?;
    catalog.explicit_locks = head.get(&keys::explicit_locks_key()).map_or(Ok(Vec::new()), |locks| decode(locks))?;
    Ok(Some(catalog))
}

/// Records the objects that a version changes.
pub(super) async fn log_changes(
    transaction: &Transaction,
    version: u64,
    changed: &BTreeSet<u32>,
) -> Result<(), SqlError> {
    let entry = encode(&(version, changed))?;
    if changed.len() <= SHORT_ENTRY_MAX {
        transaction.put(keys::changes_key(version), entry.clone()).await?;
    }
    if changed.len() <= LONG_ENTRY_MAX {
        transaction.put(keys::change_log_key(version), entry).await?;
    }
    Ok(())
}

/// The objects that differ between two versions, if the log covers them.
async fn changes_between(
    transaction: &Transaction,
    head: &BTreeMap<Bytes, Bytes>,
    known: u64,
    newest: u64,
) -> Result<Option<BTreeSet<u32>>, SqlError> {
    if !(1..=newest).contains(&known) || newest - known > keys::CHANGE_LOG_VERSIONS {
        return Ok(None);
    }

    let versions = || known + 1..=newest;
    let ids_of = |entry: Option<&Bytes>, version: u64| {
        let (written_by, ids): (u64, Vec<u32>) = decode(entry?).ok()?;
        (written_by == version).then_some(ids)
    };
    let recent = |version: u64| ids_of(head.get(&keys::changes_key(version)), version);

    let missing: Vec<Bytes> =
        versions().filter(|version| recent(*version).is_none()).map(keys::change_log_key).collect();
    let log = read_spans(transaction, missing.chunk_by(|one, next| one < next).map(span_of).collect()).await?;

    let changes = |version: u64| recent(version).or_else(|| ids_of(log.get(&keys::change_log_key(version)), version));
    Ok(versions().map(changes).collect::<Option<Vec<_>>>().map(|ids| ids.into_iter().flatten().collect()))
}

async fn load_changed(transaction: &Transaction, known: &Catalog, changed: BTreeSet<u32>) -> Result<Catalog, SqlError> {
    let ids = Vec::from_iter(changed);
    let gap = if ids.len() > SCANS_MAX { ID_GAP_MAX } else { 1 };
    let spans = ids
        .chunk_by(|one, next| next - one <= gap)
        .map(|run| span_of(&[run[0], run[run.len() - 1]].map(keys::descriptor_key)))
        .collect();
    let stored = read_spans(transaction, spans).await?;

    // Remove all of them first, because one may have taken the name of another.
    let mut catalog = known.clone();
    ids.iter().for_each(|id| catalog.remove(*id));
    for value in ids.iter().filter_map(|id| stored.get(&keys::descriptor_key(*id))) {
        catalog.insert(decode(value)?);
    }
    Ok(catalog)
}

async fn load_all(transaction: &Transaction, known: &Catalog) -> Result<Catalog, SqlError> {
    let mut catalog = Catalog::empty(0);
    catalog.statistics = known.statistics.clone();
    for value in read_span(transaction, keys::descriptor_span()).await?.into_values() {
        let descriptor = decode(&value)?;
        let same = match &descriptor {
            Descriptor::Table(table) => known.table(table.id).filter(|known| known.descriptor() == &**table),
            _ => None,
        };
        match same {
            Some(table) => catalog.insert_table(table.clone()),
            None => catalog.insert(descriptor),
        }
    }
    Ok(catalog)
}

/// The smallest span that contains these keys. REQUIRES: they are sorted, and there is at least one.
fn span_of(keys: &[Bytes]) -> (Bytes, Bytes) {
    (keys[0].clone(), kv_types::keys::next(&keys[keys.len() - 1]))
}

async fn read_spans(transaction: &Transaction, spans: Vec<(Bytes, Bytes)>) -> Result<BTreeMap<Bytes, Bytes>, SqlError> {
    let mut rows = BTreeMap::new();
    for batch in spans.chunks(SCANS_MAX) {
        let scans: Vec<_> = batch.iter().map(|span| read_span(transaction, span.clone())).collect();
        rows.extend(try_join_all(scans).await?.into_iter().flatten());
    }
    Ok(rows)
}
