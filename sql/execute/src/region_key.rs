//! Finds the region in a key. A region is named by its index in [`Table::regions`].

use sql_catalog::{IndexDescriptor, Table};

/// The region of a key without a bucket, and the columns after it.
pub(crate) fn region_of<'k>(table: &Table, key: &'k [u8]) -> Option<(usize, &'k [u8])> {
    take_region(table, kv_types::keys::decode_index_prefix(key)?.2)
}

/// Like [`region_of`], for a key as it is stored.
pub(crate) fn split_stored<'k>(table: &Table, index: &IndexDescriptor, key: &'k [u8]) -> Option<(usize, &'k [u8])> {
    let (_, _, mut columns) = kv_types::keys::decode_index_prefix(key)?;
    if index.bucket_count.is_some() {
        kv_types::encoding::take_u64(&mut columns).ok()?;
    }
    take_region(table, columns)
}

fn take_region<'k>(table: &Table, columns: &'k [u8]) -> Option<(usize, &'k [u8])> {
    table.regions.iter().enumerate().find_map(|(at, region)| Some((at, columns.strip_prefix(&region.key[..])?)))
}
