//! The rows that storage returns for conditions which an index serves.

use sql::Session;

use crate::support::{self, in_runtime, run, session};

/// Its statements create the tables, and its comments limit the rows that queries read.
const CORPUS: &str = include_str!("../corpus/index-conditions.slt");

async fn rows_read(session: &mut Session, query: &str) -> i64 {
    let counter = "SELECT sum(tup_returned)::int8 FROM pg_stat_database";
    let before = run(session, counter).await.expect(counter)[0][0].as_i64().expect("a count");
    run(session, query).await.expect(query);
    run(session, counter).await.expect(counter)[0][0].as_i64().expect("a count") - before
}

#[test]
fn indexes_limit_the_rows_read() {
    in_runtime(async {
        let node = support::nodes(1, 32, support::without_sweeps()).await.remove(0);
        let mut session = session(&node).await;
        for statement in CORPUS.split("statement ok\n").skip(1).filter_map(|record| record.lines().next()) {
            run(&mut session, statement).await.expect(statement);
        }

        for record in CORPUS.split("# rows read at most: ").skip(1) {
            let [rows_max, _, query] = Vec::from_iter(record.lines().take(3))[..] else { panic!("{record}") };
            let rows = rows_read(&mut session, query).await;
            assert!((1..=rows_max.parse().unwrap()).contains(&rows), "{rows} rows for {query}");
        }

        // The second row matches. The rest of its page counts too.
        assert!(rows_read(&mut session, "SELECT * FROM t WHERE id % 2 = 0 LIMIT 1").await > 2);
    });
}
