//! Base types that are defined by a table of methods, one module each.
//!
//! They share one variant of [`crate::Datum`], so the code that stores, sorts and sends values knows only these forms:
//!
//! | form | to | from |
//! |---|---|---|
//! | text | [`Special::to_text`] | [`Special::parse`] |
//! | a client's binary | [`Special::send`] | [`Special::receive`] |
//! | a stored row | [`Special::to_bytes`] | [`Special::from_bytes`] |
//! | a key, which also defines order, equality and hashing | [`Special::to_key`] | [`Special::from_key`] |
//!
//! To add a type, implement [`BaseType`] in a module here, give the type its name and OIDs in [`PgType`], and list it in
//! [`PgType::methods`]. The types of extensions are here too, because rows must decode without a catalog.
//!
//! Source: PostgreSQL 15 manual, chapter 8 and appendix F.

mod base_type;
mod cid;
pub mod citext;
mod collated;
pub mod cube;
mod figure;
pub mod hstore;
pub mod isn;
mod json_path;
pub mod lquery;
mod lsn;
pub mod ltree;
pub mod ltxtquery;
mod mac_address;
pub mod money;
mod refcursor;
pub mod snapshot;
mod text_search;
pub mod tid;
mod time_tz;
pub mod vector;
pub mod xid8;
pub mod xml;

use base_type::{BaseType, Result};
use sql_error::SqlError;

use crate::{Encoding, PgType, Special, TextStyle, TypeSettings};

impl PgType {
    /// The methods of a type whose values are `Datum::Special`.
    pub(crate) const fn methods(self) -> Option<&'static dyn BaseType> {
        let methods: &'static dyn BaseType = match self {
            PgType::Cid => &cid::Methods,
            PgType::Cube => &cube::Methods,
            PgType::Citext => &citext::Methods,
            PgType::Collated => &collated::Methods,
            PgType::Hstore => &hstore::Methods,
            PgType::JsonPath => &json_path::Methods,
            PgType::Lquery => &lquery::Methods,
            PgType::Lsn => &lsn::Methods,
            PgType::Ltree => &ltree::Methods,
            PgType::Ltxtquery => &ltxtquery::Methods,
            PgType::MacAddr | PgType::MacAddr8 => &mac_address::Methods,
            PgType::Money => &money::Methods,
            PgType::PgSnapshot | PgType::TxidSnapshot => &snapshot::Methods,
            PgType::PgVector | PgType::HalfVector => &vector::Methods,
            PgType::Cstring | PgType::Refcursor => &refcursor::Methods,
            PgType::Tid => &tid::Methods,
            PgType::TimeTz => &time_tz::Methods,
            PgType::TsQuery => &text_search::QueryMethods,
            PgType::TsVector => &text_search::VectorMethods,
            PgType::Xid8 => &xid8::Methods,
            PgType::Xml => &xml::Methods,
            _ if self.is_product_number() => &isn::Methods,
            _ if self.is_geometric() => &figure::Methods,
            _ => return None,
        };
        Some(methods)
    }

    /// Whether values are `Datum::Special`.
    pub const fn is_special(self) -> bool {
        self.methods().is_some()
    }

    /// Whether this is a special type whose values may be read from index keys.
    pub fn has_exact_key(self) -> bool {
        self.methods().is_some_and(|methods| methods.has_exact_key())
    }

    /// The typmod for the list in `name(…)` of an extension's type; `None` if the type takes no such list.
    pub fn modifier(self, list: &[String]) -> Option<Result<i32>> {
        let scalar = self.element().unwrap_or(self);
        scalar.methods()?.modifier(list, scalar)
    }
}

fn methods_of(ty: PgType) -> Result<&'static dyn BaseType> {
    ty.methods().ok_or_else(|| SqlError::internal(format!("type {ty} has no table of methods")))
}

impl Special {
    /// Reads the text format. REQUIRES: [`PgType::is_special`].
    ///
    /// # Errors
    /// 22P02, or the code that PostgreSQL has for the type.
    pub fn parse(text: &str, ty: PgType, typmod: i32, settings: &TypeSettings) -> Result<Special> {
        methods_of(ty)?.parse(text, ty, settings)?.fit(typmod)
    }

    /// The text format.
    pub fn to_text(&self, style: TextStyle) -> String {
        self.methods().format(self, style)
    }

    /// PostgreSQL's binary format.
    ///
    /// # Errors
    /// As [`Encoding::encode`].
    pub fn send(&self, encoding: Encoding) -> Result<Vec<u8>> {
        self.methods().send(self, encoding)
    }

    /// Reads the binary format.
    ///
    /// # Errors
    /// 22P03 or 08P01 for malformed bytes; as [`Special::parse`] where the format contains text.
    pub fn receive(bytes: &[u8], ty: PgType, typmod: i32, settings: &TypeSettings) -> Result<Special> {
        methods_of(ty)?.receive(bytes, ty, settings)?.fit(typmod)
    }

    /// The bytes in a stored row.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.methods().store(self)
    }

    /// Reads the bytes of a stored row, without validating them fully.
    ///
    /// # Errors
    /// 22P03 or 08P01 for malformed bytes.
    pub fn from_bytes(bytes: &[u8], ty: PgType) -> Result<Special> {
        methods_of(ty)?.load(bytes, ty)
    }

    /// The bytes in an index key. For a type without an order, they only tell values apart.
    pub fn to_key(&self) -> Vec<u8> {
        self.methods().key(self)
    }

    /// A value of this type that has this key.
    pub fn from_key(key: &[u8], ty: PgType) -> Option<Special> {
        ty.methods()?.load_key(key, ty)
    }

    /// Applies a typmod; -1 for none.
    pub(crate) fn fit(self, typmod: i32) -> Result<Special> {
        if typmod < 0 { Ok(self) } else { self.methods().fit(self, typmod) }
    }

    fn methods(&self) -> &'static dyn BaseType {
        self.ty().methods().expect("a special value has a special type")
    }
}
