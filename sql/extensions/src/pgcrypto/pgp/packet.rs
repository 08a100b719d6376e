//! The framing of packets.

use sql_error::{SqlError, checkpoint};

use crate::function::{Result, external_error};

/// The type of a packet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Tag(u8);

impl Tag {
    pub const PUBLIC_SESSION_KEY: Tag = Tag(1);
    pub const PASSWORD_SESSION_KEY: Tag = Tag(3);
    pub const SECRET_KEY: Tag = Tag(5);
    pub const PUBLIC_KEY: Tag = Tag(6);
    pub const SECRET_SUBKEY: Tag = Tag(7);
    pub const COMPRESSED: Tag = Tag(8);
    /// Encrypted data without a modification detection code.
    pub const ENCRYPTED: Tag = Tag(9);
    pub const MARKER: Tag = Tag(10);
    pub const LITERAL: Tag = Tag(11);
    pub const PUBLIC_SUBKEY: Tag = Tag(14);
    /// Encrypted data with one.
    pub const PROTECTED: Tag = Tag(18);
}

pub fn corrupt() -> SqlError {
    external_error("Wrong key or corrupt data")
}

/// Takes so many bytes from the front.
pub fn take<'a>(input: &mut &'a [u8], count: usize) -> Result<&'a [u8]> {
    input.split_off(..count).ok_or_else(corrupt)
}

/// Takes a big-endian number of so many bytes.
pub fn take_number(input: &mut &[u8], count: usize) -> Result<usize> {
    Ok(take(input, count)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
}

pub fn take_byte(input: &mut &[u8]) -> Result<u8> {
    Ok(take(input, 1)?[0])
}

pub fn encode(tag: Tag, body: &[u8]) -> Vec<u8> {
    checkpoint::allocate(body.len());
    let mut out = vec![0xc0 | tag.0];
    match body.len() {
        length @ ..192 => out.push(length as u8),
        length @ 192..8384 => out.extend((length as u16 - 192 + (192 << 8)).to_be_bytes()),
        length => out.extend([255].into_iter().chain((length as u32).to_be_bytes())),
    }
    out.extend(body);
    out
}

/// The packets in some bytes, each with its whole body. Stop at the first error.
pub struct Packets<'a>(pub &'a [u8]);

impl Iterator for Packets<'_> {
    type Item = Result<(Tag, Vec<u8>)>;

    fn next(&mut self) -> Option<Self::Item> {
        (!self.0.is_empty()).then(|| read(&mut self.0))
    }
}

fn read(input: &mut &[u8]) -> Result<(Tag, Vec<u8>)> {
    let header = take_byte(input)?;
    let mut body = Vec::new();
    loop {
        let (length, is_partial) = match header {
            ..0x80 => return Err(corrupt()),
            0x80..0xc0 if header & 3 == 3 => (input.len(), false),
            0x80..0xc0 => (take_number(input, 1 << (header & 3))?, false),
            _ => match take_number(input, 1)? {
                short @ ..192 => (short, false),
                high @ 192..224 => (((high - 192) << 8) + take_number(input, 1)? + 192, false),
                power @ 224..255 => (1 << (power - 224), true),
                _ => (take_number(input, 4)?, false),
            },
        };

        let part = take(input, length)?;
        checkpoint::allocate(length);
        body.extend(part);
        if !is_partial {
            return Ok((Tag(if header < 0xc0 { header >> 2 & 15 } else { header & 63 }), body));
        }
    }
}
