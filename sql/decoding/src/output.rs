//! The interface of an output plugin.

use sql_catalog::pg_catalog::Context;
use sql_changes::Lsn;
use sql_context::memory::Hold;
use sql_error::SqlError;
use sql_slots::Event;

/// The name of an option and its value, if it has one.
pub type PluginOption = (String, Option<String>);

/// Formats the events of one reader, in order.
pub trait Plugin: Send {
    /// Whether its messages are binary rather than text.
    fn is_binary(&self) -> bool;

    /// Takes note of the current catalog. Call it whenever that may have changed, even without an event.
    fn follow_catalog(&mut self, _context: &Context) {}

    /// Appends the messages for an event. `context` has the consumer's settings and the current catalog.
    ///
    /// # Errors
    /// When a change cannot be sent as the options ask. The plugin must not be used afterwards.
    fn decode(&mut self, event: &Event, context: &Context, out: &mut Vec<Output>) -> Result<(), SqlError>;
}

/// One message for a consumer.
#[derive(Debug)]
pub struct Output {
    /// The position of the change. That of a commit is the end of its transaction.
    pub lsn: Lsn,
    /// The transaction ID; 0 outside a transaction.
    pub xid: u32,
    /// The message.
    pub data: Vec<u8>,
    /// It only prepares the next message, so the replication protocol sends it without a position.
    pub is_preamble: bool,
    /// Counts a message that holds a whole transaction in the consumer's memory. Keep it until the message is sent.
    pub memory: Option<Hold>,
}

impl Output {
    /// A message that is not a preamble.
    pub fn new(lsn: Lsn, xid: u32, data: Vec<u8>) -> Self {
        Output { lsn, xid, data, is_preamble: false, memory: None }
    }
}
