//! What tests of connections have in common: a node on one range in memory, and clients that speak the protocol by hand.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use clock::Tasks;
use sql::SqlSettings;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use super::{Shared, serve};

#[path = "../../../../sql/tests/support/mod.rs"]
mod support;

pub use support::{counting_trips, in_runtime, near_and_far};

/// What the connections of a node share whose statements and sessions may hold so much together.
pub async fn node(query_memory_bytes: usize) -> Arc<Shared> {
    let settings = SqlSettings { query_memory_bytes, ..SqlSettings::default() };
    serving(support::nodes(1, 7, settings).await.remove(0))
}

/// What the connections of this node share.
pub fn serving(sql: sql::SqlNode) -> Arc<Shared> {
    Shared::trusting(sql, Tasks::deterministic(tokio::runtime::Handle::current()))
}

/// A client.
pub struct Client(DuplexStream);

impl Client {
    /// Connects, and waits until it may go on.
    pub async fn connect(shared: &Arc<Shared>) -> Client {
        Client::log_in(shared, "user\0postgres\0").await.0
    }

    /// Connects with these startup parameters, each name and value followed by a NUL. Also returns what it has heard.
    pub async fn log_in(shared: &Arc<Shared>, parameters: &str) -> (Client, Vec<String>) {
        let mut client = Client::knock(shared);
        let mut packet = BytesMut::new();
        packet.put_i32(3 << 16);
        packet.put_slice(format!("{parameters}database\0postgres\0\0").as_bytes());
        client.0.write_i32(packet.len() as i32 + 4).await.expect("sent");
        client.0.write_all(&packet).await.expect("sent");
        let heard = client.until(b'Z').await;
        (client, heard)
    }

    /// Connects, and says nothing.
    pub fn knock(shared: &Arc<Shared>) -> Client {
        let (near, far) = tokio::io::duplex(64 << 10);
        drop(shared.tasks.spawn(
            "connection",
            serve(far, None, ([127, 0, 0, 1], 50_000).into(), ([127, 0, 0, 1], 5432).into(), Arc::clone(shared)),
        ));
        Client(near)
    }

    /// Sends a message.
    pub async fn send(&mut self, kind: u8, body: &[u8]) {
        self.0.write_u8(kind).await.expect("sent");
        self.0.write_i32(body.len() as i32 + 4).await.expect("sent");
        self.0.write_all(body).await.expect("sent");
    }

    /// Sends messages in one piece.
    pub async fn send_all(&mut self, messages: &[(u8, Vec<u8>)]) {
        let mut all = BytesMut::new();
        for (kind, body) in messages {
            all.put_u8(*kind);
            all.put_i32(body.len() as i32 + 4);
            all.put_slice(body);
        }
        self.0.write_all(&all).await.expect("sent");
    }

    /// Sends a simple query.
    pub async fn query(&mut self, text: &str) {
        self.send(b'Q', format!("{text}\0").as_bytes()).await;
    }

    /// Sends a simple query; what it hears of that, as [`Client::until`] tells it.
    pub async fn ask(&mut self, text: &str) -> Vec<String> {
        self.query(text).await;
        self.until(b'Z').await
    }

    /// The first value of each row up to ReadyForQuery, which must not be NULL.
    pub async fn values(&mut self) -> Vec<String> {
        let mut values = Vec::new();
        while let Some((kind, body)) = self.message().await.filter(|(kind, _)| *kind != b'Z') {
            assert_ne!(kind, b'E', "{body:?}");
            if kind == b'D' {
                let length = (&body[2..]).get_u32() as usize;
                values.push(String::from_utf8_lossy(&body[6..][..length]).into_owned());
            }
        }
        values
    }

    /// The next message: its type and body.
    pub async fn message(&mut self) -> Option<(u8, Bytes)> {
        let kind = self.0.read_u8().await.ok()?;
        let length = self.0.read_i32().await.ok()?;
        let mut body = vec![0; length as usize - 4];
        self.0.read_exact(&mut body).await.ok()?;
        Some((kind, body.into()))
    }

    /// What it hears up to a message of that type, or until the connection closes: types of messages, errors as severity and
    /// SQLSTATE, tags as they are.
    pub async fn until(&mut self, last: u8) -> Vec<String> {
        let mut heard = Vec::new();
        while let Some((kind, mut body)) = self.message().await {
            let mut fields = Vec::new();
            while kind == b'E' && body.len() > 1 {
                let field = body.get_u8();
                let end = body.iter().position(|byte| *byte == 0).expect("a field ends");
                let text = String::from_utf8_lossy(&body.split_to(end)).into_owned();
                body.advance(1);
                fields.extend((field == b'S' || field == b'C').then_some(text));
            }
            heard.push(match kind {
                b'E' => fields.join(" "),
                b'C' => String::from_utf8_lossy(&body[..body.len() - 1]).into_owned(),
                kind => char::from(kind).to_string(),
            });
            if kind == last {
                break;
            }
        }
        heard
    }

    /// What it hears until the connection closes.
    pub async fn last_words(&mut self) -> Vec<String> {
        self.until(0).await
    }
}
