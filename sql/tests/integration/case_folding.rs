//! citext, ltree and trigrams follow the database's locale. The expected values are those of PostgreSQL 15.

use sql::SessionParams;
use sql_types::Datum;

use crate::support::{in_runtime, run, session, two_nodes};

const LOCALES: [&str; 4] = [
    "LOCALE 'C.UTF-8'",
    "LOCALE 'C'",
    "LOCALE 'C.UTF-8' LOCALE_PROVIDER icu ICU_LOCALE 'tr'",
    "LOCALE 'C' LOCALE_PROVIDER icu ICU_LOCALE 'el'",
];

const SCHEMA: &str = "CREATE EXTENSION citext; CREATE EXTENSION ltree; CREATE EXTENSION pg_trgm;
    CREATE TABLE words (word citext); CREATE INDEX ON words (word);
    INSERT INTO words SELECT unnest('{É,é,I,i,ı,ΑΣ,ας}'::text[]);
    ALTER TABLE words ADD added citext DEFAULT 'ÉI';
    CREATE VIEW capitals AS SELECT * FROM words WHERE word IN ('É', 'I');
    CREATE TABLE keys (word citext PRIMARY KEY); INSERT INTO keys SELECT word FROM words ON CONFLICT DO NOTHING;
    ALTER TABLE words ADD FOREIGN KEY (word) REFERENCES keys;
    CREATE TABLE parts (word citext) PARTITION BY LIST (word);
    CREATE TABLE listed PARTITION OF parts FOR VALUES IN ('É', 'ΑΣ'); CREATE TABLE rest PARTITION OF parts DEFAULT;
    INSERT INTO parts SELECT word FROM words;
    CREATE TABLE notes (note text); CREATE INDEX ON notes USING gin (note gin_trgm_ops);
    INSERT INTO notes VALUES ('ÉaÉbÉ'); SET enable_seqscan = off";

/// A query, and its value under each locale.
const QUERIES: &[(&str, [&str; 4])] = &[
    ("count(DISTINCT word) FROM words", ["5", "6", "4", "4"]),
    ("count(*) FROM keys", ["5", "6", "4", "4"]),
    ("count(*) FROM words JOIN keys USING (word)", ["7", "7", "7", "7"]),
    ("count(*) FROM words WHERE word = 'ı'", ["1", "1", "2", "1"]),
    ("count(*) FROM words WHERE added = 'éi'", ["7", "0", "0", "7"]),
    ("count(*) FROM words WHERE added = 'ÉI'", ["7", "7", "7", "7"]),
    ("count(*) FROM capitals", ["4", "3", "4", "4"]),
    ("count(*) FROM listed", ["3", "2", "4", "4"]),
    ("count(*) FROM parts WHERE word = 'É'", ["2", "1", "2", "2"]),
    ("count(*) FROM words WHERE word LIKE 'é' OR word LIKE 'ı'", ["3", "2", "4", "3"]),
    ("'É'::citext ~ 'é'", ["true", "false", "true", "true"]),
    ("array_remove('{É,I}'::citext[], 'i')", ["{É}", "{É}", "{É,I}", "{É}"]),
    ("strpos('aÉ'::citext, 'é'::citext)", ["2", "0", "2", "2"]),
    ("split_part('aÉbéc'::citext, 'é'::citext, 2)", ["b", "c", "b", "b"]),
    ("translate('ÉéIi'::citext, 'éi'::citext, 'xy')", ["xxyy", "Éxyy", "xxIy", "xxyy"]),
    ("'I'::ltree ~ 'i@'", ["true", "true", "false", "true"]),
    ("'I'::ltree @ 'i@'", ["true", "true", "false", "true"]),
    ("similarity('É', 'é')", ["1", "0", "1", "0"]),
    ("count(*) FROM notes WHERE note % 'a b'", ["0", "1", "0", "1"]),
    ("count(*) FROM notes WHERE note LIKE '%aÉb%'", ["1", "1", "1", "1"]),
];

#[test]
fn extensions_fold_case_by_the_locale_of_their_database() {
    for (place, locale) in LOCALES.into_iter().enumerate() {
        in_runtime(async {
            let nodes = two_nodes().await;
            run(&mut session(&nodes[0]).await, &format!("CREATE DATABASE shop {locale}")).await.unwrap();
            let params = SessionParams { user: "postgres".into(), database: "shop".into(), ..SessionParams::default() };
            let session = &mut nodes[0].open_session(params).await.unwrap();
            run(session, SCHEMA).await.unwrap();

            for (query, expected) in QUERIES {
                let rows = run(session, &format!("SELECT (SELECT {query})::text")).await.expect(query);
                assert_eq!(rows, [[Datum::from(expected[place])]], "{locale}: {query}");
            }
            for table in ["words", "keys", "notes"] {
                assert!(run(session, &format!("CHECK TABLE {table}")).await.unwrap().is_empty(), "{locale}: {table}");
            }
        });
    }
}
