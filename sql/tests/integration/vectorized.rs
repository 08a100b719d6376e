//! Vectorized operators give the row executor's results and errors.

use sql::{Session, SqlSettings};

use crate::support::{self, in_runtime, run, session};

fn with_tables(test: impl AsyncFnOnce(&mut Session)) {
    in_runtime(async {
        let nodes = support::nodes(1, 31, SqlSettings::default()).await;
        let mut session = session(&nodes[0]).await;
        for statement in include_str!("vectorized/tables.sql").split_terminator(";\n") {
            run(&mut session, statement).await.expect(statement);
        }
        test(&mut session).await;
    });
}

/// Compares debug output, which tells `-0` from `0` and `1.0` from `1.00`.
async fn assert_engines_agree(session: &mut Session, query: &str) {
    let by_rows = run(session, &format!("SET vectorize = off; {query}")).await.map_err(|error| error.code);
    assert!(by_rows.as_ref().err().is_none_or(|code| code.starts_with("22")), "{query}: {by_rows:?}");

    assert!(explain(session, query).await.contains("DataFusion"), "{query}");
    let vectorized = run(session, query).await.map_err(|error| error.code);
    assert_eq!(format!("{vectorized:?}"), format!("{by_rows:?}"), "{query}");
}

async fn explain(session: &mut Session, query: &str) -> String {
    let rows = run(session, &format!("SET vectorize = always; EXPLAIN {query}")).await.expect(query);
    Vec::from_iter(rows.iter().filter_map(|row| row[0].as_str())).join("\n")
}

#[test]
fn every_type_is_sorted_grouped_and_joined_as_by_rows() {
    with_tables(async |session| {
        for column in "big f r d e n s c p day at u b flag span".split(' ') {
            for query in include_str!("vectorized/by_column.sql").lines() {
                assert_engines_agree(session, &query.replace("$c", column).replace("$t", "edge")).await;
            }
        }
    });
}

#[test]
fn expressions_and_operators_agree_with_rows() {
    with_tables(async |session| {
        for query in include_str!("vectorized/queries.sql").lines() {
            for table in ["t", "edge"] {
                assert_engines_agree(session, &query.replace("$t", table)).await;
            }
        }
    });
}

#[test]
fn windows_set_operations_and_distinct_aggregates_are_vectorized() {
    with_tables(async |session| {
        for query in [
            "SELECT rank() OVER (PARTITION BY k ORDER BY s) FROM t",
            "SELECT k FROM t EXCEPT SELECT k FROM edge",
            "SELECT k FROM t UNION ALL SELECT k FROM edge",
            "SELECT count(DISTINCT k), count(DISTINCT s) FROM t",
            "SELECT sum(twice(id)) FROM t GROUP BY k",
        ] {
            let plan = explain(session, query).await;
            assert!(plan.split("->").next().is_some_and(|top| top.contains("DataFusion")), "{plan}");
        }
    });
}

#[test]
fn semi_and_anti_joins_with_repeated_keys_agree_with_rows() {
    with_tables(async |session| {
        for (test, name) in [("EXISTS", "Hash Semi Join"), ("NOT EXISTS", "Hash Anti Join")] {
            // The smaller table is hashed, whichever side it is on.
            for (outer, inner) in [("t", "edge"), ("edge", "t"), ("t", "t")] {
                // The division fails only after a row's first match.
                for residual in ["true", "i.day > o.day", "i.s = o.s AND i.id <> o.id", "1 / (i.id - 15) < o.k + 2"] {
                    let subquery = format!("SELECT FROM {inner} i WHERE i.k = o.k AND {residual}");
                    let query = format!("SELECT count(*), sum(id) FROM {outer} o WHERE {test} ({subquery})");
                    assert!(explain(session, &query).await.contains(name), "{query}");
                    assert_engines_agree(session, &query).await;
                }
            }
        }
    });
}

#[test]
fn a_scan_gives_a_hash_join_only_rows_whose_keys_it_has() {
    with_tables(async |session| {
        let query = "(ANALYZE, COSTS OFF, TIMING OFF) SELECT count(*) FROM t JOIN edge USING (k) WHERE edge.id < 0";
        let plan = explain(session, query).await;
        assert!(plan.contains("on t (actual rows=86 "), "{plan}");
    });
}

#[test]
fn distances_agree_with_rows() {
    with_tables(async |session| {
        let create = "CREATE EXTENSION vector;
                      CREATE TABLE points AS SELECT g AS id, v, v::halfvec AS h, lag(v) OVER (ORDER BY g) AS w
                      FROM generate_series(0, 99) g, LATERAL (
                          SELECT array_agg(sin(g * i) * i)::vector AS v FROM generate_series(1, 70) i HAVING g <> 5
                      ) x;
                      INSERT INTO points VALUES (-1, NULL, NULL, NULL), (-2, '[1]', '[1]', NULL)";
        run(session, create).await.expect(create);

        let query = format!("'[{}]'", Vec::from_iter((0..70).map(|at| (f64::from(at) / 7.0).to_string())).join(","));
        for operator in ["<->", "<#>", "<=>", "<+>"] {
            for (left, right) in [("v", &*query), (&query, "h"), ("v", "w"), ("v", "(SELECT NULL::vector)")] {
                // The last row has other dimensions.
                for least in [-1, -2] {
                    let sorted =
                        format!("SELECT {left} {operator} {right}, id FROM points WHERE id >= {least} ORDER BY 1, 2");
                    assert_engines_agree(session, &sorted).await;
                }
            }
        }
    });
}
