//! Searches of inverted indexes find the rows that a scan does, and read in proportion to their rarest term.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_methods::async_methods;
use clock::Tasks;
use kv::api::{BatchRequest, BatchResponse, KvError, ResponseKind, Sender};
use sql::SqlSettings;

use crate::support::{CLOSED_GATE, in_runtime, nodes, nodes_behind, run, session, without_sweeps};

/// Counts the keys that scans return and that gets ask for.
struct Counting(Arc<dyn Sender>, Arc<AtomicUsize>);

#[async_methods]
impl Sender for Counting {
    fn supports(&self, feature: kv::version::Feature) -> bool {
        self.0.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        let answer = self.0.send(batch).await?;
        for response in &answer.responses {
            let keys = if let Some(ResponseKind::Rows(page)) = &response.kind { page.rows.len() } else { 1 };
            self.1.fetch_add(keys, Ordering::Relaxed);
        }
        Ok(answer)
    }
}

#[test]
fn common_terms_are_skipped() {
    in_runtime(async {
        let (tasks, keys) = (Tasks::deterministic(tokio::runtime::Handle::current()), Arc::new(AtomicUsize::new(0)));
        let counting = |_, range| Arc::new(Counting(range, keys.clone())) as Arc<dyn Sender>;
        let node = nodes_behind(1, 5, SqlSettings::default(), tasks.clone(), tasks, counting).await.remove(0);
        let mut a = session(&node).await;
        let load = "CREATE TABLE t (id int PRIMARY KEY, tags int[]);
            INSERT INTO t SELECT g, ARRAY[g % 2, 10 + g / 8000, 100 + g % 200] FROM generate_series(0, 15999) g;
            CREATE INDEX ON t USING gin (tags); ANALYZE t";
        run(&mut a, load).await.expect("loaded");

        for (condition, rows) in [
            ("tags @> '{1, 101}'", 80),
            ("tags @> '{0, 101}'", 0),
            ("tags && '{0, 1}' AND tags @> '{150}'", 80),
            ("tags @> '{0, 10, 999}'", 0),
        ] {
            keys.store(0, Ordering::Relaxed);
            let found = run(&mut a, &format!("SELECT id FROM t WHERE {condition}")).await.expect(condition);
            assert_eq!(found.len(), rows, "{condition}");
            assert!(keys.load(Ordering::Relaxed) < 1000, "{condition}: {keys:?} keys");
        }

        for disjoint in ["{0, 1}", "{10, 11}", "{0, 101}"] {
            let plan = run(&mut a, &format!("EXPLAIN ANALYZE SELECT id FROM t WHERE tags @> '{disjoint}'"))
                .await
                .expect("a plan");
            let fetched =
                plan.iter().find_map(|row| row[0].as_str()?.trim().strip_prefix("Rows Read: ")?.parse::<u64>().ok());
            assert!(fetched.expect("rows are counted") < 50, "{plan:?}");
        }
    });
}

#[test]
fn intersections_agree_with_scans() {
    in_runtime(async {
        let node = nodes(1, 6, SqlSettings::default()).await.remove(0);
        let mut a = session(&node).await;
        let load = "CREATE EXTENSION pg_trgm;
            CREATE TABLE t (id text PRIMARY KEY, j jsonb, v tsvector, s text);
            INSERT INTO t SELECT g, jsonb_build_object('a', g % 3, 'k' || g % 2, ARRAY[g % 41]),
                format('a%s b%s', g % 12, g / 700)::tsvector, 'x' || g % 300 FROM generate_series(1, 2000) g;
            CREATE INDEX ON t USING gin (j, v, s gin_trgm_ops)";
        run(&mut a, load).await.expect("loaded");
        let own_writes =
            r#"BEGIN; DELETE FROM t WHERE id LIKE '%77'; UPDATE t SET j = j || '{"a": 1}' WHERE id LIKE '5%'"#;
        run(&mut a, own_writes).await.expect("written");

        for condition in [
            r#"j @> '{"a": 1, "k0": []}'"#,
            r#"j @> '{"a": 1, "k1": [7]}' OR j @> '{"a": 1, "k1": []}' OR id = '6'"#,
            "j ?& '{a, k1}' AND v @@ 'b1'",
            "v @@ 'a1:* & b:*'",
            "v @@ '(a:* | b0) & b2 & !a3'",
            "v @@ '(a2 | a3) & (b0 | b2)' AND s LIKE 'x1%'",
            "s % 'x123'",
            "s = 'x12' AND j ? 'a'",
        ] {
            let query = |condition: &str| format!("SELECT id FROM t WHERE {condition} ORDER BY id::int");
            let scanned = run(&mut a, &query(&format!("({condition})::int = 1"))).await.expect(condition);
            assert!(!scanned.is_empty(), "{condition}");
            assert_eq!(run(&mut a, &query(condition)).await.expect(condition), scanned, "{condition}");
        }
    });
}

#[test]
fn trigrams_serve_equality_unless_it_ignores_differences() {
    in_runtime(async {
        let node = nodes(1, 8, SqlSettings::default()).await.remove(0);
        let mut a = session(&node).await;
        let load = "CREATE EXTENSION pg_trgm;
            CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level1', deterministic = false);
            CREATE TABLE t (id int PRIMARY KEY, s varchar);
            INSERT INTO t SELECT g, md5(g::text) FROM generate_series(1, 2000) g;
            INSERT INTO t VALUES (-1, 'Été'), (-2, 'ete'), (-3, ''), (-4, '?!');
            CREATE INDEX by_trigrams ON t USING gin (s gin_trgm_ops); ANALYZE t";
        run(&mut a, load).await.expect("loaded");

        for (condition, rows, is_searched) in
            [("s = md5('7')", 1, true), ("'Été' = s", 1, true), ("s = 'ete' COLLATE loose", 2, false)]
        {
            let query = format!("SELECT id FROM t WHERE {condition}");
            assert_eq!(run(&mut a, &query).await.expect(condition).len(), rows, "{condition}");
            let plan = format!("{:?}", run(&mut a, &format!("EXPLAIN {query}")).await.expect("a plan"));
            assert_eq!(plan.contains("by_trigrams"), is_searched, "{plan}");
        }

        let common = "CREATE TABLE tasks (id int PRIMARY KEY, owner int, s text);
            INSERT INTO tasks SELECT g, g % 50, CASE WHEN g % 3 = 0 THEN 'in progress' ELSE md5(g::text) END
                FROM generate_series(1, 3000) g;
            CREATE INDEX by_owner ON tasks (owner); CREATE INDEX ON tasks USING gin (s gin_trgm_ops); ANALYZE tasks";
        run(&mut a, common).await.expect("loaded");
        for value in ["in progress", "progress"] {
            let plan = run(&mut a, &format!("EXPLAIN SELECT id FROM tasks WHERE owner = 5 AND s = '{value}'")).await;
            assert!(format!("{plan:?}").contains("by_owner"), "{plan:?}");
        }

        for without_trigrams in ["s = ''", "s = '?!'"] {
            let found = run(&mut a, &format!("SELECT id FROM t WHERE {without_trigrams}")).await;
            assert_eq!(found.expect(without_trigrams).len(), 1, "{without_trigrams}");
        }
    });
}

#[test]
fn brin_and_gist_read_few_keys() {
    in_runtime(async {
        let (tasks, keys) = (Tasks::deterministic(tokio::runtime::Handle::current()), Arc::new(AtomicUsize::new(0)));
        let counting = |_, range| Arc::new(Counting(range, keys.clone())) as Arc<dyn Sender>;
        let node = nodes_behind(1, 7, SqlSettings::default(), tasks.clone(), tasks, counting).await.remove(0);
        let mut a = session(&node).await;
        let load = "CREATE TABLE t (id int PRIMARY KEY, room int, during int4range, n int, host inet);
            INSERT INTO t SELECT g, g % 2, int4range(g * 10, g * 10 + 20), g, '10.0.0.0'::inet + g
                FROM generate_series(0, 1999) g;
            ALTER TABLE t ADD EXCLUDE USING gist (during WITH &&, room WITH =);
            CREATE INDEX ON t USING brin (host, n); ANALYZE t";
        run(&mut a, load).await.expect("loaded");

        for (statement, rows) in [
            ("SELECT id FROM t WHERE during @> 5005", 2),
            ("SELECT id FROM t WHERE room = 1 AND during && '[5000,5015)'", 2),
            ("SELECT id FROM t WHERE n BETWEEN 700 AND 709", 10),
            ("SELECT id FROM t WHERE host << '10.0.3.16/28'", 16),
            ("INSERT INTO t VALUES (-1, 0, '[20000,20001)') RETURNING id", 1),
        ] {
            keys.store(0, Ordering::Relaxed);
            assert_eq!(run(&mut a, statement).await.expect(statement).len(), rows, "{statement}");
            assert!(keys.load(Ordering::Relaxed) < 200, "{statement}: {keys:?} keys");
        }
    });
}

#[test]
fn common_terms_are_counted_only_once_all_nodes_know_them() {
    in_runtime(async {
        let node = nodes(1, 5, without_sweeps()).await.remove(0);
        let mut a = session(&node).await;
        let load = "CREATE TABLE t (id int PRIMARY KEY, tags int[]); CREATE INDEX ON t USING gin (tags);
            INSERT INTO t SELECT g, ARRAY[g % 4, -g] FROM generate_series(1, 400) g";
        run(&mut a, load).await.expect("loaded");

        for (gate, is_counted) in [(Some((1, "statistics of an inverted index")), false), (None, true)] {
            CLOSED_GATE.set(gate);
            run(&mut a, "ANALYZE t").await.expect("analyzed");
            let plan = run(&mut a, "EXPLAIN SELECT id FROM t WHERE tags @> '{1}'").await.expect("a plan");
            assert_eq!(plan[0][0].as_str().expect("text").contains(" rows=100 "), is_counted, "{plan:?}");
        }
    });
}
