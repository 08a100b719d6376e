//! Finds the routines of a name on the search path.
//!
//! Under [`sql_catalog::NameRules`], another role's overload gets only the calls that no built-in or older function accepts.

use std::sync::Arc;

use sql_catalog::{Catalog, ExtensionDescriptor, RoutineDescriptor};
use sql_context::names::unaliased_schema;
use sql_functions::FunctionContext;
use sql_types::Type;

use super::Resolver;
use crate::errors::Result;
use crate::expressions::call::built_in_accepts;
use crate::expressions::overloads::choose;
use crate::tree::Expr;

impl Resolver<'_> {
    /// Whether functions and operators are also found in schemas without USAGE, so that all writers of an index agree.
    pub(super) fn searches_closed_schemas(&self) -> bool {
        self.exprs.rights.checks_names && Catalog::resolves_for_index(self.context.session)
    }

    /// Refuses the routine or extension that such a search has chosen, if it is in one of those schemas.
    pub(super) fn require_open_schema(&self, chosen_id: u32) -> Result<()> {
        if self.searches_closed_schemas()
            && let Some(object) = self.context.catalog.named_object(chosen_id)
        {
            self.require_schema_usage(object.schema_id)?;
        }
        Ok(())
    }

    /// Removes the routines that must leave a call of this name to a built-in, an extension's or an older function.
    pub(super) fn remove_yielding(
        &self,
        parts: &[String],
        routines: &mut Vec<Arc<RoutineDescriptor>>,
        args: &[(Option<String>, Expr)],
    ) {
        let Some(name) = parts.last() else { return };
        if self.exprs.views.legacy_routines().is_some() {
            return;
        }

        let rules = self.exprs.name_rules();
        let types = Vec::from_iter(args.iter().map(|(_, value)| value.ty.clone()));
        let may_take =
            |routine: &Arc<RoutineDescriptor>| rules.may_take_call(routine.id, types.iter().map(Type::declared));
        let has_names = args.iter().any(|(name, _)| name.is_some());
        if routines.iter().all(may_take) {
            return;
        }
        if parts.len() == 1 && built_in_accepts(name, &types, has_names) {
            routines.retain(may_take);
            return;
        }

        let schemas = self.function_schemas(parts).unwrap_or_default();
        let accepts = |extension: &ExtensionDescriptor| {
            let members = extension.members.iter().filter_map(|id| self.context.catalog.routine(*id));
            let members = Vec::from_iter(members.filter(|own| own.name == *name).cloned());
            schemas.contains(&extension.schema_id)
                && (sql_functions::resolve(name, &types).is_ok()
                    || matches!(choose(name, members, args, false, self.context), Ok(Some(_))))
        };
        routines.retain(|routine| {
            // A dump can name the routine only by its schema.
            let is_asked_for = parts.len() > 1 && !rules.is_newer_than_body(routine);
            is_asked_for || may_take(routine) || !rules.rival_extension(routine).is_some_and(accepts)
        });

        let is_established = |routine: &Arc<RoutineDescriptor>| !rules.is_newer_than_body(routine) || may_take(routine);
        let established = Vec::from_iter(routines.iter().filter(|routine| is_established(routine)).cloned());
        if established.len() < routines.len()
            && let Ok(Some((chosen, _))) = choose(name, established, args, false, self.context)
        {
            // They are in the order of the search path.
            let mut is_earlier = true;
            routines.retain(|routine| {
                is_earlier &= routine.schema_id != chosen.schema_id;
                is_earlier || is_established(routine)
            });
        }
    }

    /// The schemas in which a function of a possibly qualified name is looked for. The temporary one is only where it is named.
    pub(super) fn function_schemas(&self, parts: &[String]) -> Result<Vec<u32>> {
        let FunctionContext { catalog, session } = self.context;
        if self.exprs.rights.checks_names {
            catalog.check_database_qualifier(session.database_id, parts)?;
        }

        let id_of = |name: &String| {
            catalog.schema(session.database_id, unaliased_schema(name, &session.search_path)).map(|schema| schema.id)
        };
        match parts {
            [.., schema, _] => id_of(schema).into_iter().map(|id| self.require_schema_usage(id).map(|()| id)).collect(),
            _ => Ok(session
                .search_path
                .iter()
                .filter_map(id_of)
                .filter(|id| !catalog.is_temporary(*id) && (self.may_use_schema(*id) || self.searches_closed_schemas()))
                .collect()),
        }
    }

    /// The routines of a name. In a legacy view, those that it does not depend on are passed over.
    pub(super) fn routines_of(&self, parts: &[String]) -> Result<Vec<Arc<RoutineDescriptor>>> {
        let (catalog, name) = (self.context.catalog, parts.last().map_or("", String::as_str));
        Ok(match self.exprs.views.legacy_routines() {
            Some(ids) => ids
                .iter()
                .filter_map(|id| catalog.routine(*id))
                .filter(|routine| routine.name == name)
                .cloned()
                .collect(),
            None => {
                let rules = self.exprs.name_rules();
                catalog
                    .overloads(&self.function_schemas(parts)?, name, false, |id| rules.sees(id))
                    .into_iter()
                    .cloned()
                    .collect()
            }
        })
    }

    /// Whether unqualified names are searched in a schema. Views and policies keep what they found when they were defined.
    pub(super) fn may_use_schema(&self, schema_id: u32) -> bool {
        self.exprs.views.is_within() || self.context.catalog.may_use_schema(&self.exprs.rights.roles, schema_id)
    }

    pub(super) fn require_schema_usage(&self, schema_id: u32) -> Result<()> {
        if self.exprs.rights.checks_names {
            self.context.catalog.require_schema_usage(&self.exprs.rights.roles, schema_id)
        } else {
            Ok(())
        }
    }
}
