//! Compares a new bound with those of a table's partitions.

use std::cmp::Ordering;

use sql_catalog::definition::Constant;
use sql_catalog::partition_map::{PartitionMap, compare_key_values};
use sql_catalog::{Catalog, PartitionBound, RangeDatum, Table};
use sql_error::{SqlError, code};

use crate::tables::inheritance::invalid_object;

/// Refuses a bound that is empty, or that shares a key with an existing partition.
pub(super) fn check(catalog: &Catalog, parent: &Table, name: &str, bound: &PartitionBound) -> Result<(), SqlError> {
    let overlapped = match bound {
        PartitionBound::Default if let Some(other) = catalog.children(parent.id).find(|own| own.is_detach_pending) => {
            let message = format!("cannot add a default partition while \"{}\" is being detached", other.name);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .hint("Use ALTER TABLE ... DETACH PARTITION ... FINALIZE first."));
        }
        PartitionBound::Default => {
            let Some(other) = catalog.default_partition(parent.id) else { return Ok(()) };
            let message = format!("partition \"{name}\" conflicts with existing default partition \"{}\"", other.name);
            return Err(invalid_object(message));
        }
        PartitionBound::List(values) => of_list(catalog, parent, values)?,
        PartitionBound::Range { from, to } if compare(catalog, parent, from, to)?.is_ge() => {
            return Err(invalid_object(format!("empty range bound specified for partition \"{name}\""))
                .detail("The lower bound is greater than or equal to the upper bound."));
        }
        PartitionBound::Range { from, to } => of_range(catalog, parent, from, to)?,
        PartitionBound::Hash { modulus, remainder } => of_hash(catalog, parent, *modulus, *remainder)?,
    };
    overlapped.map_or(Ok(()), |other| {
        Err(invalid_object(format!("partition \"{name}\" would overlap partition \"{other}\"")))
    })
}

fn of_list(catalog: &Catalog, parent: &Table, values: &[Constant]) -> Result<Option<String>, SqlError> {
    let map = PartitionMap::of_some(catalog, parent, catalog.children(parent.id))?;
    for value in values {
        let key: Result<Vec<_>, _> = parent
            .partition_columns()
            .map(|column| catalog.constant_value(value, column.ty, parent.text_rules.folding))
            .collect();
        if let Some(other) = map.find(&key?)?.filter(|other| other.partition_bound != Some(PartitionBound::Default)) {
            return Ok(Some(other.name.clone()));
        }
    }
    Ok(None)
}

fn of_range(
    catalog: &Catalog,
    parent: &Table,
    lower: &[RangeDatum],
    upper: &[RangeDatum],
) -> Result<Option<String>, SqlError> {
    for other in catalog.children(parent.id) {
        if let Some(PartitionBound::Range { from, to }) = &other.partition_bound
            && compare(catalog, parent, lower, to)?.is_lt()
            && compare(catalog, parent, from, upper)?.is_lt()
        {
            return Ok(Some(other.name.clone()));
        }
    }
    Ok(None)
}

fn of_hash(
    catalog: &Catalog,
    parent: &Table,
    new_modulus: u32,
    new_remainder: u32,
) -> Result<Option<String>, SqlError> {
    for other in catalog.children(parent.id) {
        let Some(PartitionBound::Hash { modulus, remainder }) = other.partition_bound else { continue };
        let smaller = modulus.min(new_modulus);
        if !modulus.max(new_modulus).is_multiple_of(smaller) {
            return Err(invalid_object("every hash partition modulus must be a factor of the next larger modulus")
                .detail(format!("Partition \"{}\" has modulus {modulus}.", other.name)));
        }
        if remainder % smaller == new_remainder % smaller {
            return Ok(Some(other.name.clone()));
        }
    }
    Ok(None)
}

fn compare(catalog: &Catalog, parent: &Table, left: &[RangeDatum], right: &[RangeDatum]) -> Result<Ordering, SqlError> {
    let map = PartitionMap::of_some(catalog, parent, [])?;
    for (at, (column, pair)) in parent.partition_columns().zip(left.iter().zip(right)).enumerate() {
        let value = |constant| map.bound_key(catalog, at, constant);
        let order = match pair {
            (RangeDatum::Value(left), RangeDatum::Value(right)) => {
                compare_key_values(column, &value(left)?, &value(right)?)
            }
            (left, right) if left == right => Ordering::Equal,
            (RangeDatum::MinValue, _) | (_, RangeDatum::MaxValue) => Ordering::Less,
            _ => Ordering::Greater,
        };
        if order.is_ne() {
            return Ok(order);
        }
    }
    Ok(Ordering::Equal)
}
