//! Finds the partition that holds a key, and the partitions that may hold keys within given ranges.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

use sql_error::SqlError;
use sql_types::{Datum, KeyCollation, PgType, compare};

use crate::definition::Constant;
use crate::hash::{PARTITION_SEED, add_to_hash, hash_value};
use crate::string_order::{OrderRules, StringOrder};
use crate::{
    Catalog, ColumnDescriptor, PartitionBound, PartitionStrategy, RangeDatum, Table, TableDescriptor, TextRules,
};

/// The decoded bounds of a table's direct partitions. A partition is identified by its index in [`Self::partitions`].
#[derive(Debug)]
pub struct PartitionMap {
    strategy: PartitionStrategy,
    columns: Vec<ColumnDescriptor>,
    /// Bounds and ranges hold the sort keys of a column that has an order.
    orders: Vec<Option<StringOrder>>,
    rules: TextRules,
    /// As [`crate::PartitionKey::classes`].
    classes: Vec<u32>,
    /// In the order of their bounds, with the default partition last.
    partitions: Vec<(Arc<Table>, Keys)>,
    /// All listed values in order, each with its partition.
    listed: Vec<(Datum, usize)>,
    /// Hash partitions by modulus and remainder.
    hashed: BTreeMap<u64, BTreeMap<u64, usize>>,
}

/// The values that a query's conditions allow in one key column.
#[derive(Clone, Debug)]
pub struct ValueRange {
    lower: Bound<Datum>,
    upper: Bound<Datum>,
    has_values: bool,
    has_null: bool,
}

/// The keys of one partition.
#[derive(Debug)]
enum Keys {
    /// Sorted, with NULL last.
    List(Vec<Datum>),
    Range(Cut, Cut),
    /// The modulus and the remainder.
    Hash(u64, u64),
    Default,
}

/// The point just before, or just after, all keys that start with a prefix.
#[derive(Debug)]
struct Cut {
    prefix: Vec<Datum>,
    is_after: bool,
}

/// The order of two values of a partition key column. NULL is last.
pub fn compare_key_values(column: &ColumnDescriptor, left: &Datum, right: &Datum) -> Ordering {
    match (column.ty, left.as_str().zip(right.as_str())) {
        // A "char" is held as escaped text, but ordered by its byte.
        (PgType::QChar, Some((left, right))) => sql_types::char_byte(left).cmp(&sql_types::char_byte(right)),
        _ => compare(left, right),
    }
}

/// The order of each column of a table's partition key.
///
/// # Errors
/// As [`OrderRules::of_type`].
pub fn key_orders(catalog: &Catalog, table: &TableDescriptor) -> Result<Vec<Option<StringOrder>>, SqlError> {
    let needs_order = table.partition_key.as_ref().is_some_and(|key| key.strategy == PartitionStrategy::Range);
    let rules = OrderRules { default: table.text_rules.collator, needs_order, is_complete: true };

    let order = |(at, column): (usize, &ColumnDescriptor)| match table.partition_collation(at).collator {
        None if table.text_rules.orders_like_queries && column.ty != PgType::QChar => {
            rules.of_type(catalog, &column.full_type())
        }
        collator => Ok(collator.map(StringOrder::Strings)),
    };
    table.partition_columns().enumerate().map(order).collect()
}

impl PartitionMap {
    /// The map of the partitions that statements on a partitioned table see.
    ///
    /// # Errors
    /// As [`Catalog::constant_value`].
    pub fn new(catalog: &Catalog, parent: &Table) -> Result<Self, SqlError> {
        Self::of_some(
            catalog,
            parent,
            catalog.children(parent.id).filter(|child| catalog.is_visible_in(child, parent.id)),
        )
    }

    /// The same, decoded once for each catalog snapshot.
    ///
    /// # Errors
    /// As [`PartitionMap::new`].
    pub fn shared(catalog: &Catalog, parent: &Table) -> Result<Arc<Self>, SqlError> {
        catalog.derived(parent, || Self::new(catalog, parent))
    }

    /// The map that the table would have with only these partitions.
    ///
    /// # Errors
    /// As [`Catalog::constant_value`].
    pub fn of_some<'a>(
        catalog: &Catalog,
        parent: &Table,
        partitions: impl IntoIterator<Item = &'a Arc<Table>>,
    ) -> Result<Self, SqlError> {
        let key = parent.partition_key.as_ref().ok_or_else(|| SqlError::internal("the table is not partitioned"))?;
        key.collations.iter().try_for_each(KeyCollation::check_version)?;
        let mut map = PartitionMap {
            strategy: key.strategy,
            columns: parent.partition_columns().cloned().collect(),
            partitions: Vec::new(),
            orders: key_orders(catalog, parent)?,
            rules: parent.text_rules,
            classes: key.classes.clone(),
            listed: Vec::new(),
            hashed: BTreeMap::new(),
        };

        let decoded = partitions.into_iter().map(|table| Ok((table.clone(), map.decode(catalog, table)?)));
        let mut decoded = decoded.collect::<Result<Vec<_>, SqlError>>()?;
        decoded.sort_by(|(_, left), (_, right)| map.compare_bounds(left, right));
        map.partitions = decoded;

        for (index, (_, keys)) in map.partitions.iter().enumerate() {
            match keys {
                Keys::List(values) => map.listed.extend(values.iter().map(|value| (value.clone(), index))),
                Keys::Hash(modulus, remainder) => _ = map.hashed.entry(*modulus).or_default().insert(*remainder, index),
                Keys::Range(..) | Keys::Default => {}
            }
        }
        map.listed.sort_by(|(left, _), (right, _)| compare_key_values(&map.columns[0], left, right));
        Ok(map)
    }

    /// The columns of the partition key.
    pub fn columns(&self) -> &[ColumnDescriptor] {
        &self.columns
    }

    /// The order of a key column; `None` if its values are compared as they are.
    pub fn order(&self, column: usize) -> Option<&StringOrder> {
        self.orders[column].as_ref()
    }

    /// The sort key of a value in a bound.
    ///
    /// # Errors
    /// As [`Catalog::constant_value`].
    pub fn bound_key(&self, catalog: &Catalog, column: usize, value: &Constant) -> Result<Datum, SqlError> {
        let value = catalog.constant_value(value, self.columns[column].ty, self.rules.folding)?;
        match self.order(column) {
            Some(order) => order.key(&value, None),
            None => Ok(value),
        }
    }

    /// The partitions in the order of their bounds.
    pub fn partitions(&self) -> impl ExactSizeIterator<Item = &Arc<Table>> {
        self.partitions.iter().map(|(table, _)| table)
    }

    /// The partition with this index.
    pub fn partition(&self, index: usize) -> &Arc<Table> {
        &self.partitions[index].0
    }

    /// The ascending indexes of the partitions that [may hold](Self::may_hold) such keys, found by binary search.
    pub fn select(&self, ranges: &[ValueRange]) -> Vec<usize> {
        let fixed = self.fixed_prefix(ranges);
        let count = self.partitions.len();

        let mut candidates = match ranges.get(fixed.len()) {
            None if let Ok(found) = self.index_of(&fixed) => Vec::from_iter(found),
            Some(next) if self.strategy == PartitionStrategy::Range => {
                let (start, end) = next.cuts(&fixed);
                let ends_before =
                    |keys: &Keys| matches!(keys, Keys::Range(_, to) if self.compare_cuts(to, &start).is_le());
                let starts_before =
                    |keys: &Keys| matches!(keys, Keys::Range(from, _) if self.compare_cuts(from, &end).is_lt());

                let first = self.partitions.partition_point(|(_, keys)| ends_before(keys));
                let last = self.partitions.partition_point(|(_, keys)| starts_before(keys));
                let default = matches!(self.partitions.last(), Some((_, Keys::Default))).then(|| count - 1);
                (first..last).chain(default).collect()
            }
            _ => (0..count).collect(),
        };
        candidates.retain(|partition| self.may_hold(*partition, ranges));
        candidates
    }

    /// The partition that holds a key, which may be the default partition.
    ///
    /// # Errors
    /// 42883 if the key cannot be hashed.
    pub fn find(&self, key: &[Datum]) -> Result<Option<&Arc<Table>>, SqlError> {
        Ok(self.index_of(&self.sort_keys(key)?)?.map(|index| &self.partitions[index].0))
    }

    /// Whether a partition may hold a key whose columns are in these ranges.
    pub fn may_hold(&self, partition: usize, ranges: &[ValueRange]) -> bool {
        if ranges.iter().any(|range| !range.has_values && !range.has_null) {
            return false;
        }
        let fixed = self.fixed_prefix(ranges);
        let Some(next) = ranges.get(fixed.len()) else {
            return self.index_of(&fixed).ok().is_none_or(|found| found == Some(partition));
        };

        match &self.partitions[partition].1 {
            Keys::List(values) => values.iter().any(|value| next.contains(&self.columns[0], value)),
            Keys::Range(from, to) => {
                let (start, end) = next.cuts(&fixed);
                ranges.iter().all(|range| range.has_values)
                    && self.compare_cuts(&start, to).is_lt()
                    && self.compare_cuts(from, &end).is_lt()
            }
            Keys::Default if self.strategy == PartitionStrategy::Range => {
                ranges.iter().any(|range| range.has_null) || self.has_gap(&next.cuts(&fixed))
            }
            Keys::Hash(..) | Keys::Default => true,
        }
    }

    /// The hash whose remainder selects the partition of a key.
    ///
    /// # Errors
    /// As [`PartitionMap::find`].
    pub fn hash(&self, key: &[Datum]) -> Result<u64, SqlError> {
        self.hash_sort_keys(&self.sort_keys(key)?)
    }

    /// The values of the leading key columns that have only one.
    fn fixed_prefix(&self, ranges: &[ValueRange]) -> Vec<Datum> {
        ranges.iter().zip(&self.columns).map_while(|(range, column)| range.only_value(column).cloned()).collect()
    }

    fn sort_keys<'k>(&self, key: &'k [Datum]) -> Result<Cow<'k, [Datum]>, SqlError> {
        let mut key = Cow::Borrowed(key);
        for (at, order) in self.orders.iter().enumerate() {
            let Some(order) = order else { continue };
            let sort_key = order.key(&key[at], None)?;
            key.to_mut()[at] = sort_key;
        }
        Ok(key)
    }

    fn hash_sort_keys(&self, key: &[Datum]) -> Result<u64, SqlError> {
        let mut key = Cow::Borrowed(key);
        let mut types = Vec::from_iter(self.columns.iter().map(|column| column.ty));

        for (at, ty) in types.iter_mut().enumerate() {
            let is_sort_key = self.order(at).is_some();
            let is_vector = matches!(*ty, PgType::OidVector | PgType::OidVectorArray);
            if self.rules.hashes_like_postgresql && (is_sort_key || is_vector) {
                let bytes = hashed_bytes(&key[at], *ty)?;
                key.to_mut()[at] = bytes;
            } else if !is_sort_key {
                continue;
            }
            *ty = if matches!(key[at], Datum::Array(_)) { PgType::ByteaArray } else { PgType::Bytea };
        }

        let present = key.iter().zip(types).enumerate().filter(|(_, (value, _))| !value.is_null());
        let mut hashes = present.map(|(at, (value, ty))| match value {
            Datum::Int8(hash) if self.classes.get(at).is_some_and(|class| *class != 0) => Ok(hash.cast_unsigned()),
            _ => hash_value(value, ty, PARTITION_SEED),
        });
        hashes.try_fold(0, |combined, hash| Ok(add_to_hash(combined, hash?)))
    }

    fn index_of(&self, key: &[Datum]) -> Result<Option<usize>, SqlError> {
        let found = match self.strategy {
            PartitionStrategy::List => {
                let found = self.listed.binary_search_by(|(own, _)| compare_key_values(&self.columns[0], own, &key[0]));
                found.ok().map(|at| self.listed[at].1)
            }
            PartitionStrategy::Range if key.iter().any(Datum::is_null) => None,
            PartitionStrategy::Range => {
                let precedes = |cut: &Cut| self.compare_prefixes(&cut.prefix, key).then(cut.side()).is_lt();
                let index =
                    self.partitions.partition_point(|(_, keys)| matches!(keys, Keys::Range(_, to) if precedes(to)));
                matches!(self.partitions.get(index), Some((_, Keys::Range(from, _))) if precedes(from)).then_some(index)
            }
            PartitionStrategy::Hash => {
                let hash = self.hash_sort_keys(key)?;
                self.hashed.iter().find_map(|(modulus, partitions)| partitions.get(&(hash % modulus)).copied())
            }
        };
        let has_default = matches!(self.partitions.last(), Some((_, Keys::Default)));
        Ok(found.or_else(|| has_default.then(|| self.partitions.len() - 1)))
    }

    /// Whether some keys between two points are in no range partition.
    fn has_gap(&self, (start, end): &(Cut, Cut)) -> bool {
        let mut covered = start;
        for (_, keys) in &self.partitions {
            if let Keys::Range(from, to) = keys
                && self.compare_cuts(from, covered).is_le()
                && self.compare_cuts(covered, to).is_lt()
            {
                covered = to;
            }
        }
        self.compare_cuts(covered, end).is_lt()
    }

    fn decode(&self, catalog: &Catalog, partition: &Table) -> Result<Keys, SqlError> {
        let key = |at: usize, value: &Constant| self.bound_key(catalog, at, value);
        let cut = |bound: &[RangeDatum]| {
            let values = bound.iter().enumerate().map_while(|(at, part)| match part {
                RangeDatum::Value(value) => Some(key(at, value)),
                RangeDatum::MinValue | RangeDatum::MaxValue => None,
            });
            let is_after = bound.last() == Some(&RangeDatum::MaxValue);
            values.collect::<Result<_, _>>().map(|prefix| Cut { prefix, is_after })
        };

        Ok(match partition.partition_bound.as_ref().ok_or_else(|| SqlError::internal("a partition has no bound"))? {
            PartitionBound::Default => Keys::Default,
            PartitionBound::List(listed) => {
                let values = listed.iter().map(|value| key(0, value));
                let mut values = values.collect::<Result<Vec<_>, _>>()?;
                values.sort_by(|left, right| compare_key_values(&self.columns[0], left, right));
                Keys::List(values)
            }
            PartitionBound::Range { from, to } => Keys::Range(cut(from)?, cut(to)?),
            PartitionBound::Hash { modulus, remainder } => Keys::Hash((*modulus).into(), (*remainder).into()),
        })
    }

    fn compare_bounds(&self, left: &Keys, right: &Keys) -> Ordering {
        match (left, right) {
            (Keys::List(left), Keys::List(right)) => self.compare_prefixes(left, right),
            (Keys::Range(left, _), Keys::Range(right, _)) => self.compare_cuts(left, right),
            (Keys::Hash(left, left_rest), Keys::Hash(right, right_rest)) => (left, left_rest).cmp(&(right, right_rest)),
            _ => matches!(left, Keys::Default).cmp(&matches!(right, Keys::Default)),
        }
    }

    fn compare_cuts(&self, left: &Cut, right: &Cut) -> Ordering {
        self.compare_prefixes(&left.prefix, &right.prefix).then(match left.prefix.len().cmp(&right.prefix.len()) {
            Ordering::Less => left.side(),
            Ordering::Equal => left.is_after.cmp(&right.is_after),
            Ordering::Greater => right.side().reverse(),
        })
    }

    /// Compares the key columns that both sides have.
    fn compare_prefixes(&self, left: &[Datum], right: &[Datum]) -> Ordering {
        let pairs = self.columns.iter().zip(left.iter().zip(right));
        let mut orders = pairs.map(|(column, (left, right))| compare_key_values(column, left, right));
        orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    }
}

impl Cut {
    /// How it compares with the keys that have its prefix.
    fn side(&self) -> Ordering {
        if self.is_after { Ordering::Greater } else { Ordering::Less }
    }
}

impl ValueRange {
    /// All values and NULL.
    pub const ALL: ValueRange = ValueRange { lower: Unbounded, upper: Unbounded, has_values: true, has_null: true };

    /// Applies IS NULL, or IS NOT NULL.
    pub fn require_null(&mut self, is_null: bool) {
        self.has_values &= !is_null;
        self.has_null &= is_null;
    }

    /// Applies a comparison with `value` that holds for the orderings which `holds` accepts.
    pub fn require(&mut self, column: &ColumnDescriptor, value: &Datum, holds: impl Fn(Ordering) -> bool) {
        self.has_null = false;
        self.has_values &= !value.is_null();
        for (bound, outside) in [(&mut self.lower, Ordering::Less), (&mut self.upper, Ordering::Greater)] {
            if !holds(outside) && admits(bound, outside, column, value) {
                *bound = if holds(Ordering::Equal) { Included(value.clone()) } else { Excluded(value.clone()) };
            }
        }

        if let (Included(low) | Excluded(low), Included(high) | Excluded(high)) = (&self.lower, &self.upper) {
            self.has_values &= admits(&self.lower, Ordering::Less, column, high)
                && admits(&self.upper, Ordering::Greater, column, low);
        }
    }

    fn contains(&self, column: &ColumnDescriptor, value: &Datum) -> bool {
        if value.is_null() {
            return self.has_null;
        }
        self.has_values
            && admits(&self.lower, Ordering::Less, column, value)
            && admits(&self.upper, Ordering::Greater, column, value)
    }

    fn only_value(&self, column: &ColumnDescriptor) -> Option<&Datum> {
        match (&self.lower, &self.upper) {
            _ if !self.has_values => Some(&Datum::Null),
            (Included(low), Included(high)) if compare_key_values(column, low, high).is_eq() => Some(low),
            _ => None,
        }
    }

    /// The points around the keys that start with `fixed` and continue with a value in this range.
    fn cuts(&self, fixed: &[Datum]) -> (Cut, Cut) {
        let cut = |bound: &Bound<Datum>, is_upper: bool| {
            let value = if let Included(value) | Excluded(value) = bound { Some(value) } else { None };
            let is_after = is_upper != matches!(bound, Excluded(_));
            Cut { prefix: fixed.iter().chain(value).cloned().collect(), is_after }
        };
        (cut(&self.lower, false), cut(&self.upper, true))
    }
}

/// The bytes that PostgreSQL hashes for an `oidvector` or a sort key, or for each one in an array.
fn hashed_bytes(value: &Datum, ty: PgType) -> Result<Datum, SqlError> {
    Ok(match value {
        Datum::Array(vector) if ty == PgType::OidVector => {
            let oids = vector.values.iter().filter_map(Datum::as_i64);
            Datum::Bytea(oids.flat_map(|oid| (oid as u32).to_le_bytes()).collect())
        }
        Datum::Array(array) => array.map(PgType::Bytea, |element| hashed_bytes(element, array.element))?,
        // ICU's C library ends a sort key with a zero byte.
        Datum::Bytea(key) => Datum::Bytea(key.iter().copied().chain([0]).collect()),
        other => other.clone(),
    })
}

/// Whether a value is within a bound, which rejects the values that compare as `outside` with it.
fn admits(bound: &Bound<Datum>, outside: Ordering, column: &ColumnDescriptor, value: &Datum) -> bool {
    match bound {
        Unbounded => true,
        Included(limit) => compare_key_values(column, value, limit) != outside,
        Excluded(limit) => compare_key_values(column, value, limit) == outside.reverse(),
    }
}
