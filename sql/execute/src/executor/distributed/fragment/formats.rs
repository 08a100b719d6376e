//! Golden JSON of plan fragments.

use sql_storage::StoredColumn;

use super::*;

impl Fragment {
    pub(in crate::executor) fn sample() -> Fragment {
        Fragment {
            table_id: 16_384,
            first: 1,
            stored: [(2, column_key())].into(),
            types: [(2, PgType::Int4)].into(),
            stages: vec![(Stage::Scan, vec![2])],
        }
    }
}

fn column_key() -> ColumnKey {
    ColumnKey::of(&StoredColumn { id: 3, ty: PgType::Int4, typmod: -1, missing: Datum::Int4(7) })
        .expect("a built-in type")
}

#[test]
fn fragments() {
    let mut golden = golden::open!("fragments");

    golden.json("ColumnKey", column_key());
    golden.json("Fragment", Fragment::sample());
    golden.json_variants(golden::variants! { Stage:
        Scan,
        Filter(vec![WireExpr::sample()]),
        Map(vec![(2, WireExpr::sample())]),
        Aggregate([2].into(), vec![(3, "count".to_owned(), vec![WireExpr::sample()])]),
        Top(10, vec![(2, true, false)]),
    });
}
