//! Privileges on built-in functions.
//!
//! Built-in functions are folded, vectorized and turned into index bounds, so EXECUTE is checked where a call, an
//! operator or a cast is bound. Plans are bound again when the catalog or the role changes. As in PostgreSQL, the
//! current user needs the privilege, also within a view.

use sql_catalog::pg_catalog::BuiltInFunction;
use sql_catalog::{BuiltIn, Privileges};
use sql_functions::{FunctionContext, Polymorphism, choose_routine};
use sql_types::{PgType, Type};

use super::ExprBuilder;
use crate::errors::Result;
use crate::tree::Expr;

impl ExprBuilder<'_> {
    /// Requires EXECUTE on the built-in function that a name or an operator's symbol means for these arguments.
    pub(crate) fn require_execute<'e>(&self, name: &str, args: impl IntoIterator<Item = &'e Expr>) -> Result<()> {
        let FunctionContext { catalog, session } = self.context;
        if name == "pg_current_logfile" && self.rights.is_checked && session.settings.has_strict_privileges() {
            catalog.enabled_in(session).require_superuser("call pg_current_logfile")?;
        }
        if !self.checks_functions() {
            return Ok(());
        }
        self.require_overload(name, &Vec::from_iter(args.into_iter().map(|arg| arg.ty.base)))
    }

    /// The same, given the arguments' types.
    pub(crate) fn require_overload(&self, name: &str, given: &[PgType]) -> Result<()> {
        if !self.checks_functions() {
            return Ok(());
        }
        if name == "pg_sleep_for" {
            self.require_overload("pg_sleep", &[PgType::Float8])?;
        }

        let overloads = BuiltInFunction::named(name);
        if overloads.is_empty() {
            return self.require_function(&BuiltIn::UnlistedFunction(name.to_owned()));
        }

        let FunctionContext { catalog, session } = self.context;
        let is_changed = |id: u32| catalog.changed_acl(session.database_id, &BuiltIn::Function(id)).is_some();
        if BuiltIn::is_restricted_function(name) || overloads.iter().any(|function| is_changed(function.id)) {
            for id in called_overloads(name, &overloads, given) {
                self.require_function(&BuiltIn::Function(id))?;
            }
        }
        Ok(())
    }

    /// Requires EXECUTE on the functions that convert a value and apply a type modifier.
    pub(crate) fn require_cast(&self, from: PgType, to: &Type) -> Result<()> {
        if !self.checks_functions() {
            return Ok(());
        }

        let (source, target) = from.element().zip(to.base.element()).unwrap_or((from, to.base));
        let conversion = BuiltInFunction::of_cast(source, target).filter(|_| source != target);
        let modifier = BuiltInFunction::of_cast(target, target).filter(|_| to.typmod >= 0);
        conversion.into_iter().chain(modifier).try_for_each(|cast| self.require_function(&BuiltIn::Function(cast.id)))
    }

    pub(crate) fn checks_functions(&self) -> bool {
        self.rights.is_checked && self.rights.checks_functions && has_changed_acls(self.context)
    }

    fn require_function(&self, function: &BuiltIn) -> Result<()> {
        let FunctionContext { catalog, session } = self.context;
        catalog.require_on_built_in(&catalog.enabled_in(session), function, Privileges::EXECUTE)
    }

    /// As [`ExprBuilder::call`], for syntax that PostgreSQL also turns into a call of this name.
    pub(crate) fn checked_call(&mut self, name: &str, args: Vec<Expr>) -> Result<Expr> {
        self.require_execute(name, &args)?;
        self.call(name, args)
    }
}

/// Whether any built-in object of the database has lost its initial ACL. The executor checks the few functions that
/// start out restricted.
pub(crate) fn has_changed_acls(FunctionContext { catalog, session }: FunctionContext<'_>) -> bool {
    catalog.database_by_id(session.database_id).is_some_and(|database| !database.built_in_acls.is_empty())
}

/// The OID of the overload that PostgreSQL would call. Meridian accepts some calls that PostgreSQL cannot resolve, and
/// those need the privilege on every overload that they may mean.
fn called_overloads(name: &str, overloads: &[&BuiltInFunction], given: &[PgType]) -> Vec<u32> {
    let declared = overloads.iter().filter_map(|function| Some((function.id, function.argument_types(given.len())?)));
    let (fitting, signatures): (Vec<u32>, Vec<Vec<PgType>>) =
        declared.filter(|(_, types)| Polymorphism::fits(types, given)).unzip();

    let exact = signatures.iter().position(|types| types == given);
    if let Some(best) = exact.or_else(|| choose_routine(name, given, &signatures, false).ok().flatten()) {
        return vec![fitting[best]];
    }

    // An operator that `pg_operator` lacks has no ACL, but a user's implicit cast may lead to any other.
    let is_operator = overloads.iter().any(|function| function.name != name);
    if !fitting.is_empty() || (is_operator && given.iter().all(|ty| ty.user_oid().is_none())) {
        return fitting;
    }
    overloads.iter().map(|function| function.id).collect()
}
