//! The types that users make: enums, composites, domains, ranges.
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

use std::sync::Arc;

use sql_error::{SqlError, code};

use super::{Datum, Domain, EnumValue, Field, PgType, Type, UserKind};

/// What a type consists of that a user has made.
#[derive(Clone, Debug)]
pub enum UserType {
    /// The values in their order.
    Enum(Vec<Arc<EnumValue>>),
    /// The fields, and the ascending positions that dropped fields still occupy in stored values.
    Composite(Arc<[Field]>, Vec<usize>),
    /// The type that it was declared over.
    Domain(Type),
    /// A range or a multirange, which its kind describes fully.
    Range(UserKind),
}

/// Types that users have made, by OID.
#[derive(Clone, Debug, Default)]
pub struct UserTypes(imbl::OrdMap<u32, Arc<UserType>>);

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
                UserType::Composite(..) => UserKind::Composite,
                UserType::Domain(_) => UserKind::Domain,
                UserType::Range(kind) => kind,
            };
            Some(PgType::User(kind, oid))
        };
        PgType::from_oid(oid).or_else(|| own(oid)).or_else(|| own(oid.checked_sub(1)?)?.array())
    }

    /// The values of an enum, in their order; none of any other type.
    pub fn values(&self, ty: PgType) -> &[Arc<EnumValue>] {
        if let Some(UserType::Enum(values)) = self.find(ty) { values } else { &[] }
    }

    /// The value of an enum that is stored as this key.
    pub fn value_by_key(&self, ty: PgType, key: &[u8]) -> Option<Datum> {
        let values = self.values(ty);
        values.binary_search_by(|value| value.key[..].cmp(key)).ok().map(|at| Datum::Enum(values[at].clone()))
    }

    /// The fields of a composite type.
    pub fn fields(&self, ty: PgType) -> Option<&Arc<[Field]>> {
        if let Some(UserType::Composite(fields, _)) = self.find(ty) { Some(fields) } else { None }
    }

    /// The ascending positions that the dropped fields of a composite type still occupy in stored values.
    pub fn dropped_slots(&self, ty: PgType) -> &[usize] {
        if let Some(UserType::Composite(_, slots)) = self.find(ty) { slots } else { &[] }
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

    /// A row of a composite type with another value in the field that these places lead to. A NULL on the way is a row of NULLs.
    ///
    /// # Errors
    /// XX000 when there is no such field.
    pub fn with_field(&self, row: Datum, ty: PgType, path: &[usize], value: Datum) -> Result<Datum, SqlError> {
        let Some((place, rest)) = path.split_first() else { return Ok(value) };
        let fields = self.fields(ty).filter(|fields| *place < fields.len());
        let fields = fields.ok_or_else(|| SqlError::internal("a field is assigned to that is not there"))?;
        let mut values = if let Datum::Record(record) = row { record.values } else { Vec::new() };
        values.resize(fields.len(), Datum::Null);
        values[*place] = self.with_field(std::mem::take(&mut values[*place]), fields[*place].ty.base, rest, value)?;
        Datum::record(fields.clone(), values)
    }

    pub(super) fn get(&self, ty: PgType) -> Result<&UserType, SqlError> {
        self.find(ty).ok_or_else(|| undefined(ty))
    }

    fn find(&self, ty: PgType) -> Option<&UserType> {
        self.0.get(&ty.oid()).map(|found| &**found)
    }
}

fn undefined(ty: PgType) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("type with OID {} does not exist", ty.oid()))
}
