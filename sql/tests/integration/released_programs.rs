//! Statements that an earlier release ran correctly, and that PostgreSQL refuses or lacks.

use sql_types::Datum;

use crate::support::{in_runtime, run, session, two_nodes};

/// Statements, and the value of the last one.
const PROGRAMS: &[(&str, &str)] = &[
    (
        "CREATE FUNCTION third() RETURNS SETOF real LANGUAGE plpgsql AS 'BEGIN RETURN QUERY SELECT 1 / 3::float8; END';
         SELECT third()::text",
        "0.33333334",
    ),
    (
        r#"CREATE TABLE mixed (a text COLLATE "C", b text COLLATE "POSIX"); INSERT INTO mixed VALUES ('B', 'a');
           CREATE VIEW joined AS SELECT a || b || (1 COLLATE "C") AS c FROM mixed WHERE a < b;
           SELECT c FROM joined UNION SELECT b FROM mixed ORDER BY 1 LIMIT 1"#,
        "Ba1",
    ),
    (
        "CREATE TABLE doubled (n int, twice int GENERATED ALWAYS AS (2 * n) STORED, changes int DEFAULT 0);
         CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.changes := old.changes + 1; RETURN new; END';
         CREATE TRIGGER noted BEFORE UPDATE ON doubled FOR EACH ROW WHEN (old.* IS DISTINCT FROM new.*) EXECUTE FUNCTION note();
         INSERT INTO doubled VALUES (1); UPDATE doubled SET n = 2; UPDATE doubled SET n = 2; SELECT doubled::text FROM doubled",
        "(2,4,1)",
    ),
    (
        "CREATE TABLE events (at int); CREATE INDEX recent ON events (at) USING HASH WITH (bucket_count = 4) WHERE at > 0;
         DO $$ DECLARE dumped text := pg_get_indexdef('recent'::regclass); BEGIN DROP INDEX recent; EXECUTE dumped; END $$;
         SELECT pg_get_indexdef('recent'::regclass, 0, true)",
        "CREATE INDEX recent ON events USING btree (at) USING HASH WITH (bucket_count = 4) WHERE at > 0",
    ),
    (
        "CREATE TABLE keyed (id int PRIMARY KEY USING HASH WITH (bucket_count = 4)); CREATE TABLE loaded (id int);
         DO $$ BEGIN EXECUTE format('ALTER TABLE loaded ADD PRIMARY KEY (id) WITH (%s)', reloptions[1])
             FROM pg_class WHERE relname = 'keyed_pkey'; END $$;
         SELECT pg_get_indexdef('loaded_pkey'::regclass, 0, true)",
        "CREATE UNIQUE INDEX loaded_pkey ON loaded USING btree (id) USING HASH WITH (bucket_count = 4)",
    ),
    (
        "CREATE UNLOGGED TABLE pg_temp.hinted (s text) WITH (fillfactor = 5, autovacuum_nonsense = 1, toast.fillfactor = 50);
         ALTER TABLE hinted SET (fillfactor = 20, fillfactor = 30, autovacuum_enabled = maybe), ALTER s SET STATISTICS -2;
         CREATE INDEX ON hinted (s public.text_pattern_ops) WITH (fastupdate = off); COMMIT;
         ANALYZE (VERBOSE maybe) hinted; EXPLAIN (WAL) SELECT; CREATE EXTENSION pg_trgm SCHEMA public SCHEMA public;
         SELECT string_agg(reloptions::text, '') FROM pg_class WHERE relname LIKE 'hinted%'",
        "{fillfactor=30}",
    ),
    (
        "CREATE TABLE spans (id int, length interval, shown text GENERATED ALWAYS AS (length::text) STORED);
         CREATE UNIQUE INDEX ON spans ((length::text), id); INSERT INTO spans VALUES (1, '1 day');
         SET IntervalStyle = iso_8601; INSERT INTO spans VALUES (1, '1 day'), (2, '1 day') ON CONFLICT ((length::text), id) DO NOTHING;
         SELECT string_agg(shown, ', ') FROM spans WHERE length::text = 'P1D'",
        "1 day, 1 day",
    ),
    ("RESET IntervalStyle; SELECT count(*)::text FROM spans WHERE length::text = '1 day'", "2"),
    (
        "CREATE TABLE jobs (id int PRIMARY KEY, taken bool); INSERT INTO jobs SELECT generate_series(1, 9), false;
         CREATE FUNCTION claim(int) RETURNS text LANGUAGE sql AS 'UPDATE jobs SET taken = true WHERE id = $1 RETURNING id::text';
         SELECT claim(id) FROM jobs WHERE NOT taken ORDER BY id LIMIT 1 FOR UPDATE",
        "1",
    ),
    ("SELECT claim(id) FROM jobs WHERE NOT taken ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED", "2"),
    ("SELECT id::text FROM jobs WHERE NOT taken AND claim(id) <> '' LIMIT 1 FOR UPDATE", "3"),
    ("DECLARE c CURSOR FOR SELECT claim(id) FROM jobs WHERE NOT taken ORDER BY id FOR UPDATE; FETCH c", "4"),
    (
        "DO 'DECLARE job text; BEGIN SELECT claim(id) INTO job FROM jobs WHERE NOT taken FOR UPDATE; END';
         SELECT count(*)::text FROM jobs WHERE taken",
        "5",
    ),
];

#[test]
fn released_programs_keep_working() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let session = &mut session(&nodes[0]).await;
        for (program, expected) in PROGRAMS {
            assert_eq!(run(session, program).await.expect(program), [[Datum::from(*expected)]], "{program}");
        }
    });
}

#[test]
fn a_temporary_table_has_history() {
    const CONTENTS: &str = "SELECT string_agg(s, '' ORDER BY id) FROM t";

    in_runtime(async {
        let nodes = two_nodes().await;
        let session = &mut session(&nodes[0]).await;
        run(session, "CREATE TEMP TABLE t (id int PRIMARY KEY, s text UNIQUE)").await.expect("created");

        let mut reads = Vec::new();
        for (write, expected) in [
            ("INSERT INTO t VALUES (1, 'a'), (2, 'b')", "ab"),
            ("UPDATE t SET s = 'c' WHERE id = 1", "cb"),
            ("DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (3, 'a')", "ca"),
        ] {
            // Advances the clock.
            for statement in ["SELECT pg_sleep(0.01)", write, "SELECT pg_sleep(0.01)"] {
                run(session, statement).await.expect(statement);
            }
            let now = run(session, "SELECT now()::text").await.expect("the time");
            reads.push((format!("{CONTENTS} AS OF SYSTEM TIME '{}'", now[0][0].as_str().expect("text")), expected));

            for (read, expected) in reads.iter().rev() {
                assert_eq!(run(session, read).await.expect(read), [[Datum::from(*expected)]]);
            }
        }
        assert_eq!(run(session, CONTENTS).await.expect(CONTENTS), [[Datum::from("ca")]]);

        run(session, "TRUNCATE t").await.expect("truncated");
        assert_eq!(run(session, &reads[0].0).await.expect_err("the rows are gone").code, "55000");
    });
}
