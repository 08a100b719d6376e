//! A uniform sample of a table's rows in bounded memory, and what follows from it.
//!
//! Each row is kept with one probability. Whenever the sample is too large, that is halved, and each row in it stays by the toss of a coin.

use std::collections::BTreeSet;

use bytes::Bytes;
use clock::Random;
use sql_error::{SqlError, code};
use sql_storage::out_of_line::{has_references, whole_bytes};
use sql_storage::pack;
use sql_types::{Datum, PgType, compare};
use txn::KeyValue;

use super::distinct::Design;
use super::{
    ColumnStatistics, ExpressionId, ExtendedStatistics, TableStatistics, VALUE_BYTES_MAX, has_distribution, terms,
};
use crate::{StatisticsDescriptor, Table};

const SAMPLE_ROWS: usize = 30_000;
const SAMPLE_BYTES: usize = 16 << 20;

/// The limit on the values of one expression.
const COMPUTED_BYTES_MAX: usize = 2 * SAMPLE_BYTES;

/// Terms are counted in about this much of the sample, and in no value that is larger.
const TERM_SAMPLE_BYTES: usize = 256 << 10;

/// How many common values, and parts of a histogram, a column has at most: PostgreSQL's `default_statistics_target`.
const TARGET: usize = 100;

/// How many of each all columns of a table have together.
const TABLE_TARGET: usize = 3_200;

/// See the module.
#[derive(Debug)]
pub struct Sample {
    random: Random,
    /// The fraction of the table's rows that are offered.
    offered_fraction: f64,
    seen: u64,
    probability: f64,
    rows: Vec<SampledRow>,
    bytes: usize,
}

/// An expression that is analyzed like a column.
pub struct SampledExpression<'a> {
    /// Which one.
    pub id: ExpressionId,
    /// The type of its values.
    pub ty: PgType,
    /// The positions of the columns that it reads.
    pub positions: BTreeSet<usize>,
    /// Computes it from a row of the table.
    pub evaluate: Evaluate<'a>,
}

type Evaluate<'a> = Box<dyn Fn(&[Datum]) -> Result<Datum, SqlError> + 'a>;

#[derive(Debug)]
struct SampledRow {
    /// Only a row that has large values keeps its key.
    stored: KeyValue,
    /// Including its large values.
    bytes: usize,
    part: u32,
}

impl Sample {
    /// An empty sample, which will be offered each of the table's rows with the probability `offered_fraction`.
    pub fn new(random: Random, offered_fraction: f64) -> Self {
        Sample { random, offered_fraction, seen: 0, probability: 1.0, rows: Vec::new(), bytes: 0 }
    }

    /// Counts a stored row, and may keep it. The rows of one `part` were chosen together.
    ///
    /// # Errors
    /// XX001 if it is not a row.
    pub fn offer(&mut self, row: &KeyValue, part: u32) -> Result<(), SqlError> {
        self.seen += 1;
        if self.random.chance(self.probability) {
            // Copied: each is a piece of a whole page.
            let key = if has_references(&row.value) { Bytes::copy_from_slice(&row.key) } else { Bytes::new() };
            let bytes = whole_bytes(&row.value)?;
            self.rows.push(SampledRow {
                stored: KeyValue { key, value: Bytes::copy_from_slice(&row.value) },
                bytes,
                part,
            });
            self.bytes += bytes;
        }
        while self.rows.len() > SAMPLE_ROWS || self.bytes > SAMPLE_BYTES {
            self.probability /= 2.0;
            self.rows.retain(|_| self.random.chance(0.5));
            self.bytes = self.rows.iter().map(|row| row.bytes).sum();
        }
        Ok(())
    }

    /// The rows that it has kept. Their large values must be loaded before [`Sample::statistics`].
    pub fn rows_mut(&mut self) -> Vec<&mut KeyValue> {
        self.rows.iter_mut().map(|row| &mut row.stored).collect()
    }

    /// The statistics of the table whose rows at that time were offered. `target` applies to the columns that have
    /// no statistics target of their own.
    ///
    /// # Errors
    /// XX001 when a row does not decode; 57014 when the work is cancelled.
    pub fn statistics(
        &self,
        table: &Table,
        expressions: &[SampledExpression<'_>],
        taken_ns: u64,
        target: Option<usize>,
    ) -> Result<TableStatistics, SqlError> {
        let index_id = table.primary.index_id;
        let rows = (self.seen as f64 / self.offered_fraction).round() as u64;
        let mut statistics = TableStatistics {
            taken_ns,
            rows,
            index_id,
            columns: [].into(),
            extended: [].into(),
            expressions: [].into(),
            terms: [].into(),
        };
        if self.rows.is_empty() {
            return Ok(statistics);
        }
        let design = Design {
            parts: self.rows.iter().map(|row| row.part).collect(),
            read_fraction: self.offered_fraction,
            kept_fraction: self.rows.len() as f64 / self.seen as f64,
        };
        let default_target = target.unwrap_or(TARGET);
        let share = TABLE_TARGET / table.visible_positions.len().max(1);
        for &position in &table.visible_positions {
            let column = &table.columns[position];
            let target = column.tuning.statistics_target.map_or(default_target, usize::from);
            if target == 0 || column.is_computed_on_read {
                continue;
            }
            let mut summary = summarize(self.values(table, position)?, column.ty, &design, target.min(share));
            summary.distinct = summary.distinct.map(|found| column.tuning.distinct_among(rows).unwrap_or(found));
            statistics.columns.insert(column.id, summary);
        }

        for expression in expressions.iter().filter(|_| default_target > 0) {
            if let ExpressionId::Indexed(id) = expression.id
                && let Some(values) = self.computed_values(table, expression)?
            {
                statistics.columns.insert(id, summarize(values, expression.ty, &design, default_target.min(share)));
            }
        }

        let width = |object: &StatisticsDescriptor| object.columns.len() + object.expressions.len();
        let object_share = TABLE_TARGET / table.statistics.iter().map(width).sum::<usize>().max(1);
        for object in table.statistics.iter().filter(|object| object.target != Some(0)) {
            let target = object.target.map_or(default_target, usize::from).min(object_share);
            self.add_object(table, object, expressions, &mut statistics, &design, target)?;
        }
        self.add_terms(table, &mut statistics, default_target.min(share))?;
        Ok(statistics)
    }

    /// Adds the statistics of each expression of an object, and those of all its columns and expressions together.
    fn add_object(
        &self,
        table: &Table,
        object: &StatisticsDescriptor,
        expressions: &[SampledExpression<'_>],
        statistics: &mut TableStatistics,
        design: &Design,
        target: usize,
    ) -> Result<(), SqlError> {
        let mut compared = Vec::new();
        for position in table.positions_of_ids(&object.columns) {
            if has_distribution(table.columns[position].ty) {
                compared.push(self.values(table, position)?);
            }
        }

        for (place, id) in object.expression_ids().enumerate() {
            if let Some(expression) = expressions.iter().find(|expression| expression.id == id)
                && let Some(values) = self.computed_values(table, expression)?
            {
                compared.extend(has_distribution(expression.ty).then(|| values.clone()));
                let summary = summarize(values, expression.ty, design, target);
                statistics.expressions.entry(object.id).or_default().insert(place, summary);
            }
        }

        if compared.len() > 1 && compared.len() == object.columns.len() + object.expressions.len() {
            statistics.extended.insert(object.id, ExtendedStatistics::of(&compared, &object.kinds, design, target)?);
        }
        Ok(())
    }

    /// Adds the common terms of the inverted indexes whose first column has statistics.
    fn add_terms(&self, table: &Table, statistics: &mut TableStatistics, target: usize) -> Result<(), SqlError> {
        for index in table.indexes.iter().filter(|index| index.kind().has_terms() && !table.has_deep_jsonb(index)) {
            let kind = table.term_kind(index, 0);
            let id = index.declared_columns()[0].column_id;
            let Some((position, column)) = table.position_of_id(id).zip(statistics.columns.get(&id)) else { continue };
            if kind.is_ordered() || kind.has_extent() || index.predicate.is_some() {
                continue;
            }

            let probability = (TERM_SAMPLE_BYTES as f64 / (column.width.max(1) * self.rows.len()) as f64).min(1.0);
            let mut values = self.values(table, position)?;
            values.retain(|value| self.random.chance(probability) && value.heap_bytes() <= TERM_SAMPLE_BYTES);
            let common = terms::most_common(kind, &values, target);
            statistics.terms.extend((!common.is_empty()).then_some((index.id, common)));
        }
        Ok(())
    }

    /// What its rows have in one column.
    fn values(&self, table: &Table, position: usize) -> Result<Vec<Datum>, SqlError> {
        sql_context::interrupt::check()?;
        let (codec, mut row) = (table.codec.only(|place| place == position), table.absent_row());
        self.rows
            .iter()
            .map(|sampled| {
                codec.decode_into(&sampled.stored.value, &mut row).map(|()| std::mem::take(&mut row[position]))
            })
            .collect()
    }

    /// The values of an expression. `None` if it fails for a row or they are too large, which must not cost the table its statistics.
    fn computed_values(
        &self,
        table: &Table,
        expression: &SampledExpression<'_>,
    ) -> Result<Option<Vec<Datum>>, SqlError> {
        let (codec, mut row) = (table.codec.only(|place| expression.positions.contains(&place)), table.absent_row());
        let (mut values, mut bytes) = (Vec::with_capacity(self.rows.len()), 0);

        for sampled in &self.rows {
            sql_context::interrupt::check()?;
            codec.decode_into(&sampled.stored.value, &mut row)?;
            let value = match (expression.evaluate)(&row) {
                Ok(value) => value,
                Err(error) if error.code == code::QUERY_CANCELED => return Err(error),
                Err(_) => return Ok(None),
            };

            bytes += value.heap_bytes();
            if bytes > COMPUTED_BYTES_MAX {
                return Ok(None);
            }
            values.push(value);
        }
        Ok(Some(values))
    }
}

/// Of a column, from its values in a sample; at least one.
pub(super) fn summarize(values: Vec<Datum>, ty: PgType, design: &Design, target: usize) -> ColumnStatistics {
    let (sampled, mut bytes) = (values.len() as f64, Vec::new());
    let mut values = Vec::from_iter(values.into_iter().enumerate().filter(|(_, value)| !value.is_null()));
    values.iter().for_each(|(_, value)| pack(&mut bytes, value));
    let mut column = ColumnStatistics {
        ty,
        null_fraction: 1.0 - values.len() as f64 / sampled,
        width: usize::try_from(ty.typlen()).unwrap_or(bytes.len() / values.len().max(1)),
        distinct: None,
        common_values: Vec::new(),
        common_fractions: Vec::new(),
        histogram: Vec::new(),
    };
    if values.is_empty() || !has_distribution(ty) {
        return column;
    }
    values.sort_by(|one, other| compare(&one.1, &other.1));
    let (positions, values): (Vec<usize>, Vec<Datum>) = values.into_iter().unzip();
    let mut groups: Vec<&[Datum]> = values.chunk_by(|one, next| compare(one, next).is_eq()).collect();
    let mut positions = &positions[..];
    let rows_by_value = Vec::from_iter(groups.iter().filter_map(|group| positions.split_off(..group.len())));
    column.distinct = Some(design.estimate_distinct(&rows_by_value));

    // Where not all fit, one is common that was met clearly more often than chance would have it.
    let average = values.len() as f64 / groups.len() as f64;
    let threshold = if groups.len() <= target { 1.0 } else { average + 4.0 * average.sqrt() };
    groups.retain(|group| group[0].heap_bytes() <= VALUE_BYTES_MAX);
    groups.sort_by_key(|group| std::cmp::Reverse(group.len()));
    let mut others = groups.split_off(groups.partition_point(|group| group.len() as f64 > threshold).min(target));
    (column.common_values, column.common_fractions) =
        groups.iter().map(|group| (group[0].clone(), group.len() as f64 / sampled)).unzip();

    others.sort_by(|one, other| compare(&one[0], &other[0]));
    let parts = target.min(others.len().saturating_sub(1));
    let others: Vec<&Datum> = others.into_iter().flatten().collect();
    if parts > 0 {
        column.histogram = (0..=parts).map(|part| others[part * (others.len() - 1) / parts].clone()).collect();
    }
    column
}
