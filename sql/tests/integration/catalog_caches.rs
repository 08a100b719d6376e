//! Sessions share the rows and plans of catalog queries only where they would compute the same.

use sql::types::Datum;
use sql::{Session, SqlSettings};

use crate::support::{self, in_runtime, run, session};

async fn value(session: &mut Session, query: &str) -> Datum {
    run(session, query).await.expect(query).remove(0).remove(0)
}

#[test]
fn cached_rows_follow_ddl_statistics_and_temporary_tables() {
    const COLUMNS: &str = "SELECT count(*) FROM pg_attribute WHERE attname LIKE 'mine%'";
    const ROWS: &str = "SELECT max(reltuples)::bigint FROM pg_class";
    in_runtime(async {
        let node = support::nodes(1, 23, SqlSettings::default()).await.remove(0);
        let (mut a, mut b) = (session(&node).await, session(&node).await);
        for (change, own, other) in [
            ("CREATE TABLE t (mine int)", 1, 1),
            ("BEGIN; CREATE TABLE u (mine int)", 2, 1),
            ("SAVEPOINT s; ALTER TABLE u ADD mine2 int", 3, 1),
            ("ROLLBACK TO s", 2, 1),
            ("COMMIT", 2, 2),
            ("CREATE TEMP TABLE v (mine int)", 3, 2),
        ] {
            run(&mut a, change).await.expect(change);
            assert_eq!(value(&mut a, COLUMNS).await, Datum::Int8(own), "{change}");
            assert_eq!(value(&mut b, COLUMNS).await, Datum::Int8(other), "{change}");
        }

        assert_eq!(value(&mut b, ROWS).await, Datum::Int8(-1));
        run(&mut b, "INSERT INTO t VALUES (1), (2)").await.expect("inserted");
        run(&mut b, "ANALYZE t").await.expect("analyzed");
        assert_eq!(value(&mut b, ROWS).await, Datum::Int8(2));
    });
}

#[test]
fn cached_plans_follow_the_role_the_search_path_and_the_clock() {
    const SECRETS: &str = "SELECT count(*) FROM pg_authid";
    const WIDTH: &str = "SELECT relnatts FROM pg_class WHERE oid = 't'::regclass";
    const NOW: &str = "SELECT 'now'::timestamptz FROM pg_am";
    in_runtime(async {
        let node = support::nodes(1, 23, SqlSettings::default()).await.remove(0);
        let (mut a, mut b) = (session(&node).await, session(&node).await);
        let schema = "CREATE ROLE r; CREATE SCHEMA s; CREATE TABLE t (a int); CREATE TABLE s.t (a int, b int)";
        run(&mut a, schema).await.expect("created");

        value(&mut a, SECRETS).await;
        run(&mut b, "SET ROLE r").await.expect("set");
        assert_eq!(run(&mut b, SECRETS).await.expect_err("not a superuser").code, "42501");

        run(&mut b, "RESET ROLE; SET search_path = s").await.expect("set");
        assert_eq!(value(&mut a, WIDTH).await, Datum::Int2(1));
        assert_eq!(value(&mut b, WIDTH).await, Datum::Int2(2));

        run(&mut a, "CREATE TABLE s.numbered (id serial)").await.expect("created");
        let default = "SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef";
        assert_eq!(value(&mut a, default).await, Datum::from("nextval('s.numbered_id_seq'::regclass)"));
        assert_eq!(value(&mut b, default).await, Datum::from("nextval('numbered_id_seq'::regclass)"));

        let earlier = value(&mut a, NOW).await;
        run(&mut a, "SELECT pg_sleep(0.01)").await.expect("slept");
        assert_ne!(value(&mut a, NOW).await, earlier);
    });
}

#[test]
fn an_empty_input_is_not_probed_for_each_row() {
    in_runtime(async {
        let node = support::nodes(1, 23, SqlSettings::default()).await.remove(0);
        let mut a = session(&node).await;
        let query = "EXPLAIN ANALYZE SELECT label, EXISTS (SELECT FROM pg_depend WHERE objid = p.oid AND deptype = 'x')
            FROM pg_proc p LEFT JOIN pg_seclabel ON objoid = p.oid";
        let plan = format!("{:?}", run(&mut a, query).await.expect("explained"));
        assert!(plan.contains("loops=") && plan.split("loops=").skip(1).all(|rest| rest.starts_with("1)")), "{plan}");
    });
}
