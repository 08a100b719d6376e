//! cid: the 32-bit number of a command within a transaction, held in big-endian order.

use super::base_type::{BaseType, Result};
use crate::input::{fixed, invalid_syntax};
use crate::{PgType, Special, TextStyle, TypeSettings};

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        let number: u32 = text.trim_ascii().parse().map_err(|_| invalid_syntax("cid", text))?;
        self.load(&number.to_be_bytes(), ty)
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        value.encoded_bytes().try_into().map_or(0, u32::from_be_bytes).to_string()
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        self.load(&fixed::<4>(bytes)?, ty)
    }
}
