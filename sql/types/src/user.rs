//! The types that users make: enums, composites, domains.
//!
//! ```text
//!   declared as   PgType of its values   Type::domain   Datum
//!   enum          User(Enum, oid)        none           Enum: the label, and a key that orders it
//!   composite     User(Composite, oid)   none           Record, with its fields
//!   domain        that of its base       the domain     that of its base
//! ```
//!
//! A value carries all that it takes to compare and to print it. Only reading one needs [`UserTypes`], which belongs to one snapshot of
//! a catalog. Operators and functions never meet a domain, as in PostgreSQL, where it is reduced to its base before they are chosen.
//!
//! Knows nothing of schemas, and of the constraints of domains, which are expressions.
//!
//! Source: PostgreSQL 15 manual, 8.7 (enumerated types), 8.16 (composite types), 8.18 (domain types).

mod composite;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_error::{SqlError, code};

pub(super) use composite::cast_record;

use super::{Datum, Field, PgType, Type, TypeSettings, UserKind, binary, format_type, from_sql_name, parse_text};

/// With an OID behind it, stands for the name of a type where no catalog is at hand.
pub(super) const PLACEHOLDER: &str = "type#";

/// The kinds in the order of their numbers in [`PgType::code`], which is part of the format on disk.
const KINDS: [UserKind; 3] = [UserKind::Enum, UserKind::Composite, UserKind::Domain];

/// A value of an enum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnumValue {
    /// The OID of its type.
    pub type_oid: u32,
    /// What is stored of it. Keys compare as the values were declared; a value keeps its key for ever.
    pub key: Vec<u8>,
    /// What it is called.
    pub label: String,
}

/// A domain, as a [`Type`] refers to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Domain {
    /// Its OID.
    pub oid: u32,
    /// The type of its values, which tells an array of the domain from a domain over an array, and both from their elements.
    pub base: PgType,
}

/// What a type consists of that a user has made.
#[derive(Clone, Debug)]
pub enum UserType {
    /// The values in their order.
    Enum(Vec<Arc<EnumValue>>),
    /// The fields.
    Composite(Arc<[Field]>),
    /// The type that it was declared over.
    Domain(Type),
}

/// Types that users have made, by OID.
#[derive(Clone, Debug, Default)]
pub struct UserTypes(BTreeMap<u32, Arc<UserType>>);

impl UserTypes {
    /// Adds or replaces a type.
    pub fn insert(&mut self, oid: u32, ty: UserType) {
        self.0.insert(oid, Arc::new(ty));
    }

    /// Removes a type.
    pub fn remove(&mut self, oid: u32) {
        self.0.remove(&oid);
    }

    /// The type with this OID: a built-in one, one of these, or an array of one.
    pub fn by_oid(&self, oid: u32) -> Option<PgType> {
        let own = |oid: u32| {
            let kind = match **self.0.get(&oid)? {
                UserType::Enum(_) => UserKind::Enum,
                UserType::Composite(_) => UserKind::Composite,
                UserType::Domain(_) => UserKind::Domain,
            };
            Some(PgType::User(kind, oid))
        };
        PgType::from_oid(oid).or_else(|| own(oid)).or_else(|| own(oid.checked_sub(1)?)?.array())
    }

    /// The values of an enum, in their order; none of any other type.
    pub fn values(&self, ty: PgType) -> &[Arc<EnumValue>] {
        if let Ok(UserType::Enum(values)) = self.get(ty) { values } else { &[] }
    }

    /// The value of an enum that is stored as this key.
    pub fn value_by_key(&self, ty: PgType, key: &[u8]) -> Option<Datum> {
        let values = self.values(ty);
        values.binary_search_by(|value| value.key[..].cmp(key)).ok().map(|at| Datum::Enum(values[at].clone()))
    }

    /// The fields of a composite type.
    pub fn fields(&self, ty: PgType) -> Option<&Arc<[Field]>> {
        if let Ok(UserType::Composite(fields)) = self.get(ty) { Some(fields) } else { None }
    }

    /// A declared type as its values have it: a domain becomes its base type with [`Type::domain`] set.
    ///
    /// # Errors
    /// 42704 for a domain that is not there; 0A000 for an array of a domain over an array.
    pub fn resolve(&self, declared: &Type) -> Result<Type, SqlError> {
        match declared.base {
            PgType::UserArray(kind @ UserKind::Domain, oid) => {
                let element = self.resolve(&PgType::User(kind, oid).into())?;
                let base = element.base.array();
                Ok(Type {
                    base: base.ok_or_else(|| SqlError::unsupported("an array of a domain over an array"))?,
                    ..element
                })
            }
            ty @ PgType::User(UserKind::Domain, oid) => match self.get(ty)? {
                UserType::Domain(over) => Ok(Type { domain: Some(Domain { oid, base: over.base }), ..over.clone() }),
                _ => Err(undefined(ty)),
            },
            _ => Ok(declared.clone()),
        }
    }

    fn get(&self, ty: PgType) -> Result<&UserType, SqlError> {
        self.0.get(&ty.oid()).map(|found| &**found).ok_or_else(|| undefined(ty))
    }
}

impl PgType {
    /// The OID of the type that a user has made, if this is one or an array of one.
    pub const fn user_oid(self) -> Option<u32> {
        if let PgType::User(_, oid) | PgType::UserArray(_, oid) = self { Some(oid) } else { None }
    }

    /// Whether values are `Datum::Record`.
    pub const fn is_row(self) -> bool {
        matches!(self, PgType::Record | PgType::User(UserKind::Composite, _))
    }

    /// The number that it is stored as: the OID, and above its 32 bits the kind of a type that a user has made.
    pub fn code(self) -> u64 {
        match self {
            PgType::User(kind, oid) => (2 * kind as u64 + 1) << 32 | u64::from(oid),
            PgType::UserArray(kind, oid) => (2 * kind as u64 + 2) << 32 | u64::from(oid),
            built_in => u64::from(built_in.oid()),
        }
    }

    /// The type of a [`PgType::code`].
    pub fn from_code(code: u64) -> Option<PgType> {
        let Some(tag) = (code >> 32).checked_sub(1) else { return PgType::from_oid(code as u32) };
        let ty = PgType::User(*KINDS.get(tag as usize / 2)?, code as u32);
        if tag % 2 == 0 { Some(ty) } else { ty.array() }
    }
}

impl Serialize for PgType {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(self.code())
    }
}

impl<'de> Deserialize<'de> for PgType {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<PgType, D::Error> {
        let code = u64::deserialize(deserializer)?;
        PgType::from_code(code).ok_or_else(|| serde::de::Error::custom(format!("no type has the OID {code}")))
    }
}

impl Type {
    /// The type as it was declared: its domain, or an array of that, if it has one.
    pub fn declared(&self) -> PgType {
        match self.domain {
            Some(Domain { oid, base }) if base == self.base => PgType::User(UserKind::Domain, oid),
            Some(Domain { oid, base }) if base.array() == Some(self.base) => PgType::UserArray(UserKind::Domain, oid),
            _ => self.base,
        }
    }

    /// The type that a client is told for a column: the base of a domain, but an array of a domain as it is.
    pub fn on_the_wire(&self) -> PgType {
        if let array @ PgType::UserArray(..) = self.declared() { array } else { self.base }
    }
}

impl TypeSettings {
    /// As [`format_type`], with the names of the types that users have made.
    pub fn type_name(&self, ty: PgType, typmod: i32) -> String {
        self.name_types(&format_type(ty, typmod))
    }

    /// A text in which the placeholders that [`format_type`] has left are replaced by names.
    pub fn name_types(&self, text: &str) -> String {
        let mut parts = text.split(PLACEHOLDER);
        let mut out = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (digits, rest) = part.split_at(part.bytes().take_while(u8::is_ascii_digit).count());
            match digits.parse().ok().and_then(|oid| self.names.as_ref()?.user_type_name(oid)) {
                Some(name) => out.extend([&name, rest]),
                None => out.extend([PLACEHOLDER, part]),
            }
        }
        out
    }

    /// The OID of the type of this name.
    pub fn type_oid(&self, name: &str) -> Option<u32> {
        let of_user = || self.names.as_ref()?.user_type_oid(name);
        // In quotes, a name such as "Date" is not the built-in one.
        let quoted = if name.contains('"') { of_user() } else { None };
        quoted.or_else(|| from_sql_name(name).map(PgType::oid)).or_else(of_user)
    }
}

/// Reads the text format of a type that a user has made, or of an array of a domain.
pub(super) fn parse(text: &str, ty: PgType, settings: &TypeSettings) -> Result<Datum, SqlError> {
    let base = settings.user_types.resolve(&ty.into())?;
    if base.base != ty {
        return parse_text(text, base.base, base.typmod, settings);
    }
    if let UserType::Composite(fields) = settings.user_types.get(ty)? {
        return composite::parse(text, fields, settings);
    }
    let found = settings.user_types.values(ty).iter().find(|value| value.label == text);
    found.cloned().map(Datum::Enum).ok_or_else(|| {
        let message = format!("invalid input value for enum {}: \"{text}\"", settings.type_name(ty, -1));
        SqlError::new(code::INVALID_TEXT_REPRESENTATION, message)
    })
}

/// Reads the binary format of a type that a user has made. That of an enum is its label.
pub(super) fn decode_binary(bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Datum, SqlError> {
    match settings.user_types.get(ty)? {
        UserType::Enum(_) => parse(binary::utf8(bytes)?, ty, settings),
        UserType::Composite(fields) => composite::decode_binary(bytes, fields, settings),
        UserType::Domain(over) => binary::decode_binary(bytes, over.declared(), over.typmod, settings),
    }
}

/// The type by which an array is printed: its own, where a client knows it as an array of a domain.
pub(super) fn without_domain(ty: PgType, array: &Datum) -> PgType {
    if let PgType::UserArray(UserKind::Domain, _) = ty { array.natural_type().unwrap_or(ty) } else { ty }
}

fn undefined(ty: PgType) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("type with OID {} does not exist", ty.oid()))
}
