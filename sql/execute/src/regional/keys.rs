//! The region in a key, and the same key in other regions. A region is named by its index in [`Table::regions`].

use sql_catalog::{IndexDescriptor, Table};
use sql_error::SqlError;
use txn::{ReadKind, Rival, ScanRequest};

use crate::Running;
use crate::codec::{is_possible, possible_span};
use crate::index_scan::IndexScan;
use crate::region_key::split_stored;

/// The gateway's region, if the table has it.
pub(crate) fn home(running: &Running, table: &Table) -> Option<usize> {
    let name = running.view.gateway_region.as_deref()?;
    table.regions.iter().position(|region| region.name == name)
}

/// Whether an index has unique keys that also exclude keys in other regions. Row IDs are unique by construction.
pub(crate) fn is_unique_over_regions(table: &Table, index: &IndexDescriptor) -> bool {
    let is_unique =
        if index.index_id == table.primary.index_id { table.has_primary_key } else { index.has_unique_keys() };
    is_unique && index.implicit_columns > 0
}

/// The keys in other regions that a stored unique key excludes. There are none unless the table is REGIONAL BY ROW.
///
/// # Errors
/// XX000 if the key is in none of the table's regions.
pub fn rivals_of(table: &Table, index: &IndexDescriptor, key: &[u8]) -> Result<Vec<Rival>, SqlError> {
    if !is_unique_over_regions(table, index) {
        return Ok(Vec::new());
    }
    let (own, columns) = split_stored(table, index, key).ok_or_else(|| {
        SqlError::internal(format!("unique_over_regions: a key of index \"{}\" is in an unknown region", index.name))
    })?;

    let keys = table.keys(index);
    let others = table.regions.iter().enumerate().filter(|(at, _)| *at != own);
    Ok(Vec::from_iter(others.filter_map(|(at, region)| {
        let key = [&keys.prefix(), &region.key, columns].concat();
        is_possible(&key).then(|| Rival { key: keys.stored(key).into(), precedes: at < own })
    })))
}

/// Scans the entries of all regions that continue with these encoded columns, ordered by what follows the region.
pub(crate) fn scan_all(table: &Table, index: &IndexDescriptor, columns: &[u8], kind: ReadKind) -> IndexScan {
    let keys = table.keys(index);
    IndexScan::merged(table.regions.iter().map(|region| {
        let start = [&keys.prefix(), &region.key, columns].concat();
        let end = kv_types::keys::prefix_end(&start).to_vec();
        let (start, end) = possible_span(start, end);
        let request = ScanRequest { kind, ..ScanRequest::over(start.into(), end.into()) };
        (IndexScan::new(keys, request, false), region.key.len())
    }))
}
