//! An internal type for a value paired with its sort key: the key's length in 32 bits, the key, then the value.
//!
//! It exists only within plans. SQL cannot name it, and it is never stored.

use sql_error::SqlError;

use super::base_type::{BaseType, Result, mismatch};
use crate::{PgType, Special, TextStyle, TypeSettings};

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, _: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        Err(SqlError::unsupported(format!("input of type {ty}")))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        value.encoded_bytes().escape_ascii().to_string()
    }

    fn receive(&self, _: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special> {
        self.parse("", ty, settings)
    }

    fn key(&self, value: &Special) -> Vec<u8> {
        let Some((length, rest)) = value.encoded_bytes().split_first_chunk() else { mismatch() };
        rest[..u32::from_be_bytes(*length) as usize].to_vec()
    }

    fn load_key(&self, key: &[u8], ty: PgType) -> Option<Special> {
        Some(Special::Encoded(ty, [&(key.len() as u32).to_be_bytes()[..], key].concat()))
    }
}
