//! tsvector and tsquery.

use sql_error::SqlError;

use super::base_type::{BaseType, Result, mismatch};
use crate::tsquery::TsQuery;
use crate::tsvector::TsVector;
use crate::{Encoding, PgType, Special, TextStyle, TypeSettings};

pub(super) struct VectorMethods;

impl BaseType for VectorMethods {
    fn parse(&self, text: &str, _: PgType, _: &TypeSettings) -> Result<Special> {
        text.parse().map(Special::TsVector)
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let Special::TsVector(vector) = value else { mismatch() };
        vector.to_string()
    }

    fn receive(&self, bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special> {
        require_verbatim(ty, settings.style.encoding).and_then(|()| self.load(bytes, ty))
    }

    fn send(&self, value: &Special, encoding: Encoding) -> Result<Vec<u8>> {
        require_verbatim(value.ty(), encoding).map(|()| self.store(value))
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        let Special::TsVector(vector) = value else { mismatch() };
        vector.to_bytes()
    }

    fn load(&self, bytes: &[u8], _: PgType) -> Result<Special> {
        TsVector::from_bytes(bytes).map(Special::TsVector)
    }

    fn key(&self, value: &Special) -> Vec<u8> {
        let Special::TsVector(vector) = value else { mismatch() };
        vector.to_key()
    }

    fn load_key(&self, key: &[u8], _: PgType) -> Option<Special> {
        TsVector::from_key(key).map(Special::TsVector)
    }

    fn has_exact_key(&self) -> bool {
        true
    }
}

pub(super) struct QueryMethods;

impl BaseType for QueryMethods {
    fn parse(&self, text: &str, _: PgType, _: &TypeSettings) -> Result<Special> {
        text.parse().map(Special::TsQuery)
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let Special::TsQuery(query) = value else { mismatch() };
        query.to_string()
    }

    fn receive(&self, bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special> {
        require_verbatim(ty, settings.style.encoding).and_then(|()| self.load(bytes, ty))
    }

    fn send(&self, value: &Special, encoding: Encoding) -> Result<Vec<u8>> {
        require_verbatim(value.ty(), encoding).map(|()| self.store(value))
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        let Special::TsQuery(query) = value else { mismatch() };
        query.to_bytes()
    }

    fn load(&self, bytes: &[u8], _: PgType) -> Result<Special> {
        TsQuery::from_bytes(bytes).map(Special::TsQuery)
    }
}

/// The words in the binary formats are not converted to a client's encoding.
fn require_verbatim(ty: PgType, encoding: Encoding) -> Result<()> {
    if encoding.is_verbatim() {
        return Ok(());
    }
    Err(SqlError::unsupported(format!("a {ty} in binary format and the encoding {}", encoding.name())))
}
