//! The values that nodes of cluster version 5 would misread in a row.

use kv_types::version::Feature;
use sql_catalog::Table;
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use crate::Running;

const NEWER_VALUES: Feature = Feature::v6("storing an infinite interval or this JSON path");

/// Refuses a new row with such a value until the upgrade is finalized.
pub(crate) fn check_storable(running: &Running, table: &Table, row: &[Datum]) -> Result<(), SqlError> {
    let may_hold_one = |ty: PgType| {
        matches!(ty.element().unwrap_or(ty), PgType::Interval | PgType::JsonPath) || ty.user_oid().is_some()
    };
    if table.columns.iter().any(|column| may_hold_one(column.ty))
        && let Err(gated) = running.resources.peers.network.require(NEWER_VALUES)
        && row.iter().any(Datum::is_newer_than_postgres_15)
    {
        return Err(gated);
    }
    Ok(())
}
