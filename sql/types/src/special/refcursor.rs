//! refcursor, the name of a cursor, and the pseudo-type cstring. Both are text without operators.

use super::base_type::{BaseType, Result};
use crate::{Encoding, PgType, Special, TextStyle, TypeSettings};

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        Ok(Special::Encoded(ty, text.into()))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        value.encoded_text().to_owned()
    }

    fn receive(&self, bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special> {
        self.parse(&settings.style.encoding.decode(bytes)?, ty, settings)
    }

    fn send(&self, value: &Special, encoding: Encoding) -> Result<Vec<u8>> {
        encoding.encode(value.encoded_text()).map(Vec::from)
    }

    fn is_ordered(&self) -> bool {
        false
    }
}
