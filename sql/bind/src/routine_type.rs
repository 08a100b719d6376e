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
    let row_of = |name| Ok((RoutineType::Row(find_relation(catalog, session, &name_parts(name)?)?.id), -1));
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
            let table = find_relation(catalog, session, &parts)?;
            let position = table.position(&column).ok_or_else(|| {
                let message = format!("column \"{column}\" of relation \"{}\" does not exist", table.name);
                SqlError::new(code::UNDEFINED_COLUMN, message)
            })?;
            table.columns[position].full_type()
        }
    };
    Ok((RoutineType::of(ty.declared()), ty.typmod))
}
