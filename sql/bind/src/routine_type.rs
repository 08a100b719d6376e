//! The types that routines declare for parameters, results and variables.

use sql_catalog::RoutineType;
use sql_catalog::pg_catalog::Context;
use sql_error::{SqlError, code};
use sql_parser::TypeSyntax;
use sqlparser::ast::DataType;

use crate::names::{find_relation, name_parts};
use crate::type_name::find_type;

/// Resolves a type name, `%TYPE` or `%ROWTYPE`. Returns the type and its modifier.
pub fn routine_type(
    Context { catalog, session }: &Context,
    written: &TypeSyntax,
) -> Result<(RoutineType, i32), SqlError> {
    let relation = |parts: &[String]| match find_relation(catalog, session, parts) {
        Ok(table) => Ok(RoutineType::Row(table.id)),
        Err(error) => catalog.system_row_type(session, parts).map(RoutineType::of).ok_or(error),
    };
    let row_of = |name| Ok((relation(&name_parts(name)?)?, -1));
    let ty = match written {
        TypeSyntax::RowOf(name) => return row_of(name),
        TypeSyntax::Named(data_type) => match (find_type(catalog, session, data_type), data_type) {
            (Err(error), DataType::Custom(name, _)) => return row_of(name).map_err(|_: SqlError| error),
            (found, _) => found?,
        },
        TypeSyntax::TypeOf(name) => {
            let mut parts = name_parts(name)?;
            let unknown = || SqlError::syntax(format!("invalid type name \"{name}%TYPE\""));
            let column = parts.pop().filter(|_| !parts.is_empty()).ok_or_else(unknown)?;
            let found = match find_relation(catalog, session, &parts) {
                Ok(table) => table.position(&column).map(|position| table.columns[position].full_type()),
                Err(_) => {
                    let fields = catalog.type_of(relation(&parts)?)?.fields.unwrap_or_default();
                    fields.iter().find(|field| field.name == column).map(|field| field.ty.clone())
                }
            };
            found.ok_or_else(|| {
                let message = format!("column \"{column}\" of relation \"{}\" does not exist", parts[parts.len() - 1]);
                SqlError::new(code::UNDEFINED_COLUMN, message)
            })?
        }
    };
    Ok((RoutineType::of(ty.declared()), ty.typmod))
}
