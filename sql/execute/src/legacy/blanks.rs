//! The trailing blanks of a `bpchar` without a length, which nodes of cluster version 4 cannot read.

use kv_types::version::Feature;
use sql_catalog::Table;
use sql_types::Datum;

use crate::Running;

/// Drops such blanks from a new row, as the previous release did, until the upgrade is finalized.
pub(crate) fn drop_if_gated(running: &Running, table: &Table, row: &mut [Datum]) {
    for (column, value) in table.columns.iter().zip(row) {
        let may_store_blanks = (column.ty.is_blank_padded() && column.typmod < 0) || column.ty.user_oid().is_some();
        if may_store_blanks
            && matches!(value, Datum::Padded(_) | Datum::Array(_) | Datum::Record(_))
            && running.resources.peers.network.require(Feature::BPCHAR_BLANKS).is_err()
        {
            drop_blanks(value, column.typmod);
        }
    }
}

fn drop_blanks(value: &mut Datum, typmod: i32) {
    match value {
        Datum::Padded(_) if typmod < 0 => value.unpad(),
        Datum::Array(array) => array.values.iter_mut().for_each(|element| drop_blanks(element, typmod)),
        Datum::Record(record) => {
            for (field, value) in record.fields.iter().zip(&mut record.values) {
                drop_blanks(value, field.ty.typmod);
            }
        }
        _ => {}
    }
}
