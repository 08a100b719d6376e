//! Checks that the publisher's slot can continue from the subscriber's position. Otherwise changes would be lost silently.

use sql_error::{SqlError, code};
use sql_upstream::{Connection, format_lsn, parse_lsn, quote_literal};

use crate::claim::{Claim, Stored};
use crate::failure::{Halt, Trouble};

/// Connects to the publisher, and makes both checks.
pub(crate) async fn connect(claim: &Claim, stored: &Stored) -> Result<Connection, Halt> {
    let mut connection = claim.host.connect(&claim.subscription).await?;

    // A slot that is created after a copy lacks the changes in between.
    let slot = claim.slot_name()?;
    let query = format!(
        "SELECT pg_catalog.pg_is_in_recovery() FROM pg_catalog.pg_replication_slots
        WHERE slot_name = {} AND confirmed_flush_lsn IS NOT NULL",
        quote_literal(slot)
    );
    let Some(is_standby) = connection.query(&query).await?.into_iter().flatten().flatten().next() else {
        return Err(SqlError::new(code::UNDEFINED_OBJECT, format!("replication slot \"{slot}\" does not exist")).into());
    };

    // A standby that has restarted is behind for a while, and then replays the same log.
    if is_standby != "t" {
        check_not_behind(&mut connection, stored).await?;
    }
    Ok(connection)
}

/// A replaced or restored publisher would omit its transactions until its LSN has reached ours.
async fn check_not_behind(connection: &mut Connection, stored: &Stored) -> Result<(), Halt> {
    let system = connection.query("IDENTIFY_SYSTEM").await?;
    let end_lsn = system.first().and_then(|row| parse_lsn(row.get(2)?.as_deref()?));
    let end_lsn = end_lsn.ok_or_else(|| SqlError::new(code::DATA_EXCEPTION, "the publisher did not report its LSN"))?;

    let copy_lsns = stored.tables.values().filter_map(|table| table.copy_lsn);
    let own_lsn = copy_lsns.fold(stored.progress.applied_lsn, u64::max);
    if own_lsn <= end_lsn {
        return Ok(());
    }

    let (end_lsn, own_lsn) = (format_lsn(end_lsn), format_lsn(own_lsn));
    let message = format!("the publisher is at LSN {end_lsn}, but the subscription has already reached {own_lsn}");
    let error = SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .detail("The publisher is another server, or has lost transactions.")
        .hint("Correct the connection string, or create the subscription again.");
    Err(Halt::Failed(Box::new(Trouble { forbids_retry: true, ..error.into() })))
}
