//! Makes the writers of conflicting rows take turns, by [announcing](txn::Transaction::announce) their values.

use bytes::Bytes;
use sql_context::Row;
use sql_error::SqlError;
use sql_storage::{pack, unpack};
use sql_types::Datum;
use txn::{Announcement, Isolation, ReadKind};

use super::condition::Condition;
use crate::Running;
use crate::codec::put_key;

/// Sets the keys of announcements apart from the index's entries. A new format of values needs a new marker.
const MARKER: &[u8] = b"\xff\xffannounced";

/// Announces the index values of new rows, once no open transaction has announced a conflicting one.
pub(super) async fn take_turn(
    running: &Running,
    condition: &Condition<'_>,
    rows: &[&Row],
) -> Result<Announcement, SqlError> {
    let transaction = &running.transaction;
    let mut announced = Vec::new();
    for values in rows {
        let mut packed = Vec::new();
        values.iter().for_each(|value| pack(&mut packed, value));
        announced.push((group_of(condition, values), packed));
    }

    let conflicts = |(group, key): &&(Bytes, Bytes)| {
        let mut packed = &key[group.len()..];
        let other: Result<Row, _> = condition.index.declared_columns().iter().map(|_| unpack(&mut packed)).collect();
        let mut own = announced.iter().zip(rows).filter(|((own, _), _)| own == group);
        other.is_ok_and(|other| own.any(|(_, values)| matches!(condition.conflicts(running, values, &other), Ok(true))))
    };
    loop {
        let announcement = transaction.announce(&announced, overflow_of).await?;
        let Some((_, earlier)) = announcement.others.iter().find(conflicts).cloned() else { return Ok(announcement) };

        // Waiters announce nothing, so that they do not wait for each other.
        transaction.retract(announcement).await;
        transaction.wait_for_writers(&[earlier], ReadKind::Unverified).await?;
        if transaction.isolation() == Isolation::Serializable {
            transaction.try_refresh_to_now().await?;
        }
    }
}

/// The overflow group of an index and region has the hash 0, which no other group has.
fn overflow_of(group: &[u8]) -> Bytes {
    [&group[..group.len() - size_of::<u32>()], &0_u32.to_be_bytes()[..]].concat().into()
}

/// The key prefix that conflicting rows share. It has a hash of the columns that are compared by `=`.
fn group_of(Condition { table, index, .. }: &Condition<'_>, values: &[Datum]) -> Bytes {
    let mut equal = Vec::new();
    for (place, (part, position)) in index.declared_columns().iter().zip(table.declared_positions(index)).enumerate() {
        if index.exclusion.as_ref().is_none_or(|exclusion| exclusion.operators[place] == "=") {
            // A type without keys only makes the group larger.
            let _ = put_key(&mut equal, &values[place], table.columns[position].ty, part);
        }
    }

    let own_region = table.regions.iter().find(|region| index.implicit_columns == 0 && equal.starts_with(&region.key));
    let region = own_region.or(table.regions.first()).map_or(&[][..], |region| &region.key[..]);
    [&table.keys(index).prefix()[..], region, MARKER, &crc32c::crc32c(&equal).max(1).to_be_bytes()].concat().into()
}
