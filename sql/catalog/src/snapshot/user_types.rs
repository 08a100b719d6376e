//! The types that users have made: by OID, by name, and by what depends on what.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_context::SessionBase;
use sql_context::names::unaliased_schema;
use sql_error::{SqlError, code};
use sql_types::{PgType, UserKind, UserTypes};

use super::{Catalog, RelationRef};
use crate::{DomainDefinition, TypeDescriptor};

impl Catalog {
    /// The types of all databases, by OID, without the row types of relations.
    pub fn types(&self) -> impl Iterator<Item = &Arc<TypeDescriptor>> {
        self.types.values()
    }

    /// The type with that OID, which may be the row type of a relation.
    pub fn type_by_id(&self, id: u32) -> Option<&Arc<TypeDescriptor>> {
        self.types.get(&id).or_else(|| self.row_types.get(&id))
    }

    /// The type of that name in a schema.
    pub fn type_in(&self, schema_id: u32, name: &str) -> Option<&Arc<TypeDescriptor>> {
        match (self.type_names.get(schema_id, name), self.relation(schema_id, name)) {
            (Some(id), _) => self.type_by_id(id),
            (None, Some(RelationRef::Table(id))) => self.row_type(id),
            _ => None,
        }
    }

    /// The row type of a table or a view.
    pub fn row_type(&self, relation: u32) -> Option<&Arc<TypeDescriptor>> {
        self.row_types.get(&PgType::row_of(relation).oid())
    }

    /// What they all consist of.
    pub fn user_types(&self) -> &Arc<UserTypes> {
        &self.user_types
    }

    /// The type of a possibly qualified name, looked for along the search path. With `_` before it, a name is that of the array type.
    ///
    /// # Errors
    /// Those of [`Catalog::resolve`].
    pub fn resolve_type(
        &self,
        session: &SessionBase,
        search_path: &[String],
        parts: &[&str],
    ) -> Result<Option<PgType>, SqlError> {
        let database_id = session.database_id;
        let is_seen = |ty: &PgType| {
            let id = ty.user_oid().or_else(|| Some(self.extension_of_type(database_id, *ty)?.id));
            id.is_none_or(|id| self.name_rules(session).sees(id))
        };

        self.resolve(database_id, search_path, parts)?;
        let (schemas, name) = match parts {
            [.., schema, name] => (vec![unaliased_schema(schema, search_path)], name),
            [name] => (search_path.iter().map(String::as_str).collect(), name),
            [] => return Err(SqlError::new(code::SYNTAX_ERROR, "a type has no name")),
        };
        Ok(schemas.into_iter().filter_map(|schema| self.schema(database_id, schema)).find_map(|schema| {
            let named = |name: &str| {
                self.type_in(schema.id, name).map(|ty| ty.pg_type()).or_else(|| self.extension_type_in(schema.id, name))
            };
            let elements = std::iter::successors(name.strip_prefix('_'), |rest| rest.strip_prefix('_'));
            let mut elements = elements.filter_map(|element| self.type_in(schema.id, element));
            named(name)
                .or_else(|| elements.find(|ty| self.array_type_name(ty) == *name)?.pg_type().array())
                .filter(is_seen)
        }))
    }

    /// The name of a type's array type: its own, after as many underscores as make it unique in the schema. Among types
    /// whose names differ only in leading underscores, the shorter name chooses first.
    pub fn array_type_name(&self, ty: &TypeDescriptor) -> String {
        let mut name = ty.name.trim_start_matches('_').to_owned();
        let mut unnamed_arrays = 0_usize;
        loop {
            if self.type_in(ty.schema_id, &name).is_some_and(|found| found.name == name) {
                unnamed_arrays += usize::from(name.len() <= ty.name.len());
            } else if name.len() > ty.name.len() && unnamed_arrays <= 1 {
                return name;
            } else {
                unnamed_arrays = unnamed_arrays.saturating_sub(1);
            }
            name.insert(0, '_');
        }
    }

    /// The domain that a type is, then the one that it is declared over, and so on; none if it is no domain.
    pub fn domains_of(&self, declared: PgType) -> impl Iterator<Item = (u32, &DomainDefinition)> {
        let domain = |ty: PgType| match ty {
            PgType::User(UserKind::Domain, id) => Some((id, self.type_by_id(id)?.domain()?)),
            _ => None,
        };
        std::iter::successors(domain(declared), move |(_, last)| domain(last.over.declared()))
    }

    /// These types, and all that they depend on.
    pub fn with_dependencies(&self, ids: impl IntoIterator<Item = u32>) -> BTreeSet<u32> {
        self.reachable(ids, TypeDescriptor::dependencies)
    }

    /// Whether values of a declared type are of the type of this OID, or have parts that are.
    pub fn is_made_of(&self, declared: PgType, id: u32) -> bool {
        self.reachable(declared.user_oid(), TypeDescriptor::parts).contains(&id)
    }

    fn reachable<'a, Next: Iterator<Item = u32>>(
        &'a self,
        ids: impl IntoIterator<Item = u32>,
        next: impl Fn(&'a TypeDescriptor) -> Next,
    ) -> BTreeSet<u32> {
        let (mut found, mut pending) = (BTreeSet::new(), Vec::from_iter(ids));
        while let Some(id) = pending.pop() {
            if found.insert(id) {
                pending.extend(self.type_by_id(id).into_iter().flat_map(|ty| next(ty)));
            }
        }
        found
    }

    pub(super) fn insert_type(&mut self, ty: TypeDescriptor) {
        if ty.pg_type().is_row() {
            self.relations.insert(ty.schema_id, &ty.name, RelationRef::Composite(ty.id));
        }
        self.type_names.insert(ty.schema_id, &ty.name, ty.id);
        Arc::make_mut(&mut self.user_types).insert(ty.id, ty.user_type());
        self.types.insert(ty.id, Arc::new(ty));
    }

    pub(crate) fn insert_row_type(&mut self, ty: TypeDescriptor) {
        Arc::make_mut(&mut self.user_types).insert(ty.id, ty.user_type());
        self.row_types.insert(ty.id, Arc::new(ty));
    }

    pub(super) fn remove_row_type(&mut self, relation: u32) {
        let id = PgType::row_of(relation).oid();
        Arc::make_mut(&mut self.user_types).remove(id);
        self.row_types.remove(&id);
    }

    pub(super) fn remove_type(&mut self, id: u32) {
        let Some(ty) = self.types.remove(&id) else { return };
        self.relations.remove(ty.schema_id, &ty.name, RelationRef::Composite(id));
        self.type_names.remove(ty.schema_id, &ty.name, id);
        Arc::make_mut(&mut self.user_types).remove(id);
    }
}
