//! Types with all that is known of them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_error::SqlError;

use super::{Collation, PgType, UserKind};

/// A type with its modifier and, for rows and arrays of them, their fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Type {
    /// The type itself.
    #[serde(rename = "base")]
    pub base: PgType,
    /// PostgreSQL's type modifier; -1 for none.
    #[serde(rename = "typmod")]
    pub typmod: i32,
    /// `None` too for rows whose fields may differ from one to the next. Those of a composite type are in [`super::UserTypes`].
    #[serde(skip)]
    pub fields: Option<Arc<[Field]>>,
    /// The domain that it, or each of its elements, was declared as.
    #[serde(rename = "domain", default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<Domain>,
    /// The declared or derived collation. See [`Type::effective_collation`].
    #[serde(rename = "collation", default, skip_serializing_if = "Collation::is_default")]
    pub collation: Collation,
    /// The collation comes from a COLLATE clause in the expression, and so overrides those of columns.
    #[serde(skip)]
    pub has_explicit_collation: bool,
    /// A cast such as `x::varchar` has dropped the modifier. The values still fit it, so plans keep using it, but clients
    /// and new columns get [`Type::visible_typmod`].
    #[serde(skip)]
    pub hides_typmod: bool,
}

/// Ignores collations: `x COLLATE "C"` has the same value as `x`. Operations that depend on one carry it themselves.
impl PartialEq for Type {
    fn eq(&self, other: &Type) -> bool {
        (self.base, self.typmod, &self.fields, self.domain) == (other.base, other.typmod, &other.fields, other.domain)
    }
}

/// A domain, as a [`Type`] refers to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Domain {
    /// Its OID.
    #[serde(rename = "oid")]
    pub oid: u32,
    /// The type of its values, which tells an array of the domain from a domain over an array, and both from their elements.
    #[serde(rename = "base")]
    pub base: PgType,
}

/// A field of a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Field {
    /// Its name.
    #[serde(rename = "name")]
    pub name: String,
    /// Its type.
    #[serde(rename = "ty")]
    pub ty: Type,
}

impl From<PgType> for Type {
    fn from(base: PgType) -> Type {
        Type::new(base, -1)
    }
}

impl Type {
    /// One without fields.
    pub fn new(base: PgType, typmod: i32) -> Type {
        Type {
            base,
            typmod,
            fields: None,
            domain: None,
            collation: Collation::Default,
            has_explicit_collation: false,
            hides_typmod: false,
        }
    }

    /// The modifier that PostgreSQL gives an expression of this type.
    pub fn visible_typmod(&self) -> i32 {
        if self.hides_typmod { -1 } else { self.typmod }
    }

    /// The collation of its values. The type `name` has `"C"` unless another is given.
    pub fn effective_collation(&self) -> Collation {
        let is_name = matches!(self.base, PgType::Name | PgType::NameArray);
        if is_name && self.collation.is_default() && !self.has_explicit_collation {
            Collation::C
        } else {
            self.collation
        }
    }

    /// This type as the result of an operation on `inputs`. An explicit collation overrides an implicit one, which
    /// overrides the default. Different implicit ones conflict. A collation that the type already has yields only to an
    /// explicit one.
    #[must_use]
    pub fn collated_like<'a>(mut self, inputs: impl IntoIterator<Item = &'a Type>) -> Type {
        if !self.base.is_collatable() {
            return self;
        }

        let is_derived = self.collation.is_default();
        for input in inputs {
            let collation = input.effective_collation();
            if self.has_explicit_collation {
                break;
            } else if input.has_explicit_collation || self.collation.is_default() {
                self.collation = collation;
                self.has_explicit_collation = input.has_explicit_collation;
            } else if is_derived && !collation.is_default() && collation.conflicts_with(self.collation) {
                self.collation = Collation::Indeterminate;
            }
        }
        self
    }

    /// That of rows with these fields.
    pub fn record(fields: Arc<[Field]>) -> Type {
        Type { fields: Some(fields), ..PgType::Record.into() }
    }

    /// That of an array of these.
    ///
    /// # Errors
    /// 42704 for an array.
    pub fn array(&self) -> Result<Type, SqlError> {
        let missing = || SqlError::new("42704", format!("could not find array type for data type {}", self.base));
        Ok(Type { base: self.base.array().ok_or_else(missing)?, ..self.clone() })
    }

    /// Whether it is an array, of which a larger one is made by adding a dimension, and is of the same type.
    pub fn is_nested_in_arrays(&self) -> bool {
        self.base.is_array() && !self.base.is_vector()
    }

    /// Whether its values have an equality and an order.
    pub fn is_comparable(&self) -> bool {
        let scalar = self.base.element().unwrap_or(self.base);
        !matches!(scalar, PgType::Json | PgType::Void)
            && scalar.methods().is_none_or(|methods| methods.is_ordered())
            && self.fields.iter().all(|fields| fields.iter().all(|field| field.ty.is_comparable()))
    }

    /// Whether the fields of both have the same types, as far as they are known.
    pub fn has_fields_like(&self, other: &Type) -> bool {
        let (Some(ours), Some(theirs)) = (&self.fields, &other.fields) else { return true };
        let is_like =
            |(one, other): (&Field, &Field)| one.ty.base == other.ty.base && one.ty.has_fields_like(&other.ty);
        ours.len() == theirs.len() && ours.iter().zip(theirs.iter()).all(is_like)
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
