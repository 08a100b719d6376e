//! The round trips of DDL, sequences and NOTIFY from a gateway in another region, in simulated time.

use futures::future::join_all;
use sql::Session;

use crate::support::{ROUND_TRIP, counting_trips, in_runtime, near_and_far, run, session};

async fn assert_trips(session: &mut Session, text: &str, most: u128) {
    let (result, trips) = counting_trips(run(session, text)).await;
    result.expect(text);
    assert!(trips <= most, "{trips} round trips instead of {most}: {text}");
}

async fn nextval(session: &mut Session, sequence: &str) -> i64 {
    run(session, &format!("SELECT nextval('{sequence}')")).await.expect("drawn")[0][0].as_i64().expect("a number")
}

#[test]
fn ddl_is_not_delayed_by_readers_of_the_catalog() {
    in_runtime(async {
        let [near, far] = near_and_far().await;
        let (mut reader, mut client) = (session(&near).await, session(&far).await);
        run(&mut client, "CREATE TABLE warm (v int); SELECT pg_sleep(1)").await.expect("created");

        let reads = async {
            loop {
                run(&mut reader, "TABLE missing").await.expect_err("it looks for a newer catalog in vain");
                tokio::time::sleep(ROUND_TRIP / 4).await;
            }
        };
        let changes = async {
            assert_trips(&mut client, "CREATE TABLE t (id serial PRIMARY KEY, n serial)", 5).await;
            assert_trips(&mut client, "ALTER TABLE t ADD v int", 9).await;
            assert_trips(&mut client, "CREATE INDEX ON t (v)", 11).await;
            assert_trips(&mut client, "CREATE TEMP TABLE x (v int); INSERT INTO x VALUES (1); DROP TABLE x", 0).await;
        };
        tokio::select! {
            biased;
            () = changes => {}
            () = reads => {}
        }
    });
}

#[test]
fn new_sequences_are_ordered_across_nodes() {
    in_runtime(async {
        let [near, far] = near_and_far().await;
        let mut clients = [session(&near).await, session(&far).await];
        run(&mut clients[0], "CREATE TABLE t (id serial); CREATE SEQUENCE s").await.expect("created");

        for sequence in ["t_id_seq", "s"] {
            for (client, expected) in [(0, 1), (1, 2), (0, 3)] {
                assert_eq!(nextval(&mut clients[client], sequence).await, expected);
            }
        }
    });
}

#[test]
fn callers_of_an_uncached_sequence_share_a_trip_and_keep_its_order() {
    in_runtime(async {
        let [near, far] = near_and_far().await;
        let mut beside = session(&near).await;
        run(&mut beside, "CREATE SEQUENCE a CACHE 1; CREATE SEQUENCE b CACHE 1").await.expect("created");
        let mut clients = join_all((0..16).map(|_| session(&far))).await;

        let draws = clients.iter_mut().enumerate().map(|(at, client)| nextval(client, ["a", "b"][at / 8]));
        let (values, trips) = counting_trips(join_all(draws)).await;
        assert_eq!(values, Vec::from_iter((1..=8).chain(1..=8)));
        assert_eq!(trips, 1);

        // A call that starts while an increment is on its way back must not be served by it.
        let [early, late, ..] = &mut clients[..] else { unreachable!("there are 16") };
        let later = async {
            tokio::time::sleep(ROUND_TRIP * 3 / 4).await;
            (nextval(&mut beside, "a").await, nextval(late, "a").await)
        };
        assert_eq!(tokio::join!(nextval(early, "a"), later), (9, (10, 11)));
    });
}

#[test]
fn notifiers_commit_at_once() {
    in_runtime(async {
        let [near, far] = near_and_far().await;
        let mut listener = session(&near).await;
        run(&mut listener, "CREATE TABLE t (id int PRIMARY KEY); LISTEN c").await.expect("created");

        let notify = async |id: usize| {
            let mut client = session(&far).await;
            for round in 0..5 {
                assert_trips(&mut client, &format!("INSERT INTO t VALUES ({id}{round}); NOTIFY c"), 2).await;
            }
        };
        join_all((0..8).map(notify)).await;

        tokio::time::sleep(ROUND_TRIP * 10).await;
        assert_eq!(listener.notifications_waiting(), 40);
    });
}

#[test]
fn rows_draw_their_values_together() {
    in_runtime(async {
        let [_near, far] = near_and_far().await;
        let mut client = session(&far).await;
        let schema = "CREATE SEQUENCE s CACHE 1; CREATE TABLE t (id int PRIMARY KEY DEFAULT nextval('s'), v int)";
        run(&mut client, schema).await.expect("created");

        for text in [
            "INSERT INTO t (v) SELECT generate_series(1, 50)",
            "INSERT INTO t SELECT nextval('s'), g FROM generate_series(51, 100) g",
            "INSERT INTO t VALUES (DEFAULT, 101), (0, 0), (nextval('s'), 102), (DEFAULT, 103)",
        ] {
            assert_trips(&mut client, text, 3).await;
        }
        assert_trips(&mut client, "SELECT last_value, is_called FROM s", 1).await;

        assert_eq!(run(&mut client, "SELECT FROM t WHERE id = v").await.expect("read").len(), 104);
        run(&mut client, "SELECT nextval('s') FROM t LIMIT 2").await.expect("drawn");
        assert_eq!(nextval(&mut client, "s").await, 106);
    });
}

#[test]
fn rows_with_triggers_draw_their_values_together() {
    in_runtime(async {
        let [_near, far] = near_and_far().await;
        let mut client = session(&far).await;
        let schema = "CREATE TABLE t (id serial, v int);
            CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN new; END';
            CREATE TRIGGER keep BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION keep()";
        run(&mut client, schema).await.expect("created");

        assert_trips(&mut client, "INSERT INTO t (v) SELECT generate_series(1, 500)", 30).await;
        assert_eq!(run(&mut client, "SELECT FROM t WHERE id = v").await.expect("read").len(), 500);
        assert_eq!(nextval(&mut client, "t_id_seq").await, 501);
    });
}

#[test]
fn the_state_of_a_sequence_that_another_node_caches_takes_one_trip() {
    in_runtime(async {
        let [near, far] = near_and_far().await;
        let (mut writer, mut client) = (session(&near).await, session(&far).await);
        run(&mut writer, "SET default_sequence_cache = 0; CREATE TABLE t (id serial)").await.expect("created");
        run(&mut client, "SELECT last_value FROM t_id_seq").await.expect("read");

        for _ in 0..3 {
            let drawn = nextval(&mut writer, "t_id_seq").await;
            // What pg_dump asks for each serial column.
            let (rows, trips) = counting_trips(run(&mut client, "SELECT last_value, is_called FROM t_id_seq")).await;
            assert_eq!((rows.expect("read")[0][0].as_i64(), trips), (Some(drawn), 1));
        }
    });
}
