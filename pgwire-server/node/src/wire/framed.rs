//! A socket as a stream of messages in, and one buffer out.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use pgwire::messages::Message;
use sql::types::Encoding;
use sql::{CancelToken, ClientMemory, Column, Hold, SqlError};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::{Frontend, StartupPacket};

/// The longest message that is taken. One that is longer is passed over, and the connection goes on.
const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// A message that claims to be longer is no message: PostgreSQL's own bound.
const MAX_CLAIMED_BYTES: usize = 0x3fff_fffe;
/// The longest startup packet.
pub(crate) const MAX_STARTUP_BYTES: usize = 10_000;
/// The limit for a message with a password or a token, which may list many groups.
const MAX_CREDENTIAL_BYTES: usize = 32 << 10;
/// Output is sent once this much is buffered, so that a large result needs bounded memory.
const SEND_ABOVE_BYTES: usize = 64 << 10;
/// A message longer than this is counted before it is read, and its buffer goes with it.
const LARGE_BYTES: usize = 64 << 10;
/// A buffer that nothing large is in.
const SMALL_BYTES: usize = 8 << 10;
/// How long a client whose session is to end has to take what is sent to it.
const LAST_WORDS_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a connection cannot go on reading.
#[derive(Debug, thiserror::Error)]
pub enum WireError {
    /// The socket failed.
    #[error("the connection failed")]
    Io(#[from] io::Error),
    /// The message's type is none the protocol knows.
    #[error("invalid frontend message type {0}")]
    UnknownMessage(u8),
    /// The message's length is impossible or above the limit.
    #[error("invalid message length {0}")]
    Length(i64),
    /// The message's contents do not fit its form.
    #[error("invalid message format: {0}")]
    Malformed(&'static str),
    /// A string is not of the client's encoding.
    #[error("{}", .0.message)]
    Encoding(SqlError),
    /// The client speaks another major version.
    #[error("unsupported frontend protocol {major}.{minor}: server supports 3.0 to 3.2")]
    UnsupportedProtocol {
        /// Major version.
        major: u16,
        /// Minor version.
        minor: u16,
    },
}

/// A client's connection, buffered both ways.
pub struct Framed<S> {
    socket: S,
    incoming: BytesMut,
    outgoing: BytesMut,
    /// The message in hand or on its way in, if it is large.
    held: Hold,
    passed_over: Option<PassedOver>,
    /// See [`Framed::give_up_at`].
    ending: CancelToken,
    encoding: Encoding,
}

/// See [`Framed::read_while_sending`].
pub enum Traffic {
    /// A message has arrived; `None` when the client has left.
    Received(Option<Frontend>),
    /// The output buffer has become empty.
    Sent,
}

/// A message that there is no room for.
struct PassedOver {
    kind: u8,
    /// What of it has not arrived yet.
    left_bytes: usize,
    error: SqlError,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Framed<S> {
    /// Frames messages on a socket.
    pub fn new(socket: S, memory: &ClientMemory) -> Self {
        let (incoming, outgoing) = (BytesMut::with_capacity(SMALL_BYTES), BytesMut::with_capacity(SMALL_BYTES));
        Framed {
            socket,
            incoming,
            outgoing,
            held: memory.nothing(),
            passed_over: None,
            ending: CancelToken::new(),
            encoding: Encoding::UTF8,
        }
    }

    /// Counts its messages in this memory from here on.
    pub fn count_in(&mut self, memory: &ClientMemory) {
        self.held = memory.nothing();
    }

    /// Has the strings of all messages converted from here on. Values and the data of COPY are not: only their types tell what is text.
    pub fn set_encoding(&mut self, encoding: Encoding) {
        self.encoding = encoding;
    }

    /// Has sending fail soon after this token is set: a client that does not read must not keep a session that is to end, with its locks.
    pub fn give_up_at(&mut self, ending: CancelToken) {
        self.ending = ending;
    }

    /// The first packet; `None` when the client left before it was whole.
    pub async fn read_startup(&mut self) -> Result<Option<StartupPacket>, WireError> {
        loop {
            if self.incoming.len() >= 4 {
                let length = (&self.incoming[..4]).get_i32();
                let whole = usize::try_from(length).ok().filter(|whole| (8..=MAX_STARTUP_BYTES).contains(whole));
                let whole = whole.ok_or(WireError::Length(length.into()))?;
                if self.incoming.len() >= whole {
                    self.incoming.advance(4);
                    return StartupPacket::decode(self.incoming.split_to(whole - 4).freeze()).map(Some);
                }
            }
            if !self.fill().await? {
                return Ok(None);
            }
        }
    }

    /// The socket, to speak TLS on; `None` if the client has sent something ahead, which somebody in between may have put there.
    pub fn into_socket(self) -> Option<S> {
        self.incoming.is_empty().then_some(self.socket)
    }

    /// The next message of a client that has not logged in yet, and gets no room for a large one.
    pub async fn read_small(&mut self) -> Result<Option<Frontend>, WireError> {
        loop {
            if let Some(whole) = self.next_length()?.filter(|whole| *whole > MAX_CREDENTIAL_BYTES) {
                return Err(WireError::Length(whole as i64));
            }
            if let Some(message) = self.take_buffered()? {
                return Ok(Some(message));
            }
            if !self.fill().await? {
                return Ok(None);
            }
        }
    }

    /// The next message; `None` when the client left. The one before is done with. Cancel safe.
    pub async fn read(&mut self) -> Result<Option<Frontend>, WireError> {
        loop {
            if let Some(passed_over) = self.pass_over() {
                return Ok(Some(passed_over));
            }
            if let Some(message) = self.take_buffered()? {
                return Ok(Some(message));
            }
            if self.passed_over.is_none() && !self.make_room()? {
                continue;
            }
            if !self.fill().await? {
                return Ok(None);
            }
        }
    }

    /// Sends what is buffered while it waits for a message, and returns when either is done. Cancel safe.
    pub async fn read_while_sending(&mut self) -> Result<Traffic, WireError> {
        let had_output = !self.outgoing.is_empty();
        std::future::poll_fn(|context| {
            let sent = self.poll_send(context);
            // The last messages of a client that has left come before the failure to send to it.
            if let Poll::Ready(message) = pin!(self.read()).poll(context) {
                return Poll::Ready(message.map(Traffic::Received));
            }
            ready!(sent)?;
            if had_output { Poll::Ready(Ok(Traffic::Sent)) } else { Poll::Pending }
        })
        .await
    }

    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.outgoing.is_empty() {
            let is_large = self.outgoing.len() > 4 * SEND_ABOVE_BYTES;
            match ready!(Pin::new(&mut self.socket).poll_write(context, &self.outgoing))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.outgoing.advance(written),
            }
            // What is left of a large buffer would keep all of it.
            if is_large && self.outgoing.len() <= 4 * SEND_ABOVE_BYTES {
                self.outgoing = BytesMut::from(&self.outgoing[..]);
            }
        }
        Pin::new(&mut self.socket).poll_flush(context)
    }

    /// Sees to it that there is room for the next message, if it is large and not there yet: else it is passed over.
    fn make_room(&mut self) -> Result<bool, WireError> {
        let Some(whole) = self.next_length()?.filter(|whole| *whole > LARGE_BYTES) else {
            let _ = self.held.resize(0);
            return Ok(true);
        };
        let room = if whole > MAX_MESSAGE_BYTES { Err(too_long(whole)) } else { self.held.resize(whole) };
        match room {
            Ok(()) => {
                self.incoming.reserve(whole.saturating_sub(self.incoming.len()));
                Ok(true)
            }
            Err(error) => {
                self.passed_over = Some(PassedOver { kind: self.incoming[0], left_bytes: whole, error });
                Ok(false)
            }
        }
    }

    /// Drops what has arrived of a message that is passed over; gives what is said of it once that is all.
    fn pass_over(&mut self) -> Option<Frontend> {
        let passed_over = self.passed_over.as_mut()?;
        let arrived = passed_over.left_bytes.min(self.incoming.len());
        self.incoming.advance(arrived);
        passed_over.left_bytes -= arrived;
        if passed_over.left_bytes > 0 {
            return None;
        }
        self.passed_over.take().map(|PassedOver { kind, error, .. }| Frontend::PassedOver { kind, error })
    }

    /// The next message, if all of it has arrived.
    pub fn take_buffered(&mut self) -> Result<Option<Frontend>, WireError> {
        let Some(whole) = self.buffered_length()? else { return Ok(None) };
        let kind = self.incoming[0];
        self.incoming.advance(5);
        let body = self.incoming.split_to(whole - 5).freeze();
        if whole > LARGE_BYTES {
            // What is left of a large buffer would keep all of it.
            let mut small = BytesMut::with_capacity(SMALL_BYTES.max(self.incoming.len()));
            small.extend_from_slice(&self.incoming);
            self.incoming = small;
        }
        match Frontend::decode(kind, body, self.encoding) {
            Err(WireError::Encoding(error)) => Ok(Some(Frontend::PassedOver { kind, error })),
            decoded => decoded.map(Some),
        }
    }

    /// The small messages that have arrived, up to the first that is invalid. They stay in the buffer.
    pub fn peek_messages(&self) -> impl Iterator<Item = Frontend> {
        let mut rest = if self.passed_over.is_none() { &self.incoming[..] } else { &[] };
        let encoding = self.encoding;
        std::iter::from_fn(move || {
            let kind = rest.try_get_u8().ok()?;
            let length = (rest.try_get_u32().ok()? as usize).checked_sub(4).filter(|length| *length < LARGE_BYTES)?;
            let body = Bytes::copy_from_slice(rest.split_off(..length)?);
            Frontend::decode(kind, body, encoding).ok()
        })
    }

    /// Waits for the type of the next message; `None` when the client left. Cancel safe.
    pub async fn next_kind(&mut self) -> Result<Option<u8>, WireError> {
        while self.incoming.is_empty() && self.fill().await? {}
        Ok(self.incoming.first().copied())
    }

    /// Whether any part of another message has arrived.
    pub fn has_input(&self) -> bool {
        !self.incoming.is_empty()
    }

    /// The type of the next message, if all of it has arrived.
    pub fn peek_kind(&self) -> Option<u8> {
        self.buffered_length().ok().flatten().map(|_| self.incoming[0])
    }

    /// Bytes of the next message with its header, if all of it has arrived.
    fn buffered_length(&self) -> Result<Option<usize>, WireError> {
        Ok(self.next_length()?.filter(|whole| self.incoming.len() >= *whole))
    }

    /// Bytes of the next message with its header, if its header has arrived.
    fn next_length(&self) -> Result<Option<usize>, WireError> {
        if self.incoming.len() < 5 || self.passed_over.is_some() {
            return Ok(None);
        }
        let length = (&self.incoming[1..5]).get_i32();
        let whole = usize::try_from(length).ok().filter(|whole| (4..=MAX_CLAIMED_BYTES).contains(whole));
        Ok(Some(whole.ok_or(WireError::Length(length.into()))? + 1))
    }

    /// Waits until the client leaves, buffering what it sends meanwhile. Cancel safe.
    ///
    /// Used beside a running statement. Once a message's worth of bytes is buffered it stops reading, so that a client
    /// cannot fill the memory with requests it never waits for.
    pub async fn closed(&mut self) {
        loop {
            if self.incoming.len() > SEND_ABOVE_BYTES {
                std::future::pending::<()>().await;
            }
            match self.fill().await {
                Ok(true) => {}
                Ok(false) | Err(_) => return,
            }
        }
    }

    /// Reads once more; `false` at the end of the stream. Cancel safe.
    async fn fill(&mut self) -> io::Result<bool> {
        if self.incoming.capacity() - self.incoming.len() < 4 << 10 {
            self.incoming.reserve(16 << 10);
        }
        Ok(self.socket.read_buf(&mut self.incoming).await? > 0)
    }

    /// Appends a message to the output.
    pub fn send<M: Message>(&mut self, message: &M) {
        super::backend::append(&mut self.outgoing, message, self.encoding);
    }

    /// Appends a RowDescription of columns, of which those at such places come in their binary format.
    pub fn describe_rows(&mut self, columns: &[Column], is_binary: impl Fn(usize) -> bool) {
        super::backend::describe_rows(&mut self.outgoing, columns, is_binary, self.encoding);
    }

    /// The output buffer, for messages that are written in place.
    pub fn outgoing(&mut self) -> &mut BytesMut {
        &mut self.outgoing
    }

    /// Appends one bare byte: the answer to a request for encryption.
    pub fn send_byte(&mut self, byte: u8) {
        self.outgoing.extend_from_slice(&[byte]);
    }

    /// Whether much is buffered.
    pub fn is_full(&self) -> bool {
        self.outgoing.len() >= SEND_ABOVE_BYTES
    }

    /// Sends what is buffered if it is much.
    pub async fn flush_if_full(&mut self) -> io::Result<()> {
        if self.is_full() { self.flush().await } else { Ok(()) }
    }

    /// Sends everything that is buffered.
    pub async fn flush(&mut self) -> io::Result<()> {
        if !self.outgoing.is_empty() {
            let ending = &self.ending;
            let given_up = async {
                ending.cancelled().await;
                // Boxed: every future that sends has room for this one.
                Box::pin(tokio::time::sleep(LAST_WORDS_TIMEOUT)).await;
            };
            tokio::select! {
                biased;
                written = self.socket.write_all(&self.outgoing) => written?,
                () = given_up => return Err(io::ErrorKind::TimedOut.into()),
            }
            self.outgoing.clear();
            if self.outgoing.capacity() > 4 * SEND_ABOVE_BYTES {
                self.outgoing = BytesMut::with_capacity(SMALL_BYTES);
            }
        }
        self.socket.flush().await
    }

    /// Closes the connection. Over TLS this sends close_notify, without which clients report an unexpected end of file.
    pub async fn close(mut self) {
        // The client may already be gone, or may not be reading.
        let _ = tokio::time::timeout(LAST_WORDS_TIMEOUT, self.socket.shutdown()).await;
    }
}

/// What is said of a message that is longer than any may be.
fn too_long(bytes: usize) -> SqlError {
    let most = MAX_MESSAGE_BYTES >> 20;
    SqlError::new("54000", format!("a message of {bytes} bytes is too long: at most {most} MiB are accepted"))
        .hint("Send it in pieces: rows in several statements, or with COPY.")
}
