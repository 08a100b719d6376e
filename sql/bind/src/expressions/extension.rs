//! The functions and operators of extensions.

use sql_catalog::Extension;
use sql_functions::{FunctionContext, Resolved, no_function};
use sql_types::{PgType, cast_context};

use super::ExprBuilder;
use crate::errors::Result;
use crate::tree::{Expr, Op};
use crate::type_name::find_type_named;

impl ExprBuilder<'_> {
    /// A call of an overload that this extension provides.
    pub(crate) fn extension_call(&mut self, extension: &str, function: Resolved, args: Vec<Expr>) -> Result<Expr> {
        let FunctionContext { catalog, session } = self.context;

        // The name of a function was looked up on the search path. An operator needs only the extension.
        let is_operator = Extension::of_function(function.name).is_none();
        if is_operator && !self.is_stored && catalog.extension(session.database_id, extension).is_none() {
            return Err(no_function(function.name, &Vec::from_iter(args.iter().map(|arg| arg.ty.base))));
        }

        // `populate_record` returns a row of its first argument's type, whose domains it cannot check.
        let row =
            args.first().map(|arg| arg.ty.clone()).filter(|ty| ty.base.is_row() && ty.base == function.result.base);
        let call = self.call_of(function, args)?;
        match row {
            Some(ty) => self.constrained(call, &ty),
            None => Ok(call),
        }
    }

    /// Whether it calls an extension's function that ALTER FUNCTION has declared immutable.
    pub(crate) fn is_declared_immutable(&self, expr: &Expr) -> bool {
        let Op::Call(function) = &expr.op else { return false };
        let context = self.context.to_owned();
        let found = context.extension_function(function.name, function.argument_types());
        found.is_some_and(|(extension, member)| extension.immutable_functions.contains(&member.oid))
    }

    /// The extension's type that `name(value)` casts to, as in `public.citext('a')`.
    pub(crate) fn extension_cast(&self, name: &str, from: PgType) -> Option<PgType> {
        let parts = Vec::from_iter(name.split('.').map(str::to_owned));
        let name = parts.last()?.as_str();
        let ty = Extension::all().iter().flat_map(Extension::pg_types).find(|ty| ty.typname() == name)?;
        cast_context(from, ty).filter(|_| !from.is_array())?;
        find_type_named(self.context.catalog, self.context.session, &parts).ok()?.filter(|found| *found == ty)
    }
}
