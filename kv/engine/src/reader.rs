//! The interface through which a snapshot of a store is read.

use std::any::Any;

use bytes::Bytes;

use crate::{EngineError, Landmarks, SpanSizes};

/// A consistent view of an [`Engine`](crate::Engine).
pub trait Reader: Send + Sync {
    /// The value of a key.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// A cursor over `[start, end)`, from the end when `reverse`. An empty `end` is the end of the keyspace.
    fn cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> Box<dyn Cursor + '_>;

    /// The first of the entries whose keys begin with a prefix. REQUIRES: its last byte is below 0xff.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    fn head(&self, prefix: &[u8]) -> Result<Head, EngineError> {
        Head::read(self, prefix)
    }

    /// Estimates for the parts of `[start, end)`. An engine on disk takes them from its indexes; this default reads the whole span.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    fn span_sizes(&self, start: &[u8], end: &[u8]) -> Result<SpanSizes<'_>, EngineError> {
        let (mut cursor, mut landmarks) = (self.cursor(start, end, false), Landmarks::default());
        while cursor.advance()? {
            landmarks.push(cursor.key(), (cursor.key().len() + cursor.value().len()) as u64);
        }
        Ok(landmarks.into_sizes())
    }

    /// State that a layer above the engine keeps with this view, such as its position in the live-key index.
    fn attachment(&self) -> Option<&dyn Any> {
        None
    }

    /// The keys in `[start, end)` for which it shows writes that the engine does not have. REQUIRES: `start < end`.
    fn pending_keys(&self, _start: &[u8], _end: &[u8]) -> Vec<Bytes> {
        Vec::new()
    }
}

/// What stands first under a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The value of the key that is the prefix itself.
    pub own: Option<Bytes>,
    /// The first longer key, less the prefix, and its value.
    pub first: Option<(Bytes, Bytes)>,
}

impl Head {
    /// The prefix itself is asked for by its key instead of being met on the way: one that is often written and deleted has left many
    /// tombstones behind, and a log-structured merge tree steps over each of them.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    pub fn read(reader: &(impl Reader + ?Sized), prefix: &[u8]) -> Result<Head, EngineError> {
        let own = reader.get(prefix)?;
        let (start, end) = longer_keys(prefix);
        let mut cursor = reader.cursor(&start, &end, false);
        let first =
            cursor.advance()?.then(|| (Bytes::copy_from_slice(&cursor.key()[prefix.len()..]), cursor.value_bytes()));
        Ok(Head { own, first })
    }
}

/// The span of the keys that begin with a prefix, and go on.
pub fn longer_keys(prefix: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let mut end = prefix.to_vec();
    *end.last_mut().expect("a prefix is not empty") += 1;
    ([prefix, &[0]].concat(), end)
}

/// A walk over entries in order. It stands before the first entry until [`Cursor::advance`] is called.
pub trait Cursor: Send {
    /// Goes to the next entry; `false` when there is none.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    fn advance(&mut self) -> Result<bool, EngineError>;

    /// The key of the present entry. REQUIRES: the last `advance` returned `true`.
    fn key(&self) -> &[u8];

    /// The value of the present entry. REQUIRES: the last `advance` returned `true`.
    fn value(&self) -> &[u8];

    /// The value of the present entry, to keep. REQUIRES: the last `advance` returned `true`.
    fn value_bytes(&self) -> Bytes {
        Bytes::copy_from_slice(self.value())
    }
}
