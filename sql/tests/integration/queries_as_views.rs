//! A view returns the same rows as its query, also after its tables and columns are renamed.

use sql::{Session, SessionParams, SqlSettings};

use crate::support::{in_runtime, nodes, run, session};

/// Corpus files whose tables can be renamed, and whose queries have no side effects and run outside transaction blocks.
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
#[ignore = "slow"]
fn all_corpus_queries() {
    let corpus = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/corpus")).unwrap();
    let paths =
        corpus.map(|entry| entry.unwrap().path()).filter(|path| path.extension().is_some_and(|end| end == "slt"));

    let (mut compared, mut faults) = (0, Vec::new());
    in_runtime(async {
        let nodes = nodes(1, 1, SqlSettings::default()).await;
        for (number, path) in paths.enumerate() {
            let (file, database) = (std::fs::read_to_string(&path).unwrap(), format!("file_{number}"));
            rows(&mut session(&nodes[0]).await, &format!("CREATE DATABASE {database}")).await;
            let params = SessionParams { user: "postgres".into(), database, ..SessionParams::default() };
            let session = &mut nodes[0].open_session(params).await.unwrap();

            // COPY needs a client, and some statements end only by a timeout.
            for (header, sql) in
                records(&file).filter(|(header, sql)| first_word(sql) != "copy" && !header.contains("57014"))
            {
                if is_query(header, &sql) && !header.contains("error") && !sql.contains("current_query") {
                    match compare_with_view(session, &sql).await {
                        Some(Ok(())) => compared += 1,
                        Some(Err(fault)) => faults.push(format!("{}: {sql}: {fault}", path.display())),
                        None => {}
                    }
                }
                // The corpus test checks the outcome.
                let _ = run(session, &sql).await;
            }
            let _ = run(session, "ROLLBACK").await;
        }
    });
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert!(compared > 2500, "only {compared} queries were compared");
}

/// Compares a query with a view of it. `None` if it cannot be a subquery, is volatile, or the session may not create a view.
async fn compare_with_view(session: &mut Session, query: &str) -> Option<Result<(), String>> {
    let is_in_block = match run(session, "SAVEPOINT as_view").await {
        Ok(_) => true,
        Err(_) => run(session, "BEGIN").await.map(|_| false).ok()?,
    };

    let query =
        format!("SELECT ROW(q.*)::text COLLATE \"C\" AS r FROM ({}\n) q ORDER BY 1", query.trim_end_matches(';'));
    let outcome = async {
        run(session, &query).await.ok()?;
        match run(session, &format!("CREATE TEMP VIEW as_view AS {query}")).await {
            Err(error) if error.code == sql_error::code::READ_ONLY_SQL_TRANSACTION => return None,
            Err(error) => return Some(Err(error.to_string())),
            Ok(_) => {}
        }

        let before = run(session, &query).await.ok()?;
        let of_view = run(session, "TABLE as_view").await;
        if format!("{of_view:?}").contains("TABLE as_view") {
            // It returns the text of its own statement.
            return None;
        }
        let is_stable = of_view.is_err() || run(session, &query).await.ok()? == before;
        is_stable.then(|| if of_view.as_ref().ok() == Some(&before) { Ok(()) } else { Err(format!("{of_view:?}")) })
    };
    let outcome = outcome.await;

    rows(session, if is_in_block { "ROLLBACK TO as_view; RELEASE as_view" } else { "ROLLBACK" }).await;
    outcome
}

fn first_word(sql: &str) -> String {
    sql.split_whitespace().next().unwrap_or_default().to_lowercase()
}

fn is_query(header: &str, sql: &str) -> bool {
    header.starts_with("query") && matches!(&*first_word(sql), "select" | "with" | "values")
}

#[test]
fn corpus_queries_after_renames() {
    for file in FILES {
        in_runtime(async {
            let nodes = nodes(1, 1, SqlSettings::default()).await;
            let session = &mut session(&nodes[0]).await;

            let mut queries = Vec::new();
            for (header, sql) in records(file).filter(|(header, _)| !header.contains("error")) {
                if is_query(header, &sql) {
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

/// The header and the SQL of each record that is not for PostgreSQL alone.
fn records(file: &str) -> impl Iterator<Item = (&str, String)> {
    file.split("\n\n").filter_map(|record| {
        let mut lines = record.lines().skip_while(|line| {
            line.is_empty()
                || line.starts_with('#')
                || matches!(*line, "onlyif meridian" | "skipif postgresql" | "skipif postgres")
        });
        let header = lines.next().filter(|header| header.starts_with("query") || header.starts_with("statement"))?;
        let sql = Vec::from_iter(lines.take_while(|line| *line != "----")).join("\n");
        Some((header, sql))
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
