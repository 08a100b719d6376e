//! The expressions over a row that a table keeps as text: checks, generated columns, and those of indexes.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_bind::tree;
use sql_bind::{Binder, Clause, normalize};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Table, TableDescriptor, TablePart};
use sql_error::SqlError;
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_functions::FunctionContext;
use sql_parser::{Statement, StatementKind, TableStatement, check_kept, parse_expression, string_literals};
use sql_types::{PgType, parse_text};
use sqlparser::ast::{self, Expr, Ident};

use crate::context::Ddl;
use crate::print::print_expression;
use crate::qualifiers::parse_unqualified;
use crate::visit::for_each_part;

/// The text that is kept of an expression.
///
/// # Errors
/// 54001 when it nests too deeply.
pub(crate) fn kept(expr: &Expr) -> Result<sql_catalog::definition::StoredDefinition, SqlError> {
    check_kept(expr).map(|()| sql_catalog::definition::StoredDefinition::Legacy(print_expression(expr.clone())))
}

/// What is kept is read in the default style. Refuses a definition with a literal that the session's style reads as another date
/// or interval than that.
pub(crate) fn check_kept_literals(ddl: &Ddl<'_>, statement: &Statement) -> Result<(), SqlError> {
    let own = &ddl.view().types;
    let keeps_nothing =
        matches!(&**statement.kind, StatementKind::Table(table) if matches!(**table, TableStatement::CreateAs { .. }));
    if own.style.reads_as_default() || keeps_nothing {
        return Ok(());
    }
    let default = own.in_default_style();
    let is_misread = |text: &str| {
        [PgType::Timestamp, PgType::Interval].into_iter().any(|ty| {
            parse_text(text, ty, -1, own).is_ok_and(|meant| parse_text(text, ty, -1, &default).ok() != Some(meant))
        })
    };
    // Arrays, ranges and rows have such texts within them.
    let holds_misread =
        |text: &String| is_misread(text) || text.split(['{', '}', '[', ']', '(', ')', ',', '"']).any(is_misread);
    let Some(literal) = string_literals(&statement.sql).into_iter().find(holds_misread) else { return Ok(()) };
    Err(SqlError::unsupported(format!(
        "a literal that depends on DateStyle or IntervalStyle, such as '{literal}', in a definition"
    ))
    .hint("Write a date as '2020-12-31', and give each part of an interval its own sign."))
}

/// A table that is not written yet, to bind expressions to.
pub(crate) fn draft(table: &TableDescriptor) -> Arc<Table> {
    Arc::new(Table::new(table.clone()))
}

/// The same without its virtual columns, whose own expressions may not bind.
pub(crate) fn bare_draft(table: &TableDescriptor) -> Arc<Table> {
    let mut table = table.clone();
    table.columns.retain(|column| !column.is_virtual());
    Arc::new(Table::new(table))
}

/// What a binder is given.
pub(crate) fn functions(Context { catalog, session }: &Context) -> FunctionContext<'_> {
    FunctionContext { catalog, session }
}

/// Whether an expression of a table cannot do without the column of this ID.
pub(crate) fn needs_column(table: &TableDescriptor, text: &str, column_id: u32, context: &Context) -> bool {
    let mut without = table.clone();
    without.columns.retain(|column| column.id != column_id);
    bind(&without, text, context).is_err()
}

/// Gives a table and its columns the names that `rename` gives them, in its expressions too.
///
/// # Errors
/// 0A000 where an expression would not mean the same afterwards.
pub(crate) fn renamed(
    old: &TableDescriptor,
    context: &Context,
    rename: impl FnOnce(&mut TableDescriptor),
) -> Result<TableDescriptor, SqlError> {
    let mut new = old.clone();
    rename(&mut new);
    let (names, respelled) = (new.clone(), &mut new);
    let respell = |name: &mut Ident| {
        let column = old.column(&normalize(name)).and_then(|column| names.column_by_id(column.id));
        if let Some(column) = column.filter(|column| column.name != normalize(name)) {
            *name = Ident::new(sql_context::names::quote_identifier(&column.name));
        }
    };
    let generated = respelled.columns.iter_mut().filter_map(|column| column.generated.as_mut());
    for text in generated.chain(respelled.checks.iter_mut().map(|check| &mut check.expression)) {
        let (mut expr, meant) = (parse_unqualified(text)?, bind(old, text, context)?);
        for_each_part(&mut expr, |part| {
            if let Expr::CompoundIdentifier(parts) = part
                && let Some(name) = parts.pop()
            {
                *part = Expr::Identifier(name);
            }
            if let Expr::Identifier(name) = part {
                respell(name);
            }
        });
        *text = sql_catalog::definition::StoredDefinition::Legacy(print_expression(expr));
        if !bind(&names, text, context).is_ok_and(|means| means == meant) {
            return Err(SqlError::unsupported("a new name that an expression of the table cannot follow")
                .hint("Drop the constraint or the index, and add it again afterwards."));
        }
    }
    Ok(new)
}

/// Whether an expression of a table calls the routine of this OID, and not only another of its name.
pub(crate) fn calls_routine(table: &TableDescriptor, text: &str, id: u32, context: &Context) -> bool {
    bind(table, text, context).ok().is_none_or(|(_, routines)| routines.contains(&id))
}

/// Binds the conditions of the triggers and policies of a table, so that one shows now that no longer can be.
pub(crate) fn verify_conditions(table: &Arc<Table>, context: &Context) -> Result<(), SqlError> {
    for (part, condition) in table.definitions().filter(|(part, _)| *part != TablePart::Whole) {
        let mut binder = Binder::new(functions(context), "", &[]).unchecked();
        let (one, other) = (binder.row_of(table), binder.row_of(table));
        let rows = if matches!(part, TablePart::Policy(_)) {
            &[(&*table.name, &one[..])][..]
        } else {
            &[("old", &one[..]), ("new", &other[..])]
        };
        with_room(KEPT_LEVELS_MAX, || binder.kept_condition(table, condition, rows, Clause::Row("POLICY")).map(drop))
            .map_err(|error| {
            SqlError::unsupported("a change that a policy or a trigger cannot follow")
                .detail(format!("It would fail with: {}.", error.message))
                .hint("Drop that, and create it again afterwards.")
        })?;
    }
    Ok(())
}

/// An expression of a table, and the OIDs of the routines that it calls.
fn bind(table: &TableDescriptor, text: &str, context: &Context) -> Result<(tree::Expr, BTreeSet<u32>), SqlError> {
    let session = &*context.session.in_default_style();
    let mut binder =
        Binder::new(FunctionContext { session, ..functions(context) }, "", &[]).unchecked().for_stored_text();
    binder.add_table(&bare_draft(table))?;
    Ok((binder.bind(&parse_expression(text)?)?, binder.routines))
}

/// An expression without those around all of it. Whoever shows it adds some, so that each dump and restore would add a pair.
pub(crate) fn without_parentheses(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

/// A condition that is of the type boolean wherever it is bound: a bare NULL or string would be taken for text.
pub(crate) fn as_condition(condition: &Expr) -> Expr {
    let bare = without_parentheses(condition);
    match bare {
        Expr::Value(literal) if !matches!(literal.value, ast::Value::Boolean(_) | ast::Value::Number(..)) => {
            Expr::Cast {
                kind: ast::CastKind::DoubleColon,
                expr: Box::new(bare.clone()),
                data_type: ast::DataType::Boolean,
                array: false,
                format: None,
            }
        }
        _ => condition.clone(),
    }
}
