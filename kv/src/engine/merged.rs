//! A cursor with writes on top of it: they replace what lies below, and deletions hide it.

use bytes::Bytes;

use super::{Cursor, EngineError, WriteOp};

/// REQUIRES: the writes are to different keys within the cursor's span, in its direction.
pub(super) fn merged<'a>(
    below: Box<dyn Cursor + 'a>,
    mut above: impl Iterator<Item = WriteOp> + Send + 'a,
    reverse: bool,
) -> Box<dyn Cursor + 'a> {
    match above.next() {
        None => below,
        top => Box::new(Merged { below, above, reverse, below_valid: false, top, at: At::Below }),
    }
}

/// Where a merged cursor stands.
enum At {
    Below,
    Above,
}

struct Merged<'a, I> {
    below: Box<dyn Cursor + 'a>,
    above: I,
    reverse: bool,
    below_valid: bool,
    top: Option<WriteOp>,
    at: At,
}

impl<I: Iterator<Item = WriteOp> + Send> Cursor for Merged<'_, I> {
    fn advance(&mut self) -> Result<bool, EngineError> {
        match self.at {
            At::Below => self.below_valid = self.below.advance()?,
            At::Above => self.top = self.above.next(),
        }
        loop {
            let Some(WriteOp { key, value }) = &self.top else {
                self.at = At::Below;
                return Ok(self.below_valid);
            };
            if self.below_valid {
                let order = self.below.key().cmp(&key[..]);
                let order = if self.reverse { order.reverse() } else { order };
                if order.is_lt() {
                    self.at = At::Below;
                    return Ok(true);
                }
                if order.is_eq() {
                    self.below_valid = self.below.advance()?;
                }
            }
            if value.is_some() {
                self.at = At::Above;
                return Ok(true);
            }
            self.top = self.above.next();
        }
    }

    fn key(&self) -> &[u8] {
        match (&self.at, &self.top) {
            (At::Above, Some(WriteOp { key, .. })) => key,
            _ => self.below.key(),
        }
    }

    fn value(&self) -> &[u8] {
        match (&self.at, &self.top) {
            (At::Above, Some(WriteOp { value: Some(value), .. })) => value,
            _ => self.below.value(),
        }
    }

    fn value_bytes(&self) -> Bytes {
        match (&self.at, &self.top) {
            (At::Above, Some(WriteOp { value: Some(value), .. })) => value.clone(),
            _ => self.below.value_bytes(),
        }
    }
}
