//! tsquery.

use super::base_type::{BaseType, Result, mismatch};
use crate::tsquery::TsQuery;
use crate::{PgType, Special, TextStyle, TypeSettings};

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, _: &TypeSettings) -> Result<Special> {
        text.parse().map(Special::TsQuery)
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let Special::TsQuery(query) = value else { mismatch() };
        query.to_string()
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        self.load(bytes, ty)
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        let Special::TsQuery(query) = value else { mismatch() };
        query.to_bytes()
    }

    fn load(&self, bytes: &[u8], _: PgType) -> Result<Special> {
        TsQuery::from_bytes(bytes).map(Special::TsQuery)
    }
}
