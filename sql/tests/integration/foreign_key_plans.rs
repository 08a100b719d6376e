//! The queries of foreign keys read what an ordinary query would, and share their requests.

use sql::Session;
use sql::types::Datum;

use crate::support::{ROUND_TRIP, counting_trips, in_runtime, near_and_far, run, session};

const DAY: &str = "date '2020-01-01' + n";

/// The parent's type, the child's type, the value for the number `n`, and the child's index.
const INDEXED: [(&str, &str, &str, &str); 13] = [
    ("int", "int", "n", "(k) WHERE k IS NOT NULL"),
    ("int", "int", "n", "(k DESC, n)"),
    ("int", "int", "n", "(k) USING HASH"),
    ("int", "int", "n", "USING gin (n, k)"),
    ("bigint", "smallint", "n", "(k)"),
    ("numeric", "int", "n", "(k)"),
    ("real", "bigint", "n", "((k::real))"),
    ("text", "varchar(9)", "n", "(k COLLATE blind)"),
    ("text COLLATE blind", "text", "n", "(k COLLATE blind) WHERE k IS NOT NULL"),
    ("timestamp", "date", DAY, "(k)"),
    ("timestamptz", "date", DAY, "(k)"),
    ("inet", "cidr", "('10.0.0.' || n)::cidr", "(k)"),
    ("int[]", "int[]", "ARRAY[n, NULL]", "(k)"),
];

#[test]
fn a_cascade_uses_every_index_that_a_query_would() {
    with_session(async |client| {
        let blind = "CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false)";
        ok(client, &format!("{blind}; CREATE EXTENSION btree_gin")).await;

        for (parent, child, value, index) in INDEXED {
            let tables = format!(
                "CREATE TABLE p (k {parent} PRIMARY KEY, n int); CREATE TABLE c (k {child}, n int); CREATE INDEX ON c {index};
                INSERT INTO p SELECT {value}, n FROM generate_series(1, 30) n;
                INSERT INTO c SELECT {value}, n FROM generate_series(1, 30) n, generate_series(1, 2);
                ALTER TABLE c ADD FOREIGN KEY (k) REFERENCES p ON DELETE CASCADE"
            );
            ok(client, &tables).await;
            ok(client, "ANALYZE c").await;

            for (condition, left) in [("n = 1", 58), ("n % 3 = 0", 38)] {
                let delete = format!("DELETE FROM p WHERE {condition}");
                assert_eq!(counted(client, "seq_scan", &delete).await, 0, "{parent}, {child}, {index}: {condition}");
                assert_eq!(number(client, "SELECT count(*) FROM c").await, left, "{parent}, {child}, {index}");
                assert_eq!(number(client, &format!("SELECT count(*) FROM c WHERE {condition}")).await, 0);
            }
            ok(client, "DROP TABLE c, p").await;
        }
    });
}

#[test]
fn a_batch_of_parents_reads_no_child_twice() {
    with_session(async |client| {
        let tables = "CREATE TABLE p (a int, b int, PRIMARY KEY (a, b));
            CREATE TABLE c (a int, b int, FOREIGN KEY (a, b) REFERENCES p ON DELETE CASCADE) PARTITION BY LIST (a);
            CREATE TABLE c0 PARTITION OF c FOR VALUES IN (0); CREATE TABLE c1 PARTITION OF c DEFAULT;
            INSERT INTO p SELECT n % 3, n FROM generate_series(1, 90) n; INSERT INTO c TABLE p";
        ok(client, tables).await;

        for (change, condition, counter, expected) in [
            ("SELECT", "b <= 9", "seq_tup_read", 90),
            ("SELECT", "a = 0 AND b <= 18", "seq_tup_read", 27),
            ("CREATE INDEX ON c (a, b) WHERE b > 50", "b <= 27", "seq_scan", 2),
            ("CREATE INDEX part ON c (a)", "b <= 36", "idx_scan", 3),
            ("DROP INDEX part", "b <= 45", "seq_scan", 2),
        ] {
            ok(client, change).await;
            let delete = format!("DELETE FROM p WHERE {condition}");
            assert_eq!(counted(client, counter, &delete).await, expected, "{change}: {condition}");
            assert_eq!(number(client, "SELECT (SELECT count(*) FROM p) - count(*) FROM c").await, 0);
        }
    });
}

#[test]
fn many_lookups_share_requests_and_never_become_a_scan() {
    in_runtime(async {
        let [_near, far] = near_and_far().await;
        let client = &mut session(&far).await;
        let tables = "CREATE TABLE p (k int PRIMARY KEY); INSERT INTO p SELECT generate_series(1, 2000);
            CREATE TABLE c (k int REFERENCES p); CREATE INDEX ON c (k); INSERT INTO c VALUES (1)";
        ok(client, tables).await;

        let (scans, trips) = counting_trips(counted(client, "seq_scan", "DELETE FROM p WHERE k % 2 = 0")).await;
        assert!(scans == 0 && trips < 14, "{scans} scans, {trips} round trips");
    });
}

#[test]
fn a_validation_reports_its_first_row_at_fault() {
    with_session(async |client| {
        let tables = "CREATE TABLE p (a bigint, b text, PRIMARY KEY (a, b));
            INSERT INTO p SELECT n, n FROM generate_series(0, 9) n;
            CREATE TABLE c (id int PRIMARY KEY, a int, b varchar);
            INSERT INTO c SELECT n, n % 10, n % 10 FROM generate_series(1, 1200) n;
            INSERT INTO c VALUES (2000, NULL, NULL), (2001, 1, NULL), (2002, 9, '1'), (2003, 1, '9')";
        ok(client, tables).await;

        let add = "ALTER TABLE c ADD FOREIGN KEY (a, b) REFERENCES p";
        for (option, detail) in [("", "Key (a, b)=(9, 1) is not"), ("MATCH FULL", "MATCH FULL does not")] {
            let error = run(client, &format!("BEGIN; {add} {option}")).await.expect_err(option);
            assert!(error.detail.as_ref().is_some_and(|text| text.starts_with(detail)), "{error:?}");
            ok(client, "ROLLBACK").await;
        }
        ok(client, &format!("BEGIN; INSERT INTO p VALUES (9, '1'), (1, '9'); {add}; COMMIT")).await;
    });
}

#[test]
fn explain_analyze_shows_checks_and_actions() {
    with_session(async |client| {
        let tables = "CREATE TABLE p (k int PRIMARY KEY); INSERT INTO p VALUES (1), (2), (3);
            CREATE TABLE c (k int REFERENCES p ON DELETE CASCADE); CREATE INDEX ON c (k)";
        ok(client, tables).await;

        for (statement, expected) in [
            (
                "INSERT INTO c VALUES (1), (1), (2), (2)",
                ["Parent Check c_k_fkey", "p_pkey on p (actual rows=1 loops=2)"],
            ),
            ("DELETE FROM p WHERE k < 3", ["Delete on c", "c_k_idx on c (actual rows=2 loops=2)"]),
        ] {
            let explain = format!("EXPLAIN (ANALYZE, COSTS OFF, TIMING OFF) {statement}");
            let plan = format!("{:?}", run(client, &explain).await.expect(statement));
            assert!(expected.iter().all(|part| plan.contains(part)), "{plan}");
        }
    });
}

#[test]
fn a_prepared_statement_follows_changes_to_its_actions() {
    with_session(async |client| {
        let tables = "CREATE TABLE p (k int PRIMARY KEY); INSERT INTO p SELECT generate_series(1, 9);
            CREATE TABLE c (k int DEFAULT 8 REFERENCES p ON DELETE SET DEFAULT); INSERT INTO c VALUES (1), (2), (3);
            PREPARE first AS DELETE FROM p WHERE k = (SELECT min(k) FROM p)";
        for text in [tables, "EXECUTE first", "EXECUTE first", "ALTER TABLE c ALTER k SET DEFAULT 9", "EXECUTE first"] {
            ok(client, text).await;
        }
        assert_eq!(number(client, "SELECT sum(k) FROM c").await, 8 + 8 + 9);
    });
}

#[test]
fn a_search_finds_a_child_whose_primary_key_changes_meanwhile() {
    in_runtime(async {
        let [near, far] = near_and_far().await;
        let (mover, remover) = (&mut session(&near).await, &mut session(&far).await);
        // The entries of a numeric index do not hold their values, so the search also reads the rows.
        let tables = "CREATE TABLE p (k numeric PRIMARY KEY); INSERT INTO p SELECT generate_series(0, 9);
            CREATE TABLE c (id int PRIMARY KEY, k numeric REFERENCES p ON DELETE CASCADE); CREATE INDEX ON c (k);
            INSERT INTO c SELECT k, k FROM p";
        ok(remover, tables).await;

        // The clock is paused, so the commit comes between each two requests of the DELETE in turn.
        for step in 0..10_u32 {
            let begin = "BEGIN ISOLATION LEVEL READ COMMITTED";
            ok(mover, &format!("{begin}; UPDATE c SET id = id + 100 WHERE id = {step}")).await;
            let delete = format!("{begin}; DELETE FROM p WHERE k = {step}; COMMIT");
            let commit = async {
                tokio::time::sleep(ROUND_TRIP * (2 * step + 1) / 4).await;
                ok(mover, "COMMIT").await;
            };
            tokio::join!(ok(remover, &delete), commit);
        }
        assert_eq!(number(remover, "SELECT count(*) FROM c").await, 0);
    });
}

#[test]
fn a_shared_search_uses_no_index_on_a_user_function() {
    with_session(async |client| {
        let tables = "CREATE FUNCTION is_set(int) RETURNS bool IMMUTABLE LANGUAGE sql AS 'SELECT $1 IS NOT NULL';
            CREATE TABLE p (k int PRIMARY KEY); INSERT INTO p VALUES (1);
            CREATE TABLE c (k int REFERENCES p); CREATE INDEX ON c (k) WHERE is_set(k)";
        ok(client, tables).await;
        assert_eq!(counted(client, "seq_scan", "DELETE FROM p").await, 1);
    });
}

fn with_session(test: impl AsyncFnOnce(&mut Session)) {
    in_runtime(async {
        let [node, _far] = near_and_far().await;
        test(&mut session(&node).await).await;
    });
}

/// By how much a statement raises a counter of the referencing tables.
async fn counted(client: &mut Session, counter: &str, statement: &str) -> i64 {
    let query = format!("SELECT sum({counter})::bigint FROM pg_stat_xact_user_tables WHERE relname LIKE 'c%'");
    ok(client, "BEGIN").await;
    let before = number(client, &query).await;
    ok(client, statement).await;
    let after = number(client, &query).await;
    ok(client, "COMMIT").await;
    after - before
}

async fn number(client: &mut Session, query: &str) -> i64 {
    let rows = Box::pin(run(client, query)).await.expect(query);
    rows[0].first().and_then(Datum::as_i64).expect(query)
}

async fn ok(client: &mut Session, text: &str) {
    Box::pin(run(client, text)).await.expect(text);
}
