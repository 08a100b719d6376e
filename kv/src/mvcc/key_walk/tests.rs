//! Walks with the live-key index: their results against a naive model, and their cost in engine entries.

mod cost;
mod model;

use bytes::Bytes;
use clock::Timestamp;

use crate::engine::WriteOp;
use crate::keys;
use crate::mvcc::key;
use crate::mvcc::value::encode_version;

fn row(number: u64) -> Vec<u8> {
    [&[keys::TABLE][..], &number.to_be_bytes()].concat()
}

fn row_number(key: &Bytes) -> u64 {
    u64::from_be_bytes(key[1..].try_into().unwrap())
}

fn at(wall_ns: u64) -> Timestamp {
    Timestamp::new(wall_ns, 0)
}

fn version(number: u64, wall_ns: u64, value: Option<&[u8]>, is_relaxed: bool) -> WriteOp {
    WriteOp { key: key::version(&row(number), at(wall_ns)), value: Some(encode_version(value, is_relaxed)) }
}
