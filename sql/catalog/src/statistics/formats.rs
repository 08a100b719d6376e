//! Golden JSON of table statistics.

use super::extended::{Combination, FunctionalDependency};
use super::*;

#[test]
fn statistics() {
    let mut golden = golden::open!("statistics");

    let set: ColumnSet = golden.json("ColumnSet", serde_json::from_str("5").unwrap());
    assert_eq!(Vec::from_iter(set.places()), [0, 2]);

    let dependency = FunctionalDependency { from: set, to: 1, degree: 0.75 };
    let combination = Combination { values: vec![Datum::Int4(1), Datum::Null], fraction: 0.5, base_fraction: 0.25 };
    let extended = ExtendedStatistics {
        distinct: vec![(set, 12.0)],
        dependencies: vec![golden.json("FunctionalDependency", dependency)],
        common: vec![golden.json("Combination", combination)],
    };

    let column = ColumnStatistics {
        ty: PgType::Int4,
        null_fraction: 0.125,
        width: 4,
        distinct: Some(9.0),
        common_values: vec![Datum::Int4(7)],
        common_fractions: vec![0.5],
        histogram: vec![Datum::Int4(1), Datum::Int4(300)],
    };
    let table = TableStatistics {
        taken_ns: 1_700_000_000_000_000_001,
        rows: 100,
        index_id: 1,
        columns: [(2, golden.json("ColumnStatistics", column))].into(),
        extended: [(16_390, golden.json("ExtendedStatistics", extended))].into(),
        expressions: [].into(),
        terms: [].into(),
    };
    let table = golden.json("TableStatistics", table);

    let terms = [(16_391, vec![(vec![1, 2], 0.25)])].into();
    let TableStatistics { mut columns, .. } = table;
    let table = TableStatistics { columns: [].into(), extended: [].into(), terms, ..table };
    let table = golden.json("TableStatistics.terms", table);

    let expressions = [(16_390, [(1, columns.remove(&2).unwrap())].into())].into();
    golden.json("TableStatistics.expressions", TableStatistics { expressions, terms: [].into(), ..table });
}
