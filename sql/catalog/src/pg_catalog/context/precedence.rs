//! The cases in which an unqualified name means a user's object although a built-in one has that name.
//!
//! They apply only to the objects that [`crate::NameRules`] allows to replace built-in ones.

use sql_context::SessionBase;
use sql_types::{CastContext, PgType, cast_context};

use super::Context;
use crate::pg_catalog::builtin::operators;
use crate::pg_catalog::function_entry::FunctionEntry;
use crate::pg_catalog::layout;
use crate::released_names::VERSION_5;
use crate::{Catalog, Extension, PG_CATALOG_OID, Parameter, ParameterMode, RoutineDescriptor};

/// Built-in functions that PostgreSQL lacks, so its applications may use their names.
const OVERRIDABLE: [&str; 3] =
    ["gateway_region", "default_to_database_primary_region", "pg_statement_statistics_reset"];

/// How a user's function ranks against the built-in functions of its name, or those of an extension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precedence {
    /// It takes every call that it fits.
    Overrides,
    /// It hides the one with the same argument types, because it comes earlier on the search path.
    Earlier,
    /// It is hidden by the one with the same argument types.
    Later,
}

impl Context {
    /// The rank of a function in a call with arguments of these types, which may be in the body of a routine.
    pub fn precedence(&self, routine: &RoutineDescriptor, given: &[PgType], body: Option<u32>) -> Precedence {
        let extension = Extension::of_function(&routine.name).filter(|_| !Extension::is_always_there(&routine.name));
        // An upgrade does not install such an extension, so it cannot change the meaning of a name.
        let is_optional = extension.is_some_and(|extension| extension.came_with(&routine.name));
        let rules = self.catalog.name_rules(&self.session).within(body);
        // A qualified call can mean an extension's function too, and another role's function must not take it.
        let is_added = !is_optional
            && !VERSION_5.has_call(&routine.name, given)
            && (extension.is_none() || rules.may_take_call(routine.id, given.iter().copied()));
        // A schema may not tell a routine from an extension's function, so an older one wins under any version.
        let is_older = (extension.is_some() || !is_added) && !is_optional && routine.predates_built_in(given.len());
        if (is_added && rules.prefers_users_functions()) || is_older || OVERRIDABLE.contains(&routine.name.as_str()) {
            return Precedence::Overrides;
        }
        // Version 4 ignored the order of the path, so a wrapper from then may call the built-in one by its own name.
        if routine.named_at_version.is_none() && !is_optional && !is_added {
            return Precedence::Later;
        }

        let installed =
            extension.and_then(|extension| self.catalog.extension(self.session.database_id, extension.name));
        let home = installed.map_or(PG_CATALOG_OID, |extension| extension.schema_id);
        // No name would be left for the routine if the extension's function in the same schema hid it.
        if is_added && installed.is_some() && routine.schema_id == home {
            return Precedence::Earlier;
        }

        let mut earlier = self.function_schemas().into_iter().take_while(|schema| *schema != home);
        if earlier.any(|schema| schema == routine.schema_id) { Precedence::Earlier } else { Precedence::Later }
    }

    /// Whether a routine's unqualified name means a built-in function or operator wherever one fits.
    pub fn yields_to_built_in(&self, routine: &RoutineDescriptor) -> bool {
        let inputs = routine.inputs().map(|input| input.ty.pg_type());
        let rules = self.catalog.name_rules(&self.session);
        !rules.may_take_call(routine.id, inputs)
            && (!FunctionEntry::built_in(&routine.name).is_empty()
                || OVERRIDABLE.contains(&routine.name.as_str())
                || rules.rival_extension(routine).is_some()
                || operators().iter().any(|operator| operator.symbol == routine.name))
    }

    /// Whether a built-in function with the same name and inputs hides a routine that [yields](Self::yields_to_built_in).
    pub fn is_hidden_by_built_in(&self, routine: &RoutineDescriptor) -> bool {
        let inputs = FunctionEntry::of_routine(routine).inputs;
        self.yields_to_built_in(routine)
            && FunctionEntry::built_in(&routine.name).iter().any(|built_in| built_in.inputs == inputs)
    }

    /// Whether a call of a built-in or extension's function needs its schema, because a user's function may take it.
    /// That is so under any `postgresql_version`, since the text may be read under another.
    pub fn may_hide_built_in(&self, name: &str, given: &[PgType]) -> bool {
        let hides = |routine: &RoutineDescriptor| {
            !VERSION_5.has_call(name, given) || self.precedence(routine, given, None) != Precedence::Later
        };
        self.catalog.has_routine_named(name) && self.routines().any(|routine| routine.name == name && hides(routine))
    }

    /// Whether a user's function in an extension's schema may take a call that is qualified with that schema. The
    /// extension's function is then named with `pg_catalog`.
    pub fn may_hide_in_schema(&self, schema_id: u32, name: &str, given: &[PgType]) -> bool {
        let fits = |routine: &RoutineDescriptor| {
            let inputs = Vec::from_iter(routine.inputs());
            let accepts = |(input, from): (&&Parameter, &PgType)| {
                let to = input.ty.pg_type();
                to.is_polymorphic()
                    || to.user_oid().is_some()
                    || input.mode == ParameterMode::Variadic
                    || cast_context(*from, to) == Some(CastContext::Implicit)
            };
            let is_variadic = inputs.last().is_some_and(|input| input.mode == ParameterMode::Variadic);
            (given.len() <= inputs.len() || is_variadic)
                && inputs.iter().zip(given).all(accepts)
                && inputs.iter().skip(given.len()).all(|input| input.default.is_some())
        };
        VERSION_5.lacks_extension_function(name, given.len())
            && self.routines().any(|routine| routine.schema_id == schema_id && routine.name == name && fits(routine))
    }

    /// The schemas to search for a relation of this name.
    pub(super) fn relation_schemas(&self, name: &str) -> Vec<u32> {
        let mut schemas = self.searched_schemas();
        schemas.retain(|schema| !self.catalog.yields_to_system_table(&self.session, None, *schema, name));
        if layout::table("pg_catalog", name).is_some_and(layout::SystemTable::is_searched_last) {
            schemas.sort_by_key(|schema| *schema == PG_CATALOG_OID);
        }
        schemas
    }

    /// Whether the name of a built-in type means a user's type.
    pub(super) fn is_built_in_type_hidden(&self, ty: PgType) -> bool {
        !ty.is_from_extension() && self.catalog.hides_built_in_type(&self.session, ty.element().unwrap_or(ty).typname())
    }
}

impl Catalog {
    /// Whether an unqualified name skips a user's relation in this schema, because a system table has that name. The name
    /// may be in the body of a routine.
    pub fn yields_to_system_table(
        &self,
        session: &SessionBase,
        routine_id: Option<u32>,
        schema_id: u32,
        name: &str,
    ) -> bool {
        if self.relation(schema_id, name).is_none() {
            return false;
        }

        let version = session.settings.postgres_version();
        let is_installed = |extension: &str| self.extension(session.database_id, extension).is_some();
        let listed = session.search_path.iter().map(String::as_str).filter(|schema| *schema == "information_schema");
        let system = listed.chain(["pg_catalog"]).find_map(|schema| layout::table_in(version, schema, name));
        system.filter(|table| table.extension().is_none_or(is_installed)).is_some_and(|table| {
            !self.may_hide_relation(&self.name_rules(session).within(routine_id), schema_id, name, table.schema)
        })
    }
}
