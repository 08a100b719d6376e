//! Privileges on built-in functions and system tables.
//!
//! Built-in functions are folded, vectorized and turned into index bounds, so EXECUTE is checked where a call, an
//! operator or a cast is bound. Plans are bound again when the catalog or the role changes. As in PostgreSQL, the
//! current user needs the privilege, also within a view.

use std::sync::Arc;

use sql_catalog::pg_catalog::{BuiltInFunction, SystemTable};
use sql_catalog::{Acl, BuiltIn, Privileges, READ_ALL_DATA_OID, READ_ALL_STATS_OID, Table};
use sql_functions::{FunctionContext, Polymorphism, choose_routine};
use sql_types::{PgType, Type};

use super::scope::Item;
use super::{Binder, Result};
use crate::tree::Expr;

impl Binder<'_> {
    /// For a table's stored expressions, which are also bound by statements that do not evaluate them.
    /// `require_table_functions` checks them for those that do.
    #[must_use]
    pub fn without_function_checks(mut self) -> Self {
        self.rights.checks_functions = false;
        self
    }

    /// Requires EXECUTE on the built-in functions in a table's generated columns, indexes and checks.
    pub(crate) fn require_table_functions(context: FunctionContext<'_>, table: &Arc<Table>) -> Result<()> {
        if !has_changed_acls(context) {
            return Ok(());
        }

        let session = &*context.session.in_default_style();
        let mut binder = Binder::new(FunctionContext { session, ..context }, "", &[]).for_stored_text();
        binder.add_table(table)?;

        // An index that calls user functions is computed as its owner.
        let columns = table.columns.iter().filter(|column| column.function_settings.is_empty());
        let computed = columns.filter(|column| !table.is_of_invalid_index(column)).flat_map(|column| &column.generated);
        for expression in computed.chain(table.checks.iter().map(|check| &check.expression)) {
            binder.stored(expression)?;
        }
        Ok(())
    }

    /// As [`Binder::call`], for syntax that PostgreSQL also turns into a call of this name.
    pub(super) fn checked_call(&mut self, name: &str, args: Vec<Expr>) -> Result<Expr> {
        self.require_execute(name, &args)?;
        self.call(name, args)
    }

    /// Requires EXECUTE on the built-in function that a name or an operator's symbol means for these arguments.
    pub(super) fn require_execute<'e>(&self, name: &str, args: impl IntoIterator<Item = &'e Expr>) -> Result<()> {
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
    pub(super) fn require_overload(&self, name: &str, given: &[PgType]) -> Result<()> {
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
    pub(super) fn require_cast(&self, from: PgType, to: &Type) -> Result<()> {
        if !self.checks_functions() {
            return Ok(());
        }

        let (source, target) = from.element().zip(to.base.element()).unwrap_or((from, to.base));
        let conversion = BuiltInFunction::of_cast(source, target).filter(|_| source != target);
        let modifier = BuiltInFunction::of_cast(target, target).filter(|_| to.typmod >= 0);
        conversion.into_iter().chain(modifier).try_for_each(|cast| self.require_function(&BuiltIn::Function(cast.id)))
    }

    /// Refuses a system table of which no column may be read. Other unreadable columns are refused when they are named.
    pub(super) fn restrict_system_table(&mut self, table: &SystemTable, item: &Item) -> Result<()> {
        let catalog = self.context.catalog;
        if self.rights.checks_names && table.schema == "information_schema" {
            catalog.require_qualifier_usage(self.context.session, &[table.schema, table.name])?;
        }

        let roles = self.roles();
        let relation = BuiltIn::Relation(table.oid);
        if self.context.session.settings.has_strict_privileges()
            && !roles.has(READ_ALL_DATA_OID)
            && catalog.changed_acl(self.context.session.database_id, &relation).is_none()
        {
            self.restrict_empty_table(table, item)?;
        }
        let Err(denied) = catalog.require_on_built_in(&roles, &relation, Privileges::SELECT) else { return Ok(()) };

        let mut may_read_any = false;
        for (column, output) in BuiltIn::columns_of(table).iter().zip(&item.columns) {
            if catalog.may_on_built_in(&roles, column, Privileges::SELECT) {
                may_read_any = true;
            } else if let Some(id) = output.expr.as_column() {
                self.columns[id].refusal = Some(Arc::new(denied.clone()));
            }
        }
        if may_read_any { Ok(()) } else { Err(denied) }
    }

    /// These have no rows here, so they are public. PostgreSQL restricts them.
    fn restrict_empty_table(&mut self, table: &SystemTable, item: &Item) -> Result<()> {
        let denied = BuiltIn::Relation(table.oid).securable(&Acl(None)).denied();
        let is_about_memory = matches!(table.name, "pg_shmem_allocations" | "pg_backend_memory_contexts");
        if table.name.starts_with("_pg_") || (is_about_memory && !self.roles().has(READ_ALL_STATS_OID)) {
            return Err(denied);
        }

        let secret = item.columns.iter().find(|column| column.name == "subconninfo");
        if let Some(id) = secret.and_then(|column| column.expr.as_column()) {
            self.columns[id].refusal = Some(Arc::new(denied));
        }
        Ok(())
    }

    pub(super) fn checks_functions(&self) -> bool {
        self.rights.is_checked && self.rights.checks_functions && has_changed_acls(self.context)
    }

    fn require_function(&self, function: &BuiltIn) -> Result<()> {
        let FunctionContext { catalog, session } = self.context;
        catalog.require_on_built_in(&catalog.enabled_in(session), function, Privileges::EXECUTE)
    }
}

/// Whether any built-in object of the database has lost its initial ACL. The executor checks the few functions that
/// start out restricted.
fn has_changed_acls(FunctionContext { catalog, session }: FunctionContext<'_>) -> bool {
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
