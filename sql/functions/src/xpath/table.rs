//! `XMLTABLE`. Its arguments are a row of NULLs, the document, the row path, and pairs of a clause and its operand.

use std::sync::Arc;

use sql_error::{SqlError, checkpoint, code};
use sql_types::special::xml::{Document, parse_document};
use sql_types::{Datum, Field, PgType, Special, parse_text};

use super::syntax::{self, Expr};
use super::value::{Focus, Value};
use super::{Result, evaluate, serialize};
use crate::registry::{Call, Rows, elements, text};

struct Column<'a> {
    name: &'a str,
    /// `None` for `FOR ORDINALITY`.
    path: Option<&'a str>,
    default: Option<&'a Datum>,
    is_required: bool,
}

pub(super) fn rows(call: &Call<'_>, a: &[Datum]) -> Result<Rows> {
    let (Datum::Record(nulls), Some(Special::Xml(xml))) = (&a[0], a[1].as_special()) else {
        return Ok(elements(Datum::Null));
    };
    let document = parse_document(xml)?;
    let (namespaces, columns) = clauses(&a[3..])?;
    let row_path = syntax::parse(required(&a[2], "row filter expression")?, &namespaces)?;
    let paths = columns.iter().map(|column| column.path.map(|path| syntax::parse(path, &namespaces)).transpose());
    let paths = paths.collect::<Result<Vec<_>>>()?;

    let at = |node| Focus { document: &document, node, position: 1, size: 1 };
    let Value::Nodes(nodes) = evaluate::evaluate(&row_path, at(0))? else { return Ok(elements(Datum::Null)) };

    let mut rows = Vec::new();
    for (number, node) in (1..).zip(nodes) {
        let mut values = Vec::new();
        for ((column, path), field) in columns.iter().zip(&paths).zip(nulls.fields.iter()) {
            values.push(match path {
                Some(path) => column_value(call, column, path, field, at(node))?,
                None => Datum::Int4(number),
            });
        }
        checkpoint::allocate(values.iter().map(|value| size_of::<Datum>() + value.heap_bytes()).sum());
        rows.push(Datum::record(Arc::clone(&nulls.fields), values)?);
    }
    Ok(Box::new(rows.into_iter().map(Ok)))
}

/// The namespaces and the columns.
fn clauses(pairs: &[Datum]) -> Result<(Vec<[&str; 2]>, Vec<Column<'_>>)> {
    let (mut namespaces, mut columns) = (Vec::new(), Vec::<Column<'_>>::new());
    for [key, operand] in pairs.as_chunks::<2>().0 {
        let (clause, name) = text(key).split_once(':').unwrap_or_default();
        match (clause, columns.last_mut()) {
            ("path", Some(column)) => column.path = Some(required(operand, "column filter expression")?),
            ("default", Some(column)) => column.default = Some(operand),
            ("required", Some(column)) => column.is_required = true,
            ("namespace", _) => namespaces.push([name, required(operand, "namespace URI")?]),
            _ => {
                let path = (clause != "ordinality").then_some(name);
                columns.push(Column { name, path, default: None, is_required: false });
            }
        }
    }
    Ok((namespaces, columns))
}

fn required<'a>(operand: &'a Datum, what: &str) -> Result<&'a str> {
    operand.as_str().ok_or_else(|| SqlError::new(code::NULL_VALUE_NOT_ALLOWED, format!("{what} must not be null")))
}

fn column_value(call: &Call<'_>, column: &Column<'_>, path: &Expr<'_>, field: &Field, focus: Focus<'_>) -> Result {
    let ty = &field.ty;
    let value = match input_text(evaluate::evaluate(path, focus)?, ty.base, focus.document)? {
        Some(input) => parse_text(&input, ty.base, ty.typmod, call.settings())?,
        None => column.default.cloned().unwrap_or_default(),
    };

    if column.is_required && value.is_null() {
        let message = format!("null is not allowed in column \"{}\"", column.name);
        return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, message));
    }
    Ok(value)
}

/// The text that a column of this type reads for the result of its path. `None` if that is an empty node set.
fn input_text(value: Value, ty: PgType, document: &Document<'_>) -> Result<Option<String>> {
    Ok(Some(match value {
        Value::Nodes(nodes) if nodes.is_empty() => return Ok(None),
        Value::Nodes(nodes) if ty == PgType::Xml => {
            checkpoint::each(nodes.into_iter()).map(|id| serialize::node(document, id)).collect()
        }
        Value::Nodes(nodes) if nodes.len() > 1 => {
            return Err(SqlError::new("21000", "more than one value returned by column XPath expression"));
        }
        Value::Text(text) if ty == PgType::Xml => serialize::text(&text),
        Value::Boolean(holds) if ty.category() == 'N' => u8::from(holds).to_string(),
        other => other.text(document),
    }))
}
