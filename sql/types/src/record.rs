//! Rows as values, and types with all that is known of them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_error::SqlError;

use super::{CastContext, Datum, Domain, PgType, TypeSettings, cast_context, encode_binary, format_type, to_text};

/// A type with its modifier and, for rows and arrays of them, their fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Type {
    /// The type itself.
    pub base: PgType,
    /// PostgreSQL's type modifier; -1 for none.
    pub typmod: i32,
    /// `None` too for rows whose fields may differ from one to the next. Those of a composite type are in [`super::UserTypes`].
    #[serde(skip)]
    pub fields: Option<Arc<[Field]>>,
    /// The domain that it, or each of its elements, was declared as.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<Domain>,
}

/// A field of a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Field {
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: Type,
}

/// A value of the type `record`, or of a composite type.
#[derive(Clone, Debug, PartialEq)]
pub struct RecordValue {
    /// What it consists of.
    pub fields: Arc<[Field]>,
    /// One for each field.
    pub values: Vec<Datum>,
}

impl From<PgType> for Type {
    fn from(base: PgType) -> Type {
        Type::new(base, -1)
    }
}

impl std::fmt::Display for PgType {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&format_type(*self, -1))
    }
}

impl Type {
    /// One without fields.
    pub fn new(base: PgType, typmod: i32) -> Type {
        Type { base, typmod, fields: None, domain: None }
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
        !matches!(self.base, PgType::Json | PgType::JsonArray | PgType::Void)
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

/// The type that CASE, UNION and their like choose for values of these; text if all are unknown.
///
/// # Errors
/// The candidate, and a type that does not go with it.
pub fn common_type(types: impl Iterator<Item = PgType> + Clone) -> Result<PgType, (PgType, PgType)> {
    let casts = |from, to| cast_context(from, to) == Some(CastContext::Implicit);
    let mut known = types.filter(|ty| *ty != PgType::Unknown);
    let wider = |so_far: PgType, next| {
        if !so_far.is_preferred() && casts(so_far, next) && !casts(next, so_far) { next } else { so_far }
    };
    let common = known.clone().reduce(wider).unwrap_or(PgType::Text);
    let is_kin = |ty: PgType| ty.category() == common.category() || (ty.is_string() && common.is_string());
    known.find(|ty| !is_kin(*ty) || !casts(*ty, common)).map_or(Ok(common), |other| Err((common, other)))
}

impl RecordValue {
    /// `(1,"a b",)`: nothing stands for NULL.
    pub(super) fn format(&self, settings: &TypeSettings, out: &mut String) {
        out.push('(');
        for (place, (Field { ty, .. }, value)) in self.fields.iter().zip(&self.values).enumerate() {
            out.extend((place > 0).then_some(','));
            let text = to_text(value, ty.base, ty.typmod, settings);
            if value.is_null()
                || !(text.is_empty() || text.contains(|c: char| c.is_ascii_whitespace() || "\"\\(),".contains(c)))
            {
                out.push_str(&text);
            } else {
                out.extend(["\"", &text.replace('\\', "\\\\").replace('"', "\"\""), "\""]);
            }
        }
        out.push(')');
    }

    /// The number of fields, then for each its type, its length and its bytes.
    pub(super) fn encode_binary(&self, out: &mut Vec<u8>) -> Result<(), SqlError> {
        out.extend((self.values.len() as u32).to_be_bytes());
        for (Field { ty, .. }, value) in self.fields.iter().zip(&self.values) {
            let mut bytes = Vec::new();
            let length = if value.is_null() {
                -1
            } else {
                encode_binary(value, ty.on_the_wire(), ty.typmod, &mut bytes).map(|()| bytes.len() as i32)?
            };
            out.extend(ty.declared().oid().to_be_bytes().into_iter().chain(length.to_be_bytes()).chain(bytes));
        }
        Ok(())
    }

    /// Whether rows within it are few enough levels deep to be written: each level doubles the quotes of those within.
    pub(super) fn check_depth(values: &[Datum], depth: usize) -> Result<(), SqlError> {
        const DEPTH_MAX: usize = 12;
        values.iter().try_for_each(|value| match value {
            Datum::Record(_) if depth >= DEPTH_MAX => {
                Err(SqlError::new("54000", format!("rows may be nested at most {DEPTH_MAX} levels deep")))
            }
            Datum::Record(record) => Self::check_depth(&record.values, depth + 1),
            Datum::Array(array) if array.element.is_row() => Self::check_depth(&array.values, depth + 1),
            _ => Ok(()),
        })
    }
}
