//! The data of a message: literal, compressed and encrypted packets.

use std::io::{Read, Write};

use flate2::Compression;
use flate2::read::{DeflateDecoder, ZlibDecoder};
use flate2::write::{DeflateEncoder, ZlibEncoder};
use sql_context::interrupt;
use sql_error::{SqlError, checkpoint};

use super::algorithms::SessionKey;
use super::options::Options;
use super::packet::{self, Packets, Tag, corrupt, take, take_byte, take_number};
use crate::function::{Result, external_error};
use crate::pgcrypto::cipher::{Direction, cfb};
use crate::pgcrypto::hash::Hash;

/// The header of the packet with the modification detection code, which is a SHA-1 hash.
const MDC_HEADER: [u8; 2] = [0xd3, 0x14];
const MDC_BYTES: usize = 20;

const CHUNK_BYTES: usize = 64 << 10;
/// No value is longer.
const CONTENT_BYTES_MAX: usize = 1 << 30;

/// The packet to encrypt. `seconds` is its time.
pub fn encode(data: &[u8], is_text: bool, seconds: u32, options: &Options) -> Result<Vec<u8>> {
    let format = match (is_text, options.is_unicode) {
        (false, _) => b'b',
        (true, false) => b't',
        (true, true) => b'u',
    };
    let mut body = [&[format, 0][..], &seconds.to_be_bytes()].concat();
    checkpoint::allocate(data.len());
    if is_text && options.converts_crlf {
        for byte in checkpoint::each(data.iter()) {
            body.extend(if *byte == b'\n' { &b"\r\n"[..] } else { std::slice::from_ref(byte) });
        }
    } else {
        body.extend(data);
    }

    let literal = packet::encode(Tag::LITERAL, &body);
    let write = |encoder: &mut dyn Write| {
        literal
            .chunks(CHUNK_BYTES)
            .inspect(|chunk| checkpoint::work(chunk.len()))
            .try_for_each(|chunk| encoder.write_all(chunk))
    };
    let (out, level) = (vec![options.compression], Compression::new(options.compression_level));
    let compressed = match options.compression {
        _ if options.compression == 0 || options.compression_level == 0 => return Ok(literal),
        1 => {
            let mut encoder = DeflateEncoder::new(out, level);
            write(&mut encoder).and_then(|()| encoder.finish())
        }
        2 => {
            let mut encoder = ZlibEncoder::new(out, level);
            write(&mut encoder).and_then(|()| encoder.finish())
        }
        _ => return Err(unsupported_compression()),
    };
    Ok(packet::encode(Tag::COMPRESSED, &compressed.map_err(SqlError::internal)?))
}

/// The data in decrypted packets, and whether it is text.
pub fn decode(plain: &[u8]) -> Result<(Vec<u8>, bool)> {
    let mut packet = only_packet(plain)?;
    if packet.0 == Tag::COMPRESSED {
        packet = only_packet(&decompress(&packet.1)?)?;
    }
    let (Tag::LITERAL, body) = packet else { return Err(corrupt()) };

    let input = &mut &body[..];
    let (format, name_bytes) = (take_byte(input)?, take_number(input, 1)?);
    take(input, name_bytes + size_of::<u32>())?;
    Ok((input.to_vec(), matches!(format, b't' | b'u')))
}

/// The packet of encrypted data. `prefix` is one random block.
pub fn encrypt(key: &SessionKey, prefix: &[u8], plain: &[u8], has_mdc: bool) -> Result<Vec<u8>> {
    let mut data = [prefix, &prefix[prefix.len() - 2..], plain].concat();
    if has_mdc {
        data.extend(MDC_HEADER);
        data.extend(Hash::Sha1.of([&data[..]]));
        cfb(&*key.cipher()?, Direction::Encrypt, &[], &mut data);
        return Ok(packet::encode(Tag::PROTECTED, &[&[1], &data[..]].concat()));
    }

    // The older format starts a new block after the prefix.
    let (head, rest) = data.split_at_mut(prefix.len() + 2);
    cfb(&*key.cipher()?, Direction::Encrypt, &[], head);
    cfb(&*key.cipher()?, Direction::Encrypt, &head[2..], rest);
    Ok(packet::encode(Tag::ENCRYPTED, &data))
}

/// Undoes [`encrypt`] for the body of that packet.
pub fn decrypt(key: &SessionKey, mut data: Vec<u8>, has_mdc: bool) -> Result<Vec<u8>> {
    let cipher = key.cipher()?;
    let start = cipher.block_bytes() + 2;
    if has_mdc {
        if data.len() < 1 + start + MDC_HEADER.len() + MDC_BYTES || data.remove(0) != 1 {
            return Err(corrupt());
        }
        cfb(&*cipher, Direction::Decrypt, &[], &mut data);

        let code = data.split_off(data.len() - MDC_BYTES);
        if Hash::Sha1.of([&data[..]]) != code || !data.ends_with(&MDC_HEADER) {
            return Err(corrupt());
        }
        data.truncate(data.len() - MDC_HEADER.len());
    } else {
        let (head, rest) = data.split_at_mut_checked(start).ok_or_else(corrupt)?;
        cfb(&*cipher, Direction::Decrypt, &head[2..], rest);
        cfb(&*cipher, Direction::Decrypt, &[], head);
    }

    if data[start - 4..start - 2] == data[start - 2..start] { Ok(data.split_off(start)) } else { Err(corrupt()) }
}

fn unsupported_compression() -> SqlError {
    external_error("Unsupported compression algorithm")
}

fn only_packet(bytes: &[u8]) -> Result<(Tag, Vec<u8>)> {
    let mut packets = Packets(bytes);
    packets.next().filter(|_| packets.0.is_empty()).ok_or_else(corrupt)?
}

/// The result counts against the statement's memory as it grows.
fn decompress(body: &[u8]) -> Result<Vec<u8>> {
    let mut decoder: Box<dyn Read> = match body {
        [0, rest @ ..] => Box::new(rest),
        [1, rest @ ..] => Box::new(DeflateDecoder::new(rest)),
        [2, rest @ ..] => Box::new(ZlibDecoder::new(rest)),
        [3, ..] => return Err(unsupported_compression()),
        _ => return Err(corrupt()),
    };

    let mut out = Vec::new();
    while decoder.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut out).map_err(|_| corrupt())? > 0 {
        if out.len() > CONTENT_BYTES_MAX {
            return Err(SqlError::new("54000", "the decompressed message is too large"));
        }
        checkpoint::work(CHUNK_BYTES);
        interrupt::room_for(out.len())?;
    }
    Ok(out)
}
