//! What PostgreSQL calls a column that has no alias.

use sql_types::from_sqlparser;
use sqlparser::ast::{
    AccessExpr, ArrayElemTypeDef, BinaryOperator, DataType, Expr, ObjectName, Query, SelectItem, SetExpr,
};

use super::call::trim_function;
use crate::names::normalize;

const IS_DOCUMENT: &str = "pg_catalog.xml_is_document";

/// The last part of a name.
fn last_part(name: &ObjectName) -> String {
    name.0.last().and_then(|part| part.as_ident()).map_or_else(String::new, normalize)
}

/// What a computed column without an alias is called.
pub(super) fn name_of(expr: &Expr) -> String {
    strong_name(expr).unwrap_or_else(|| "?column?".to_owned())
}

/// The name an expression gives to its column; none for those that give none.
fn strong_name(expr: &Expr) -> Option<String> {
    figured(expr).map(|(name, _)| name)
}

/// The name, and whether an outer cast or CASE leaves it alone: PostgreSQL's `FigureColname`.
fn figured(expr: &Expr) -> Option<(String, bool)> {
    let weak = |data_type| Some((type_name(data_type), false));
    let strong = match expr {
        Expr::Nested(inner) | Expr::Collate { expr: inner, .. } => return figured(inner),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let mut fields = access_chain
                .iter()
                .filter_map(|access| if let AccessExpr::Dot(field) = access { Some(field) } else { None });
            return figured(fields.next_back().unwrap_or(root));
        }
        Expr::Cast { expr, data_type, .. } => match figured(expr) {
            Some((name, true)) => name,
            _ => return weak(data_type),
        },
        Expr::TypedString(typed) => return weak(&typed.data_type),
        Expr::Interval(_) => return Some(("interval".to_owned(), false)),
        Expr::Case { else_result, .. } => match else_result.as_deref().and_then(figured) {
            Some((name, true)) => name,
            _ => return Some(("case".to_owned(), false)),
        },
        Expr::Subquery(query) => first_column(query).unwrap_or_else(|| "?column?".to_owned()),
        other => named_by_kind(other)?,
    };
    Some((strong, true))
}

fn named_by_kind(expr: &Expr) -> Option<String> {
    Some(match expr {
        Expr::Identifier(ident) => normalize(ident),
        Expr::CompoundIdentifier(parts) => normalize(parts.last()?),
        // This is the call behind IS DOCUMENT.
        Expr::Function(function) if function.name.0.len() > 1 && function.name.to_string() == IS_DOCUMENT => {
            return None;
        }
        Expr::Function(function) => last_part(&function.name),
        Expr::QualifiedWildcard(name, _) => last_part(name),
        Expr::Exists { negated: false, .. } => "exists".to_owned(),
        Expr::Extract { .. } => "extract".to_owned(),
        Expr::Substring { .. } => "substring".to_owned(),
        Expr::BinaryOp { op: BinaryOperator::Overlaps, .. } => "overlaps".to_owned(),
        Expr::Position { .. } => "position".to_owned(),
        Expr::Overlay { .. } => "overlay".to_owned(),
        Expr::AtTimeZone { .. } => "timezone".to_owned(),
        Expr::Array(_) => "array".to_owned(),
        Expr::Tuple(_) => "row".to_owned(),
        Expr::Trim { trim_where, .. } => trim_function(*trim_where).to_owned(),
        _ => return None,
    })
}

fn type_name(data_type: &DataType) -> String {
    match (from_sqlparser(data_type), data_type) {
        // An array is named by its elements.
        (_, DataType::Array(ArrayElemTypeDef::SquareBracket(element, _))) => type_name(element),
        (_, DataType::Custom(name, _)) if name.0.len() > 1 || name.to_string().starts_with('"') => last_part(name),
        (Ok((ty, _)), _) => ty.element().unwrap_or(ty).typname().to_owned(),
        (Err(_), other) => other.to_string().to_lowercase(),
    }
}

fn first_column(query: &Query) -> Option<String> {
    let mut body = &*query.body;
    let select = loop {
        body = match body {
            SetExpr::Select(select) => break select,
            SetExpr::Query(inner) => &inner.body,
            SetExpr::SetOperation { left, .. } => left,
            SetExpr::Values(_) => return Some("column1".to_owned()),
            _ => return None,
        };
    };

    match select.projection.first()? {
        SelectItem::UnnamedExpr(expr) => strong_name(expr),
        SelectItem::ExprWithAlias { alias, .. } => Some(normalize(alias)),
        _ => None,
    }
}
