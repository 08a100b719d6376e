//! How much a range holds, as ranges tell each other. `kv::mvcc` keeps the numbers exact.

use clock::Timestamp;

/// Counts and sizes of what a span holds. Sizes are of keys as given and of values as encoded, before compression.
///
/// A key is *live* when its newest committed version is not a tombstone. Intents count apart, until they are resolved.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct MvccStats {
    /// Keys with a version or an intent.
    #[prost(int64, tag = "1")]
    pub key_count: i64,
    /// Bytes of those keys, each once, and of the timestamps of versions.
    #[prost(int64, tag = "2")]
    pub key_bytes: i64,
    /// Committed versions, tombstones included.
    #[prost(int64, tag = "3")]
    pub version_count: i64,
    /// Bytes of committed values.
    #[prost(int64, tag = "4")]
    pub value_bytes: i64,
    /// Live keys.
    #[prost(int64, tag = "5")]
    pub live_count: i64,
    /// Bytes of live keys with their newest version.
    #[prost(int64, tag = "6")]
    pub live_bytes: i64,
    /// Intents.
    #[prost(int64, tag = "7")]
    pub intent_count: i64,
    /// Bytes of intents, the values they replaced included.
    #[prost(int64, tag = "8")]
    pub intent_bytes: i64,
}

impl MvccStats {
    /// A key is now there (`sign` 1), or no more (-1).
    pub fn key(&mut self, sign: i64, key_len: usize) {
        self.key_count += sign;
        self.key_bytes += sign * key_len as i64;
    }

    /// A version is now there, or no more.
    pub fn version(&mut self, sign: i64, value_len: usize) {
        self.version_count += sign;
        self.key_bytes += sign * Timestamp::ENCODED_LEN as i64;
        self.value_bytes += sign * value_len as i64;
    }

    /// A version that makes its key live is now the newest, or no more. `value_len` is that of the encoded value.
    pub fn live(&mut self, sign: i64, key_len: usize, value_len: usize) {
        self.live_count += sign;
        self.live_bytes += sign * (key_len + Timestamp::ENCODED_LEN + value_len) as i64;
    }

    /// An intent is now there, or no more.
    pub fn intent(&mut self, sign: i64, intent_len: usize) {
        self.intent_count += sign;
        self.intent_bytes += sign * intent_len as i64;
    }

    /// Bytes in all.
    pub fn total_bytes(&self) -> i64 {
        self.key_bytes + self.value_bytes + self.intent_bytes
    }

    /// Bytes that only readers of the past can see.
    pub fn garbage_bytes(&self) -> i64 {
        self.key_bytes + self.value_bytes - self.live_bytes
    }

    /// Adds another span's statistics, or a delta.
    pub fn add(&mut self, other: &MvccStats) {
        self.combine(other, 1);
    }

    /// Takes another span's statistics away.
    pub fn subtract(&mut self, other: &MvccStats) {
        self.combine(other, -1);
    }

    fn combine(&mut self, other: &MvccStats, sign: i64) {
        self.key_count += sign * other.key_count;
        self.key_bytes += sign * other.key_bytes;
        self.version_count += sign * other.version_count;
        self.value_bytes += sign * other.value_bytes;
        self.live_count += sign * other.live_count;
        self.live_bytes += sign * other.live_bytes;
        self.intent_count += sign * other.intent_count;
        self.intent_bytes += sign * other.intent_bytes;
    }
}
