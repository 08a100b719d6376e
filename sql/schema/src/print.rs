//! Prints parsed expressions as SQL that parses back to the same names and strings.
//!
//! sqlparser does not escape a quote that follows a backslash or another quote, so those are escaped beforehand.

use sql_context::names::quote_identifier;
use sqlparser::ast::{ArrayElemTypeDef, DataType, Expr, Ident, ObjectName, ObjectNamePart, TypedString, Value};

use crate::visit::for_each_part;

pub(crate) fn print_expression(mut expr: Expr) -> String {
    for_each_part(&mut expr, |part| match part {
        Expr::Identifier(name) => escape_identifier(name),
        Expr::CompoundIdentifier(names) => names.iter_mut().for_each(escape_identifier),
        Expr::Function(call) => escape_name(&mut call.name),
        Expr::Cast { data_type, .. } | Expr::TypedString(TypedString { data_type, .. }) => escape_type(data_type),
        Expr::Value(literal) => {
            if let Value::SingleQuotedString(text) | Value::EscapedStringLiteral(text) = &literal.value {
                // A placeholder is printed verbatim.
                literal.value = Value::Placeholder(format!("'{}'", text.replace('\'', "''")));
            }
        }
        _ => {}
    });
    expr.to_string()
}

fn escape_identifier(name: &mut Ident) {
    if name.quote_style.is_some() && name.value.contains('"') {
        *name = Ident::new(quote_identifier(&name.value));
    }
}

fn escape_name(name: &mut ObjectName) {
    for part in &mut name.0 {
        if let ObjectNamePart::Identifier(part) = part {
            escape_identifier(part);
        }
    }
}

fn escape_type(ty: &mut DataType) {
    match ty {
        DataType::Custom(name, _) => escape_name(name),
        DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) => escape_type(element),
        _ => {}
    }
}
