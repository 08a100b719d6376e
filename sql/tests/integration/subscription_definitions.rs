//! Where a subscription and its connection string go, and where they must not.

use sql::Session;
use sql::types::Datum;

use crate::support::{in_runtime, run, session, two_nodes};

const CREATE: &str = "CREATE SUBSCRIPTION feed CONNECTION 'host=old password=hunter2' PUBLICATION p";

async fn assert_holds(session: &mut Session, query: &str) {
    assert_eq!(run(session, query).await.expect(query), [[Datum::Bool(true)]], "{query}");
}

#[test]
fn an_unreachable_publisher_leaves_nothing_and_blocks_a_drop() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let mut a = session(&one).await;

        assert_eq!(run(&mut a, CREATE).await.expect_err("there is no network").code, "08006");
        run(&mut a, &format!("{CREATE} WITH (connect = false, two_phase)")).await.unwrap();
        assert_eq!(run(&mut a, "ALTER SUBSCRIPTION feed ENABLE").await.expect_err("two_phase").code, "0A000");
        assert_eq!(run(&mut a, "DROP SUBSCRIPTION feed").await.expect_err("it has a slot").code, "08006");
        assert_holds(&mut a, "SELECT count(*) = 1 FROM pg_subscription").await;
    });
}

#[test]
fn only_superusers_see_the_connection_string() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let mut a = session(&one).await;
        run(&mut a, &format!("{CREATE} WITH (connect = false)")).await.unwrap();
        assert_holds(&mut a, "SELECT subconninfo LIKE '%hunter2' FROM pg_subscription").await;

        for statement in [
            "CREATE ROLE ann",
            "CREATE VIEW shown AS SELECT subconninfo FROM pg_subscription",
            "GRANT SELECT ON shown TO ann",
            "SET ROLE ann",
        ] {
            run(&mut a, statement).await.expect(statement);
        }
        assert_holds(&mut a, "SELECT subconninfo IS NULL FROM pg_subscription").await;
        assert_holds(&mut a, "SELECT subconninfo IS NULL FROM shown").await;
    });
}
