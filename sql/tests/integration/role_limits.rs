//! A role can neither raise its limits nor get around them, and what it takes leaves room for others.

use sql::types::Datum;
use sql::{Session, SessionParams, SqlNode, SqlSettings};

use crate::support::{self, in_runtime, run, session};

const ROLES: &str = "CREATE USER app CREATEROLE CREATEDB; CREATE USER other; CREATE ROLE team ROLE app;
    GRANT ALL ON SCHEMA public TO PUBLIC";

/// Runs a test with two nodes, a superuser's session, and one of `app` that is older than its limit.
fn with_limit(limit: &str, test: impl AsyncFnOnce(Vec<SqlNode>, Session, Session)) {
    in_runtime(async {
        let settings = SqlSettings { query_memory_bytes: 16 << 20, ..SqlSettings::default() };
        let nodes = support::nodes(2, 75, settings).await;
        let mut admin = session(&nodes[0]).await;
        passes(&mut admin, ROLES).await;

        let app = log_in(&nodes[0], "app").await;
        passes(&mut admin, &format!("ALTER ROLE app SET role_limit.{limit}")).await;
        test(nodes, admin, app).await;
    });
}

async fn log_in(node: &SqlNode, user: &str) -> Session {
    let params = SessionParams { user: user.into(), database: "postgres".into(), ..SessionParams::default() };
    node.open_session(params).await.expect(user)
}

async fn passes(session: &mut Session, sql: &str) {
    Box::pin(run(session, sql)).await.unwrap_or_else(|error| panic!("{sql:.200}: {error:?}"));
}

async fn fails(session: &mut Session, sql: &str, expected: &str) {
    let Err(error) = Box::pin(run(session, sql)).await else { panic!("{sql:.200} has succeeded") };
    let text = format!("{} {} {:?} {:?}", error.code, error.message, error.detail, error.hint);
    assert!(text.contains(expected), "{sql:.200}: {text}");
}

async fn assert_app(session: &mut Session, condition: &str) {
    let query = format!("SELECT {condition} FROM pg_role_limits WHERE rolname = 'app'");
    assert_eq!(run(session, &query).await.expect(condition), [[Datum::Bool(true)]], "{condition}");
}

#[test]
fn only_superusers_change_limits() {
    with_limit("weight = 7", async |_nodes, mut admin, mut app| {
        fails(&mut app, "SET role_limit.weight = 9", "42501").await;
        passes(&mut admin, "GRANT SET ON PARAMETER role_limit.weight TO app").await;
        fails(&mut app, "SET role_limit.weight = 9", "55P02").await;
        fails(
            &mut admin,
            "CREATE FUNCTION f() RETURNS int LANGUAGE sql SET role_limit.weight = 9 AS 'SELECT 1'",
            "55P02",
        )
        .await;
        passes(&mut app, "CREATE USER child").await;
        for sql in [
            "ALTER ROLE app SET role_limit.weight = 9",
            "ALTER ROLE app RESET role_limit.weight",
            "ALTER ROLE app RESET ALL",
            "ALTER ROLE app CONNECTION LIMIT 1000",
            "ALTER ROLE child RESET role_limit.shared_with",
            "ALTER ROLE team LOGIN",
        ] {
            fails(&mut app, sql, "42501").await;
        }

        admin.take_notices();
        for (setting, warnings) in
            [("app SET role_limit.wait", 1), ("ALL SET role_limits.weight", 1), ("app SET role_limit.weight", 0)]
        {
            passes(&mut admin, &format!("ALTER ROLE {setting} = 7")).await;
            assert_eq!(admin.take_notices().len(), warnings, "{setting}");
        }

        fails(&mut admin, "ALTER ROLE app RENAME TO free", "2BP01").await;
        fails(&mut admin, "ALTER ROLE other SET role_limit.shared_with = child", "22023").await;
        fails(&mut admin, "ALTER DATABASE postgres SET role_limit.weight = 9", "0A000").await;
        passes(&mut admin, "ALTER ROLE ALL SET role_limit.weight = 8; ALTER ROLE ALL SET role_limit.temp_files = 1")
            .await;
        assert_app(&mut app, "weight = 7 AND temp_files_limit = 1024 AND statement_time_limit_ms IS NULL").await;
    });
}

#[test]
fn idle_sessions_and_created_roles_count_together() {
    const KEEP: &str = "SET ROLE team; SELECT set_config('app.x', repeat('x', 700000), false) IS NULL";
    with_limit("memory = '1MB'", async |nodes, mut admin, mut app| {
        passes(&mut app, "CREATE USER child IN ROLE team").await;
        passes(&mut app, KEEP).await;
        assert_app(&mut admin, "memory_bytes > 600000").await;

        let mut child = log_in(&nodes[0], "child").await;
        fails(&mut child, KEEP, "role_limit.memory (1024 kB)").await;
        app.close().await;
        passes(&mut child, KEEP).await;
    });
}

#[test]
fn a_full_pool_leaves_a_reserve_for_each_other_role() {
    with_limit("memory = -1", async |nodes, admin, _app| {
        let mut holds = Vec::new();
        for _ in 0..10 {
            let hog = log_in(&nodes[0], "app").await;
            holds.extend(std::iter::from_fn(|| hog.memory().hold(64 << 10).ok()));
        }
        assert_eq!(nodes[0].held_bytes() >> 20, 15, "a role can use the whole pool");

        for session in [log_in(&nodes[0], "other").await, admin] {
            holds.push(session.memory().hold(4 << 20).expect("a quarter of the pool"));
            assert!(session.memory().hold(2 << 20).is_err());
        }
    });
}

#[test]
fn a_historical_comparison_names_the_limit() {
    const TABLE: &str = "CREATE TABLE t AS SELECT g AS k, repeat('x', 10000) AS v FROM generate_series(1, 200) g";
    with_limit("memory = '1MB'", async |_nodes, mut admin, mut app| {
        passes(&mut admin, TABLE).await;
        passes(&mut app, "SELECT set_config('app.before', clock_timestamp()::text, false)").await;
        passes(&mut admin, "INSERT INTO t VALUES (0, ''); GRANT SELECT ON t TO app").await;

        let read = "SELECT v FROM t AS OF SYSTEM TIME current_setting('app.before') LIMIT 1";
        fails(&mut app, read, "must fit in role_limit.memory").await;
    });
}

#[test]
fn temporary_files_are_limited() {
    const SORT: &str = "SELECT g FROM generate_series(1, 6000) g ORDER BY repeat('x', 4000) || g OFFSET 5999";
    with_limit("temp_files = '100kB'", async |_nodes, mut admin, mut app| {
        fails(&mut app, SORT, "role_limit.temp_files (100 kB)").await;
        assert_app(&mut admin, "temp_files_bytes = 0").await;
    });
}

#[test]
fn every_kind_of_definition_counts() {
    with_limit("definitions = '32kB'", async |_nodes, mut admin, mut app| {
        passes(&mut admin, "ALTER ROLE team SET role_limit.definitions = 0").await;
        passes(&mut app, "CREATE TABLE t (k int); CREATE ROLE child").await;
        let labels = Vec::from_iter((0..600).map(|number| format!("'{number:060}'"))).join(",");
        for sql in [
            "COMMENT ON TABLE t IS '…'",
            "COMMENT ON ROLE child IS '…'",
            "ALTER TABLE t ADD s text DEFAULT '…'",
            "CREATE VIEW v AS SELECT '…' AS s",
            "CREATE TEMP VIEW v AS SELECT '…' AS s",
            "CREATE FUNCTION f() RETURNS text LANGUAGE sql AS $$ SELECT '…' $$",
            "ALTER ROLE app SET app.x = '…'",
            "ALTER TABLE t OWNER TO team",
            "DO $$ BEGIN FOR i IN 1..20 LOOP EXECUTE 'CREATE SEQUENCE s' || i; END LOOP; END $$",
            format!("CREATE TYPE e AS ENUM ({labels})").as_str(),
        ] {
            fails(&mut app, &sql.replace('…', &"x".repeat(40_000)), "role_limit.definitions").await;
        }

        passes(&mut admin, "ALTER ROLE app SET role_limit.definitions = 0").await;
        passes(&mut app, "TRUNCATE t; DROP TABLE t; DROP ROLE child").await;
        assert_app(&mut app, "definitions_bytes = 2048").await;
    });
}

#[test]
fn definitions_of_other_sessions_count() {
    with_limit("definitions = '32kB'", async |nodes, _admin, mut app| {
        let create =
            |name: &str| format!("CREATE TABLE {name} (); COMMENT ON TABLE {name} IS '{}'", "x".repeat(16_000));
        let (mut near, mut far) = (log_in(&nodes[0], "app").await, log_in(&nodes[1], "app").await);
        passes(&mut near, &create("pg_temp.a")).await;
        fails(&mut app, &create("b"), "role_limit.definitions").await;
        passes(&mut near, "DROP TABLE a").await;

        passes(&mut app, &format!("BEGIN; {}", create("b"))).await;
        fails(&mut near, &create("c"), "role_limit.definitions").await;
        passes(&mut far, &create("d")).await;
        fails(&mut app, "COMMIT", "role_limit.definitions").await;
    });
}

#[test]
fn statement_time_has_no_way_out() {
    const SCHEMA: &str = "CREATE TABLE t (k int); GRANT ALL ON t TO app;
        CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET statement_timeout = 0
            AS 'BEGIN LOOP END LOOP; END';
        CREATE CONSTRAINT TRIGGER late AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION slow()";
    with_limit("statement_time = 100", async |_nodes, mut admin, mut app| {
        passes(&mut admin, SCHEMA).await;
        for sql in [
            "SET ROLE team; SET statement_timeout = '1h'; SELECT pg_sleep(600)",
            "DO $$ BEGIN LOOP BEGIN PERFORM pg_sleep(600); EXCEPTION WHEN query_canceled THEN NULL; END; END LOOP; END $$",
            "DO $$ BEGIN LOOP COMMIT; END LOOP; END $$",
            "INSERT INTO t VALUES (1)",
        ] {
            fails(&mut app, sql, "57014 canceling statement due to role_limit.statement_time").await;
        }
    });
}

#[test]
fn prepared_transactions_are_counted_in_the_cluster() {
    with_limit("prepared_transactions = 1", async |nodes, mut admin, mut app| {
        let mut far = log_in(&nodes[1], "app").await;
        passes(&mut app, "BEGIN; SET LOCAL ROLE team; PREPARE TRANSACTION 'a'").await;
        fails(&mut far, "BEGIN; PREPARE TRANSACTION 'b'", "role_limit.prepared_transactions (1)").await;
        passes(&mut admin, "ROLLBACK PREPARED 'a'").await;
        passes(&mut far, "BEGIN; PREPARE TRANSACTION 'b'").await;
    });
}

#[test]
fn old_versions_that_sessions_keep_are_limited() {
    in_runtime(async {
        // The default limit is then 256 KiB.
        let node =
            support::nodes(1, 75, SqlSettings { node_memory_bytes: 2 << 20, ..SqlSettings::default() }).await.remove(0);
        passes(&mut session(&node).await, ROLES).await;
        let mut app = log_in(&node, "app").await;
        let rewrite = |version: usize| format!("ALTER ROLE app SET app.x = '{version:050000}'");

        let mut readers = Vec::new();
        while run(&mut app, &rewrite(readers.len())).await.is_ok() {
            let mut reader = log_in(&node, "app").await;
            passes(&mut reader, "BEGIN; SELECT 1").await;
            readers.push(reader);
            assert!(readers.len() < 10, "old versions pile up");
        }
        fails(&mut app, &rewrite(0), "old versions").await;

        for reader in readers {
            reader.close().await;
        }
        passes(&mut app, &rewrite(0)).await;
    });
}

#[test]
fn open_changes_to_a_roles_own_defaults_hold_up_nobody() {
    const DEFAULTS: &str = "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO guest";
    const OWN: &str = "ALTER ROLE app SET work_mem = '5MB'; ALTER ROLE app PASSWORD 'new'; CREATE TEMP TABLE t ()";
    const REVOKES: &str = "REVOKE CREATE ON DATABASE postgres FROM guest; REVOKE team FROM app;
        ALTER ROLE app NOLOGIN; ALTER ROLE app SET role_limit.weight = 1";
    const MERGED: &str = "weight = 1 AND NOT pg_has_role('app', 'team', 'member')
        AND NOT has_database_privilege('guest', 'postgres', 'create')
        AND (SELECT count(*) = 2 FROM pg_default_acl)
        AND (SELECT 'work_mem=5MB' = ANY (rolconfig) FROM pg_roles WHERE rolname = 'app')
        AND (SELECT rolpassword IS NOT NULL AND NOT rolcanlogin FROM pg_authid WHERE rolname = 'app')";

    for is_admin_first in [true, false] {
        with_limit("weight = 7", async |nodes, mut admin, mut app| {
            passes(&mut admin, "CREATE ROLE guest; GRANT CREATE ON DATABASE postgres TO guest").await;
            passes(&mut app, &format!("BEGIN; {DEFAULTS}; {OWN}")).await;

            let mut far = session(&nodes[1]).await;
            passes(&mut far, "SET lock_timeout = '1s'").await;
            fails(&mut far, "ALTER ROLE app SET work_mem = '6MB'", "55P03").await;
            fails(&mut far, "REVOKE ALL ON DATABASE postgres FROM guest; DROP ROLE guest", "55P03").await;
            passes(&mut far, &format!("BEGIN; {DEFAULTS}; {REVOKES}")).await;

            for committer in if is_admin_first { [&mut far, &mut app] } else { [&mut app, &mut far] } {
                passes(committer, "COMMIT").await;
            }
            assert_app(&mut admin, MERGED).await;
        });
    }
}

#[test]
fn default_privileges_do_not_outlive_their_schema() {
    with_limit("weight = 7", async |_nodes, mut admin, mut app| {
        passes(&mut admin, "CREATE SCHEMA brief AUTHORIZATION app").await;
        passes(&mut admin, "SET lock_timeout = '200ms'").await;
        passes(&mut app, "BEGIN; ALTER DEFAULT PRIVILEGES IN SCHEMA brief GRANT SELECT ON TABLES TO PUBLIC").await;
        fails(&mut admin, "DROP SCHEMA brief", "55P03").await;

        passes(&mut app, "COMMIT").await;
        passes(&mut admin, "RESET lock_timeout; DROP SCHEMA brief").await;
        assert_app(&mut admin, "NOT EXISTS (SELECT FROM pg_default_acl)").await;

        // A role that cannot create objects in a schema does not lock it.
        passes(&mut admin, "CREATE SCHEMA other; SET lock_timeout = '10s'").await;
        passes(&mut app, "BEGIN; ALTER DEFAULT PRIVILEGES IN SCHEMA other GRANT SELECT ON TABLES TO PUBLIC").await;
        passes(&mut admin, "DROP SCHEMA other").await;
        passes(&mut app, "COMMIT").await;
        passes(&mut admin, "DROP OWNED BY app").await;
        assert_app(&mut admin, "NOT EXISTS (SELECT FROM pg_default_acl)").await;
    });
}
