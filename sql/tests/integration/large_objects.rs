//! Large objects on two nodes: concurrent transactions and templates.

use sql::types::Datum;
use sql::{Session, SessionParams, SqlNode};

use crate::support::{in_runtime, run, session, two_nodes};

async fn run_all(session: &mut Session, statements: &[&str]) {
    for statement in statements {
        run(session, statement).await.expect(statement);
    }
}

async fn assert_holds(session: &mut Session, query: &str) {
    assert_eq!(run(session, query).await.expect(query), [[Datum::Bool(true)]], "{query}");
}

async fn connect(node: &SqlNode, database: &str) -> Session {
    let params = SessionParams { user: "root".into(), database: database.into(), ..SessionParams::default() };
    node.open_session(params).await.expect("connected")
}

#[test]
fn the_first_objects_of_a_database_do_not_wait_for_each_other() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run_all(&mut a, &["BEGIN", "SELECT lo_from_bytea(0, 'undone')"]).await;
        run_all(&mut b, &["SELECT lo_from_bytea(0, 'kept')"]).await;
        run_all(&mut a, &["ROLLBACK"]).await;
        assert_holds(&mut a, "SELECT lo_get(oid) = 'kept' FROM pg_largeobject_metadata").await;
    });
}

#[test]
fn a_descriptor_for_reading_keeps_its_snapshot_at_read_committed() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run_all(&mut a, &["SELECT lo_from_bytea(7, 'old text')", "BEGIN ISOLATION LEVEL READ COMMITTED"]).await;
        assert_holds(&mut a, "SELECT loread(lo_open(7, 262144), 2) = 'ol'").await;

        run_all(&mut b, &["SELECT lo_put(7, 0, 'NEW TEXT')"]).await;
        assert_holds(&mut a, "SELECT loread(0, 99) = 'd text' AND lo_get(7) = 'NEW TEXT'").await;
    });
}

#[test]
fn a_writer_that_has_waited_keeps_the_other_write_and_its_own_offset() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run_all(&mut a, &["SELECT lo_from_bytea(7, '....')", "BEGIN", "SELECT lo_put(7, 0, 'a')"]).await;
        run_all(&mut b, &["BEGIN ISOLATION LEVEL READ COMMITTED", "SELECT lo_open(7, 131072)"]).await;

        let commit = async {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            run_all(&mut a, &["COMMIT"]).await;
        };
        tokio::join!(commit, run_all(&mut b, &["SELECT lo_lseek(0, 1, 1), lowrite(0, 'b')", "COMMIT"]));
        assert_holds(&mut a, "SELECT lo_get(7) = 'ab..'").await;
    });
}

#[test]
fn a_template_copy_has_objects_of_its_own() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let mut admin = session(&two).await;
        run_all(&mut admin, &["CREATE DATABASE original", "CREATE ROLE keeper"]).await;
        let contents = ["SELECT lo_from_bytea(7, 'seven')", "ALTER LARGE OBJECT 7 OWNER TO keeper"];
        run_all(&mut connect(&one, "original").await, &contents).await;

        run_all(&mut admin, &["CREATE DATABASE copy TEMPLATE original", "DROP DATABASE original"]).await;
        assert_holds(&mut connect(&one, "copy").await, "SELECT lo_get(7) = 'seven'").await;
        assert_eq!(run(&mut admin, "DROP ROLE keeper").await.expect_err("it owns an object").code, "2BP01");
    });
}

#[test]
fn a_dropped_role_cannot_create_an_object() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&one).await);
        run_all(&mut a, &["CREATE ROLE leaver", "SET ROLE leaver"]).await;
        run_all(&mut b, &["DROP ROLE leaver"]).await;
        assert_eq!(run(&mut a, "SELECT lo_create(7)").await.expect_err("it would have no owner").code, "42704");
    });
}

#[test]
fn drop_role_waits_for_uncommitted_objects_that_name_the_role() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        let cases: [(&str, &[&str]); 3] = [
            ("creator", &["SET LOCAL ROLE creator", "SELECT lo_create(7)"]),
            ("reader", &["GRANT SELECT ON LARGE OBJECT 7 TO reader"]),
            ("heir", &["ALTER LARGE OBJECT 7 OWNER TO heir"]),
        ];
        for (role, statements) in cases {
            run_all(&mut a, &[format!("CREATE ROLE {role}").as_str(), "BEGIN ISOLATION LEVEL READ COMMITTED"]).await;
            run_all(&mut a, statements).await;

            let commit = async {
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
                run_all(&mut a, &["COMMIT"]).await;
            };
            let statement = format!("DROP ROLE {role}");
            let ((), dropped) = tokio::join!(commit, run(&mut b, &statement));
            assert_eq!(dropped.expect_err("an object names it").code, "2BP01", "{role}");
        }
    });
}
