//! An index-only scan gives what the rows have, to the letter.

use sql::{Session, SqlSettings};

use crate::support;

use crate::support::{in_runtime, run, session};

/// A type, two of its values in their order, and whether its keys give them back.
const TYPES: [(&str, &str, &str, bool); 19] = [
    ("smallint", "-32768", "7", true),
    ("bigint", "0", "9223372036854775807", true),
    ("boolean", "f", "t", true),
    ("text", "", "ä b ", true),
    ("char(4)", "a", "b c", true),
    ("bytea", r"\x00", r"\x00ff00", true),
    ("date", "-infinity", "2020-02-29", true),
    ("timestamptz", "2020-01-01 10:00:00.5+02", "infinity", true),
    ("uuid", "00000000-0000-0000-0000-000000000000", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", true),
    ("inet", "10.1.2.3/8", "::ffff:1.2.3.4/100", true),
    ("varbit", "0", "0010", true),
    ("int[]", "[0:1]={1,NULL}", "{{2},{3}}", true),
    ("int4range", "empty", "[1,)", true),
    ("tsvector", "a:1A,5", "b:2C,7", true),
    ("numeric", "1.50", "2.000", false),
    ("numeric[]", "{1.50}", "{2.0}", false),
    ("float8", "-0", "1", false),
    ("interval", "24 hours", "40 days", false),
    ("mood", "sad", "glad", false),
];

async fn answer(session: &mut Session, query: &str) -> String {
    format!("{:?}", run(session, query).await.expect(query))
}

async fn is_index_only(session: &mut Session, query: &str) -> bool {
    answer(session, &format!("EXPLAIN {query}")).await.contains("Index Only Scan")
}

fn with_session(test: impl AsyncFnOnce(&mut Session)) {
    in_runtime(async {
        let node = support::nodes(1, 31, SqlSettings::default()).await.remove(0);
        test(&mut session(&node).await).await;
    });
}

#[test]
fn entries_answer_as_rows_do() {
    with_session(async |a| {
        answer(a, "CREATE TYPE mood AS ENUM ('sad', 'glad')").await;
        for (ty, low, high, is_exact) in TYPES {
            answer(a, &format!("CREATE TABLE t (k {ty}, n int, v {ty}, g int, PRIMARY KEY (n, k))")).await;
            let rows = format!("('{low}', 1, '{high}', 5), ('{high}', 2, '{low}', 5), ('{low}', 3, NULL, 5)");
            answer(a, &format!("INSERT INTO t VALUES {rows}")).await;
            let query = "SELECT n, k::text, v::text FROM t WHERE g = 5 ORDER BY n + 0";
            let of_rows = answer(a, query).await;
            for index in ["INDEX i ON t (g, v DESC)", "UNIQUE INDEX i ON t (g, v) USING HASH WITH (bucket_count = 4)"] {
                answer(a, &format!("CREATE {index}")).await;
                assert_eq!(is_index_only(a, query).await, is_exact, "{ty}, {index}");
                assert_eq!(answer(a, query).await, of_rows, "{ty}, {index}");
                answer(a, "DROP INDEX i").await;
            }
            answer(a, "DROP TABLE t").await;
        }
    });
}

#[test]
fn rows_are_read_where_more_is_needed_or_they_are_locked() {
    with_session(async |a| {
        answer(a, "CREATE TABLE t (id int PRIMARY KEY, g int UNIQUE, v int); INSERT INTO t VALUES (1, 5, 0)").await;
        let told = answer(a, "EXPLAIN ANALYZE SELECT id FROM t WHERE g = 5").await;
        assert!(told.contains("Index Only Scan") && told.contains("\"Rounds: 1"), "{told}");
        for query in [
            "SELECT id FROM t WHERE g = 5 AND v = 0",
            "SELECT t FROM t WHERE g = 5",
            "SELECT id FROM t WHERE g = 5 OR id = 3",
            "SELECT id FROM t WHERE g = 5 FOR UPDATE",
            "DELETE FROM t WHERE g = 5",
        ] {
            assert!(!is_index_only(a, query).await, "{query}");
        }
    });
}
