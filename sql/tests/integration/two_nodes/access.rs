//! Access that is withdrawn on one node is gone on the other: in open transactions, in historical reads, and in keys.

use sql::{ExecuteOptions, Session, SqlNode};

use crate::support::{in_runtime, run, session, two_nodes};

const SCHEMA: &str = "CREATE TABLE docs (id int PRIMARY KEY, body text); INSERT INTO docs VALUES (1, 'hidden');
    CREATE TABLE members (name text); INSERT INTO members VALUES ('reader'); GRANT SELECT ON members TO reader;
    CREATE FUNCTION is_member() RETURNS bool LANGUAGE sql AS 'SELECT count(*) > 0 FROM members';
    CREATE SCHEMA vault";

/// The statements that give access, a FROM item that then shows a value, and the statements that withdraw the access.
type Withdrawal = (&'static str, &'static str, &'static str);

/// These do not wait for open transactions.
const OF_ROLES_AND_ROUTINES: &[Withdrawal] = &[
    ("ALTER ROLE reader SUPERUSER", "docs", "ALTER ROLE reader NOSUPERUSER"),
    ("GRANT pg_read_all_data TO reader", "docs", "REVOKE pg_read_all_data FROM reader"),
    (
        "ALTER ROLE reader BYPASSRLS;
         GRANT SELECT ON docs TO reader; ALTER TABLE docs ENABLE ROW LEVEL SECURITY;
         CREATE POLICY p ON docs USING (false)",
        "docs",
        "ALTER ROLE reader NOBYPASSRLS",
    ),
    ("GRANT SELECT ON docs TO reader", "public.docs", "REVOKE USAGE ON SCHEMA public FROM PUBLIC"),
    (
        "CREATE FUNCTION f() RETURNS text LANGUAGE sql SECURITY DEFINER
         AS 'SELECT body FROM docs WHERE is_member()'",
        "f()",
        "REVOKE EXECUTE ON FUNCTION f FROM PUBLIC",
    ),
    (
        "GRANT SELECT ON docs TO reader; ALTER TABLE docs ENABLE ROW LEVEL SECURITY;
         CREATE POLICY p ON docs USING (is_member())",
        "docs",
        "CREATE OR REPLACE FUNCTION is_member() RETURNS bool LANGUAGE sql AS 'SELECT false'",
    ),
];

const OF_RELATIONS: &[Withdrawal] = &[
    ("GRANT SELECT ON docs TO reader", "docs", "REVOKE SELECT ON docs FROM reader"),
    ("GRANT SELECT ON docs TO reader", "docs", "ALTER TABLE docs DROP body"),
    ("GRANT SELECT ON docs TO reader", "docs", "ALTER TABLE docs SET SCHEMA vault"),
    ("GRANT SELECT ON docs TO reader", "docs", "DROP TABLE docs"),
    ("GRANT SELECT ON docs TO reader", "docs", "ALTER TABLE docs ENABLE ROW LEVEL SECURITY"),
    (
        "ALTER TABLE docs OWNER TO reader",
        "docs",
        "ALTER TABLE docs OWNER TO postgres; COMMIT; SELECT pg_sleep(0.01); COMMIT; DROP TABLE docs",
    ),
    (
        "GRANT SELECT ON docs TO reader; ALTER TABLE docs ENABLE ROW LEVEL SECURITY;
         CREATE POLICY p ON docs USING (true)",
        "docs",
        "ALTER POLICY p ON docs USING (id = 2)",
    ),
    (
        "GRANT SELECT ON docs TO reader",
        "docs",
        "ALTER TABLE docs ADD shared bool, ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON docs USING (shared)",
    ),
    (
        "GRANT SELECT ON docs TO reader; ALTER TABLE docs ENABLE ROW LEVEL SECURITY;
         CREATE POLICY p ON docs USING (current_user IN (TABLE members))",
        "docs",
        "DELETE FROM members",
    ),
    (
        "GRANT SELECT ON docs TO reader; ALTER TABLE docs ENABLE ROW LEVEL SECURITY;
         CREATE POLICY p ON docs USING (current_user IN (TABLE members))",
        "docs",
        "TRUNCATE members",
    ),
    (
        "GRANT SELECT ON docs TO reader; ALTER TABLE docs ENABLE ROW LEVEL SECURITY;
         CREATE POLICY p ON docs USING (is_member())",
        "docs",
        "DELETE FROM members",
    ),
    (
        "GRANT SELECT ON docs TO reader; ALTER TABLE docs ENABLE ROW LEVEL SECURITY;
         CREATE POLICY p ON docs USING (is_member())",
        "docs",
        "CREATE OR REPLACE FUNCTION is_member() RETURNS bool LANGUAGE sql AS 'SELECT false'",
    ),
    (
        "CREATE VIEW v AS TABLE docs;
         GRANT SELECT ON v TO reader",
        "v",
        "ALTER VIEW v SET (security_invoker = true)",
    ),
    (
        "CREATE VIEW below AS SELECT body FROM docs; CREATE VIEW v AS TABLE below;
         GRANT SELECT ON v TO reader",
        "v",
        "CREATE OR REPLACE VIEW below AS SELECT '***' AS body",
    ),
    (
        "CREATE VIEW v AS SELECT body FROM docs JOIN members ON name = current_user;
         GRANT SELECT ON v TO reader",
        "v",
        "DELETE FROM members",
    ),
    (
        "CREATE FUNCTION f() RETURNS text LANGUAGE sql SECURITY DEFINER
         AS 'SELECT body FROM docs WHERE is_member()'",
        "f()",
        "DELETE FROM members",
    ),
    (
        "CREATE FUNCTION f() RETURNS text LANGUAGE sql SECURITY DEFINER
         AS 'SELECT body FROM docs WHERE is_member()'",
        "f()",
        "CREATE OR REPLACE FUNCTION is_member() RETURNS bool LANGUAGE sql AS 'SELECT false'",
    ),
    (
        "CREATE FUNCTION f() RETURNS text LANGUAGE sql SECURITY DEFINER
         AS 'SELECT body FROM docs WHERE is_member()'",
        "f()",
        "DROP FUNCTION f",
    ),
    (
        "CREATE FUNCTION f() RETURNS text LANGUAGE sql SECURITY DEFINER
         AS 'SELECT body FROM docs WHERE is_member()'",
        "f()",
        "ALTER FUNCTION f SECURITY INVOKER",
    ),
];

/// A superuser's session on the first node, and a reader's on the second.
async fn admin_and_reader([one, two]: &[SqlNode; 2], grant: &str) -> (Session, Session) {
    let (mut admin, mut reader) = (session(one).await, session(two).await);
    // A change of roles returns only when both nodes have the whole catalog.
    for statements in ["CREATE ROLE reader", SCHEMA, grant, "ALTER ROLE reader LOGIN"] {
        run(&mut admin, statements).await.expect(statements);
    }
    run(&mut reader, "SET ROLE reader").await.expect("the role is known");
    // Advances the clock, so that a read of the recent past finds the tables.
    run(&mut admin, "SELECT pg_sleep(0.01)").await.expect("slept");
    (admin, reader)
}

/// Whether a query shows the protected value. It may fail only by being refused.
async fn shows_value(session: &mut Session, query: &str) -> bool {
    match run(session, query).await {
        Ok(rows) => rows.iter().flatten().any(|value| value.as_str().is_some_and(|text| text.contains("hidden"))),
        Err(error) => {
            assert!(matches!(error.code, "42501" | "42883"), "{query}: {error:?}");
            false
        }
    }
}

/// A query of a FROM item as it is at this moment.
async fn as_of_now(admin: &mut Session, source: &str) -> String {
    let now = run(admin, "SELECT now()::text, pg_sleep(0.01)").await.expect("the time");
    format!("SELECT * FROM {source} AS OF SYSTEM TIME '{}'", now[0][0].as_str().expect("text"))
}

#[test]
fn a_historical_read_does_not_undo_a_withdrawal() {
    for (grant, source, withdrawal) in OF_RELATIONS.iter().chain(OF_ROLES_AND_ROUTINES) {
        in_runtime(async {
            let nodes = two_nodes().await;
            let (mut admin, mut reader) = admin_and_reader(&nodes, grant).await;
            let query = as_of_now(&mut admin, source).await;
            run(&mut admin, "CREATE ROLE unrelated").await.expect("created");
            assert!(shows_value(&mut reader, &query).await, "after {grant}");

            run(&mut admin, withdrawal).await.expect(withdrawal);
            match run(&mut reader, &query).await {
                Ok(rows) => assert!(rows.iter().flatten().all(|value| value.is_null()), "{withdrawal}: {rows:?}"),
                // These nodes clear dropped and truncated tables at once, which gives 55000.
                Err(error) => assert!(matches!(error.code, "42501" | "42883" | "55000"), "{withdrawal}: {error:?}"),
            }
        });
    }
}

const TEAMS: &str = "CREATE TABLE teams (name text, team int); INSERT INTO teams VALUES ('reader', 1), ('reader', 2), ('bob', 3);
    CREATE TABLE notes (team int); INSERT INTO notes VALUES (1), (2), (3), (4); ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
    CREATE FUNCTION is_in(text, int) RETURNS bool STABLE SECURITY DEFINER LANGUAGE plpgsql
    AS 'BEGIN RETURN ($1, $2) IN (TABLE teams); END';
    CREATE FUNCTION own_teams() RETURNS SETOF int LANGUAGE sql AS 'SELECT team FROM teams WHERE name = current_user';
    CREATE FUNCTION all_notes() RETURNS SETOF int LANGUAGE plpgsql AS 'BEGIN RETURN QUERY TABLE notes; END';
    CREATE VIEW own_notes AS SELECT team FROM notes JOIN teams USING (team) WHERE name = current_user;
    CREATE VIEW tested_notes AS SELECT team FROM notes WHERE is_in(current_user::text, team);
    GRANT SELECT ON teams, notes, own_notes, tested_notes TO reader";

async fn numbers(session: &mut Session, query: &str) -> Result<Vec<i64>, &'static str> {
    let rows = run(session, query).await.map_err(|error| error.code)?;
    let mut numbers = Vec::from_iter(rows.iter().filter_map(|row| row[0].as_i64()));
    numbers.sort_unstable();
    Ok(numbers)
}

#[test]
fn a_historical_read_shows_the_rows_that_a_policy_allows_both_then_and_now() {
    for condition in [
        "team IN (SELECT team FROM teams WHERE name = current_user)",
        "EXISTS (SELECT FROM teams JOIN members USING (name) WHERE team = notes.team AND name = current_user)",
        "team < 3 AND team NOT IN (SELECT team FROM teams WHERE name = 'eve')",
        "is_in(current_user::text, team)",
        "team IN (SELECT own_teams())",
    ] {
        in_runtime(async {
            let nodes = two_nodes().await;
            let grant = format!("{TEAMS}; CREATE POLICY p ON notes USING ({condition})");
            let (mut admin, mut reader) = admin_and_reader(&nodes, &grant).await;
            let queries = [as_of_now(&mut admin, "notes").await, as_of_now(&mut admin, "all_notes()").await];

            for (change, expected) in [
                ("UPDATE teams SET team = 4 WHERE name = 'bob'", vec![1, 2]),
                ("DELETE FROM notes; INSERT INTO teams VALUES ('reader', 3)", vec![1, 2]),
                ("UPDATE teams SET name = 'eve' WHERE team = 1", vec![2]),
            ] {
                run(&mut admin, change).await.expect(change);
                for query in &queries {
                    assert_eq!(
                        numbers(&mut reader, query).await.as_ref(),
                        Ok(&expected),
                        "{condition}: {change}: {query}"
                    );
                }
            }
        });
    }
}

#[test]
fn a_historical_read_of_a_view_or_a_routine_ends_with_the_membership() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let grant = format!("{TEAMS}; CREATE POLICY p ON notes USING (is_in(current_user::text, team))");
        let (mut admin, mut reader) = admin_and_reader(&nodes, &grant).await;
        let of_view = as_of_now(&mut admin, "own_notes").await;
        let of_function = as_of_now(&mut admin, "tested_notes").await;
        let beside_policy = as_of_now(&mut admin, "notes, is_in('bob', team + 1)").await;

        run(&mut admin, "UPDATE teams SET name = 'reader'").await.expect("joined");
        assert_eq!(numbers(&mut reader, &of_view).await, Ok(vec![1, 2]));
        assert_eq!(numbers(&mut reader, &of_function).await, Ok(vec![1, 2]));
        assert_eq!(numbers(&mut reader, &beside_policy).await, Err("42501"));

        run(&mut admin, "DELETE FROM teams WHERE team = 1").await.expect("left");
        assert_eq!(numbers(&mut reader, &of_view).await, Err("42501"));
        assert_eq!(numbers(&mut reader, &of_function).await, Err("42501"));
    });
}

#[test]
fn a_historical_call_is_served_while_it_returns_its_old_values() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let grant = format!(
            "{TEAMS}; ALTER FUNCTION all_notes SECURITY DEFINER;
             CREATE FUNCTION enter() RETURNS text SECURITY DEFINER LANGUAGE sql
             AS $$ SELECT set_config('app.team', min(team)::text, true) FROM teams $$"
        );
        let (mut admin, mut reader) = admin_and_reader(&nodes, &grant).await;
        let query = as_of_now(&mut admin, "(SELECT n FROM all_notes() n WHERE is_in('reader', n)) s").await;
        let with_setting = as_of_now(&mut admin, "enter()").await;

        run(&mut admin, "INSERT INTO notes VALUES (1); DELETE FROM teams WHERE team = 3").await.expect("changed");
        assert_eq!(numbers(&mut reader, &with_setting).await, Err("42501"));
        assert_eq!(numbers(&mut reader, &query).await, Ok(vec![1, 2]));

        run(&mut admin, "DELETE FROM notes WHERE team = 2").await.expect("deleted");
        assert_eq!(numbers(&mut reader, &query).await, Err("42501"));
    });
}

#[test]
fn a_historical_view_is_verified_under_the_settings_that_it_is_read_with() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let grant = format!(
            "{TEAMS}; CREATE VIEW v AS SELECT team FROM notes JOIN teams USING (team) WHERE name = current_setting('app.name', true);
             GRANT SELECT ON v TO reader"
        );
        let (mut admin, mut reader) = admin_and_reader(&nodes, &grant).await;
        let query =
            as_of_now(&mut admin, "(SELECT (SELECT max(team) FROM v) FROM set_config('app.name', 'bob', true)) s")
                .await;

        run(&mut admin, "DELETE FROM teams WHERE team = 1").await.expect("another has left");
        assert_eq!(numbers(&mut reader, &query).await, Ok(vec![3]));

        run(&mut admin, "DELETE FROM teams WHERE name = 'bob'").await.expect("left");
        assert_eq!(numbers(&mut reader, &query).await, Err("42501"));
    });
}

#[test]
fn a_withdrawal_applies_to_the_next_statement_of_an_open_block() {
    for (grant, source, withdrawal) in OF_ROLES_AND_ROUTINES {
        for begin in ["BEGIN ISOLATION LEVEL READ COMMITTED", "BEGIN", "BEGIN AS OF SYSTEM TIME '-1us'"] {
            in_runtime(async {
                let nodes = two_nodes().await;
                let (mut admin, mut reader) = admin_and_reader(&nodes, grant).await;
                let query = format!("SELECT * FROM {source}");
                run(&mut reader, begin).await.expect(begin);
                assert!(shows_value(&mut reader, &query).await, "{begin} after {grant}");

                run(&mut admin, withdrawal).await.expect(withdrawal);
                assert!(!shows_value(&mut reader, &query).await, "{begin}, then {withdrawal}");
            });
        }
    }
}

#[test]
fn a_demoted_superuser_regains_nothing_by_a_cached_plan_or_a_savepoint() {
    for begin in ["BEGIN; SAVEPOINT s", "BEGIN; CREATE TABLE own (); SAVEPOINT s"] {
        in_runtime(async {
            let nodes = two_nodes().await;
            let (mut admin, mut reader) = admin_and_reader(&nodes, "ALTER ROLE reader SUPERUSER").await;
            let options = ExecuteOptions::default();
            let statements = reader.parse("UPDATE docs SET body = ''").expect("parsed");
            let update = reader.prepare(&statements[0], &[], &options).await.expect("prepared");
            run(&mut reader, begin).await.expect(begin);

            run(&mut admin, "ALTER ROLE reader NOSUPERUSER").await.expect("demoted");
            let result = reader.execute(&update, Vec::new(), options).await;
            assert_eq!(result.err().map(|error| error.code), Some("42501"));

            for statement in ["CREATE ROLE extra SUPERUSER", "SET session_replication_role = replica", "SHOW LOCKS"] {
                run(&mut reader, "ROLLBACK TO s").await.expect("rolled back");
                assert_eq!(run(&mut reader, statement).await.expect_err(statement).code, "42501");
            }
        });
    }
}

#[test]
fn a_lock_conflict_shows_the_key_only_to_those_who_may_read_it() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let grant = "CREATE TABLE logins (token text PRIMARY KEY, uses int); INSERT INTO logins VALUES ('hidden', 0);
            GRANT SELECT (uses), UPDATE ON logins TO reader";
        let (mut admin, mut reader) = admin_and_reader(&nodes, grant).await;
        run(&mut admin, "BEGIN; SELECT FROM logins FOR UPDATE").await.expect("locked");
        run(&mut reader, "SET lock_timeout = '50ms'").await.expect("set");

        for (role, is_shown) in [("reader", false), ("NONE", true)] {
            run(&mut reader, &format!("SET ROLE {role}")).await.expect("set");
            let error = run(&mut reader, "SELECT uses FROM logins FOR UPDATE").await.expect_err("it is locked");
            assert_eq!(error.detail.as_deref().expect("a detail").contains("hidden"), is_shown, "{error:?}");
        }
    });
}

#[test]
fn a_range_bound_shows_values_only_to_those_who_may_read_every_row() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let (_, mut reader) = admin_and_reader(&nodes, "ALTER TABLE docs OWNER TO reader").await;

        for (change, shown) in [("ENABLE", "7"), ("FORCE", "<redacted>")] {
            run(&mut reader, &format!("ALTER TABLE docs {change} ROW LEVEL SECURITY")).await.expect("altered");
            let bounds = run(&mut reader, "ALTER TABLE docs SPLIT AT VALUES (7)").await.expect("split");
            assert_eq!(bounds[0][0].as_str(), Some(&*format!("/Table/docs/docs_pkey/{shown}")));
        }
    });
}
