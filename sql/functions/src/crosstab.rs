//! `crosstab` of the tablefunc extension, which turns each run of rows with the same first column into one row.
//!
//! The binder passes a row of the result type, and then the rows of each query as an array. As in PostgreSQL, values are
//! compared and converted as text.

use std::collections::BTreeMap;

use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, Field, PgType, RecordValue, parse_text, to_text};

use super::registry::{Arg, Call, Registry, Ret, Rows};

type TextRow = Vec<Option<String>>;
/// The position of each category among the value columns.
type Categories = BTreeMap<String, usize>;

pub(super) fn register(r: &mut Registry) {
    let rows = Arg::Is(PgType::RecordArray);
    r.set("crosstab", &[Arg::Any, rows], Ret::Same(0), crosstab).called_on_null().stable();
    r.set("crosstab", &[Arg::Any, rows, rows], Ret::Same(0), crosstab).called_on_null().stable();
}

fn crosstab(call: &Call<'_>, a: &[Datum]) -> Result<Rows, SqlError> {
    let Datum::Record(result) = &a[0] else {
        return Err(SqlError::syntax("crosstab must be called in FROM, with a column definition list"));
    };
    if a.iter().any(Datum::is_null) {
        return Err(SqlError::unsupported("crosstab in this place"));
    }

    let categories = a.get(2).map(|rows| categories(call, rows)).transpose()?;
    let source = records(&a[1])
        .map(|row| check_columns(&row.fields, &result.fields, categories.as_ref()).map(|()| texts(call, row)))
        .collect::<Result<Vec<_>, _>>()?;

    let mut rows = Vec::new();
    for group in source.chunk_by(|one, next| one[0] == next[0]) {
        checkpoint::allocate(result.fields.len() * size_of::<Datum>());
        let cells = pivot(group, result.fields.len(), categories.as_ref());
        let values = cells.iter().zip(result.fields.iter()).map(|(cell, Field { ty, .. })| {
            cell.as_ref().map_or(Ok(Datum::Null), |text| parse_text(text, ty.base, ty.typmod, call.settings()))
        });
        rows.push(Datum::record(result.fields.clone(), values.collect::<Result<_, _>>()?)?);
    }
    Ok(Box::new(rows.into_iter().map(Ok)))
}

/// The last two columns of a row are its category and its value. Without categories, values fill the columns in order.
fn pivot(group: &[TextRow], width: usize, categories: Option<&Categories>) -> TextRow {
    let leading = group[0].len() - 2;
    let mut cells = group[0][..leading].to_vec();
    cells.resize(width, None);

    for (number, row) in checkpoint::each(group.iter().enumerate()) {
        let position = categories.map_or(Some(number), |known| known.get(row[leading].as_ref()?).copied());
        if let Some(cell) = position.and_then(|position| cells.get_mut(leading + position)) {
            cell.clone_from(&row[leading + 1]);
        }
    }
    cells
}

fn categories(call: &Call<'_>, rows: &Datum) -> Result<Categories, SqlError> {
    let mut known = Categories::new();
    for (position, row) in records(rows).enumerate() {
        let Ok([Some(name)]) = <[Option<String>; 1]>::try_from(texts(call, row)) else {
            return Err(SqlError::syntax("the category query of crosstab must return one column without NULLs"));
        };
        if known.insert(name, position).is_some() {
            return Err(SqlError::new(code::DUPLICATE_OBJECT, "duplicate category name"));
        }
    }
    Ok(known)
}

fn check_columns(source: &[Field], result: &[Field], categories: Option<&Categories>) -> Result<(), SqlError> {
    if source.len() < 3 || (source.len() > 3 && categories.is_none()) {
        let message = "the source query of crosstab must return a row name, a category and a value";
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
    }

    match categories.map(Categories::len) {
        Some(0) => Err(SqlError::syntax("the category query of crosstab returned no rows")),
        Some(count) if result.len() != source.len() - 2 + count => Err(SqlError::syntax(format!(
            "crosstab returns {} columns, but its definition list has {}",
            source.len() - 2 + count,
            result.len()
        ))),
        None if result.len() < 2 || result[1..].iter().any(|field| field.ty.base != source[2].ty.base) => {
            Err(SqlError::syntax(format!("crosstab needs value columns of type {}", source[2].ty.base)))
        }
        None if result[0].ty.base != source[0].ty.base => {
            let message = format!("crosstab needs a first column of type {}", source[0].ty.base);
            Err(SqlError::new(code::DATATYPE_MISMATCH, message))
        }
        _ => Ok(()),
    }
}

fn records(array: &Datum) -> impl Iterator<Item = &RecordValue> {
    checkpoint::each(array.elements().iter())
        .filter_map(|row| if let Datum::Record(row) = row { Some(&**row) } else { None })
}

fn texts(call: &Call<'_>, row: &RecordValue) -> TextRow {
    checkpoint::allocate(row.values.iter().map(|value| size_of::<Datum>() + value.heap_bytes()).sum());
    let cells = row.values.iter().zip(row.fields.iter());
    cells
        .map(|(value, Field { ty, .. })| {
            (!value.is_null()).then(|| to_text(value, ty.base, ty.typmod, call.settings()))
        })
        .collect()
}
