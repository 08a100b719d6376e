//! The type of `ctid`: a number that is written `(block,offset)`, the offset being its lowest 16 bits.
//!
//! PostgreSQL's has 48 bits. Here it is a row's primary key, and as long as that needs: a hash would give two rows one `ctid` now and then.

use bigdecimal::num_bigint::BigUint;
use sql_error::checkpoint;

use crate::Special;

/// The length of PostgreSQL's, and the least of ours.
pub(super) const BYTES: usize = 6;

/// No key makes a block of more digits.
const DIGITS_MAX: usize = 160_000;

/// The one of this big-endian number.
pub fn of_number(number: &[u8]) -> Special {
    let digits = &number[number.iter().take_while(|byte| **byte == 0).count()..];
    Special::Tid([&[0; BYTES][digits.len().min(BYTES)..], digits].concat())
}

pub(super) fn parse(text: &str) -> Option<Special> {
    let (block, offset) = text.trim().strip_prefix('(')?.strip_suffix(')')?.split_once(',')?;
    let block: BigUint = Some(block.trim()).filter(|digits| digits.len() <= DIGITS_MAX)?.parse().ok()?;
    Some(of_number(&[&block.to_bytes_be()[..], &offset.trim().parse::<u16>().ok()?.to_be_bytes()].concat()))
}

pub(super) fn format(number: &[u8]) -> String {
    checkpoint::work(8 * number.len());
    let (block, offset) = number.split_last_chunk().expect("a tid has six bytes at least");
    format!("({},{})", BigUint::from_bytes_be(block), u16::from_be_bytes(*offset))
}
