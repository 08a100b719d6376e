//! Statements that an earlier release ran correctly, and that PostgreSQL refuses or lacks.

use sql_types::Datum;

use crate::support::{CLOSED_GATE, in_runtime, run, session, two_nodes};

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
    (
        "CREATE TYPE state AS ENUM ('active', 'closed'); CREATE TABLE accounts (id int, s varchar(10));
         CREATE UNIQUE INDEX ON accounts (id) WHERE s = 'active'; ALTER TABLE accounts ALTER s TYPE state USING s::state;
         INSERT INTO accounts VALUES (1, 'active'), (1, 'active') ON CONFLICT (id) WHERE s = 'active' DO NOTHING;
         SELECT count(*)::text FROM accounts",
        "1",
    ),
    (
        "CREATE TABLE flags (s varchar(1) CHECK (s IN ('Y', 'N')), n smallint CHECK (n % 2 = 0)); INSERT INTO flags VALUES ('Y', 0);
         ALTER TABLE flags ALTER s TYPE boolean USING s::boolean, ALTER n TYPE bigint;
         INSERT INTO flags VALUES (false, 4000000000) RETURNING n::text",
        "4000000000",
    ),
    (
        "CREATE FUNCTION state_of(bigint) RETURNS state IMMUTABLE LANGUAGE sql RETURN 'active'::state;
         CREATE CAST (bigint AS state) WITH FUNCTION state_of; CREATE TABLE coded (n bigint CHECK (n::state = 'active'));
         ALTER TABLE coded ALTER n TYPE int; SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = 'coded_n_check'",
        "CHECK ((state_of((n)::bigint) = 'active'::state))",
    ),
    (
        "CREATE FUNCTION state_of(text) RETURNS state IMMUTABLE LANGUAGE sql RETURN 'active'::state;
         CREATE CAST (text AS state) WITH FUNCTION state_of(text); CREATE TABLE worded (s text CHECK (s::state = 'active'));
         ALTER TABLE worded ALTER s TYPE varchar(9); INSERT INTO worded VALUES ('any') RETURNING s",
        "any",
    ),
    (
        "CREATE TABLE owners (id int PRIMARY KEY); CREATE TABLE pets (owner int) PARTITION BY LIST (owner);
         CREATE TABLE cats PARTITION OF pets (FOREIGN KEY (owner) REFERENCES owners ON DELETE RESTRICT) DEFAULT;
         ALTER TABLE pets ADD FOREIGN KEY (owner) REFERENCES owners ON DELETE CASCADE;
         INSERT INTO owners VALUES (1); INSERT INTO pets VALUES (1); DELETE FROM owners; SELECT count(*)::text FROM pets",
        "0",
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

#[test]
fn a_cast_from_before_finalization_stays_a_call() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let session = &mut session(&nodes[0]).await;

        CLOSED_GATE.set(Some((1, "telling a user-defined cast from a call of its function")));
        let before = "CREATE TYPE size AS ENUM ('big', 'small');
            CREATE FUNCTION big(bigint) RETURNS size IMMUTABLE LANGUAGE sql RETURN 'big'::size;
            CREATE FUNCTION small(int) RETURNS size IMMUTABLE LANGUAGE sql RETURN 'small'::size;
            CREATE CAST (bigint AS size) WITH FUNCTION big; CREATE CAST (int AS size) WITH FUNCTION small;
            CREATE TABLE earlier (k int, n bigint CONSTRAINT is_big CHECK (n::size = 'big')) PARTITION BY LIST (k);
            CREATE INDEX ON earlier ((n::size)); CREATE TABLE earlier_part (LIKE earlier INCLUDING ALL)";
        run(session, before).await.expect(before);

        CLOSED_GATE.set(None);
        let after = "CREATE TABLE later (k int, n bigint CONSTRAINT is_big CHECK (n::size = 'big')) PARTITION BY LIST (k);
            CREATE TABLE later_part (LIKE later INCLUDING ALL); CREATE INDEX ON later_part ((n::size));
            CREATE INDEX ON later ((n::size));
            ALTER TABLE earlier ATTACH PARTITION later_part DEFAULT; ALTER TABLE later ATTACH PARTITION earlier_part DEFAULT;
            ALTER TABLE earlier ALTER n TYPE int; ALTER TABLE later ALTER n TYPE int; INSERT INTO earlier VALUES (1, 1)";
        run(session, after).await.expect(after);

        // A partition follows its parent.
        assert_eq!(run(session, "INSERT INTO later VALUES (1, 1)").await.expect_err("it is small").code, "23514");
        let keys = "SELECT string_agg(pg_get_indexdef(indexrelid, 1, true), ' ' ORDER BY indrelid) FROM pg_index
            WHERE indexprs IS NOT NULL";
        let expected = "big(n::bigint) small(n) small(n) big(n::bigint)";
        assert_eq!(run(session, keys).await.expect(keys), [[Datum::from(expected)]]);
    });
}
