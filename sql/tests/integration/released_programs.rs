//! Statements that release 0.2 ran correctly, and that PostgreSQL refuses or lacks.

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
