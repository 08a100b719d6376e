//! jsonpath. A row stores the text as it was given.

use super::base_type::{BaseType, Result, mismatch, receive_versioned, send_versioned};
use crate::input::utf8;
use crate::json_path::parse;
use crate::{Encoding, PgType, Special, TextStyle, TypeSettings};

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, _: &TypeSettings) -> Result<Special> {
        parse(text).map(|_| Special::JsonPath(text.to_owned()))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let Special::JsonPath(text) = value else { mismatch() };
        parse(text).map_or_else(|_| text.clone(), |path| path.to_string())
    }

    fn receive(&self, bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special> {
        self.parse(&receive_versioned(bytes, ty, settings)?, ty, settings)
    }

    fn send(&self, value: &Special, encoding: Encoding) -> Result<Vec<u8>> {
        send_versioned(&self.format(value, TextStyle::default()), encoding)
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        let Special::JsonPath(text) = value else { mismatch() };
        text.as_bytes().into()
    }

    fn load(&self, bytes: &[u8], _: PgType) -> Result<Special> {
        Ok(Special::JsonPath(utf8(bytes)?.to_owned()))
    }

    fn is_ordered(&self) -> bool {
        false
    }
}
