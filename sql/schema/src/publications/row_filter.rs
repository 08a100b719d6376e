//! The restrictions on row filters. Every writer of the table evaluates the filter, so it must not lead to anybody's code.

use std::sync::Arc;

use sql_bind::Site;
use sql_catalog::FIRST_USER_ID;
use sql_catalog::Table;
use sql_catalog::definition::{Callee, Definition, Node, NodeKind, StoredDefinition};
use sql_catalog::pg_catalog::Context;
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_types::PgType;
use sqlparser::ast::Expr;

use crate::definitions::{draft, resolve_expression};

const ONLY_SIMPLE_NODES: &str = "Only columns, constants, built-in operators, built-in data types, built-in collations, \
    and immutable built-in functions are allowed.";

/// The stored form of a table's row filter.
pub(super) fn resolve(
    context: &Context,
    statement: &Statement,
    table: &Arc<Table>,
    filter: &Expr,
) -> Result<StoredDefinition, SqlError> {
    let definition = resolve_expression(context, statement, filter, Site::RowFilter(&draft(table)))?;
    match definition.nodes.iter().find_map(|node| objection(&definition, node, table)) {
        Some(detail) => {
            Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "invalid publication WHERE expression").detail(detail))
        }
        None => Ok(definition.into()),
    }
}

/// Why a filter cannot have this node.
fn objection(tree: &Definition, node: &Node, table: &Table) -> Option<&'static str> {
    let is_hidden = |id: u32| table.column_by_id(id).is_some_and(|column| column.hidden);
    let is_cast_by_text = || node.args.iter().any(|arg| is_cast_through_text(tree[*arg].ty.base, node.ty.base));

    Some(match &node.kind {
        _ if node.ty.declared().user_oid().is_some() || node.ty.base.is_from_extension() => {
            "User-defined types are not allowed."
        }
        _ if node.ty.collation.oid() >= FIRST_USER_ID => "User-defined collations are not allowed.",
        NodeKind::WholeRow(_) => "User-defined types are not allowed.",
        NodeKind::SystemColumn(..) => "System columns are not allowed.",
        NodeKind::Column(column) if is_hidden(column.column) => "Hidden columns are not allowed.",
        NodeKind::Operator { extension: Some(_), .. } => "User-defined operators are not allowed.",
        NodeKind::Call(call) if !matches!(call.callee, Callee::BuiltIn(_)) => {
            "User-defined or built-in mutable functions are not allowed."
        }
        NodeKind::Cast if is_cast_by_text() => ONLY_SIMPLE_NODES,
        NodeKind::Subscripts(_) | NodeKind::Field(_) | NodeKind::SqlJson(_) => ONLY_SIMPLE_NODES,
        _ => return None,
    })
}

/// Whether a cast calls a type's input or output function, whose result may depend on the writer's settings.
fn is_cast_through_text(from: PgType, to: PgType) -> bool {
    let has_function = matches!(from, PgType::Unknown | PgType::Bool | PgType::Inet | PgType::Cidr | PgType::QChar);
    from.is_string() != to.is_string() && !has_function && to != PgType::QChar
}
