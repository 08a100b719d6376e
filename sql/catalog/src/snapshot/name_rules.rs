//! Keeps one role's objects from changing what names mean to other roles.
//!
//! Every lookup by name asks two questions about a user's object that it finds:
//!
//! | Question | In a statement | In the functions of an index |
//! |---|---|---|
//! | [`NameRules::sees`]: is it a candidate? | Always | If the [`IndexScope`] has it |
//! | [`NameRules::may_replace_built_in`] | If it predates the rules, or its owner is trusted | As the scope says |
//!
//! The answers for an index depend neither on the writer nor on memberships, so all writers compute the same entries.

use std::collections::BTreeMap;

use sql_context::names::is_temporary_schema;
use sql_context::{PostgresVersion, SessionBase};
use sql_error::SqlError;
use sql_types::PgType;

use super::{Catalog, RelationRef};
use crate::ExtensionDescriptor;
use crate::descriptor::{
    CastDescriptor, DATABASE_OWNER_OID, IndexScope, NamedObject, RoutineDescriptor, RoutineVolatility, ScopeEntry,
};

/// Carries an index's scope into the functions that it calls. No client can spell a name with a NUL.
const SCOPE_SETTING: &str = "\0index.scope";
const UNSCOPED: &str = "unscoped";

/// The rules for the names in one statement or function body.
#[derive(Clone)]
pub struct NameRules<'a> {
    catalog: &'a Catalog,
    database_id: u32,
    path: &'a [String],
    viewer: Viewer,
    /// The routine whose body has the names.
    body: Option<&'a RoutineDescriptor>,
    version: PostgresVersion,
}

#[derive(Clone)]
enum Viewer {
    Role(u32),
    /// The OIDs of the visible objects or of their owner, and whether they may replace built-in ones.
    Index(BTreeMap<u32, bool>),
    /// An index that predates the rules. It sees the objects that do so too.
    UnscopedIndex,
}

impl<'a> NameRules<'a> {
    /// The rules within the body of the routine with this OID.
    #[must_use]
    pub fn within(self, routine_id: Option<u32>) -> Self {
        NameRules { body: routine_id.and_then(|id| self.catalog.routine(id)).map(|routine| &**routine), ..self }
    }

    /// The rules under another search path.
    #[must_use]
    pub fn along(self, path: &'a [String]) -> Self {
        NameRules { path, ..self }
    }

    /// Whether a name may resolve to the object with this OID.
    pub fn sees(&self, id: u32) -> bool {
        let object = || self.catalog.named_object(id);
        match &self.viewer {
            Viewer::Role(_) => true,
            Viewer::Index(ids) => object().is_none_or(|own| ids.contains_key(&own.id) || ids.contains_key(&own.owner)),
            Viewer::UnscopedIndex => object().is_none_or(|own| own.predates_rules()),
        }
    }

    /// Whether an unqualified name may mean the object with this OID where a built-in one would do. If so, the usual
    /// rules for the kind of object choose between the two.
    pub fn may_replace_built_in(&self, id: u32) -> bool {
        let Some(object) = self.catalog.named_object(id) else { return false };
        let is_allowed = match &self.viewer {
            Viewer::Role(_) => object.predates_rules() || self.trusts(object.owner),
            Viewer::Index(ids) => ids.get(&object.id).or(ids.get(&object.owner)) == Some(&true),
            Viewer::UnscopedIndex => object.predates_rules(),
        };

        // The author of a body could have written the schema.
        is_allowed
            || self.body.is_some_and(|body| body.owner == object.owner)
            || self.lists_before(object.schema_id, "pg_catalog")
    }

    /// The same for a function or operator with arguments of these declared types. The owner of a type defines its
    /// operations for all roles.
    pub fn may_take_call(&self, id: u32, arguments: impl IntoIterator<Item = PgType>) -> bool {
        let Some(routine) = self.catalog.routine(id) else { return false };
        let is_own_type = |ty: PgType| {
            let found = ty.user_oid().and_then(|oid| self.catalog.type_by_id(oid));
            found.is_some_and(|found| found.owner == routine.owner)
                && routine.inputs().any(|input| input.ty.pg_type() == ty)
        };
        self.may_replace_built_in(id) || arguments.into_iter().any(is_own_type)
    }

    /// Whether the built-in functions that version 5 lacked yield to the users' functions that may replace them. Stored
    /// values depend on indexes and immutable functions, so names there must not change with `postgresql_version`.
    pub(crate) fn prefers_users_functions(&self) -> bool {
        self.version == PostgresVersion::V15
            || !matches!(self.viewer, Viewer::Role(_))
            || self.body.is_some_and(|body| body.volatility == RoutineVolatility::Immutable)
    }

    /// Whether a routine got its name after the current body was written. Unless it [may take](Self::may_take_call) a
    /// call, it leaves that to the older overloads in its own and earlier schemas.
    pub fn is_newer_than_body(&self, routine: &RoutineDescriptor) -> bool {
        let named_ns = routine.times.unwrap_or_default().named_ns;
        self.body.is_some_and(|body| named_ns > body.times.unwrap_or_default().defined_ns)
    }

    /// The extension that has functions of a routine's name, in the routine's schema or earlier on the search path.
    /// They count as built-in ones.
    pub fn rival_extension(&self, routine: &RoutineDescriptor) -> Option<&'a ExtensionDescriptor> {
        let catalog = self.catalog;
        let database_id = catalog.schema_by_id(routine.schema_id)?.database_id;
        let earlier = self.path.iter().filter_map(|name| catalog.schema(database_id, name)).map(|schema| schema.id);
        let schemas = Vec::from_iter(earlier.take_while(|id| *id != routine.schema_id).chain([routine.schema_id]));

        let is_namesake = |id: &u32| catalog.routine(*id).is_some_and(|own| own.name == routine.name) && self.sees(*id);
        let mut scripted = catalog.extensions().filter(|own| {
            schemas.contains(&own.schema_id)
                && !own.members.contains(&routine.id)
                && own.members.iter().any(is_namesake)
        });
        let native = catalog.extension_with(&schemas, &routine.name).filter(|own| self.sees(own.id));
        native.or_else(|| scripted.next()).map(|own| &**own)
    }

    /// Whether the search path names both schemas, in this order.
    pub(crate) fn lists_before(&self, schema_id: u32, later: &str) -> bool {
        // The temporary schema comes first without being asked for.
        let schema = self.catalog.schema_by_id(schema_id).filter(|schema| !is_temporary_schema(&schema.name));
        let position = self.path.iter().position(|name| name == later);
        schema.zip(position).is_some_and(|(schema, position)| self.path[..position].contains(&schema.name))
    }

    /// Whether `owner` could act as the current role anyway, or set its search path in this database.
    fn trusts(&self, owner: u32) -> bool {
        let Viewer::Role(role) = self.viewer else { return false };
        [role, DATABASE_OWNER_OID].into_iter().any(|other| self.catalog.may_become(owner, other, self.database_id))
    }
}

impl Catalog {
    /// Whether a session is in a function of an index.
    pub fn resolves_for_index(session: &SessionBase) -> bool {
        session.settings.changed(SCOPE_SETTING).is_some_and(|scope| !scope.is_empty())
    }

    /// The schemas to search for a name. In an index, neither the writer's privileges nor its temporary objects hide any.
    pub(crate) fn lookup_path(&self, session: &SessionBase) -> Vec<String> {
        if !Self::resolves_for_index(session) {
            return self.usable_path(session);
        }

        let mut path = session.search_path.clone();
        path.sort_by_key(|name| is_temporary_schema(name));
        path
    }

    /// Runs a lookup on the session's search path.
    ///
    /// # Errors
    /// Those of `find`. In an index, 42501 if the result is in a schema that the writer cannot use.
    pub fn find_on_path<T: PartialEq>(
        &self,
        session: &SessionBase,
        find: impl Fn(&[String]) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let path = self.lookup_path(session);
        let found = find(&path)?;
        if !Self::resolves_for_index(session) {
            return Ok(found);
        }

        let roles = self.enabled_in(session);
        let schemas = path.iter().filter_map(|name| self.schema(session.database_id, name));
        for closed in schemas.filter(|schema| !self.may_use_schema(&roles, schema.id)) {
            let others = Vec::from_iter(path.iter().filter(|name| **name != closed.name).cloned());
            if find(&others)? != found {
                return Err(closed.securable().denied());
            }
        }
        Ok(found)
    }

    /// The rules for the names that a session resolves now.
    pub fn name_rules<'a>(&'a self, session: &'a SessionBase) -> NameRules<'a> {
        let entry = |text: &str| Some((text.trim_end_matches('!').parse::<u32>().ok()?, text.ends_with('!')));
        let viewer = match session.settings.changed(SCOPE_SETTING) {
            None | Some("") => Viewer::Role(session.user().id),
            Some(UNSCOPED) => Viewer::UnscopedIndex,
            Some(list) => Viewer::Index(list.split(',').filter_map(entry).collect()),
        };
        let (path, version) = (&session.search_path, session.settings.postgres_version());
        NameRules { catalog: self, database_id: session.database_id, path, viewer, body: None, version }
    }

    /// The rules for a role, under an empty search path.
    pub fn name_rules_of_role(&self, role: u32, database_id: u32) -> NameRules<'_> {
        NameRules {
            catalog: self,
            database_id,
            path: &[],
            viewer: Viewer::Role(role),
            body: None,
            version: PostgresVersion::V15,
        }
    }

    /// The rules for the functions of an index, under an empty search path.
    pub fn name_rules_of_index(&self, scope: Option<&IndexScope>) -> NameRules<'_> {
        let viewer = scope.map_or(Viewer::UnscopedIndex, |scope| Viewer::Index(self.ids_in_scope(scope)));
        NameRules { catalog: self, database_id: 0, path: &[], viewer, body: None, version: PostgresVersion::V15 }
    }

    /// The setting under which [`Catalog::name_rules`] returns the rules of an index.
    pub fn scope_setting(&self, scope: Option<&IndexScope>) -> (String, String) {
        let Some(scope) = scope else { return (SCOPE_SETTING.to_owned(), UNSCOPED.to_owned()) };
        let entry = |(id, replaces): (u32, bool)| if replaces { format!("{id}!") } else { id.to_string() };

        // The last comma tells an empty list from no list.
        (SCOPE_SETTING.to_owned(), Vec::from_iter(self.ids_in_scope(scope).into_iter().map(entry)).join(",") + ",")
    }

    /// The header of the user's object with this OID.
    pub fn named_object(&self, id: u32) -> Option<NamedObject<'_>> {
        let id = PgType::relation_of_oid(id).unwrap_or(id);
        macro_rules! find_in {
            ($map:ident) => {
                self.$map.get(&id).map(|own| NamedObject {
                    id,
                    schema_id: own.schema_id,
                    name: &own.name,
                    owner: own.owner,
                    named_at_version: own.named_at_version,
                })
            };
        }

        // A routine that moves or is restored keeps its version, which ranks it against newer built-ins for its owner.
        let cast = self.get::<CastDescriptor>(id);
        let times = self.routine(id).map_or(cast.and_then(|cast| cast.times), |routine| routine.times);
        let has_time = times.is_some_and(|times| times.named_ns > 0);
        let least_version = has_time.then_some(NamedObject::RULES_VERSION);

        let cast = cast.map(|cast| NamedObject {
            id,
            schema_id: cast.schema_id,
            name: CastDescriptor::STORED_NAME,
            owner: cast.owner,
            named_at_version: cast.named_at_version,
        });
        find_in!(routines)
            .or(cast)
            .map(|own| NamedObject { named_at_version: own.named_at_version.max(least_version), ..own })
            .or_else(|| find_in!(types))
            .or_else(|| find_in!(tables))
            .or_else(|| find_in!(extensions))
            .or_else(|| find_in!(objects))
    }

    /// Whether an object is subject to the rules. That proves that every node knows them.
    pub fn has_names_under_rules(&self) -> bool {
        self.contents.iter().filter_map(|(_, id)| self.named_object(*id)).any(|object| !object.predates_rules())
    }

    /// Whether the relation of this name in a schema may hide a system table in `home`. True if there is no such relation.
    pub(crate) fn may_hide_relation(&self, rules: &NameRules<'_>, schema_id: u32, name: &str, home: &str) -> bool {
        rules.lists_before(schema_id, home)
            || match self.relation(schema_id, name) {
                Some(RelationRef::Table(id) | RelationRef::Composite(id)) => rules.may_replace_built_in(id),
                Some(RelationRef::Index { table, .. }) => self.table(table).is_some_and(|own| rules.trusts(own.owner)),
                Some(RelationRef::Sequence(id)) => self.sequence(id).is_some_and(|own| rules.trusts(own.owner)),
                None => true,
            }
    }

    fn ids_in_scope(&self, scope: &IndexScope) -> BTreeMap<u32, bool> {
        let is_current = |entry: &&ScopeEntry| {
            self.named_object(entry.id).is_some_and(|own| own.schema_id == entry.schema_id && own.name == entry.name)
        };
        let entries = scope.entries.iter().filter(is_current).map(|entry| (entry.id, entry.replaces_built_in));
        entries.chain(scope.owner.map(|owner| (owner, true))).collect()
    }
}
