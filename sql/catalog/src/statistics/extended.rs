//! What a sample tells of several columns together. NULL counts as a value here.
//!
//! Each value is replaced by its rank in its column; then the rows are grouped once by every subset of the columns.
//!
//! Source: PostgreSQL's manual, "Extended Statistics".

use serde::{Deserialize, Serialize};
use sql_error::SqlError;
use sql_types::{Datum, compare};

use super::distinct::Design;
use super::{VALUE_BYTES_MAX, packed};
use crate::{StatisticsDescriptor, StatisticsKind};

/// Some columns of a statistics object, by their places in it. Its expressions follow its columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnSet(u8);

impl ColumnSet {
    /// Ascending.
    pub fn places(self) -> impl Iterator<Item = usize> {
        (0..StatisticsDescriptor::COLUMNS_MAX).filter(move |place| self.has(*place))
    }

    fn has(self, place: usize) -> bool {
        self.0 & (1 << place) != 0
    }
}

/// What was found for a statistics object. What it does not ask for is empty.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ExtendedStatistics {
    /// How many combinations of values each set of two or more columns has; the smaller sets first.
    #[serde(rename = "distinct")]
    pub distinct: Vec<(ColumnSet, f64)>,
    /// Likewise ordered; none has the degree 0.
    #[serde(rename = "dependencies")]
    pub dependencies: Vec<FunctionalDependency>,
    /// The most common one first.
    #[serde(rename = "common")]
    pub common: Vec<Combination>,
}

/// Rows that are alike in some columns are alike in another.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct FunctionalDependency {
    /// The former.
    #[serde(rename = "from")]
    pub from: ColumnSet,
    /// The place of the latter.
    #[serde(rename = "to")]
    pub to: usize,
    /// The fraction of the rows of which that is true.
    #[serde(rename = "degree")]
    pub degree: f64,
}

/// Values that many rows have.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Combination {
    /// One for each column.
    #[serde(rename = "values", with = "packed")]
    pub values: Vec<Datum>,
    /// The fraction of the rows that has them.
    #[serde(rename = "fraction")]
    pub fraction: f64,
    /// What that would be if the columns were independent.
    #[serde(rename = "base_fraction")]
    pub base_fraction: f64,
}

impl ExtendedStatistics {
    /// From the columns of a sample, which is not empty; with `target` common combinations at most.
    pub(super) fn of(
        columns: &[Vec<Datum>],
        kinds: &[StatisticsKind],
        design: &Design,
        target: usize,
    ) -> Result<Self, SqlError> {
        let (ranks, sampled) = (Vec::from_iter(columns.iter().map(|values| ranks(values))), columns[0].len() as f64);
        let all = u8::MAX >> (StatisticsDescriptor::COLUMNS_MAX - columns.len());
        let mut sets = Vec::from_iter((1..=all).map(ColumnSet));
        sets.sort_by_key(|set| (set.places().count(), Vec::from_iter(set.places())));
        let (mut found, mut order) = (Self::default(), Vec::from_iter(0..columns[0].len()));
        for set in sets {
            sql_context::interrupt::check()?;
            let used = Vec::from_iter(set.places().map(|place| &ranks[place]));
            let key = |row: usize| used.iter().map(move |ranks| ranks[row]);
            order.sort_by(|one, other| key(*one).cmp(key(*other)));
            let groups = Vec::from_iter(order.chunk_by(|one, next| key(*one).eq(key(*next))));
            if kinds.contains(&StatisticsKind::Ndistinct) && used.len() > 1 {
                found.distinct.push((set, design.estimate_distinct(&groups)));
            }
            for (to, ranks) in ranks.iter().enumerate().filter(|_| kinds.contains(&StatisticsKind::Dependencies)) {
                let alike = groups.iter().filter(|group| group.iter().all(|row| ranks[*row] == ranks[group[0]]));
                let degree = alike.map(|group| group.len()).sum::<usize>() as f64 / sampled;
                if degree > 0.0 && !set.has(to) {
                    found.dependencies.push(FunctionalDependency { from: set, to, degree });
                }
            }
            if kinds.contains(&StatisticsKind::Mcv) && set.0 == all {
                found.common = most_common(groups, columns, &ranks, target);
            }
        }
        Ok(found)
    }
}

/// For each value a number that only equal ones have, in their order; NULL is last.
fn ranks(values: &[Datum]) -> Vec<usize> {
    let mut sorted = Vec::from_iter(values.iter().filter(|value| !value.is_null()));
    sorted.sort_by(|one, other| compare(one, other));
    let rank = |value: &Datum| sorted.partition_point(|other| value.is_null() || compare(other, value).is_lt());
    values.iter().map(rank).collect()
}

fn most_common(
    mut groups: Vec<&[usize]>,
    columns: &[Vec<Datum>],
    ranks: &[Vec<usize>],
    target: usize,
) -> Vec<Combination> {
    let fraction = |rows: usize| rows as f64 / columns[0].len() as f64;
    groups.retain(|group| {
        group.len() > 1 && columns.iter().all(|values| values[group[0]].heap_bytes() <= VALUE_BYTES_MAX)
    });
    groups.sort_by_key(|group| std::cmp::Reverse(group.len()));
    let combination = |group: &[usize]| {
        let alone = |ranks: &Vec<usize>| fraction(ranks.iter().filter(|rank| **rank == ranks[group[0]]).count());
        Combination {
            values: columns.iter().map(|values| values[group[0]].clone()).collect(),
            fraction: fraction(group.len()),
            base_fraction: ranks.iter().map(alone).product(),
        }
    };
    groups.into_iter().take(target).map(combination).collect()
}
