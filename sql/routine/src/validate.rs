//! Checks of a routine's body that do not execute it.

use std::sync::Arc;

use sql_bind::dml::BoundStatement;
use sql_bind::tree::RoutineCall;
use sql_bind::{Binder, Variables};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Language, RoutineDescriptor};
use sql_context::SessionBase;
use sql_error::stack::contained;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::{Statement, StatementKind};
use sql_types::{CastContext, Field, PgType, Type, cast_context};
use sqlparser::ast;

use crate::body::Body;
use crate::host::Host;
use crate::sql_function::{NO_ROWS, input_frame, return_type_mismatch};
use crate::{plpgsql, statements, values};

/// Parses a new routine's body. For a SQL routine, also plans the statements and checks the result type.
///
/// # Errors
/// Syntax and planning errors; 42P13 for a wrong result type.
pub async fn check_body<H: Host>(host: &mut H, routine: Arc<RoutineDescriptor>) -> Result<(), SqlError> {
    let body = Body::of(&routine, host.state().memory)?;
    if let Some(program) = &body.program {
        plpgsql::check_return(program, &routine)?;
        let warnings = plpgsql::check_shadowing(program, &routine, &host.state().session.settings)?;
        warnings.into_iter().try_for_each(|warning| host.send_notice("WARNING", warning))?;
    }
    if routine.language == Language::Plpgsql || routine.types().any(|ty| ty.is_polymorphic()) {
        return Ok(());
    }

    let context = host.context();
    let call =
        RoutineCall::new(FunctionContext { catalog: &context.catalog, session: &context.session }, routine, None)?;
    let mut frame = input_frame(&call, Vec::new());
    let mut columns = None;
    for index in 0..body.statements.len() {
        frame.definition = call.routine.resolved_statements().get(index);
        columns = match statements::plan_static(host, &body, index, &frame).await {
            // The callers may have privileges that the creator lacks.
            Err(error) if error.code == code::INSUFFICIENT_PRIVILEGE => {
                return require_schema_usage(&context, &body.statements[index], &frame.variables());
            }
            // Planning has folded a division by zero, which should fail only in a call.
            Err(error) if error.code == "22012" => return Ok(()),
            plan => plan?.columns.clone(),
        };
    }
    if call.result.base == PgType::Void {
        return Ok(());
    }

    let columns = columns.ok_or_else(|| return_type_mismatch(&context, &call, NO_ROWS))?;
    let fields = values::fields_of(&context, &columns)?;
    if is_assignable(&context, &fields, &call.result) {
        return Ok(());
    }

    let actual = fields.iter().map(|field| field.ty.base.to_string()).collect::<Vec<_>>().join(", ");
    Err(return_type_mismatch(&context, &call, &format!("Final statement returns {actual}.")))
}

/// Under `strict_privileges`, requires USAGE on the schemas that a statement names, and no other privilege.
fn require_schema_usage(context: &Context, statement: &Statement, variables: &Variables) -> Result<(), SqlError> {
    if !context.session.settings.has_strict_privileges() {
        return Ok(());
    }

    let context = FunctionContext { catalog: &context.catalog, session: &context.session };
    let bound = contained(statement.levels(), || {
        let mut binder = Binder::of_statement(context, statement, &[]).unchecked().with_variables(Some(variables));
        match &**statement.kind {
            StatementKind::Sql(ast::Statement::Query(query)) => binder.query(query).map(drop),
            StatementKind::Dml(dml) => BoundStatement::bind(dml, &mut binder).map(drop),
            _ => Ok(()),
        }
    });

    match bound {
        Err(error) if error.code == code::INSUFFICIENT_PRIVILEGE => Err(error.without_position()),
        _ => Ok(()),
    }
}

/// Checks that a body means the same to the client as to the server, which always parses it with standard strings.
///
/// # Errors
/// 0A000 if `standard_conforming_strings` is off and that affects the body.
pub fn check_strings(session: &SessionBase, body: &str) -> Result<(), SqlError> {
    let has_escapes = session.settings.changed("standard_conforming_strings").is_some();
    if has_escapes && sql_parser::with_standard_strings(body, |_| Ok(()))? != body {
        let feature = "a backslash in a plain string of a routine while standard_conforming_strings is off";
        return Err(SqlError::unsupported(feature).hint("Write that string as E'…'."));
    }
    Ok(())
}

/// Whether rows with these fields can be converted to a routine's result type.
fn is_assignable(context: &Context, fields: &[Field], result: &Type) -> bool {
    // An untyped literal has been resolved to text by now.
    let fits = |from: PgType, to: PgType| {
        from == PgType::Text || cast_context(from, to).is_some_and(|least| least <= CastContext::Assignment)
    };

    match values::fields_of_type(context, result) {
        _ if values::is_one_value(context, fields, result) => {
            result.base.is_row() || fits(fields[0].ty.base, result.base)
        }
        Some(expected) => {
            expected.len() == fields.len()
                && fields.iter().zip(expected.iter()).all(|(actual, expected)| fits(actual.ty.base, expected.ty.base))
        }
        None => result.base.is_row(),
    }
}
