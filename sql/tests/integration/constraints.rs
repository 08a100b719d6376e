//! What holds between rows holds whatever sessions on two gateways do at once.

use std::time::Duration;

use clock::Random;
use sql::{Session, SqlError};

use crate::support::{in_runtime, run, session, two_nodes};

/// Runs the statements in a transaction, and lets others run between them.
async fn transact(session: &mut Session, statements: &[String], pause: Duration) -> Result<(), SqlError> {
    let result = async {
        run(session, "BEGIN").await?;
        for statement in statements {
            run(session, statement).await?;
            tokio::time::sleep(pause).await;
        }
        run(session, "COMMIT").await
    };
    let result = result.await;
    if result.is_err() {
        run(session, "ROLLBACK").await.expect("rolled back");
    }
    result.map(drop)
}

/// Each of the two would pass alone, and together they would break the constraint.
#[test]
fn of_two_transactions_that_break_a_constraint_together_one_commits() {
    let family = |action: &str| {
        format!(
            "CREATE TABLE p (id int PRIMARY KEY); CREATE TABLE c (p int REFERENCES p {action}); INSERT INTO p VALUES (1)"
        )
    };
    let (child, one, other) =
        ("INSERT INTO c VALUES (1)", "INSERT INTO t VALUES (1, '[1,5)')", "INSERT INTO t VALUES (1, '[4,9)')");
    for (tables, first, second) in [
        (family(""), child, "DELETE FROM p"),
        (family(""), "DELETE FROM p", child),
        (family(""), child, "UPDATE p SET id = 2"),
        (family("DEFERRABLE INITIALLY DEFERRED"), child, "DELETE FROM p"),
        (family("DEFERRABLE INITIALLY DEFERRED"), "DELETE FROM p", child),
        ("CREATE TABLE t (n int UNIQUE DEFERRABLE, r int4range)".into(), one, other),
        ("CREATE TABLE t (n int UNIQUE INITIALLY DEFERRED, r int4range)".into(), one, other),
        ("CREATE TABLE t (n int, r int4range, EXCLUDE USING gist (r WITH &&))".into(), one, other),
    ] {
        in_runtime(async {
            let nodes = two_nodes().await;
            let (mut a, mut b) = (session(&nodes[0]).await, session(&nodes[1]).await);
            run(&mut a, &tables).await.expect("created");
            let (statements, pause) = ([first.to_owned(), second.to_owned()], Duration::from_millis(30));
            let outcomes =
                tokio::join!(transact(&mut a, &statements[..1], pause), transact(&mut b, &statements[1..], pause));
            let (Ok(()), Err(error)) = (match outcomes {
                (Err(error), other) => (other, Err(error)),
                outcomes => outcomes,
            }) else {
                panic!("not just one committed: {tables}; {first}; {second}");
            };
            assert!(["23503", "23505", "23P01", "40001", "40P01"].contains(&error.code), "{error}");
        });
    }
}

#[test]
fn racing_inserts_that_skip_conflicts_report_no_violation() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let mut judge = session(&nodes[0]).await;
        run(&mut judge, "CREATE TABLE t (r int4range, EXCLUDE USING gist (r WITH &&))").await.expect("created");

        let client = async |number: usize| {
            let mut session = session(&nodes[number % 2]).await;
            run(&mut session, "SET default_transaction_isolation = 'read committed'").await.expect("set");
            for slot in 0..20 {
                let insert = [format!("INSERT INTO t VALUES ('[{slot},{slot}]') ON CONFLICT DO NOTHING")];
                while let Err(error) = transact(&mut session, &insert, Duration::from_millis(number as u64)).await {
                    assert!(["40001", "40P01"].contains(&error.code), "{error}");
                }
            }
        };
        futures::future::join_all((0..3).map(client)).await;
        assert_eq!(run(&mut judge, "SELECT r FROM t").await.expect("read").len(), 20);
    });
}

#[test]
fn no_child_is_left_without_its_parent() {
    for action in ["", "ON DELETE CASCADE ON UPDATE CASCADE", "ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED"] {
        in_runtime(async {
            let nodes = two_nodes().await;
            let mut judge = session(&nodes[0]).await;
            let tables = format!(
                "CREATE TABLE p (id int PRIMARY KEY); CREATE TABLE c (id int PRIMARY KEY, p int REFERENCES p {action})"
            );
            run(&mut judge, &tables).await.expect("created");
            let client = async |number: usize| {
                let (mut session, random) = (session(&nodes[number % 2]).await, Random::from_seed(number as u64));
                let mut commits = 0;
                for _ in 0..60 {
                    let statements = [(); 2].map(|()| {
                        let (parent, other) = (random.range(0, 4), random.range(0, 4));
                        match random.range(0, 6) {
                            0 | 1 => format!("INSERT INTO p VALUES ({parent}) ON CONFLICT DO NOTHING"),
                            2 => format!(
                                "INSERT INTO c VALUES ({other}, {parent}) ON CONFLICT (id) DO UPDATE SET p = {parent}"
                            ),
                            3 => format!("DELETE FROM p WHERE id = {parent}"),
                            4 => format!("UPDATE p SET id = {other} WHERE id = {parent}"),
                            _ => format!("DELETE FROM c WHERE id = {other}"),
                        }
                    });
                    match transact(&mut session, &statements, Duration::from_millis(random.range(0, 3))).await {
                        Ok(()) => commits += 1,
                        Err(error) => assert!(["23503", "23505", "40001", "40P01"].contains(&error.code), "{error}"),
                    }
                    match run(&mut session, "SELECT * FROM c WHERE p NOT IN (SELECT id FROM p) AND p IS NOT NULL").await
                    {
                        Ok(orphans) => assert!(orphans.is_empty(), "{action}: {orphans:?}"),
                        Err(error) => assert_eq!(error.code, "40001"),
                    }
                }
                commits
            };
            let commits: u32 = futures::future::join_all((0..4).map(client)).await.into_iter().sum();
            assert!(commits > 40, "only {commits} of 240 transactions committed");
            assert!(run(&mut judge, "CHECK TABLE c").await.expect("checked").is_empty());
        });
    }
}

#[test]
fn no_period_is_left_uncovered_at_any_isolation_level() {
    const UNCOVERED: &str = "SELECT v FROM c WHERE (v <@ (SELECT range_agg(v) FROM p)) IS NOT TRUE";

    for level in ["read committed", "repeatable read", "serializable"] {
        in_runtime(async {
            let nodes = two_nodes().await;
            let tables = "CREATE TABLE p (id int, v int4range, PRIMARY KEY (id, v WITHOUT OVERLAPS));
                CREATE TABLE c (id int, v int4range, FOREIGN KEY (id, PERIOD v) REFERENCES p)";
            run(&mut session(&nodes[0]).await, tables).await.expect("created");

            let client = async |number: usize| {
                let (mut session, random) = (session(&nodes[number % 2]).await, Random::from_seed(number as u64));
                run(&mut session, &format!("SET default_transaction_isolation = '{level}'")).await.expect("set");
                let mut children = 0;
                for _ in 0..80 {
                    let (start, point) = (random.range(0, 4), random.range(0, 4));
                    let period = format!("int4range({start}, {})", start + random.range(1, 3));
                    let statement = match random.range(0, 7) {
                        0 | 1 => format!("INSERT INTO p VALUES (1, {period}) ON CONFLICT DO NOTHING"),
                        2 | 3 => format!("INSERT INTO c VALUES (1, {period})"),
                        4 => format!("DELETE FROM p WHERE v @> {point}"),
                        5 => format!("UPDATE p SET v = {period} WHERE v @> {point}"),
                        _ => "DELETE FROM c".to_owned(),
                    };

                    let adds_child = statement.starts_with("INSERT INTO c");
                    match transact(&mut session, &[statement], Duration::from_millis(random.range(0, 3))).await {
                        Ok(()) => children += u32::from(adds_child),
                        Err(error) => assert!(["23503", "23P01", "40001", "40P01"].contains(&error.code), "{error}"),
                    }
                    match run(&mut session, UNCOVERED).await {
                        Ok(uncovered) => assert!(uncovered.is_empty(), "{level}: {uncovered:?}"),
                        Err(error) => assert_eq!(error.code, "40001"),
                    }
                }
                children
            };
            let children: u32 = futures::future::join_all((0..4).map(client)).await.into_iter().sum();
            assert!(children > 5, "{level}: only {children} children were inserted");
        });
    }
}

#[test]
fn a_foreign_key_that_one_node_adds_the_other_keeps() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let (mut a, mut b) = (session(&nodes[0]).await, session(&nodes[1]).await);
        let tables = "CREATE TABLE p (id int PRIMARY KEY); CREATE TABLE c (p int); INSERT INTO p VALUES (1), (2)";
        run(&mut a, tables).await.expect("created");
        run(&mut b, "INSERT INTO c VALUES (1), (2); BEGIN").await.expect("inserted");
        run(&mut b, "COMMIT; BEGIN; DELETE FROM p WHERE id = 2").await.expect("deleted");
        let add = "ALTER TABLE c ADD FOREIGN KEY (p) REFERENCES p";
        let commit_late = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            run(&mut b, "COMMIT").await.expect("committed");
        };
        let (added, ()) = tokio::join!(run(&mut a, add), commit_late);
        assert_eq!(added.expect_err("the parent went while the change waited").code, "23503");
        run(&mut b, "DELETE FROM c WHERE p = 2").await.expect("deleted");
        run(&mut a, add).await.expect("added");
        assert_eq!(run(&mut b, "DELETE FROM p").await.expect_err("it has a child").code, "23503");
        assert_eq!(run(&mut b, "INSERT INTO c VALUES (2)").await.expect_err("it has no parent").code, "23503");
    });
}

#[test]
fn a_row_that_is_locked_for_update_makes_its_writers_wait() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let (mut a, mut b) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0)")
            .await
            .expect("made");
        run(&mut a, "BEGIN; SELECT n FROM t WHERE id = 1 FOR UPDATE").await.expect("locked");
        run(&mut b, "SET lock_timeout = '100ms'").await.expect("set");
        run(&mut b, "UPDATE t SET n = 1 WHERE id = 2").await.expect("another row is free");
        for statement in ["UPDATE t SET n = 1 WHERE id = 1", "SELECT n FROM t WHERE id = 1 FOR UPDATE"] {
            assert_eq!(run(&mut b, statement).await.expect_err(statement).code, "55P03");
        }
        run(&mut a, "COMMIT").await.expect("committed");
        run(&mut b, "UPDATE t SET n = 1 WHERE id = 1").await.expect("the lock is gone");
    });
}

/// The handler must see neither the conflicts nor the deadlocks, and what a statement's triggers wrote must go when it is executed again.
#[test]
fn a_total_that_a_trigger_keeps_is_right_at_every_level() {
    let tables = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0);
        CREATE TABLE total AS SELECT 0 AS n; CREATE TABLE log (id int);
        CREATE FUNCTION add_up() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            INSERT INTO log VALUES (NEW.id);
            BEGIN UPDATE total SET n = n + 1000; RAISE 'undone'; EXCEPTION WHEN others THEN NULL; END;
            BEGIN PERFORM pg_sleep(0.002); UPDATE total SET n = n + NEW.n - OLD.n; EXCEPTION WHEN others THEN NULL; END;
            RETURN NEW;
        END $$;
        CREATE TRIGGER add_up BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION add_up()";
    for level in ["serializable", "repeatable read", "read committed"] {
        in_runtime(async {
            let nodes = two_nodes().await;
            let mut judge = session(&nodes[0]).await;
            run(&mut judge, tables).await.expect("created");
            let client = async |number: usize| {
                let (mut session, mut committed) = (session(&nodes[number % 2]).await, 0);
                run(&mut session, &format!("SET default_transaction_isolation = '{level}'")).await.expect("set");
                for round in 0..10 {
                    let statements =
                        [number, round].map(|id| format!("UPDATE t SET n = n + 1 WHERE id = {}", id % 3 + 1));
                    match transact(&mut session, &statements, Duration::from_millis(1)).await {
                        Ok(()) => committed += 2,
                        Err(error) => assert!(["40001", "40P01"].contains(&error.code), "{error}"),
                    }
                }
                committed
            };
            let committed: i64 = futures::future::join_all((0..4).map(client)).await.into_iter().sum();
            let sums =
                run(&mut judge, "SELECT sum(n), (SELECT n::bigint FROM total), (SELECT count(*) FROM log) FROM t")
                    .await;
            assert!(committed > 0);
            assert_eq!(sums.expect("read"), [vec![sql::types::Datum::Int8(committed); 3]], "{level}");
        });
    }
}
