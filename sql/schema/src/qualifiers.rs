//! Schema-qualified column references in checks, generated columns and index expressions.
//!
//! Such an expression sees one table only. `schema.table.column` is checked once and stored as `column`, so the text
//! stays valid when the table is renamed, moved or copied with LIKE.

use sql_bind::{Binder, name_parts, normalize};
use sql_catalog::TableDescriptor;
use sql_catalog::pg_catalog::Context;
use sql_context::names::quote_identifier;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::parse_expression;
use sqlparser::ast::{AccessExpr, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName};

use crate::visit::for_each_part;

/// A client's expression over a table, without schema qualifiers.
///
/// # Errors
/// As [`Binder::check_qualifier`].
pub(crate) fn unqualified(expr: &Expr, table: &TableDescriptor, context: &Context) -> Result<Expr, SqlError> {
    let context = FunctionContext { catalog: &context.catalog, session: &context.session };
    let mut expr = expr.clone();

    for qualifier in remove_qualifiers(&mut expr) {
        Binder::check_qualifier(context, table, &name_parts(&qualifier)?)?;
    }
    Ok(expr)
}

/// Parses a stored expression, and drops the schema qualifiers that earlier releases stored with it.
pub(crate) fn parse_unqualified(text: &str) -> Result<Expr, SqlError> {
    let mut expr = parse_expression(text)?;
    remove_qualifiers(&mut expr);
    Ok(expr)
}

/// Removes the qualifiers that include a schema, and returns them.
fn remove_qualifiers(expr: &mut Expr) -> Vec<ObjectName> {
    let mut removed = Vec::new();

    for_each_part(expr, |part| match part {
        Expr::CompoundIdentifier(names) => {
            if let Some((qualifier, column)) = split_column(names) {
                removed.push(qualifier);
                *part = column;
            }
        }
        // `schema.table.column[1]` is parsed as `schema` followed by two fields and a subscript.
        Expr::CompoundFieldAccess { root, access_chain } => {
            let Expr::Identifier(first) = &**root else { return };
            let fields = access_chain.iter().map_while(|access| match access {
                AccessExpr::Dot(Expr::Identifier(name)) => Some(name),
                _ => None,
            });
            let names: Vec<Ident> = std::iter::once(first).chain(fields).cloned().collect();

            if let Some((qualifier, column)) = split_column(&names) {
                access_chain.drain(..qualifier.0.len());
                removed.push(qualifier);
                **root = column;
            }
        }
        Expr::QualifiedWildcard(name, _) => removed.extend(shorten_row(name)),
        Expr::Function(Function { args: FunctionArguments::List(list), .. }) => {
            for argument in &mut list.args {
                if let FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name)) = argument {
                    removed.extend(shorten_row(name));
                }
            }
        }
        _ => {}
    });

    removed
}

/// The qualifier and the column of a reference that includes a schema.
fn split_column(names: &[Ident]) -> Option<(ObjectName, Expr)> {
    let (column, qualifier) = names.split_last().filter(|(_, qualifier)| qualifier.len() > 1)?;
    Some((qualifier.to_vec().into(), Expr::Identifier(standalone(column))))
}

/// Turns `schema.table.*` into `table.*`, and returns the former qualifier.
fn shorten_row(name: &mut ObjectName) -> Option<ObjectName> {
    let [_, .., table] = &name.0[..] else { return None };
    let table = standalone(table.as_ident()?);
    Some(std::mem::replace(name, vec![table].into()))
}

/// A reserved word needs no quotes after a dot, but does on its own.
fn standalone(name: &Ident) -> Ident {
    let name = normalize(name);
    if quote_identifier(&name) == name { Ident::new(name) } else { Ident::with_quote('"', name) }
}
