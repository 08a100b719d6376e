//! Computed fields: `t.f` and `(value).f` call the user-defined function `f` if there is no field of that name.

use sql_error::{SqlError, code};
use sqlparser::ast::Ident;

use super::routine::choose;
use super::{Binder, Result, normalize};
use crate::tree::Expr;

impl Binder<'_> {
    /// Binds a qualified name for which the search for a column has failed with `missing`.
    pub(super) fn computed_column(&mut self, parts: &[Ident], missing: SqlError) -> Result<Expr> {
        let Some((name, qualifier)) = parts.split_last() else { return Err(missing) };
        if missing.code != code::UNDEFINED_COLUMN || !self.may_be_computed(name) {
            return Err(missing);
        }

        let qualifier = Vec::from_iter(qualifier.iter().map(normalize));
        let Ok(item) = self.item(&qualifier) else { return Err(missing) };
        let row = self.record(name, self.whole_row(item));
        let call = self.computed_field(row.clone(), name, missing)?;
        self.use_columns(&row).map(|()| call)
    }

    /// A quick test for whether a field name may mean a function.
    pub(super) fn may_be_computed(&self, name: &Ident) -> bool {
        self.pinned.is_none() && self.context.catalog.has_routine_named(&normalize(name))
    }

    /// Calls the function `name` with one argument. Fails with `missing` if no function takes it.
    pub(super) fn computed_field(&mut self, value: Expr, name: &Ident, missing: SqlError) -> Result<Expr> {
        let parts = [normalize(name)];
        let mut routines = self.routines_of(&parts)?;
        routines.retain(|routine| !routine.is_procedure && routine.aggregate.is_none());

        let mut args = vec![(None, value)];
        self.declare_row_arguments(&routines, &mut args)?;
        let Ok(Some(candidate)) = choose(&parts[0], routines, &args, false, self.context) else { return Err(missing) };
        self.require_open_schema(candidate.0.id)?;
        self.record_routine(name, candidate.0.id);
        match self.routine_call(candidate, args) {
            Err(error) if error.code == code::UNDEFINED_FUNCTION => Err(missing),
            call => self.place_set_function(call?),
        }
    }
}
