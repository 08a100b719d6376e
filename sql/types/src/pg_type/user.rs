//! What a [`PgType`] tells of a type that a user has made, and how it is stored.

use serde::{Deserialize, Serialize};

use super::{PgType, UserKind};

/// The built-in type of a user-defined range's bounds. Its OID is held in two bytes, which keeps a [`PgType`] at eight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subtype([u8; 2]);

const _: () = assert!(size_of::<PgType>() == 8);

impl Subtype {
    /// `None` unless the type is built in.
    pub fn of(ty: PgType) -> Option<Subtype> {
        u16::try_from(ty.oid()).ok().filter(|_| ty.user_oid().is_none()).map(|oid| Subtype(oid.to_be_bytes()))
    }

    /// The type.
    pub fn ty(self) -> PgType {
        PgType::from_oid(u16::from_be_bytes(self.0).into()).expect("a subtype is built in")
    }
}

impl Serialize for Subtype {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.ty().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Subtype {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Subtype, D::Error> {
        Subtype::of(PgType::deserialize(deserializer)?)
            .ok_or_else(|| serde::de::Error::custom("a subtype must be built in"))
    }
}

impl UserKind {
    /// Part of the format on disk. The OID of a subtype is above the low four bits.
    fn number(self) -> u64 {
        match self {
            UserKind::Enum => 0,
            UserKind::Composite => 1,
            UserKind::Domain => 2,
            UserKind::Range(subtype) => u64::from(subtype.ty().oid()) << 4 | 3,
            UserKind::Multirange(subtype) => u64::from(subtype.ty().oid()) << 4 | 4,
        }
    }

    fn from_number(number: u64) -> Option<UserKind> {
        let subtype = || Subtype::of(PgType::from_oid((number >> 4) as u32)?);
        match number {
            0 => Some(UserKind::Enum),
            1 => Some(UserKind::Composite),
            2 => Some(UserKind::Domain),
            _ if number & 15 == 3 => subtype().map(UserKind::Range),
            _ if number & 15 == 4 => subtype().map(UserKind::Multirange),
            _ => None,
        }
    }
}

impl PgType {
    /// From the OID of a user-defined range type to that of its multirange type. Stored types depend on this value.
    pub const MULTIRANGE_OFFSET: u32 = 3;

    /// OIDs from here on belong to the row types of relations, and are not allocated. Stored types depend on this value.
    pub const FIRST_ROW_TYPE_OID: u32 = 1 << 30;

    /// The row type of a table or a view. Its OID, and the next one for its array type, follow from the relation's.
    pub const fn row_of(relation: u32) -> PgType {
        PgType::User(UserKind::Composite, Self::FIRST_ROW_TYPE_OID + 2 * relation)
    }

    /// The relation whose row type, or whose row type's array type, has this OID.
    pub fn relation_of_oid(oid: u32) -> Option<u32> {
        Some(oid.checked_sub(Self::FIRST_ROW_TYPE_OID)? / 2).filter(|relation| *relation < Self::FIRST_ROW_TYPE_OID)
    }

    /// The table or view whose row type this is.
    pub fn relation(self) -> Option<u32> {
        if let PgType::User(UserKind::Composite, oid) = self { Self::relation_of_oid(oid) } else { None }
    }

    /// The OID of the type that a user has made, if this is one or an array of one.
    pub const fn user_oid(self) -> Option<u32> {
        if let PgType::User(_, oid) | PgType::UserArray(_, oid) = self { Some(oid) } else { None }
    }

    /// Whether values are `Datum::Record`.
    pub const fn is_row(self) -> bool {
        matches!(self, PgType::Record | PgType::User(UserKind::Composite, _))
    }

    /// The number that it is stored as: the OID, and above its 32 bits the kind of a type that a user has made.
    #[inline]
    pub fn code(self) -> u64 {
        match self {
            PgType::User(kind, oid) => (2 * kind.number() + 1) << 32 | u64::from(oid),
            PgType::UserArray(kind, oid) => (2 * kind.number() + 2) << 32 | u64::from(oid),
            built_in => u64::from(built_in.oid()),
        }
    }

    /// The type of a [`PgType::code`].
    pub fn from_code(code: u64) -> Option<PgType> {
        let Some(tag) = (code >> 32).checked_sub(1) else { return PgType::from_oid(code as u32) };
        let ty = PgType::User(UserKind::from_number(tag / 2)?, code as u32);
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
