//! Correlated plans of every shape batch their index lookups, and return what they would without indexes.

use sql::Session;

use crate::scans::rounds;
use crate::support::{self, in_runtime, run, session};

/// The `plain_` tables have the same rows and no indexes.
const TABLES: &str = "
    CREATE TABLE author (id int PRIMARY KEY, score int) WITH (autovacuum_enabled = false);
    CREATE TABLE book (id int PRIMARY KEY, author int, pages int) WITH (autovacuum_enabled = false);
    CREATE TABLE review (book int, n int, stars int, PRIMARY KEY (book, n)) WITH (autovacuum_enabled = false);
    CREATE INDEX ON book (author);
    INSERT INTO author SELECT g, nullif(g % 50, 3) FROM generate_series(1, 60) g;
    INSERT INTO book SELECT g, g / 2, g * 7 % 100 FROM generate_series(1, 120) g WHERE g % 7 > 1;
    INSERT INTO review SELECT id, n, (id + n) % 5 FROM book, generate_series(1, id % 3) n;
    CREATE TABLE plain_book AS TABLE book;
    CREATE TABLE plain_review AS TABLE review";

const QUERIES: [&str; 16] = [
    "SELECT ARRAY(SELECT pages FROM @book WHERE author = a.id ORDER BY id) FROM author a",
    "SELECT (SELECT pages FROM @book WHERE author > a.score ORDER BY author, id LIMIT 1) FROM author a",
    "SELECT ARRAY(SELECT id FROM @book WHERE author <= a.id ORDER BY author DESC, id DESC LIMIT 3) FROM author a",
    "SELECT (SELECT n FROM @review WHERE book = a.id ORDER BY n DESC LIMIT 1) FROM author a",
    "SELECT sum((SELECT count(*) FROM @book WHERE author = a.score)) FROM author a",
    "SELECT id FROM author a WHERE score = 1 OR EXISTS (SELECT FROM @book WHERE author = a.id AND pages > 50)",
    "SELECT id FROM author a WHERE EXISTS (SELECT FROM @book b JOIN @review ON book = b.id WHERE author = a.id)",
    "SELECT id FROM author a ORDER BY (SELECT max(pages) FROM @book WHERE author = a.id), id",
    "SELECT CASE WHEN score <> 0 THEN (SELECT pages FROM @book WHERE id = 100 / a.score) END FROM author a",
    "SELECT (SELECT sum(stars) FROM @book b JOIN @review ON book = b.id WHERE author = a.id) FROM author a",
    "SELECT (SELECT json_agg(ARRAY(SELECT stars FROM @review WHERE book = b.id ORDER BY n) ORDER BY id)
        FROM @book b WHERE author = a.id) FROM author a",
    "SELECT id, x FROM author a, LATERAL (
        SELECT pages x FROM @book WHERE author = a.id UNION ALL SELECT stars FROM @review WHERE book = a.id) s ORDER BY 1, 2",
    "SELECT a.id, stars FROM author a LEFT JOIN (@book b JOIN @review ON book = b.id) ON author = a.id
        WHERE a.id BETWEEN 1 AND 60 ORDER BY 1, 2",
    "SELECT (SELECT sum(stars) FROM (SELECT id FROM @book WHERE author = a.id UNION ALL SELECT pages FROM @book WHERE id = a.id) s
        JOIN @review ON book = s.id) FROM author a",
    "SELECT (SELECT sum(stars) FROM (SELECT pages FROM @book WHERE author = a.id GROUP BY pages) s
        JOIN @review ON book = pages) FROM author a",
    "UPDATE author a SET score = score RETURNING (SELECT sum(pages) FROM @book WHERE author = a.id)",
];

async fn loaded() -> Session {
    let mut session = session(&support::remote_node(23).await).await;
    run(&mut session, TABLES).await.expect("loaded");
    session
}

#[test]
fn rounds_do_not_grow_with_the_outer_rows() {
    in_runtime(async {
        let mut session = loaded().await;
        for query in QUERIES.map(|query| query.replace('@', "")) {
            let rounds = rounds(&mut session, &query).await;
            assert!(rounds <= 8, "{rounds} rounds: {query}");
        }
    });
}

#[test]
fn prefetched_lookups_return_the_same_rows() {
    in_runtime(async {
        let mut session = loaded().await;
        for change in [
            "",
            // Author 7 ends a shared scan early, and has more books than a first page holds.
            "INSERT INTO @book SELECT g, 7, g % 90 FROM generate_series(1000, 2100) g",
            "BEGIN; DELETE FROM @book WHERE id % 5 = 0 OR id > 1010; INSERT INTO @book VALUES (500, 30, 99)",
        ] {
            for prefix in ["", "plain_"].into_iter().filter(|_| !change.is_empty()) {
                run(&mut session, &change.replace('@', prefix)).await.expect(change);
            }
            for query in QUERIES {
                let expected = run(&mut session, &query.replace('@', "plain_")).await.expect(query);
                assert_eq!(run(&mut session, &query.replace('@', "")).await.expect(query), expected, "{query}");
            }
        }
    });
}

#[test]
fn repeated_lookups_of_a_large_group_end_in_a_hash_table() {
    in_runtime(async {
        let mut session = loaded().await;
        run(&mut session, "INSERT INTO review SELECT 0, g, 1 FROM generate_series(1, 1500) g; ANALYZE")
            .await
            .expect("loaded");
        let query = "SELECT total FROM author
            LEFT JOIN (SELECT book, sum(stars) total FROM review GROUP BY book) r ON book = id / 100";
        assert!(rounds(&mut session, query).await < 20);
    });
}
