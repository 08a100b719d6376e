//! Field values whose bytes differ between the encodings that a type could have, such as varint, zigzag and fixed.

use bytes::Bytes;
use clock::Timestamp;

/// Needs two bytes as a varint.
pub const U32: u32 = 300;
/// Does not fit in 32 bits.
pub const U64: u64 = 0x01_0203_0405;
/// Negative, and does not fit in 32 bits.
pub const I64: i64 = -0x01_0203_0405;
/// Has a wall time and a logical part.
pub const TIMESTAMP: Timestamp = Timestamp { wall_ns: 0x1122_3344_5566_7788, logical: 9 };

/// Bytes that are not UTF-8.
pub fn blob() -> Bytes {
    Bytes::from_static(b"key\xff")
}

/// A string that is not ASCII.
pub fn text() -> String {
    "é".to_owned()
}
