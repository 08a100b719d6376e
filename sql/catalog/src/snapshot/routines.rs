//! Routines and extensions, by OID and by name.

use std::sync::Arc;

use sql_context::SessionBase;
use sql_types::{PgType, Type};

use super::Catalog;
use crate::{CastDescriptor, Extension, ExtensionDescriptor, RoutineDescriptor, RoutineType, UserCast};

impl Catalog {
    /// The routines of all databases, by OID.
    pub fn routines(&self) -> impl Iterator<Item = &Arc<RoutineDescriptor>> {
        self.routines.values()
    }

    /// The tables whose indexes call user functions.
    pub fn tables_with_function_indexes(&self) -> impl Iterator<Item = &Arc<crate::Table>> {
        self.function_indexed.iter().filter_map(|id| self.table(*id))
    }

    /// The routine with that OID.
    pub fn routine(&self, id: u32) -> Option<&Arc<RoutineDescriptor>> {
        self.routines.get(&id)
    }

    /// The routines of a name in these schemas, in their order. One hides those in later schemas that take the same types.
    pub fn routines_named(&self, schemas: &[u32], name: &str) -> Vec<&Arc<RoutineDescriptor>> {
        self.overloads(schemas, name, false, |_| true)
    }

    /// Like [`Catalog::routines_named`], for the user-defined operators with a symbol.
    pub fn operators_named(&self, schemas: &[u32], symbol: &str) -> Vec<&Arc<RoutineDescriptor>> {
        self.overloads(schemas, symbol, true, |_| true)
    }

    /// The user-defined casts of a database.
    pub fn user_casts(&self, database_id: u32) -> impl Iterator<Item = UserCast> {
        self.all(database_id).map(CastDescriptor::conversion)
    }

    /// The user-defined cast between two declared types.
    pub fn user_cast(&self, database_id: u32, source: PgType, target: PgType) -> Option<UserCast> {
        self.user_casts(database_id).find(|cast| cast.source == source && cast.target == target)
    }

    /// The same, if it applies to the session's current statement.
    pub fn applicable_cast(&self, session: &SessionBase, source: PgType, target: PgType) -> Option<UserCast> {
        self.user_cast(session.database_id, source, target).filter(|cast| self.name_rules(session).sees(cast.id))
    }

    /// The routines in these schemas whose names compete with that of `routine`.
    pub fn overloads_of(&self, schemas: &[u32], routine: &RoutineDescriptor) -> Vec<&Arc<RoutineDescriptor>> {
        self.overloads(schemas, &routine.name, routine.operator.is_some(), |_| true)
    }

    /// Whether any database has a routine or an operator of this name. Quick.
    pub fn has_routine_named(&self, name: &str) -> bool {
        self.routine_names.contains_key(name)
    }

    /// The routines or operators of a name, as if only those existed whose OIDs pass a test.
    pub fn overloads(
        &self,
        schemas: &[u32],
        name: &str,
        is_operator: bool,
        mut is_candidate: impl FnMut(u32) -> bool,
    ) -> Vec<&Arc<RoutineDescriptor>> {
        let mut found: Vec<&Arc<RoutineDescriptor>> = Vec::new();
        for schema in schemas {
            let named = self.routine_names.get(name).into_iter().flatten().filter_map(|id| self.routine(*id));
            for routine in
                named.filter(|routine| routine.schema_id == *schema && routine.operator.is_some() == is_operator)
            {
                if is_candidate(routine.id) && found.iter().all(|earlier| earlier.signature() != routine.signature()) {
                    found.push(routine);
                }
            }
        }
        found
    }

    /// Whether a routine or an extension of any database may have a function of this name. Quick.
    pub fn may_have_function(&self, name: &str) -> bool {
        self.routine_names.contains_key(name) || Extension::of_function(name).is_some()
    }

    /// The extensions of all databases, by OID.
    pub fn extensions(&self) -> impl Iterator<Item = &Arc<ExtensionDescriptor>> {
        self.extensions.values()
    }

    /// The extension of that name, if a database has it.
    pub fn extension(&self, database_id: u32, name: &str) -> Option<&Arc<ExtensionDescriptor>> {
        let is_there = |id: u32| self.schema_by_id(id).is_some_and(|schema| schema.database_id == database_id);
        self.extensions().find(|extension| extension.name == name && is_there(extension.schema_id))
    }

    /// The extension in one of these schemas that has a function of this name.
    pub fn extension_with(&self, schemas: &[u32], function: &str) -> Option<&Arc<ExtensionDescriptor>> {
        let name = Extension::of_function(function)?.name;
        self.extensions().find(|extension| extension.name == name && schemas.contains(&extension.schema_id))
    }

    /// The type that the values of a parameter or a result have.
    ///
    /// # Errors
    /// 42704 for a domain that is not there.
    pub fn type_of(&self, ty: RoutineType) -> Result<Type, sql_error::SqlError> {
        match ty {
            RoutineType::Row(id) => {
                let row = PgType::row_of(id);
                Ok(Type { fields: self.user_types().fields(row).cloned(), ..row.into() })
            }
            _ => self.user_types().resolve(&ty.pg_type().into()),
        }
    }

    pub(super) fn insert_routine(&mut self, routine: RoutineDescriptor) {
        self.routine_names.entry(routine.name.clone()).or_default().insert(routine.id);
        self.routines.insert(routine.id, Arc::new(routine));
    }

    pub(super) fn remove_routine(&mut self, id: u32) {
        let Some(routine) = self.routines.remove(&id) else { return };
        if self.routine_names.get_mut(&routine.name).is_some_and(|ids| ids.remove(&id).is_some() && ids.is_empty()) {
            self.routine_names.remove(&routine.name);
        }
    }
}
