//! Converts between values and the constants of resolved definitions, which refer to labels and fields by ID.

use sql_error::{SqlError, code};
use sql_types::{Datum, Dimension, Field, Folding, Interval, PgType, Special, TypeSettings, parse_text, to_text};

use super::Catalog;
use crate::definition::{Constant, FieldOwner};
use crate::{EnumLabel, TypeDefinition};

impl Catalog {
    /// The object that declares the fields of a type. Anonymous records have none.
    pub fn field_owner(&self, ty: PgType) -> Option<FieldOwner> {
        ty.relation().map(FieldOwner::Relation).or(ty.user_oid().filter(|_| ty.is_row()).map(FieldOwner::Type))
    }

    /// The ID and name of each field, in the order of a row's values.
    pub fn declared_fields(&self, owner: FieldOwner) -> Vec<(u32, &str)> {
        match owner {
            FieldOwner::Type(id) => {
                let attributes = self.type_by_id(id).into_iter().flat_map(|ty| ty.numbered_attributes());
                attributes.map(|(id, attribute)| (id, attribute.name.as_str())).collect()
            }
            FieldOwner::Relation(id) => {
                let columns = self.table(id).into_iter().flat_map(|table| &table.columns);
                columns.filter(|column| !column.hidden).map(|column| (column.id, column.name.as_str())).collect()
            }
        }
    }

    /// The stored form of a value.
    ///
    /// # Errors
    /// 42704 for an enum label that is not in this catalog.
    pub fn constant(&self, value: &Datum, ty: PgType) -> Result<Constant, SqlError> {
        Ok(match value {
            Datum::Null => Constant::Null,
            Datum::Oid(oid) if is_alias(ty) => Constant::Object(*oid),
            Datum::Enum(value) => {
                let label = self.labels(ty).iter().find(|label| label.key == value.key);
                Constant::Label(label.ok_or_else(|| missing_part(ty))?.id)
            }
            // Output omits a redundant XML declaration, and the smallest interval's output cannot be parsed.
            Datum::Special(special) if let Special::Xml(text) = &**special => Constant::Text(text.clone()),
            Datum::Interval(Interval { months, days, micros: micros @ i64::MIN }) => {
                Constant::Text(format!("{months} months {days} days {micros} microseconds"))
            }
            Datum::Array(array) if is_stored_by_element(array.element) => Constant::Array {
                dimensions: array.dimensions().iter().map(|dimension| (dimension.lower, dimension.length)).collect(),
                elements: array
                    .values
                    .iter()
                    .map(|value| self.constant(value, array.element))
                    .collect::<Result<_, _>>()?,
            },
            Datum::Record(record) => {
                let fields = self.field_ids(ty).zip(record.fields.iter().zip(&record.values));
                let fields =
                    fields.map(|(id, (field, value))| self.constant(value, field.ty.base).map(|value| (id, value)));
                Constant::Record(fields.collect::<Result<_, _>>()?)
            }
            _ => Constant::Text(to_text(value, ty, -1, &TypeSettings::default())),
        })
    }

    /// The value of a stored constant, in a database with this folding.
    ///
    /// # Errors
    /// 42704 if its type or its enum label is not in this catalog.
    pub fn constant_value(&self, constant: &Constant, ty: PgType, folding: Folding) -> Result<Datum, SqlError> {
        match constant {
            Constant::Null => Ok(Datum::Null),
            Constant::Text(text) => parse_text(text, ty, -1, &TypeSettings { folding, ..TypeSettings::default() }),
            Constant::Object(oid) => Ok(Datum::Oid(*oid)),
            Constant::Label(id) => {
                let label = self.labels(ty).iter().find(|label| label.id == *id);
                label.and_then(|label| self.user_types().value_by_key(ty, &label.key)).ok_or_else(|| missing_part(ty))
            }
            Constant::Array { dimensions, elements } => {
                let element = ty.element().ok_or_else(|| missing_part(ty))?;
                let values = elements
                    .iter()
                    .map(|value| self.constant_value(value, element, folding))
                    .collect::<Result<_, _>>()?;
                let dimensions: Vec<_> =
                    dimensions.iter().map(|&(lower, length)| Dimension { lower, length }).collect();
                Datum::shaped_array(element, values, &dimensions)
            }
            Constant::Record(stored) => {
                let fields = self.user_types().fields(ty).ok_or_else(|| missing_part(ty))?;
                let value = |(id, field): (u32, &Field)| match stored.iter().find(|(own, _)| *own == id) {
                    Some((_, value)) => self.constant_value(value, field.ty.base, folding),
                    None => Ok(Datum::Null),
                };
                Datum::record(
                    fields.clone(),
                    self.field_ids(ty).zip(fields.iter()).map(value).collect::<Result<_, _>>()?,
                )
            }
        }
    }

    fn field_ids(&self, ty: PgType) -> impl Iterator<Item = u32> {
        self.field_owner(ty).into_iter().flat_map(|owner| self.declared_fields(owner)).map(|(id, _)| id)
    }

    fn labels(&self, ty: PgType) -> &[EnumLabel] {
        match self.type_by_id(ty.oid()).map(|ty| &ty.definition) {
            Some(TypeDefinition::Enum(labels)) => labels,
            _ => &[],
        }
    }
}

/// Whether values of the type are written as the names of objects.
fn is_alias(ty: PgType) -> bool {
    ty.is_oid() && !matches!(ty, PgType::Oid | PgType::Xid)
}

/// Whether an array's own text format could lose something about elements of this type.
fn is_stored_by_element(element: PgType) -> bool {
    is_alias(element) || element.user_oid().is_some() || matches!(element, PgType::Xml | PgType::Interval)
}

fn missing_part(ty: PgType) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("a stored constant does not match the type with OID {}", ty.oid()))
}
