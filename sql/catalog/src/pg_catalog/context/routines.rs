//! The routines and extensions of the session's database, and what they are called there.

use std::sync::Arc;

use sql_types::Names;
use sql_types::identifiers::{qualified_name, signature};

use super::{Context, Relation, quote_identifier};
use crate::pg_catalog::builtin::{Operator, operators};
use crate::{ExtensionDescriptor, PG_CATALOG_OID, RoutineDescriptor, RoutineType};

impl Context {
    /// The routines of the session's database, except operators.
    pub fn routines(&self) -> impl Iterator<Item = &Arc<RoutineDescriptor>> {
        self.catalog.routines().filter(|routine| routine.operator.is_none() && self.is_own_schema(routine.schema_id))
    }

    /// The user-defined operators of the session's database.
    pub fn user_operators(&self) -> impl Iterator<Item = &Arc<RoutineDescriptor>> {
        self.catalog.routines().filter(|routine| routine.operator.is_some() && self.is_own_schema(routine.schema_id))
    }

    /// The user-defined operator with a possibly qualified symbol and these operand types.
    pub(in crate::pg_catalog) fn user_operator_oid(&self, name: &str, sides: &[u32]) -> Option<u32> {
        let (schemas, symbol) = self.operator_schemas(name)?;
        let found = self.catalog.operators_named(&schemas, symbol);
        found.into_iter().find(|operator| operator.operand_oids() == sides).map(|operator| operator.id)
    }

    /// The operators of any origin with a possibly qualified symbol.
    pub(super) fn operators_called(&self, name: &str) -> Option<Vec<u32>> {
        let (schemas, symbol) = self.operator_schemas(name.trim())?;
        let built_in = operators().iter().filter(|own| own.symbol == symbol && schemas.contains(&PG_CATALOG_OID));
        let of_users = self.catalog.operators_named(&schemas, symbol).into_iter().map(|own| own.id);
        let members = self.extension_members().filter(|(extension, member)| {
            member.operator_of.is_some() && member.name == symbol && schemas.contains(&extension.schema_id)
        });
        Some(built_in.map(|own| own.id).chain(of_users).chain(members.map(|(_, member)| member.oid)).collect())
    }

    /// The schema and the symbol of an operator of any origin.
    pub(super) fn operator_place(&self, id: u32) -> Option<(u32, &str)> {
        if let Some(operator) = self.catalog.routine(id) {
            return operator.operator.as_ref().map(|_| (operator.schema_id, operator.name.as_str()));
        }
        let built_in = operators().iter().find(|own| own.id == id).map(|own| (PG_CATALOG_OID, own.symbol));
        built_in.or_else(|| {
            let found = self.extension_members().find(|(_, member)| member.oid == id && member.operator_of.is_some());
            found.map(|(extension, member)| (extension.schema_id, member.name))
        })
    }

    /// The schemas to search for a possibly qualified symbol, and the symbol itself.
    fn operator_schemas<'n>(&self, name: &'n str) -> Option<(Vec<u32>, &'n str)> {
        Some(match name.rsplit_once('.') {
            Some((schema, symbol)) => (vec![self.schema_id_of(qualified_name(schema).ok()?.last()?)?], symbol),
            None => (self.function_schemas(), name),
        })
    }

    /// The extensions of the session's database.
    pub fn extensions(&self) -> impl Iterator<Item = &Arc<ExtensionDescriptor>> {
        self.catalog.extensions().filter(|extension| self.is_own_schema(extension.schema_id))
    }

    /// The schemas in which a function's name without one is looked for. The temporary one never is.
    pub fn function_schemas(&self) -> Vec<u32> {
        self.searched_schemas().into_iter().filter(|schema| !self.catalog.is_temporary(*schema)).collect()
    }

    /// Whether an unqualified name finds this routine.
    pub(in crate::pg_catalog) fn is_routine_visible(&self, routine: &RoutineDescriptor) -> bool {
        if self.range_constructor(routine.id).is_some() {
            let is_same =
                |other: &RoutineDescriptor| other.name == routine.name && other.signature() == routine.signature();
            let schemas =
                Vec::from_iter(self.listed_routines().filter(|other| is_same(other)).map(|other| other.schema_id));
            return self.function_schemas().into_iter().find(|id| schemas.contains(id)) == Some(routine.schema_id);
        }

        let hides = |built_in: &Operator| built_in.symbol == routine.name && built_in.sides == routine.operand_oids();
        if (routine.operator.is_some() && operators().iter().any(hides)) || self.is_hidden_by_built_in(routine) {
            return false;
        }
        self.catalog.overloads_of(&self.function_schemas(), routine).iter().any(|found| found.id == routine.id)
    }

    /// A routine's name, qualified unless the search path finds it.
    pub fn routine_display_name(&self, routine: &RoutineDescriptor) -> String {
        match self.is_routine_visible(routine) && !self.yields_to_built_in(routine) {
            true if routine.operator.is_some() => routine.name.clone(),
            false if routine.operator.is_some() => {
                format!(
                    "{}.{}",
                    quote_identifier(self.schema_name_of(routine.schema_id).unwrap_or_default()),
                    routine.name
                )
            }
            true => quote_identifier(&routine.name),
            false => self.name_in_schema(routine.schema_id, &routine.name),
        }
    }

    /// A routine's name with the types of its inputs, as messages have it.
    pub fn routine_signature(&self, routine: &RoutineDescriptor) -> String {
        let types: Vec<String> = routine.inputs().map(|input| self.routine_type_name(input.ty)).collect();
        let absent = if routine.operator.is_some() && types.len() == 1 { "NONE," } else { "" };
        format!("{}({absent}{})", self.routine_display_name(routine), types.join(","))
    }

    /// The name of the type of a parameter or a result.
    pub fn routine_type_name(&self, ty: RoutineType) -> String {
        match ty {
            RoutineType::Row(id) if let Some(table) = self.catalog.table(id) => {
                self.display_name(&Relation::Table(table.clone()))
            }
            _ => self.type_name(ty.pg_type(), -1),
        }
    }

    /// The routines of a possibly qualified, possibly quoted name in a text.
    pub(in crate::pg_catalog) fn routines_called(&self, text: &str) -> Vec<&Arc<RoutineDescriptor>> {
        match qualified_name(text).ok().as_deref() {
            Some([name]) => {
                let mut found = self.catalog.routines_named(&self.function_schemas(), name);
                found.retain(|routine| !self.is_hidden_by_built_in(routine));
                found
            }
            Some([.., schema, name]) => self.catalog.routines_named(self.schema_id_of(schema).as_slice(), name),
            _ => Vec::new(),
        }
    }

    /// The same for the constructors of range types.
    pub(super) fn constructors_called(&self, text: &str) -> Vec<Arc<RoutineDescriptor>> {
        let parts = qualified_name(text).unwrap_or_default();
        let named = self.range_constructors().filter(|own| parts.last() == Some(&own.name));
        match &parts[..] {
            [.., schema, _] => named.filter(|own| self.schema_id_of(schema) == Some(own.schema_id)).collect(),
            _ => named.filter(|own| self.is_routine_visible(own)).collect(),
        }
    }

    /// The routine of a name that is followed by the types of its inputs, in parentheses. `called` gives those of a name.
    pub(super) fn oid_by_signature(
        &self,
        text: &str,
        called: impl Fn(&str) -> Vec<Arc<RoutineDescriptor>>,
    ) -> Option<u32> {
        let (name, types) = signature(text)?;
        let is_it = |(ty, written): (RoutineType, &&str)| match ty {
            RoutineType::Row(id) => {
                self.relation_oid(written) == Some(id) || self.find_type(written) == Some(ty.pg_type())
            }
            RoutineType::Plain(ty) => {
                self.session.types.type_oid(written).or_else(|| self.user_type_oid(written)) == Some(ty.oid())
            }
        };
        let found = called(name).into_iter().find(|routine| {
            routine.inputs().count() == types.len() && routine.signature().into_iter().zip(&types).all(is_it)
        });
        found.map(|routine| routine.id)
    }
}
