//! What a transaction has asked for by LISTEN, UNLISTEN and NOTIFY: kept until it commits, and gone with it if it does not.
//!
//! Knows nothing of how notifications reach their listeners.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_context::interrupt;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::{SqlError, code};

/// The longest channel and the longest payload, inclusive: PostgreSQL's.
const CHANNEL_BYTES_MAX: usize = 63;
const PAYLOAD_BYTES_MAX: usize = 7_999;
/// What a request takes beside its texts.
const REQUEST_BYTES: usize = 160;
/// What the requests of one transaction may take. Every listener must have room for them.
pub const OUTBOX_BYTES_MAX: usize = 32 << 20;

/// What NOTIFY says.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Message {
    /// To whom.
    pub channel: String,
    /// What; empty if nothing was given.
    pub payload: String,
}

/// What is to be done at the commit.
#[derive(Debug)]
pub enum Request {
    /// NOTIFY.
    Notify(Arc<Message>),
    /// LISTEN.
    Listen(String),
    /// UNLISTEN; `None` for all channels.
    Unlisten(Option<String>),
}

/// The requests of one transaction, in order.
#[derive(Debug, Default)]
pub struct Outbox(Mutex<Requests>);

#[derive(Debug, Default)]
struct Requests {
    list: Vec<(Request, Hold)>,
    /// The messages in the list: none is sent twice.
    messages: BTreeSet<Arc<Message>>,
    bytes: usize,
}

impl Message {
    /// What it takes while it is kept.
    pub fn held_bytes(&self) -> usize {
        REQUEST_BYTES + self.channel.len() + self.payload.len()
    }

    /// # Errors
    /// 22023 for a channel or a payload that is out of bounds.
    pub(crate) fn checked(channel: &str, payload: &str) -> Result<Arc<Self>, SqlError> {
        let fault = match (channel.len(), payload.len()) {
            (0, _) => "channel name cannot be empty",
            (bytes, _) if bytes > CHANNEL_BYTES_MAX => "channel name too long",
            (_, bytes) if bytes > PAYLOAD_BYTES_MAX => "payload string too long",
            _ => return Ok(Arc::new(Message { channel: channel.to_owned(), payload: payload.to_owned() })),
        };
        Err(SqlError::new(code::INVALID_PARAMETER_VALUE, fault))
    }
}

impl Outbox {
    /// Adds a request, unless it is a message that is there already.
    ///
    /// # Errors
    /// 54000 beyond [`OUTBOX_BYTES_MAX`]; 53200; 57014.
    pub fn push(&self, request: Request, memory: &ClientMemory) -> Result<(), SqlError> {
        let mut requests = self.0.lock();
        // Under the lock: a query that was given up may run on for a moment, and must add nothing behind the undoing of its statement.
        interrupt::check()?;
        let bytes = match &request {
            Request::Notify(message) if requests.messages.contains(message) => return Ok(()),
            Request::Notify(message) => message.held_bytes(),
            Request::Listen(_) | Request::Unlisten(_) => REQUEST_BYTES,
        };
        if requests.bytes + bytes > OUTBOX_BYTES_MAX {
            return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, "too many notifications in the NOTIFY queue")
                .detail(format!("Those of one transaction may take {} MiB.", OUTBOX_BYTES_MAX >> 20))
                .hint("Send them in several transactions."));
        }
        let hold = memory.hold(bytes)?;
        if let Request::Notify(message) = &request {
            requests.messages.insert(message.clone());
        }
        requests.bytes += bytes;
        requests.list.push((request, hold));
        Ok(())
    }

    /// How many requests there are, for [`Outbox::go_back`].
    pub fn count(&self) -> usize {
        self.0.lock().list.len()
    }

    /// Forgets all but the first so many.
    pub fn go_back(&self, count: usize) {
        let Requests { list, messages, bytes } = &mut *self.0.lock();
        for (request, hold) in list.drain(count.min(list.len())..) {
            *bytes -= hold.bytes();
            if let Request::Notify(message) = request {
                messages.remove(&message);
            }
        }
    }

    /// Takes all requests out, each with what it holds.
    pub fn take(&self) -> Vec<(Request, Hold)> {
        std::mem::take(&mut *self.0.lock()).list
    }
}
