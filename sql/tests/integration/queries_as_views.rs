//! A view returns the same rows as its query, also after its tables and columns are renamed.

use sql::{Session, SqlSettings};

use crate::support::{in_runtime, nodes, run, session};

/// Corpus files whose queries have no side effects and run outside transaction blocks.
const FILES: [&str; 6] = [
    include_str!("../corpus/grouping-sets.slt"),
    include_str!("../corpus/json_column_definitions.slt"),
    include_str!("../corpus/recursive-cte.slt"),
    include_str!("../corpus/search-and-cycle.slt"),
    include_str!("../corpus/semantics-1.slt"),
    include_str!("../corpus/syntax-precedence.slt"),
];

/// Lists the statements that rename every column, and then every table.
const RENAMES: &str = "
    SELECT format('ALTER TABLE %s RENAME %I TO renamed_%s', oid::regclass, attname, attnum)
    FROM pg_class JOIN pg_attribute ON attrelid = oid
    WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' AND attnum > 0 AND NOT attisdropped
    UNION ALL
    SELECT format('ALTER TABLE %s RENAME TO renamed_%s', oid::regclass, oid)
    FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind = 'r'";

#[test]
fn corpus_queries() {
    for file in FILES {
        in_runtime(async {
            let nodes = nodes(1, 1, SqlSettings::default()).await;
            let session = &mut session(&nodes[0]).await;

            let mut queries = Vec::new();
            for (header, sql) in records(file) {
                let first_word = sql.split_whitespace().next().unwrap_or_default().to_lowercase();
                if header.starts_with("query") && matches!(&*first_word, "select" | "with" | "values") {
                    queries.push(sql);
                } else {
                    compare(session, &std::mem::take(&mut queries)).await;
                    rows(session, &sql).await;
                }
            }
            compare(session, &queries).await;
        });
    }
}

#[test]
fn long_and_deep_queries() {
    let chain = |count: usize, term: &str, separator: &str| {
        Vec::from_iter((0..count).map(|number| format!("{term}{number}"))).join(separator)
    };
    let queries = [
        format!("SELECT a FROM t WHERE {}", chain(2000, "a = ", " OR ")),
        format!("SELECT a + {} FROM t", chain(450, "", " + ")),
        chain(450, "SELECT ", " UNION ALL "),
    ];

    in_runtime(async {
        let nodes = nodes(1, 1, SqlSettings::default()).await;
        let session = &mut session(&nodes[0]).await;

        rows(session, "CREATE TABLE t (a int); INSERT INTO t VALUES (7), (3000)").await;
        compare(session, &queries).await;
    });
}

/// The header and the SQL of each record that succeeds.
fn records(file: &str) -> impl Iterator<Item = (&str, String)> {
    file.split("\n\n").filter_map(|record| {
        let mut lines = record.lines().skip_while(|line| line.is_empty() || line.starts_with('#'));
        let header = lines.next().filter(|header| header.starts_with("query") || header.starts_with("statement"))?;
        let sql = Vec::from_iter(lines.take_while(|line| *line != "----")).join("\n");
        (!header.contains("error")).then_some((header, sql))
    })
}

async fn compare(session: &mut Session, queries: &[String]) {
    if queries.is_empty() {
        return;
    }
    rows(session, "BEGIN").await;

    let mut expected = Vec::new();
    for (number, query) in queries.iter().enumerate() {
        // A view cannot have duplicate column names or anonymous records.
        let query = format!("SELECT ROW(q.*)::text FROM ({}\n) q ORDER BY 1", query.trim_end_matches(';'));
        expected.push(rows(session, &query).await);
        rows(session, &format!("CREATE VIEW query_{number} AS {query}")).await;
    }

    for rename in rows(session, RENAMES).await {
        rows(session, rename[0].as_str().expect("a statement")).await;
    }
    rows(session, "SET LOCAL search_path = ''").await;

    for (number, query) in queries.iter().enumerate() {
        assert_eq!(rows(session, &format!("TABLE public.query_{number}")).await, expected[number], "{query}");
    }
    rows(session, "ROLLBACK").await;
}

async fn rows(session: &mut Session, sql: &str) -> Vec<sql::Row> {
    run(session, sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"))
}
