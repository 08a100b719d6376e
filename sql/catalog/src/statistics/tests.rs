use clock::Random;

use super::distinct::Design;
use super::sample::summarize;
use super::*;
use crate::store::{decode, encode};

fn uniform(sampled: usize, rows: u32) -> Design {
    Design { parts: vec![0; sampled], read_fraction: 1.0, kept_fraction: sampled as f64 / f64::from(rows) }
}

#[test]
fn a_sample_tells_of_a_million_rows() {
    let random = Random::from_seed(1);
    let draw = |_| match random.range(0, 10) {
        0 => Datum::Null,
        1..=3 => Datum::Int4(-1),
        _ => Datum::Int4(random.range(0, 5_000) as i32),
    };
    let column = summarize((0..30_000).map(draw).collect(), PgType::Int4, &uniform(30_000, 1_000_000), 100);
    let is_near = |found: f64, truth: f64| (found / truth - 1.0).abs() < 0.05;
    assert!(is_near(column.null_fraction, 0.1) && is_near(column.distinct.unwrap(), 5_001.0), "{column:?}");
    assert!(column.common_values[0] == Datum::Int4(-1) && is_near(column.common_fractions[0], 0.3), "{column:?}");
    assert!(column.common_values.len() < 10, "the others are equally likely: {column:?}");
    assert!(is_near(column.histogram[50].as_i64().unwrap() as f64, 2_500.0), "{column:?}");
    assert_eq!(decode::<ColumnStatistics>(&encode(&column).unwrap()).unwrap().histogram, column.histogram);
}

#[test]
fn values_that_never_repeat_in_a_sample_are_taken_for_unique() {
    let column = summarize((0..1_000).map(Datum::Int4).collect(), PgType::Int4, &uniform(1_000, 80_000), 100);
    assert_eq!((column.distinct, column.common_values.len(), column.histogram.len()), (Some(80_000.0), 0, 101));
}

#[test]
fn distinct_values_are_estimated_from_parts_whether_or_not_they_follow_the_key() {
    // Of 100 million rows, 3,000 parts of 300 are read, and one row in 30 is kept.
    let random = Random::from_seed(2);
    let read = (0..3_000_u32).flat_map(|part| (0..300).map(move |row| (part, i64::from(part) * 33_333 + row)));
    let (parts, rows): (Vec<u32>, Vec<i64>) = read.filter(|_| random.chance(1.0 / 30.0)).unzip();
    let design = Design { parts, read_fraction: 0.009, kept_fraction: rows.len() as f64 / 900_000.0 };
    let distinct = |value: &dyn Fn(i64) -> i64| {
        let values = rows.iter().map(|row| Datum::Int8(value(*row))).collect();
        summarize(values, PgType::Int8, &design, 100).distinct.unwrap()
    };

    assert!((distinct(&|row| row) / 1e8 - 1.0).abs() < 0.01);
    assert!((distinct(&|row| row / 10) / 1e7 - 1.0).abs() < 0.1);
    assert!((distinct(&|_| random.range(0, 200_000) as i64) / 2e5 - 1.0).abs() < 0.1);
    assert_eq!([distinct(&|row| row % 10), distinct(&|row| row / 1_000_000)], [10.0, 100.0]);
    // A value that fills a few parts is counted for each of them.
    assert!((1e5..5e5).contains(&distinct(&|row| row / 1_000)));
}
