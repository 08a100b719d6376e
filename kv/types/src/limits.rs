//! Limits on the length of keys.
//!
//! The storage engine takes keys of at most [`ENGINE_KEY_BYTES_MAX`] bytes. A key reaches it in two escaped forms, and
//! either can be twice as long as the key itself:
//!
//! | form | used for | escaped bytes |
//! |---|---|---|
//! | versioned | versions and intents | `0x00` |
//! | local | transaction records, range descriptors, replicated locks, write receipts | `0x00`, `0x01` |
//!
//! Invariant (`proposed_is_applicable`): a command that exceeds an engine limit is refused before it is proposed. In
//! the log it would stop every replica, and again after each restart.

use bytes::Bytes;

use crate::api::KvError;

/// The longest key that the storage engine takes.
pub const ENGINE_KEY_BYTES_MAX: usize = 65_535;

/// The longest key after escaping. The rest is for prefixes and suffixes, of which a transaction record's are the
/// longest, at 20 bytes.
const ESCAPED_KEY_BYTES_MAX: usize = ENGINE_KEY_BYTES_MAX - 32;

/// Checks that versions and intents of a key can be stored.
///
/// # Errors
/// [`KvError::TooLarge`].
pub fn check_versioned(key: &[u8]) -> Result<(), KvError> {
    check_escaped(key, 0x00)
}

/// Checks that a key can anchor a transaction, start a range or hold a replicated lock. Implies [`check_versioned`].
///
/// # Errors
/// [`KvError::TooLarge`].
pub fn check_local(key: &[u8]) -> Result<(), KvError> {
    check_escaped(key, 0x01)
}

/// The longest prefix of a key that passes [`check_local`]. It lies in the same range as the key, because any range
/// boundary between the two would be too long itself.
pub fn local_prefix(key: &Bytes) -> Bytes {
    if check_local(key).is_ok() {
        return key.clone();
    }

    let mut escaped_bytes = 0;
    let fitting = key.iter().take_while(|byte| {
        escaped_bytes += 1 + usize::from(**byte <= 0x01);
        escaped_bytes <= ESCAPED_KEY_BYTES_MAX
    });
    key.slice(..fitting.count())
}

fn check_escaped(key: &[u8], highest_escaped: u8) -> Result<(), KvError> {
    if key.len() <= ESCAPED_KEY_BYTES_MAX / 2 {
        return Ok(());
    }

    let bytes = key.len() + key.iter().filter(|byte| **byte <= highest_escaped).count();
    if bytes > ESCAPED_KEY_BYTES_MAX { Err(KvError::too_large(bytes, ESCAPED_KEY_BYTES_MAX)) } else { Ok(()) }
}
