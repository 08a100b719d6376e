//! Builds frontend messages and reads backend messages. A driver would refuse to send malformed ones.

/// The body of a startup packet for the ordinary role that all input runs as.
pub const STARTUP: &[u8] = b"\0\x03\0\0user\0app\0database\0postgres\0options\0-c statement_timeout=10s\0\0";

/// Prefixes bytes with a length that includes itself.
pub fn packet(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32 + 4).to_be_bytes()[..], body].concat()
}

/// Prefixes a value with its length.
pub fn sized(value: &[u8]) -> Vec<u8> {
    [&(value.len() as u32).to_be_bytes()[..], value].concat()
}

/// A message of a type.
pub fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    [vec![kind], packet(body)].concat()
}

/// A simple query.
pub fn query(text: &[u8]) -> Vec<u8> {
    message(b'Q', &[text, b"\0"].concat())
}

/// Startup, the messages, and Terminate.
pub fn session(messages: &[Vec<u8>]) -> Vec<u8> {
    [packet(STARTUP), messages.concat(), message(b'X', b"")].concat()
}

/// Removes the first message, if it is complete. Returns its type and body.
pub fn take_message<'a>(bytes: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let all: &'a [u8] = bytes;
    let (kind, rest) = all.split_first()?;
    let length = u32::from_be_bytes(*rest.first_chunk::<4>()?) as usize;
    let body = rest.get(4..length)?;
    *bytes = &rest[length..];
    Some((*kind, body))
}

/// Whether a conversation consists of whole messages and ends in Terminate, so that the server will close it.
pub fn is_complete(conversation: &[u8]) -> bool {
    let Some(mut rest) = conversation.strip_prefix(&packet(STARTUP)[..]) else { return false };
    std::iter::from_fn(|| take_message(&mut rest)).last().is_some_and(|(kind, _)| kind == b'X')
}

/// The errors among backend messages, each as its SQLSTATE and message.
pub fn errors(mut answer: &[u8]) -> Vec<String> {
    let describe = |body: &[u8]| {
        let fields = body.split(|byte| *byte == 0).filter(|field| matches!(field.first(), Some(b'C' | b'M')));
        fields
            .map(|field| String::from_utf8_lossy(&field[1..field.len().min(200)]).into_owned())
            .collect::<Vec<_>>()
            .join(" ")
    };
    let messages = std::iter::from_fn(|| take_message(&mut answer));
    messages.filter(|(kind, _)| *kind == b'E').map(|(_, body)| describe(body)).collect()
}
