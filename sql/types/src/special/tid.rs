//! The type of `ctid`: a number that is written `(block,offset)`, the offset being its lowest 16 bits.
//!
//! PostgreSQL's has 48 bits. Here it is a row's primary key, and as long as that needs: a hash would give two rows one `ctid` now and then.

use bigdecimal::num_bigint::BigUint;
use sql_error::{SqlError, checkpoint};

use super::base_type::{BaseType, Result, mismatch};
use crate::input::invalid_syntax;
use crate::{Encoding, PgType, Special, TextStyle, TypeSettings};

/// The length of PostgreSQL's, and the least of ours.
const BYTES: usize = 6;

/// No key makes a block of more digits.
const DIGITS_MAX: usize = 160_000;

/// The one of this big-endian number.
pub fn of_number(number: &[u8]) -> Special {
    let digits = &number[number.iter().take_while(|byte| **byte == 0).count()..];
    Special::Tid([&[0; BYTES][digits.len().min(BYTES)..], digits].concat())
}

fn parse(text: &str) -> Option<Special> {
    let (block, offset) = text.trim().strip_prefix('(')?.strip_suffix(')')?.split_once(',')?;
    let block: BigUint = Some(block.trim()).filter(|digits| digits.len() <= DIGITS_MAX)?.parse().ok()?;
    Some(of_number(&[&block.to_bytes_be()[..], &offset.trim().parse::<u16>().ok()?.to_be_bytes()].concat()))
}

fn format(number: &[u8]) -> String {
    checkpoint::work(8 * number.len());
    let (block, offset) = number.split_last_chunk().expect("a tid has six bytes at least");
    format!("({},{})", BigUint::from_bytes_be(block), u16::from_be_bytes(*offset))
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, _: &TypeSettings) -> Result<Special> {
        parse(text).ok_or_else(|| invalid_syntax("tid", text))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        format(&self.store(value))
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        self.load(bytes, ty)
    }

    fn send(&self, value: &Special, _: Encoding) -> Result<Vec<u8>> {
        let bytes = Some(self.store(value)).filter(|bytes| bytes.len() <= BYTES);
        bytes.ok_or_else(|| SqlError::unsupported("a ctid of more than 48 bits in binary format"))
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        let Special::Tid(bytes) = value else { mismatch() };
        bytes.clone()
    }

    fn load(&self, bytes: &[u8], _: PgType) -> Result<Special> {
        Ok(of_number(bytes))
    }

    fn key(&self, value: &Special) -> Vec<u8> {
        let bytes = self.store(value);
        [&(bytes.len() as u32).to_be_bytes()[..], &bytes[..]].concat()
    }

    fn load_key(&self, key: &[u8], _: PgType) -> Option<Special> {
        key.get(size_of::<u32>()..).map(of_number)
    }
}
