//! Computed fields: `t.f` and `(value).f` call the user-defined function `f` if there is no field of that name.

use sql_catalog::definition::CallSyntax;
use sql_error::{SqlError, code};
use sqlparser::ast;

use super::{Resolver, Value};
use crate::errors::Result;
use crate::expressions::overloads::{choose, with_types};
use crate::names::normalize;

impl Resolver<'_> {
    /// Resolves a qualified name for which the search for a column has failed with `missing`.
    pub(super) fn computed_column(&mut self, parts: &[ast::Ident], missing: SqlError) -> Result<Value> {
        let names = Vec::from_iter(parts.iter().map(normalize));
        match names.split_last() {
            Some((name, qualifier)) if missing.code == code::UNDEFINED_COLUMN && self.item(qualifier).is_ok() => {
                let Ok(row) = self.row_named(qualifier) else { return Err(missing) };
                self.computed_field(row, name, missing)
            }
            _ => Err(missing),
        }
    }

    /// Calls the function `name` with one argument. Fails with `missing` if no function takes it.
    pub(super) fn computed_field(&mut self, value: Value, name: &str, missing: SqlError) -> Result<Value> {
        if !self.context.catalog.has_routine_named(name) {
            return Err(missing);
        }
        self.require_types()?;

        let mut routines = self.routines_of(&[name.to_owned()])?;
        routines.retain(|routine| !routine.is_procedure && routine.aggregate.is_none());
        let mut args = with_types(&[None], std::slice::from_ref(&value.expr.ty));
        self.exprs.declare_row_arguments(&routines, &mut args)?;

        let Ok(Some((routine, _))) = choose(name, routines, &args, false, self.context) else { return Err(missing) };
        match self.routine_call(routine.id, CallSyntax::Plain, vec![value]) {
            Err(error) if error.code == code::UNDEFINED_FUNCTION => Err(missing),
            call => call,
        }
    }
}
