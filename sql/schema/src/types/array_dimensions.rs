//! The number of dimensions that an array was declared with. As in PostgreSQL, it limits no value, but code generators read it
//! from `attndims` and `typndims`.

use sql_catalog::TypeDescriptor;
use sql_types::Type;
use sqlparser::ast::{ArrayElemTypeDef, DataType};

/// The number to store for a type that was written as `syntax`.
pub(crate) fn declared(ty: &Type, mut syntax: &DataType) -> Option<u8> {
    let mut dimensions = 0;
    while let DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) = syntax {
        syntax = element;
        dimensions += 1;
    }
    (ty.declared().is_array() && dimensions != 1).then_some(dimensions)
}

/// Records the declaration of the attribute at `position`, or of a domain's base type.
pub(crate) fn record(ty: &mut TypeDescriptor, position: usize, syntax: &DataType) {
    let attribute = ty.numbered_attributes().nth(position).map(|(id, field)| (id, &field.ty));
    let Some((id, own)) = attribute.or(ty.domain().map(|domain| (1, &domain.over))) else { return };
    let dimensions = declared(own, syntax);

    ty.array_dimensions.retain(|(other, _)| *other != id);
    ty.array_dimensions.extend(dimensions.map(|dimensions| (id, dimensions)));
}
