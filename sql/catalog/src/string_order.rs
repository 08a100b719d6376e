//! Sort keys for the values that do not order as their bytes do. Queries and partition keys share them.

use std::sync::Arc;

use sql_error::SqlError;
use sql_error::stack::level;
use sql_storage::{KeyColumn, collated_jsonb_key, encode_key};
use sql_types::{Collation, Collator, Datum, PgType, Special, Type};

use crate::{Catalog, ObjectDefinition};

/// The order of the strings within a value, or within each element of an array.
#[derive(Clone, Debug, PartialEq)]
pub enum StringOrder {
    /// The value is a string.
    Strings(Collator),
    /// The value is jsonb.
    Json(Collator),
    /// The value is a `"char"`, which is held and indexed as escaped text, but ordered by its byte.
    Byte,
    /// The value is a tsquery, which is ordered by the checksums of its words.
    Query,
    /// The value is a row. `None` for a field that needs no sort key.
    Fields(Arc<[Option<StringOrder>]>),
    /// The value is a `record` whose fields are known only at run time. Its key is a record too.
    Untyped(OrderRules),
}

/// Decides the [`StringOrder`] of a type.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct OrderRules {
    /// The order of the default collation.
    pub default: Option<Collator>,
    /// False if only equality matters.
    pub needs_order: bool,
    /// False for the index expressions of cluster version 5, which compare tsquery and untyped records by bytes.
    pub is_complete: bool,
}

impl OrderRules {
    /// `None` if comparing the bytes of such values gives the right result.
    ///
    /// # Errors
    /// As [`OrderRules::of_collation`].
    pub fn of_type(self, catalog: &Catalog, ty: &Type) -> Result<Option<StringOrder>, SqlError> {
        if ty.base.is_collatable() {
            return self.of_collation(catalog, ty.effective_collation());
        }
        let scalar = ty.base.element().unwrap_or(ty.base);
        match scalar {
            PgType::Citext => return self.of_collation(catalog, Collation::Default),
            PgType::QChar if self.needs_order => return Ok(Some(StringOrder::Byte)),
            PgType::Jsonb if self.needs_order => return Ok(self.default.map(StringOrder::Json)),
            PgType::TsQuery if self.needs_order && self.is_complete => return Ok(Some(StringOrder::Query)),
            _ if !scalar.is_row() => return Ok(None),
            _ => {}
        }

        let Some(fields) = ty.fields.as_ref().or_else(|| catalog.user_types().fields(scalar)) else {
            let may_need_keys = self.is_complete && (self.needs_order || has_nondeterministic_collation(catalog));
            return Ok(may_need_keys.then_some(StringOrder::Untyped(self)));
        };
        let orders = fields.iter().map(|field| level(|| self.of_type(catalog, &field.ty)));
        let orders = orders.collect::<Result<Vec<_>, _>>()?;
        Ok(orders.iter().any(Option::is_some).then(|| StringOrder::Fields(orders.into())))
    }

    /// The same for strings.
    ///
    /// # Errors
    /// 42P22 if collations conflict, 42704 if the collation has been dropped.
    pub fn of_collation(self, catalog: &Catalog, collation: Collation) -> Result<Option<StringOrder>, SqlError> {
        let collator = match collation {
            Collation::Indeterminate => return Err(indeterminate("string comparison")),
            Collation::Default => self.default,
            // Only the default collation depends on the database.
            Collation::Other(_) => catalog.collator(0, collation)?,
            Collation::C | Collation::Posix | Collation::UcsBasic => None,
        };
        Ok(collator.filter(|collator| self.needs_order || !collator.is_deterministic()).map(StringOrder::Strings))
    }
}

impl StringOrder {
    /// Whether it is known to change comparisons, whatever the fields of untyped records turn out to be.
    pub fn is_certain(&self) -> bool {
        match self {
            StringOrder::Untyped(_) => false,
            StringOrder::Fields(orders) => orders.iter().flatten().any(|order| level(|| order.is_certain())),
            _ => true,
        }
    }

    /// The value to compare in place of this one. A `bytea`, and so a key, is unchanged. Only untyped records need a catalog.
    ///
    /// # Errors
    /// 54001 for jsonb that is too deep; as [`OrderRules::of_type`].
    pub fn key(&self, value: &Datum, catalog: Option<&Catalog>) -> Result<Datum, SqlError> {
        let field_key = |order: Option<&StringOrder>, field: &Datum| match order {
            Some(order) => order.key(field, catalog),
            None => Ok(field.clone()),
        };

        match (self, value) {
            (StringOrder::Strings(collator), _) => Ok(collator.key(value)),
            (_, Datum::Array(array)) => {
                let ty = if matches!(self, StringOrder::Untyped(_)) { array.element } else { PgType::Bytea };
                array.map(ty, |element| self.key(element, catalog))
            }
            (StringOrder::Json(collator), Datum::Jsonb(json)) => {
                collated_jsonb_key(json.root(), *collator).map(Datum::Bytea)
            }
            (StringOrder::Byte, _) if let Some(text) = value.as_str() => {
                Ok(Datum::Bytea(vec![sql_types::char_byte(text)]))
            }
            (StringOrder::Query, _) if let Some(Special::TsQuery(query)) = value.as_special() => {
                Ok(Datum::Bytea(query.sort_key()))
            }
            (StringOrder::Fields(orders), Datum::Record(row)) => {
                let fields = row.values.iter().enumerate();
                let keys = fields.map(|(at, field)| field_key(orders.get(at).and_then(Option::as_ref), field));
                Ok(Datum::Bytea(key_bytes(&keys.collect::<Result<Vec<_>, _>>()?)))
            }
            (StringOrder::Untyped(rules), Datum::Record(row)) => {
                let catalog = catalog.ok_or_else(|| SqlError::internal("a stored key has an untyped record"))?;
                let keys = row.fields.iter().zip(&row.values).map(|(field, value)| {
                    // A nested row's type loses its fields when it is packed, but its value keeps them.
                    match field.ty.base.element().unwrap_or(field.ty.base).is_row() {
                        true => field_key(Some(self), value),
                        false => field_key(rules.of_type(catalog, &field.ty)?.as_ref(), value),
                    }
                });
                Datum::record(row.fields.clone(), keys.collect::<Result<_, _>>()?)
            }
            (_, other) => Ok(other.clone()),
        }
    }
}

/// Bytes that compare as these keys do, one after another.
pub fn key_bytes(keys: &[Datum]) -> Vec<u8> {
    let mut bytes = Vec::new();
    keys.iter().for_each(|key| encode_key(&mut bytes, key, &KeyColumn::ascending(PgType::Unknown)));
    bytes
}

/// The error for an operation on strings whose collations conflict.
pub fn indeterminate(operation: &str) -> SqlError {
    SqlError::new("42P22", format!("could not determine which collation to use for {operation}"))
        .hint("Use the COLLATE clause to set the collation explicitly.")
}

fn has_nondeterministic_collation(catalog: &Catalog) -> bool {
    catalog
        .user_objects()
        .any(|object| matches!(&object.definition, ObjectDefinition::Collation(rules) if !rules.is_deterministic))
}
