//! Sessions with a publisher that replays fixed bytes.

use std::io::{self, Cursor};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use sql_error::SqlError;
use tokio::io::AsyncReadExt;

use crate::pgoutput::{Message, Value};
use crate::{ConnectOptions, Connection, ConnectionInfo, Dialer, Keepalive, Received, Socket, StreamOptions};

const BEGIN: &[u8] = b"B\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x01\0\0\0\x02";
const ORIGIN: &[u8] = b"O\0\0\0\0\0\0\0\x03far\0";
const RELATION: &[u8] =
    b"R\0\0\0\x09public\0t\0d\0\x02\x01k\0\0\0\0\x17\xff\xff\xff\xff\0v\0\0\0\0\x19\xff\xff\xff\xff";
const INSERT: &[u8] = b"I\0\0\0\x09N\0\x02t\0\0\0\x011n";
const UPDATE: &[u8] = b"U\0\0\0\x09K\0\x02t\0\0\0\x011nN\0\x02t\0\0\0\x012u";
const DELETE: &[u8] = b"D\0\0\0\x09K\0\x02t\0\0\0\x012n";
const TRUNCATE: &[u8] = b"T\0\0\0\x01\x02\0\0\0\x09";
const COMMIT: &[u8] = b"C\0\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x08\0\0\0\0\0\0\0\x01";
const TRANSACTION: [&[u8]; 8] = [BEGIN, ORIGIN, RELATION, INSERT, UPDATE, DELETE, TRUNCATE, COMMIT];

/// The host `up` sends the script, `silent` then keeps the connection open, and all others are down.
#[derive(Debug)]
struct Script(Vec<u8>);

#[async_trait]
impl Dialer for Script {
    async fn dial(&self, host: &str, _port: u16, _keepalive: Option<Keepalive>) -> io::Result<Box<dyn Socket>> {
        let (rest, peer) = tokio::io::duplex(1);
        match host {
            "up" => drop(peer),
            "silent" => std::mem::forget(peer),
            _ => return Err(io::ErrorKind::ConnectionRefused.into()),
        }
        let input = AsyncReadExt::chain(Cursor::new(self.0.clone()), rest);
        Ok(Box::new(tokio::io::join(input, tokio::io::sink())))
    }
}

fn frame(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag][..], &(body.len() as u32 + 4).to_be_bytes()[..], body].concat()
}

/// A login without a password, and then a stream of these messages.
fn session(messages: &[&[u8]]) -> Vec<u8> {
    let mut frames = vec![frame(b'R', &[0; 4]), frame(b'S', b"server_version\x0015.1\0"), frame(b'Z', b"I")];
    frames.push(frame(b'W', &[0; 3]));
    frames.extend(messages.iter().map(|message| frame(b'd', &[&b"w"[..], &[0; 24][..], *message].concat())));
    frames.concat()
}

async fn open(script: Vec<u8>, info: &str, requires_password: bool) -> Result<Connection, SqlError> {
    let dialer: Arc<dyn Dialer> = Arc::new(Script(script));
    let options = ConnectOptions {
        application_name: "test".into(),
        user: "ann".into(),
        requires_password,
        may_read_files: false,
    };
    Connection::open(&dialer, &ConnectionInfo::parse(info)?, &options).await
}

/// The messages of a session, and the error that ends it.
async fn read(script: Vec<u8>, host: &str, omits_replicated: bool) -> (Vec<Message>, SqlError) {
    let receive_timeout = Duration::from_secs(60);
    let options = StreamOptions { slot: "s", start: 0, publications: &[], omits_replicated, receive_timeout };
    let started = match open(script, &format!("host={host} sslmode=disable"), false).await {
        Ok(connection) => connection.start_replication(options).await,
        Err(error) => Err(error),
    };
    let mut stream = match started {
        Ok(stream) => stream,
        Err(error) => return (Vec::new(), error),
    };

    let mut messages = Vec::new();
    loop {
        match stream.next().await {
            Ok(Received::Message { message, .. }) => messages.push(message),
            Ok(Received::Keepalive { .. }) => {}
            Err(error) => return (messages, error),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_transaction_arrives_from_the_second_host() {
    let (messages, end) = read(session(&TRANSACTION), "down,up", false).await;

    let text = |text: &'static str| Value::Text(Bytes::from(text));
    let old = Some(vec![text("1"), Value::Null]);
    assert_eq!(messages.len(), TRANSACTION.len());
    assert_eq!(messages[4], Message::Update { relation: 9, old, new: vec![text("2"), Value::Unchanged] });
    assert_eq!(messages[7], Message::Commit { commit_lsn: 7, end_lsn: 8, commit_time_us: 1 });
    assert_eq!(end.sqlstate(), "08006");
}

#[tokio::test(start_paused = true)]
async fn origin_none_omits_only_replicated_changes() {
    let script = session(&[BEGIN, ORIGIN, RELATION, INSERT, COMMIT, BEGIN, DELETE, COMMIT]);
    let (messages, _) = read(script, "up", true).await;

    assert!(!messages.iter().any(|message| matches!(message, Message::Insert { .. })));
    assert!(messages.iter().any(|message| matches!(message, Message::Delete { .. })));
}

#[tokio::test(start_paused = true)]
async fn an_insert_without_a_large_value_is_left_to_the_subscriber() {
    let incomplete: &[u8] = b"I\0\0\0\x09N\0\x02nu";
    let (messages, _) = read(session(&[BEGIN, RELATION, incomplete, COMMIT]), "up", false).await;
    assert_eq!(messages[2], Message::Insert { relation: 9, new: vec![Value::Null, Value::Unchanged] });
}

#[tokio::test(start_paused = true)]
async fn silence_ends_a_login_and_a_stream() {
    assert!(read(Vec::new(), "silent", false).await.1.message.contains("timeout expired"));
    assert!(read(session(&[]), "silent", false).await.1.message.contains("has not answered for 60 s"));
}

#[tokio::test(start_paused = true)]
async fn silence_ends_a_cancel_request() {
    let canceler = open(session(&[]), "host=silent sslmode=disable", false).await.unwrap().canceler();
    let silent = Script(Vec::new());
    assert!(tokio::time::timeout(Duration::from_secs(3_600), canceler.cancel(&silent)).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_required_password_must_be_asked_for() {
    let refused = open(session(&[]), "host=up sslmode=disable password=a", true).await.err().unwrap();
    assert_eq!(refused.sqlstate(), "2F003");
}

#[tokio::test(start_paused = true)]
async fn misordered_and_oversized_messages_are_protocol_violations() {
    let narrow: &[u8] = b"I\0\0\0\x09N\0\x01n";
    let mut oversized = session(&[]);
    oversized.extend(b"d\x7f\xff\xff\xff");

    for script in [
        session(&[RELATION, INSERT]),
        session(&[BEGIN, INSERT]),
        session(&[BEGIN, TRUNCATE]),
        session(&[BEGIN, BEGIN]),
        session(&[COMMIT]),
        session(&[BEGIN, RELATION, narrow]),
        oversized,
    ] {
        assert_eq!(read(script, "up", false).await.1.sqlstate(), "08P01");
    }
}

#[test]
fn a_message_with_missing_or_extra_bytes_is_refused() {
    for message in TRANSACTION {
        let prefixes = (0..message.len()).map(|length| message[..length].to_vec());
        for damaged in prefixes.chain([[message, &[0][..]].concat()]) {
            assert_eq!(Message::parse(damaged.into()).unwrap_err().sqlstate(), "08P01");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn any_damage_ends_with_a_connection_error() {
    for seed in 0..5_000 {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut script = session(&TRANSACTION);
        for _ in 0..random.random_range(1..4) {
            let at = random.random_range(0..script.len());
            match random.random_range(0..3) {
                0 => script[at] = random.random(),
                1 => script.insert(at, random.random()),
                _ => script[at] ^= 0x80,
            }
        }

        let (_, end) = read(script, "up", false).await;
        assert!(matches!(end.sqlstate(), "08006" | "08P01"), "seed {seed}: {end}");
    }
}
