//! Privileges on built-in objects across nodes, databases and copies, and ALTER ROLE ALL.

use sql::types::Datum;
use sql::{Session, SessionParams, SqlNode};

use crate::support::{in_runtime, run, session, two_nodes};

const HASH: &str = "SELECT md5('a')";
const VERIFIERS: &str = "SELECT rolpassword FROM pg_authid";

async fn connect(node: &SqlNode, user: &str, database: &str) -> Session {
    let params = SessionParams { user: user.into(), database: database.into(), ..SessionParams::default() };
    node.open_session(params).await.expect("connected")
}

async fn run_all(session: &mut Session, statements: &[&str]) {
    for statement in statements {
        run(session, statement).await.expect(statement);
    }
}

async fn is_allowed(session: &mut Session, statement: &str) -> bool {
    run(session, statement).await.map_err(|error| assert_eq!(error.code, "42501", "{statement}")).is_ok()
}

#[test]
fn privileges_belong_to_a_database_and_its_copies() {
    in_runtime(async {
        let [first, second] = two_nodes().await;
        let mut admin = session(&first).await;
        run_all(
            &mut admin,
            &["CREATE USER ann CREATEDB IN ROLE pg_read_server_files", "CREATE DATABASE shop OWNER ann"],
        )
        .await;

        let mut ann = connect(&second, "ann", "shop").await;
        run_all(&mut ann, &["PREPARE hash AS SELECT md5('a')", "BEGIN", "EXECUTE hash"]).await;
        let mut in_shop = connect(&first, "root", "shop").await;
        run_all(&mut in_shop, &["REVOKE ALL ON FUNCTION md5(text) FROM PUBLIC", "GRANT SELECT ON pg_authid TO ann"])
            .await;
        assert!(!is_allowed(&mut ann, "EXECUTE hash").await);
        drop((ann, in_shop));

        let restore = |name: &str| {
            format!("RESTORE DATABASE shop FROM LATEST IN 'nodelocal://1/acls' WITH new_db_name = '{name}'")
        };
        run_all(
            &mut admin,
            &["CREATE DATABASE copied TEMPLATE shop", "BACKUP DATABASE shop INTO 'nodelocal://1/acls'"],
        )
        .await;
        run_all(&mut admin, &[&restore("restored"), "SET ROLE ann", &restore("by_owner")]).await;

        for (database, expected) in [
            ("postgres", [true, false]),
            ("copied", [false, true]),
            ("restored", [false, true]),
            ("by_owner", [false, false]),
        ] {
            let mut ann = connect(&second, "ann", database).await;
            assert_eq!(
                [is_allowed(&mut ann, HASH).await, is_allowed(&mut ann, VERIFIERS).await],
                expected,
                "{database}"
            );
        }
    });
}

#[test]
fn settings_of_all_roles_yield_to_more_specific_ones() {
    in_runtime(async {
        let [first, second] = two_nodes().await;
        let mut admin = session(&first).await;

        for (statement, expected) in [
            ("ALTER ROLE ALL SET lock_timeout = 61000", "61000 global"),
            ("ALTER ROLE ALL IN DATABASE postgres SET lock_timeout = 62000", "62000 database"),
            ("ALTER ROLE root SET lock_timeout = 63000", "63000 user"),
            ("ALTER ROLE root RESET ALL", "62000 database"),
            ("ALTER DATABASE postgres RESET ALL", "61000 global"),
            ("ALTER ROLE postgres RESET ALL", "61000 global"),
            ("ALTER ROLE ALL RESET lock_timeout", "0 default"),
        ] {
            run_all(&mut admin, &[statement]).await;
            let mut fresh = connect(&second, "root", "postgres").await;
            let rows =
                run(&mut fresh, "SELECT setting || ' ' || source FROM pg_settings WHERE name = 'lock_timeout'").await;
            assert_eq!(rows.expect("read"), [[Datum::Text(expected.to_owned())]], "{statement}");
        }
    });
}
