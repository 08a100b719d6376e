//! The columns of a row that its entry in a secondary index gives back, so that the row need not be read.
//!
//! ```text
//!   key:    prefix [bucket] the index's columns …
//!   value:  the primary key's columns
//! ```
//!
//! Either is read up to its first column whose key loses something, as that of `1.50` loses a zero.

use sql_error::SqlError;
use sql_storage::key_keeps_value;
use sql_types::{Datum, PgType};

use crate::{IndexColumn, IndexDescriptor, RowRegion, Table};

/// Reads the entries of one index.
pub struct EntryColumns<'t> {
    prefix_len: usize,
    has_bucket: bool,
    region_position: Option<usize>,
    regions: &'t [RowRegion],
    /// Each with its position in the table.
    in_key: Vec<(usize, PgType, IndexColumn)>,
    in_value: Vec<(usize, PgType, IndexColumn)>,
}

impl<'t> EntryColumns<'t> {
    /// REQUIRES: a secondary index that is not inverted.
    pub fn of(table: &'t Table, index: &IndexDescriptor) -> Self {
        let region_position = table.region_position();
        let exact = |part: &IndexColumn| {
            let position = table.position_of_id(part.column_id)?;
            let ty = table.columns[position].ty;
            // The row codec restores the padding of a character(n).
            let has_fixed_length = ty.is_blank_padded() && table.columns[position].typmod >= 0;
            let is_region = Some(position) == region_position && !part.descending;
            ((key_keeps_value(ty) || has_fixed_length || is_region) && !part.loses_strings(ty))
                .then_some((position, ty, *part))
        };
        EntryColumns {
            prefix_len: table.keys(index).prefix().len(),
            has_bucket: index.bucket_count.is_some(),
            region_position,
            regions: &table.regions,
            in_key: index.columns.iter().map_while(exact).collect(),
            in_value: table.primary.columns.iter().map_while(exact).collect(),
        }
    }

    /// Whether the table's column at this position is among them.
    pub fn has(&self, position: usize) -> bool {
        self.in_key.iter().chain(&self.in_value).any(|(at, ..)| *at == position)
    }

    /// Puts them in their places in a row of the table.
    ///
    /// # Errors
    /// XX001 when the bytes are no such entry.
    pub fn decode_into(&self, key: &[u8], value: &[u8], row: &mut [Datum]) -> Result<(), SqlError> {
        let mut key = key.get(self.prefix_len..).unwrap_or_default();
        if self.has_bucket && kv_types::encoding::take_u64(&mut key).is_err() {
            return Err(SqlError::new("XX001", "an index entry has no bucket"));
        }
        for (columns, mut rest) in [(&self.in_key, key), (&self.in_value, value)] {
            for (position, ty, part) in columns {
                row[*position] = match Some(*position) == self.region_position {
                    true => self.take_region(&mut rest)?,
                    false => part.decode(&mut rest, *ty)?,
                };
            }
        }
        Ok(())
    }

    fn take_region(&self, key: &mut &[u8]) -> Result<Datum, SqlError> {
        let region = self.regions.iter().find(|region| key.starts_with(&region.key));
        let region = region.ok_or_else(|| SqlError::new("XX001", "an index entry is in an unknown region"))?;
        *key = &key[region.key.len()..];
        Ok(region.value.clone())
    }
}
