//! What a [`PgType`] tells of a type that a user has made, and how it is stored.

use serde::{Deserialize, Serialize};

use super::{PgType, UserKind};

/// The kinds in the order of their numbers in [`PgType::code`], which is part of the format on disk.
const KINDS: [UserKind; 3] = [UserKind::Enum, UserKind::Composite, UserKind::Domain];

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
    #[inline]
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
