//! Golden JSON of scan pipelines.

use sql_storage::StoredColumn;
use sql_types::Datum;

use super::*;

impl Pipeline {
    pub(in crate::executor::flow) fn sample() -> Pipeline {
        Pipeline {
            table_id: 16_384,
            first: 1,
            stored: [(2, column_key())].into(),
            types: [(2, PgType::Int4.into())].into(),
            steps: vec![(PipelineStep::Scan, vec![2])],
        }
    }
}

fn column_key() -> ColumnKey {
    ColumnKey::of(&StoredColumn { id: 3, ty: PgType::Int4, typmod: -1, missing: Datum::Int4(7) })
        .expect("a built-in type")
}

#[test]
fn pipelines() {
    let mut golden = golden::open!("pipelines");

    golden.json("ColumnKey", column_key());
    golden.json("Pipeline", Pipeline::sample());
    golden.json_variants(golden::variants! { PipelineStep:
        Scan,
        Filter(vec![WireExpr::sample()]),
        Map(vec![(2, WireExpr::sample())]),
    });
}
