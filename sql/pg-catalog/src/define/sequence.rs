//! The sequences of serial and identity columns, for SHOW CREATE.

use sql_catalog::definition::Definition;
use sql_catalog::{Catalog, ColumnDescriptor, SequenceDescriptor};
use sql_types::PgType;

/// The options that differ from those of a serial column, each with a space before it.
pub(super) fn options(catalog: &Catalog, sequence: &SequenceDescriptor) -> String {
    let SequenceDescriptor { start, increment, min, max, cache, .. } = *sequence;
    let type_max = match sequence.ty {
        PgType::Int2 => i16::MAX.into(),
        PgType::Int4 => i32::MAX.into(),
        _ => i64::MAX,
    };

    let mut text = String::new();
    if (start, increment, min, max) != (1, 1, 1, type_max) {
        text += &format!(" START WITH {start} INCREMENT BY {increment} MINVALUE {min} MAXVALUE {max}");
    }
    if cache > 1 || (cache == 1 && catalog.prefers_sequence_blocks(sequence.schema_id)) {
        text += &format!(" CACHE {cache}");
    }
    if sequence.cycle {
        text += " CYCLE";
    }
    text
}

/// The serial type that declares both a column and its sequence, if one does.
pub(super) fn serial_type(
    catalog: &Catalog,
    column: &ColumnDescriptor,
    sequence: &SequenceDescriptor,
) -> Option<&'static str> {
    let is_serial = column.default == Some(Definition::next_value(sequence.id).into())
        && column.sequence_id == Some(sequence.id)
        && column.full_type().declared() == sequence.ty
        && !column.nullable
        && options(catalog, sequence).is_empty();

    is_serial.then_some(match sequence.ty {
        PgType::Int2 => "smallserial",
        PgType::Int4 => "serial",
        _ => "bigserial",
    })
}
