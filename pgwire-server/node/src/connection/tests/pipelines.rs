//! Pipelined statements from a distant gateway: few round trips, and the answers of sequential execution.

use bytes::Bytes;
use clock::Random;

use super::{Client, bind, execute, in_runtime, parse};
use crate::connection::testing::{counting_trips, near_and_far, serving};

const SCHEMA: &str = "
    CREATE TABLE item (id int PRIMARY KEY, v int CHECK (v < 1000));
    INSERT INTO item SELECT g, 0 FROM generate_series(1, 100) g;
    CREATE TABLE child (id int GENERATED ALWAYS AS IDENTITY (CACHE 1) PRIMARY KEY, item int UNIQUE REFERENCES item ON DELETE CASCADE);
    CREATE TABLE stamped (id int PRIMARY KEY, v int);
    CREATE TABLE logged (id serial PRIMARY KEY, v int);
    CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF NEW.id = 101 THEN RAISE NOTICE 'seen'; ELSIF NEW.id > 101 THEN INSERT INTO logged (v) VALUES (NEW.id); END IF;
        NEW.v = NEW.id * 2; RETURN NEW; END $$;
    CREATE TRIGGER stamp BEFORE INSERT ON stamped FOR EACH ROW EXECUTE FUNCTION stamp();
    CREATE TABLE account (id int PRIMARY KEY, v float8);
    INSERT INTO account SELECT g, 0 FROM generate_series(1, 100) g;
    CREATE FUNCTION post() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO logged (v) VALUES (NEW.id); RETURN NULL; END';
    CREATE CONSTRAINT TRIGGER post AFTER UPDATE ON account INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION post()";

/// Statements, with the most round trips for the parameters 1 to 100 and a commit.
const STATEMENTS: [(&str, u128); 12] = [
    ("UPDATE item SET v = v + 1 WHERE id = $1 RETURNING v", 3),
    ("INSERT INTO item VALUES ($1 + 50, 0) ON CONFLICT (id) DO UPDATE SET v = item.v + 7 RETURNING v", 5),
    ("SELECT v FROM item WHERE id = $1", 2),
    ("SELECT sum(v) FROM item WHERE id BETWEEN $1 AND $1 + 2", 2),
    ("INSERT INTO stamped VALUES ($1) ON CONFLICT DO NOTHING RETURNING v", 5),
    ("INSERT INTO logged (v) VALUES ($1) RETURNING id", 5),
    ("INSERT INTO child (item) VALUES ($1 % 100 + 1) ON CONFLICT DO NOTHING RETURNING id", 12),
    ("INSERT INTO item VALUES ($1 + 1000, 0)", 3),
    ("DELETE FROM item WHERE id = $1", 10),
    ("UPDATE item SET v = lastval() WHERE id = $1 RETURNING v", u128::MAX),
    ("UPDATE account SET v = v + 1 WHERE id = $1", u128::MAX),
    ("UPDATE item SET v = 900 * random() WHERE id = $1 RETURNING v", u128::MAX),
];

const LEVELS: [&str; 3] = ["SERIALIZABLE", "REPEATABLE READ", "READ COMMITTED"];

/// A client beside the range and a distant one.
async fn clients() -> [Client; 2] {
    let [near, far] = near_and_far().await.map(serving);
    let mut clients = [Client::connect(&near).await, Client::connect(&far).await];
    clients[0].query(SCHEMA).await;
    clients[0].values().await;

    for client in &mut clients {
        for (at, (text, _)) in STATEMENTS.iter().enumerate() {
            client.send(b'P', &parse(&at.to_string(), text)).await;
        }
        assert_eq!(client.ask("").await.len(), STATEMENTS.len() + 2);
    }
    clients
}

/// Sends statements by their index, each with its parameter, and then Sync.
async fn send(client: &mut Client, statements: &[(usize, u64)]) {
    let mut messages = Vec::new();
    for (at, param) in statements {
        messages.push((b'B', bind("", &at.to_string(), &param.to_string())));
        messages.push((b'E', execute("", 0)));
    }
    messages.push((b'S', Vec::new()));
    client.send_all(&messages).await;
}

async fn answers(client: &mut Client) -> Vec<(u8, Bytes)> {
    let mut answers = Vec::new();
    while let Some(message) = client.message().await.filter(|(kind, _)| *kind != b'Z') {
        answers.push(message);
    }
    answers
}

#[test]
fn a_hundred_statements_take_a_few_trips() {
    let mut too_slow = Vec::new();
    for level in LEVELS {
        in_runtime(async {
            let [_near, mut far] = clients().await;
            far.ask(&format!("SET default_transaction_isolation = '{level}'")).await;

            for (at, (text, most)) in STATEMENTS.into_iter().enumerate() {
                send(&mut far, &Vec::from_iter((1..=100).map(|param| (at, param)))).await;
                let (answers, trips) = counting_trips(answers(&mut far)).await;
                assert_eq!(answers.iter().filter(|(kind, _)| *kind == b'C').count(), 100, "{:?}", answers.last());
                // The reads of a group are refreshed, and then its foreign key checks.
                let most = most.saturating_add(if level == "READ COMMITTED" { 2 } else { 0 });
                too_slow.extend((trips > most).then_some((trips, level, text)));
            }
        });
    }
    assert_eq!(too_slow, []);
}

/// The answers to statements that are sent so many at a time, up to the first error, and then the tables' rows.
fn transcript(level: &str, statements: &[(usize, u64)], pipeline_size: usize) -> Vec<(u8, Bytes)> {
    let mut heard = Vec::new();
    in_runtime(async {
        let [_near, mut far] = clients().await;
        far.ask(&format!("BEGIN ISOLATION LEVEL {level}; INSERT INTO logged (v) VALUES (0); SAVEPOINT s")).await;
        far.ask("SELECT setseed(0.5)").await;

        for pipeline in statements.chunks(pipeline_size) {
            send(&mut far, pipeline).await;
            heard.extend(answers(&mut far).await);
            if heard.last().is_some_and(|(kind, _)| *kind == b'E') {
                far.ask("ROLLBACK TO s").await;
                break;
            }
        }

        far.query("COMMIT; SELECT lastval(); TABLE item; TABLE child; TABLE stamped; TABLE logged").await;
        heard.extend(answers(&mut far).await);
    });
    heard
}

#[test]
fn results_and_errors_are_those_of_sequential_execution() {
    for seed in 0..30 {
        let random = Random::from_seed(seed);
        let kinds = [0; 3].map(|_| random.range(0, STATEMENTS.len() as u64) as usize);
        let least = [1, 80][seed as usize % 2];
        let statements = [0; 50].map(|_| (kinds[random.range(0, 3) as usize], random.range(least, 104)));

        let [expected, actual] = [1, 50].map(|size| transcript(LEVELS[seed as usize % 3], &statements, size));
        assert_eq!(expected.iter().zip(&actual).find(|(one, other)| one != other), None, "seed {seed}: {statements:?}");
        assert_eq!(expected.len(), actual.len(), "seed {seed}");
    }
}

#[test]
fn a_waiting_statement_holds_no_locks_of_later_ones() {
    in_runtime(async {
        let [mut near, mut far] = clients().await;
        near.ask("BEGIN; UPDATE item SET v = 10 WHERE id = 5").await;
        send(&mut far, &Vec::from_iter((1..=8).map(|id| (0, id)))).await;

        let heard = near.ask("SELECT pg_sleep(1); UPDATE item SET v = 20 WHERE id = 7; COMMIT").await;
        assert_eq!(heard[3..], ["UPDATE 1", "COMMIT", "Z"]);
        assert_eq!(far.values().await, ["1", "1", "1", "1", "11", "1", "21", "1"]);
    });
}

#[test]
fn read_committed_sees_the_commit_of_a_previous_lock_holder() {
    in_runtime(async {
        let [mut near, mut far] = clients().await;
        near.ask("BEGIN ISOLATION LEVEL READ COMMITTED; SELECT v FROM item WHERE id = 2 FOR UPDATE").await;
        far.ask("BEGIN ISOLATION LEVEL READ COMMITTED").await;
        send(&mut far, &[(0, 1), (0, 2), (2, 3), (2, 4)]).await;

        // After the last three statements have taken their snapshot, and before their requests arrive.
        near.ask("SELECT pg_sleep(0.075); UPDATE item SET v = 9 WHERE id = 3; COMMIT").await;
        assert_eq!(far.values().await, ["1", "1", "9", "0"]);
    });
}

#[test]
fn a_raised_notice_has_its_context_and_source() {
    in_runtime(async {
        let [mut client, _] = clients().await;
        client.query("INSERT INTO stamped VALUES (101)").await;

        let (_, notice) = answers(&mut client).await.into_iter().find(|(kind, _)| *kind == b'N').unwrap();
        let notice = String::from_utf8_lossy(&notice);
        for field in ["\0WPL/pgSQL function stamp() line 2 at RAISE\0", "\0Rexec_stmt_raise\0", "\0F", "\0L"] {
            assert!(notice.contains(field), "{notice:?}");
        }
    });
}

/// Prepares three statements that insert their parameter under a deferred foreign key. The second needs more round
/// trips than the first, and the third returns a row.
async fn prepare_deferred_inserts(far: &mut Client) -> [usize; 3] {
    far.ask("CREATE TABLE late (item int PRIMARY KEY REFERENCES item INITIALLY DEFERRED)").await;

    let texts = [
        "INSERT INTO late VALUES ($1)",
        "INSERT INTO late SELECT $1 + v FROM item WHERE id = 1",
        "INSERT INTO late VALUES ($1) RETURNING item",
    ];
    let names = [100, 101, 102];
    for (name, text) in names.iter().zip(texts) {
        far.send(b'P', &parse(&name.to_string(), text)).await;
    }
    far.ask("").await;
    names
}

#[test]
fn the_earliest_deferred_violation_of_a_group_is_reported() {
    in_runtime(async {
        let [_near, mut far] = clients().await;
        let [fast, slow, _] = prepare_deferred_inserts(&mut far).await;
        send(&mut far, &[(slow, 1), (slow, 501), (fast, 502), (fast, 503), (fast, 504)]).await;

        let (kind, error) = answers(&mut far).await.pop().expect("the pipeline is answered");
        assert!(kind == b'E' && String::from_utf8_lossy(&error).contains("(item)=(501)"), "{error:?}");
    });
}

#[test]
fn a_deferred_violation_follows_the_last_result() {
    in_runtime(async {
        let [_near, mut far] = clients().await;
        let [plain, _, returning] = prepare_deferred_inserts(&mut far).await;
        for (statement, result) in [(plain, "2C"), (returning, "2DC")] {
            for count in [1, 2, 6] {
                send(&mut far, &Vec::from_iter((501..).take(count).map(|key| (statement, key)))).await;
                let kinds = String::from_iter(answers(&mut far).await.iter().map(|(kind, _)| char::from(*kind)));
                assert_eq!(kinds, result.repeat(count) + "E");
            }
        }

        far.query("SELECT count(*) FROM late").await;
        assert_eq!(far.values().await, ["0"]);
    });
}
