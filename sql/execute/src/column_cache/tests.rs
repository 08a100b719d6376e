use sql_types::{Datum, Numeric, PgType};

use super::*;
use crate::columns::{ColumnBuilder, data_type};

/// Compresses values, which must all come back as they were, in both ways.
fn compressed(ty: PgType, values: &[Datum]) -> Column {
    let mut builder = ColumnBuilder::new(&data_type(ty), pack);
    values.iter().for_each(|value| builder.push(value));
    let (column, mut slot) = (Column::compress(&builder.finish()), Datum::Null);
    for (at, value) in values.iter().enumerate().rev() {
        column.load(ty, at, &mut slot).unwrap();
        assert_eq!(format!("{slot:?}"), format!("{value:?}"));
        builder.push(value);
    }
    assert_eq!(&column.take(&Vec::from_iter((0..values.len() as u32).rev())).unwrap(), &builder.finish());
    column
}

#[test]
fn integers_of_every_width_come_back() {
    let random = clock::Random::from_seed(1);
    for bits in 0..=64 {
        let above_least =
            |distance: u64| Datum::Int8(i64::MIN.wrapping_add_unsigned(distance.unbounded_shr(64 - bits)));
        let mut values = vec![above_least(u64::MAX), above_least(0), Datum::Null];
        values.extend((0..70).map(|_| above_least(random.next_u64())));
        (0..values.len()).for_each(|rows| drop(compressed(PgType::Int8, &values[..rows])));
    }
}

#[test]
fn columns_take_the_room_that_their_values_need() {
    let bits_a_row = |ty, value: fn(i64) -> Datum| {
        let values = Vec::from_iter((0..8_000).map(|n| if n % 7 == 0 { Datum::Null } else { value(n) }));
        8 * compressed(ty, &values).bytes() / values.len()
    };
    assert_eq!(bits_a_row(PgType::Int8, |n| Datum::Int8((1 << 40) + n)), 13 + 1);
    assert_eq!(bits_a_row(PgType::Text, |n| ["", "rail", "ship"][n as usize % 3].into()), 2);
    assert_eq!(bits_a_row(PgType::Numeric, |n| Datum::Numeric(Numeric::new(n - 100, 2))), 13 + 1);
    // 1.0 and 1.00 are equal, and are not written alike.
    assert_eq!(
        bits_a_row(PgType::Numeric, |n| Datum::Numeric(
            [Numeric::new(10, 1), Numeric::new(100, 2), Numeric::NaN][n as usize % 3].clone()
        )),
        2
    );
    assert!(bits_a_row(PgType::Numeric, |n| Datum::Numeric(Numeric::new(n, n as u32 % 2))) > 64);
    assert_eq!(bits_a_row(PgType::Bool, |n| Datum::Bool(n % 2 == 0)), 1 + 1);
}

fn page(start: u8, column: u32, index: u64) -> CachedPage {
    let [start, end] = [start, start + 1].map(|key| Bytes::from(vec![key]));
    let columns = [(ColumnKey(column, 0, Vec::new()), Arc::new(compressed(PgType::Int8, &[Datum::Int8(7)])))].into();
    let validator = Validator { index, ..Validator::default() };
    CachedPage { keys: [start.clone(), start.clone()], span: Span { start, end }, validator, rows: 1, columns }
}

/// Scans pages, and offers those that are missing. Answers how many were not.
fn hits(cache: &ColumnCache, starts: std::ops::Range<u8>) -> usize {
    let is_kept = |page: &CachedPage| {
        let is_kept = matches!(cache.find(&page.span), Found::Page(_));
        if !is_kept {
            cache.offer(page.clone());
        }
        is_kept
    };
    starts.map(|start| page(start, 1, 1)).filter(is_kept).count()
}

#[test]
fn a_table_that_is_too_large_keeps_its_part_until_another_is_wanted_instead() {
    let cache = ColumnCache::new(10 * page(0, 1, 1).bytes());
    assert_eq!([hits(&cache, 0..30), hits(&cache, 0..30), hits(&cache, 0..30)], [0, 10, 10]);
    let other: Vec<_> = (0..10).map(|_| hits(&cache, 100..110)).collect();
    assert_eq!((other[1], other[9]), (0, 10));
    assert_eq!(cache.pages.lock().bytes, cache.capacity_bytes);
}

#[test]
fn columns_are_joined_only_under_one_validator() {
    let cache = ColumnCache::new(1 << 20);
    let columns_after = |page: CachedPage| {
        cache.offer(page.clone());
        let Found::Page(kept) = cache.find(&page.span) else { panic!("it is kept") };
        kept.columns.keys().map(|key| key.0).collect::<Vec<_>>()
    };
    assert_eq!([page(0, 1, 5), page(0, 2, 5), page(0, 3, 6)].map(columns_after), [vec![1], vec![1, 2], vec![3]]);
}
