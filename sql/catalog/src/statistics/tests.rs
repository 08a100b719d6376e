use clock::Random;

use super::sample::summarize;
use super::*;
use crate::store::{decode, encode};

#[test]
fn a_sample_tells_of_a_million_rows() {
    let random = Random::from_seed(1);
    let draw = |_| match random.range(0, 10) {
        0 => Datum::Null,
        1..=3 => Datum::Int4(-1),
        _ => Datum::Int4(random.range(0, 5_000) as i32),
    };
    let column = summarize((0..30_000).map(draw).collect(), PgType::Int4, 1_000_000, 100);
    let is_near = |found: f64, truth: f64| (found / truth - 1.0).abs() < 0.05;
    assert!(is_near(column.null_fraction, 0.1) && is_near(column.distinct.unwrap(), 5_001.0), "{column:?}");
    assert!(column.common_values[0] == Datum::Int4(-1) && is_near(column.common_fractions[0], 0.3), "{column:?}");
    assert!(column.common_values.len() < 10, "the others are equally likely: {column:?}");
    assert!(is_near(column.histogram[50].as_i64().unwrap() as f64, 2_500.0), "{column:?}");
    assert_eq!(decode::<ColumnStatistics>(&encode(&column).unwrap()).unwrap().histogram, column.histogram);
}

#[test]
fn values_that_never_repeat_in_a_sample_are_taken_for_unique() {
    let column = summarize((0..1_000).map(Datum::Int4).collect(), PgType::Int4, 80_000, 100);
    assert_eq!((column.distinct, column.common_values.len(), column.histogram.len()), (Some(80_000.0), 0, 101));
}
