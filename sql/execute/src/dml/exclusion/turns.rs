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

/// An announcement spells out this much of the columns that are compared by `=`. Its group has a hash of all of them.
const EQUAL_BYTES_MAX: usize = 256;

/// Announces the index values of new rows, once no open transaction has announced a conflicting one.
pub(super) async fn take_turn(
    running: &Running,
    condition: &Condition<'_>,
    rows: &[&Row],
) -> Result<Announcement, SqlError> {
    let transaction = &running.transaction;
    let announced = Vec::from_iter(rows.iter().map(|values| announcement_of(condition, values)));
    let conflicts = |(group, key): &&(Bytes, Bytes)| {
        let mut own = announced.iter().zip(rows).filter(|((own, _), _)| own == group);
        own.any(|((_, own), values)| {
            matches!(may_conflict(running, condition, (own, values), &key[group.len()..]), Ok(true))
        })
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

/// Whether a row, given as its announced value and its index values, may conflict with another announced value.
fn may_conflict(
    running: &Running,
    condition: &Condition<'_>,
    (mut own, values): (&[u8], &[Datum]),
    mut other: &[u8],
) -> Result<bool, SqlError> {
    if unpack(&mut own)? != unpack(&mut other)? {
        return Ok(false);
    }

    let mut other_values = Row::new();
    for own in values {
        let value = unpack(&mut other)?;
        other_values.push(if value.is_null() { own.clone() } else { value });
    }
    condition.conflicts(running, values, &other_values)
}

/// The group of a row, and its announced value: the start of the key of the `=` columns, and then all columns, with NULL
/// for those in that key.
fn announcement_of(condition @ Condition { table, index, .. }: &Condition<'_>, values: &[Datum]) -> (Bytes, Vec<u8>) {
    let (mut equal, mut rest) = (Vec::new(), Vec::new());
    for (place, (part, position)) in index.declared_columns().iter().zip(table.declared_positions(index)).enumerate() {
        // A type without keys only makes the group larger.
        let is_in_key = index.exclusion.as_ref().is_none_or(|exclusion| exclusion.operators[place] == "=")
            && put_key(&mut equal, &values[place], table.columns[position].ty, part).is_ok();
        pack(&mut rest, if is_in_key { &Datum::Null } else { &values[place] });
    }

    let group = group_of(condition, &equal);
    equal.truncate(EQUAL_BYTES_MAX);
    let mut packed = Vec::new();
    pack(&mut packed, &Datum::Bytea(equal));
    (group, [packed, rest].concat())
}

/// The key prefix that conflicting rows share. It has a hash of the key of the columns that are compared by `=`.
fn group_of(Condition { table, index, .. }: &Condition<'_>, equal: &[u8]) -> Bytes {
    let own_region = table.regions.iter().find(|region| index.implicit_columns == 0 && equal.starts_with(&region.key));
    let region = own_region.or(table.regions.first()).map_or(&[][..], |region| &region.key[..]);
    [&table.keys(index).prefix()[..], region, MARKER, &crc32c::crc32c(equal).max(1).to_be_bytes()].concat().into()
}
