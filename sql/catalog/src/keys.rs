//! Where the catalog lies in the keyspace: below `\x03q`, among the system's own data.
//!
//! What changes by itself lies behind what transactions read and change: whoever remembers to have read several of the latter as one
//! span does not take in the former, which would be new at every look.

use bytes::Bytes;

/// A part of the catalog that one transaction at a time changes before cluster version 5.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CatalogPart {
    /// Which databases and roles there are, and the zones that belong to no database.
    Databases,
    /// What is in the database with this OID.
    Database(u32),
}

const PREFIX: &[u8] = b"\x03q";

fn key(kind: u8, suffix: &[u8]) -> Bytes {
    let mut key = Vec::with_capacity(PREFIX.len() + 1 + suffix.len());
    key.extend_from_slice(PREFIX);
    key.push(kind);
    key.extend_from_slice(suffix);
    Bytes::from(key)
}

/// The catalog version: a big-endian `u64`.
pub fn version_key() -> Bytes {
    key(b'v', &[])
}

/// The explicit locks on tables, in JSON.
pub fn explicit_locks_key() -> Bytes {
    key(b't', &[])
}

/// Of so many versions it is kept what they have changed.
pub const KEPT_CHANGES: u64 = 16;

/// What a version has changed, until a later one takes its slot: that version and the objects' IDs, in JSON.
pub fn changes_key(version: u64) -> Bytes {
    key(b'u', &[(version % KEPT_CHANGES) as u8])
}

/// Number of catalog versions in the change log.
pub(crate) const CHANGE_LOG_VERSIONS: u64 = 1_024;

/// A version's slot in the change log. The value is that of [`changes_key`]. Releases before cluster version 5 ignore it.
pub(crate) fn change_log_key(version: u64) -> Bytes {
    key(b'w', &((version % CHANGE_LOG_VERSIONS) as u16).to_be_bytes())
}

/// The span of the explicit locks, the changes and the version, `[start, end)`.
pub fn head_span() -> (Bytes, Bytes) {
    (explicit_locks_key(), id_counter_key())
}

/// What transactions that change a part of the catalog take turns by: holds the version that the last one made.
pub fn guard_key(part: CatalogPart) -> Bytes {
    let id = match part {
        CatalogPart::Databases => 0,
        CatalogPart::Database(id) => id,
    };
    key(b'g', &id.to_be_bytes())
}

/// The lock on an object. It never has a value.
pub fn object_lock_key(id: u32) -> Bytes {
    key(b'o', &id.to_be_bytes())
}

/// A set of names that must differ.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub enum Namespace {
    /// Collations, text search objects, and the kinds that are not listed here.
    Object = b'c',
    Database = b'd',
    Extension = b'e',
    /// The separately locked entries of a database or a role.
    Entry = b'p',
    Routine = b'f',
    /// Includes types, since relations have row types.
    Relation = b'r',
    Schema = b's',
    Role = b'u',
    Statistics = b'x',
}

/// The lock on a name in a schema, a database or (0) the cluster. It never has a value.
pub fn name_lock_key(namespace: Namespace, parent: u32, name: &str) -> Bytes {
    key(b'n', &[&[namespace as u8][..], &parent.to_be_bytes(), name.as_bytes()].concat())
}

/// The OID of the object that a key locks, if it is an object lock.
pub fn locked_object(locked: &[u8]) -> Option<u32> {
    locked.strip_prefix(&key(b'o', &[])[..])?.try_into().ok().map(u32::from_be_bytes)
}

/// The counter of IDs, counted from [`super::FIRST_USER_ID`].
pub fn id_counter_key() -> Bytes {
    key(b'w', &[])
}

/// The counter of `pg_current_xact_id()`.
pub fn transaction_number_key() -> Bytes {
    key(b'i', &[])
}

/// The checkpoint from which snapshots of transaction IDs are computed, in JSON.
pub fn transaction_checkpoint_key() -> Bytes {
    key(b'i', b"c")
}

/// The outcome of the transaction that drew a position of that counter.
pub fn transaction_outcome_key(number: u64) -> Bytes {
    key(b'i', &[&b"o"[..], &number.to_be_bytes()].concat())
}

/// The counter of the OIDs of large objects. Since cluster version 6.
pub(crate) fn large_object_counter_key() -> Bytes {
    key(b'w', b"l")
}

/// The entry of a prepared transaction, in JSON.
pub fn prepared_key(gid: &str) -> Bytes {
    key(b'p', gid.as_bytes())
}

/// The span of all prepared transactions, `[start, end)`.
pub fn prepared_span() -> (Bytes, Bytes) {
    (key(b'p', &[]), key(b'q', &[]))
}

/// A descriptor.
pub fn descriptor_key(id: u32) -> Bytes {
    key(b'd', &id.to_be_bytes())
}

/// The span of all descriptors, `[start, end)`.
pub fn descriptor_span() -> (Bytes, Bytes) {
    (key(b'd', &[]), key(b'e', &[]))
}

/// A node's lease.
pub fn lease_key(node: u64) -> Bytes {
    in_lease_area(key(b'x', &node.to_be_bytes()))
}

/// The span of all leases, `[start, end)`.
pub fn lease_span() -> (Bytes, Bytes) {
    (in_lease_area(key(b'x', &[])), in_lease_area(key(b'y', &[])))
}

/// DDL reads every node's lease, so all of them must be in the system ranges, which survive a region.
fn in_lease_area(key: Bytes) -> Bytes {
    if crate::mutation::is(crate::mutation::Mutant::LeasesKeptAtHome) {
        return [&[kv_types::keys::TABLE], &key[..]].concat().into();
    }
    debug_assert!(kv_types::keys::is_system(&key), "lost_region_blocks_nobody: a lease is outside the system ranges");
    key
}

/// A sequence's counter: a big-endian `i64`, the number of values handed out.
pub fn sequence_key(id: u32) -> Bytes {
    key(b'y', &id.to_be_bytes())
}

/// What is added to each value of a sequence; less than its step.
pub fn sequence_offset_key(id: u32) -> Bytes {
    key(b'y', &[&id.to_be_bytes()[..], b"o"].concat())
}

/// The counter and `is_called` as the last `setval` left them, in JSON.
pub fn sequence_set_key(id: u32) -> Bytes {
    key(b'y', &[&id.to_be_bytes()[..], b"s"].concat())
}

/// The catalog version that last revoked all cached sequence values: a big-endian `u64`, within [`head_span`].
pub fn sequence_epoch_key() -> Bytes {
    key(b'v', b"s")
}

fn index_key(kind: u8, table_id: u32, index_id: u32) -> Bytes {
    key(kind, &[table_id.to_be_bytes(), index_id.to_be_bytes()].concat())
}

/// The table and the index of a [`dropped_key`] or a [`staged_key`].
pub fn decode_index(key: &[u8]) -> Option<(u32, u32)> {
    let (table, index) = key.get(PREFIX.len() + 1..)?.split_first_chunk()?;
    Some((u32::from_be_bytes(*table), u32::from_be_bytes(index.try_into().ok()?)))
}

/// An index that was dropped: empty, or since when as big-endian nanoseconds.
pub fn dropped_key(table_id: u32, index_id: u32) -> Bytes {
    index_key(b'z', table_id, index_id)
}

/// The span of all of them, `[start, end)`.
pub fn dropped_span() -> (Bytes, Bytes) {
    (key(b'z', &[]), key(b'z' + 1, &[]))
}

/// What the transaction that loads an index locks. It never has a value.
pub fn loader_key(table_id: u32, index_id: u32) -> Bytes {
    [&staged_key(table_id, index_id)[..], b"l"].concat().into()
}

/// An index that is being loaded, or was a moment ago: empty.
pub fn staged_key(table_id: u32, index_id: u32) -> Bytes {
    index_key(b'{', table_id, index_id)
}

/// The span of all of them, `[start, end)`.
pub fn staged_span() -> (Bytes, Bytes) {
    (key(b'{', &[]), key(b'|', &[]))
}

/// When a table was analyzed: big-endian nanoseconds. The key ends with the table's ID.
pub fn analyzed_key(table_id: u32) -> Bytes {
    key(b'|', &table_id.to_be_bytes())
}

/// The span of all of them, `[start, end)`.
pub fn analyzed_span() -> (Bytes, Bytes) {
    (key(b'|', &[]), key(b'}', &[]))
}

/// A table's statistics, in JSON.
pub fn statistics_key(table_id: u32) -> Bytes {
    key(b'}', &table_id.to_be_bytes())
}

/// The changed rows that nodes have reported for a table since they last made it due for analysis: a big-endian `u64`. Since cluster version 6.
pub fn changed_rows_key(table_id: u32) -> Bytes {
    key(b'}', &[&table_id.to_be_bytes()[..], b"c"].concat())
}

/// When a node last took on the automatic analysis of a table: big-endian nanoseconds. Since cluster version 6.
pub fn analysis_claim_key(table_id: u32) -> Bytes {
    key(b'}', &[&table_id.to_be_bytes()[..], b"a"].concat())
}

/// Changes whenever statistics are published: the table's ID and its [`analyzed_key`] value. Since cluster version 6.
pub fn last_analysis_key() -> Bytes {
    key(b'}', &[])
}

/// A key of the queue of notifications.
pub fn notifications_key(suffix: &[u8]) -> Bytes {
    key(b'~', suffix)
}

/// What an advisory lock is taken on, in the words of `pg_locks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AdvisoryKey {
    /// The OID of the database.
    pub database: u32,
    /// The first of two keys, or the upper half of one.
    pub class: u32,
    /// The second, or the lower half.
    pub object: u32,
    /// 1 for one key, 2 for two.
    pub parts: u8,
}

impl AdvisoryKey {
    /// The key that is locked. Nothing is ever written there.
    pub fn encode(self) -> Bytes {
        let words = [self.database, self.class, self.object].map(u32::to_be_bytes);
        key(b'a', &[words.as_flattened(), &[self.parts]].concat())
    }

    /// The inverse.
    pub fn decode(locked: &[u8]) -> Option<AdvisoryKey> {
        let (&[database, class, object], &[parts]) = locked.strip_prefix(&key(b'a', &[])[..])?.as_chunks() else {
            return None;
        };
        let [database, class, object] = [database, class, object].map(u32::from_be_bytes);
        Some(AdvisoryKey { database, class, object, parts })
    }
}

/// What a key of the catalog is for.
pub enum Kind {
    Advisory(AdvisoryKey),
    ExplicitLocks,
    Version,
    /// With the ID of the database; 0 for which databases there are.
    Guard(u32),
    Descriptor(u32),
    Name(String),
    Sequence(u32),
    Notifications,
}

/// What a key is for, if it is one of the catalog that transactions meet each other at.
pub fn kind_of(key: &[u8]) -> Option<Kind> {
    let [kind, suffix @ ..] = key.strip_prefix(PREFIX)? else { return None };
    let id = || suffix.try_into().ok().map(u32::from_be_bytes);
    match kind {
        b'a' => AdvisoryKey::decode(key).map(Kind::Advisory),
        b't' => Some(Kind::ExplicitLocks),
        b'u' | b'v' => Some(Kind::Version),
        b'g' => id().map(Kind::Guard),
        b'd' | b'o' => id().map(Kind::Descriptor),
        b'n' => Some(Kind::Name(String::from_utf8_lossy(suffix.get(5..)?).into_owned())),
        b'y' => id().map(Kind::Sequence),
        b'~' => Some(Kind::Notifications),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use kv_types::keys::{LIVENESS_END, node_liveness, node_status};

    use super::*;

    #[test]
    fn busy_system_keys_lie_apart_from_heartbeats() {
        assert!([node_liveness(u64::MAX), node_status(u64::MAX)].iter().all(|key| key[..] < *LIVENESS_END));

        let advisory = AdvisoryKey { database: 0, class: 0, object: 0, parts: 1 }.encode();
        let busy = [advisory, descriptor_key(0), lease_key(0), sequence_key(0), notifications_key(b"")];
        assert!(busy.iter().all(|key| key[..] >= *LIVENESS_END));
    }
}
