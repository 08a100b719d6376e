//! The planner finds the indexes that applications rely on.

use sql::{Session, SqlSettings};

use crate::support::{in_runtime, nodes, run, session};

async fn answer(session: &mut Session, query: &str) -> String {
    format!("{:?}", run(session, query).await.expect(query))
}

#[test]
fn a_partial_index_is_used_whether_its_predicate_or_the_query_spells_out_casts() {
    in_runtime(async {
        let node = nodes(1, 31, SqlSettings::default()).await.remove(0);
        let a = &mut session(&node).await;
        answer(a, "CREATE TABLE t (id int PRIMARY KEY, s varchar(9), o varchar, a text[])").await;
        answer(a, "INSERT INTO t SELECT g, 'x', 'y' FROM generate_series(1, 2000) g").await;
        answer(a, "ANALYZE t").await;
        for (plain, dumped, unrelated) in [
            ("s = 'a'", "(s)::text = 'a'::text", "s::char(1) = 'a'"),
            ("s IN ('a', 'b')", "(s)::text = ANY ((ARRAY['a'::varchar, 'b'::varchar])::text[])", "s IN ('a', 'c')"),
            (
                "s NOT IN ('x', 'b')",
                "(s)::text <> ALL ((ARRAY['x'::varchar, 'b'::varchar])::text[])",
                "s NOT IN ('x', 'c')",
            ),
            ("a = '{a,b}'", "a = ARRAY['a', 'b']", "a = '[0:1]={a,b}'"),
            ("s = o", "(s)::text = (o)::text", "s::varchar(1) = o"),
        ] {
            for (predicate, condition) in [(plain, dumped), (dumped, plain)] {
                answer(a, &format!("CREATE INDEX few ON t (s) INCLUDE (o) WHERE {predicate}")).await;
                for (condition, is_used) in [(condition, true), (unrelated, false)] {
                    let plan = answer(a, &format!("EXPLAIN SELECT id FROM t WHERE {condition}")).await;
                    assert_eq!(plan.contains("using few"), is_used, "{predicate}: {plan}");
                }
                answer(a, "DROP INDEX few").await;
            }
        }
    });
}

#[test]
fn a_second_join_column_does_not_make_a_unique_lookup_costly() {
    in_runtime(async {
        let node = nodes(1, 32, SqlSettings::default()).await.remove(0);
        let a = &mut session(&node).await;
        let load = "CREATE TABLE events (id int PRIMARY KEY, room int);
            CREATE TABLE members (id int PRIMARY KEY, name int, event int, room int);
            CREATE INDEX ON members (name);
            INSERT INTO events SELECT g, g % 1000 FROM generate_series(1, 3000) g;
            INSERT INTO members SELECT id, id / 10, id, room FROM events";
        answer(a, load).await;
        answer(a, "ANALYZE").await;

        let query = "SELECT * FROM members m JOIN events e ON (e.id, e.room) = (m.event, m.room) WHERE m.name = 5";
        let plan = answer(a, &format!("EXPLAIN ANALYZE {query}")).await;
        assert!(plan.contains("Nested Loop") && !plan.contains("Rows Read: 3000"), "{plan}");
    });
}
