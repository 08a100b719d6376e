//! Looks up the objects of one database by OID and by name. Unlike a catalog, it can hold several revisions of each.

use std::collections::BTreeMap;

use sql_catalog::pg_catalog::OperatorClass;
use sql_catalog::{Descriptor, Extension, TypeDescriptor};
use sql_context::ObjectClass;
use sql_types::PgType;

use super::mentions::{Kind, Mention};

/// The engine implements these, so they are not among the members of `pg_trgm`.
const TRIGRAM_OPERATORS: [&str; 10] = ["%", "<%", "%>", "<<%", "%>>", "<->", "<<->", "<->>", "<<<->", "<->>>"];

#[derive(Default)]
pub(super) struct Directory {
    revisions: BTreeMap<u32, Vec<Descriptor>>,
    /// The schema and the OID of each object that a name can mean.
    names: BTreeMap<(Kind, String), Vec<(u32, u32)>>,
    /// The descriptors that define array types, and the types and operator classes of extensions.
    providers: BTreeMap<u32, u32>,
    /// The extension of each object that a script created.
    pub extensions: BTreeMap<u32, u32>,
    /// All configurations and dictionaries.
    pub text_search: Vec<u32>,
    pub casts: Vec<u32>,
    /// The settings of the database.
    pub settings: Vec<(String, String)>,
}

impl Directory {
    pub fn insert(&mut self, object: Descriptor) {
        let id = object.id();
        match &object {
            Descriptor::Database(database) => self.settings.extend(database.settings.iter().cloned()),
            Descriptor::Type(_) => self.providers.extend((1..TypeDescriptor::OIDS).map(|offset| (id + offset, id))),
            Descriptor::Cast(_) => self.casts.push(id),
            Descriptor::Object(object) if object.class() != ObjectClass::Collation => self.text_search.push(id),
            Descriptor::Extension(installed) => {
                let classes = OperatorClass::all().filter(|class| class.extension == Some(installed.name.as_str()));
                let types = Extension::named(&installed.name).into_iter().flat_map(Extension::pg_types);
                let provided = classes.map(|class| class.id).chain(types.map(PgType::oid));
                self.providers.extend(provided.map(|oid| (oid, id)));
                self.extensions.extend(installed.members.iter().map(|member| (*member, id)));
            }
            _ => {}
        }

        for (kind, name) in names_of(&object) {
            self.names.entry((kind, name.to_owned())).or_default().extend(object.schema_id().zip(Some(id)));
        }
        self.revisions.entry(id).or_default().push(object);
    }

    pub fn revisions(&self, id: u32) -> &[Descriptor] {
        self.revisions.get(&id).map(Vec::as_slice).unwrap_or_default()
    }

    /// The descriptor that defines an OID, unless that is built in or unknown.
    pub fn provider(&self, oid: u32) -> Option<u32> {
        let id = self.providers.get(&oid).copied().or(PgType::relation_of_oid(oid)).unwrap_or(oid);
        self.revisions.contains_key(&id).then_some(id)
    }

    pub fn schema_names(&self, schema_id: u32) -> impl Iterator<Item = &str> {
        self.revisions(schema_id).iter().map(|schema| schema.header().name)
    }

    /// All objects that a name may mean. A caller can have any search path, so a name that `path` does not explain is
    /// looked for in all schemas.
    pub fn resolve(&self, mention: &Mention, path: &[String]) -> Vec<u32> {
        let Some(candidates) = self.names.get(&(mention.kind, mention.name.clone())) else { return Vec::new() };
        let schemas = if mention.schema.is_some() { mention.schema.as_slice() } else { path };
        let is_listed = |id: u32| self.schema_names(id).any(|name| schemas.iter().any(|listed| listed == name));

        let is_explained = mention.schema.is_some()
            || (mention.kind == Kind::Routine && sql_bind::is_built_in(&mention.name))
            || candidates.iter().any(|(schema, _)| is_listed(*schema));
        candidates.iter().filter(|(schema, _)| !is_explained || is_listed(*schema)).map(|(_, id)| *id).collect()
    }
}

fn names_of(object: &Descriptor) -> Vec<(Kind, &str)> {
    let (kinds, name) = match object {
        Descriptor::Table(table) => (vec![Kind::Relation, Kind::Type], &table.name),
        Descriptor::Sequence(sequence) => (vec![Kind::Relation], &sequence.name),
        // A call can be a cast, or the constructor of a range.
        Descriptor::Type(ty) => (vec![Kind::Type, Kind::Routine], &ty.name),
        Descriptor::Routine(routine) if routine.operator.is_some() => (vec![Kind::Operator], &routine.name),
        Descriptor::Routine(routine) if routine.inputs().next().is_some_and(|input| input.ty.pg_type().is_row()) => {
            (vec![Kind::Routine, Kind::Field], &routine.name)
        }
        Descriptor::Routine(routine) => (vec![Kind::Routine], &routine.name),
        Descriptor::Object(object) if object.class() == ObjectClass::Collation => (vec![Kind::Collation], &object.name),
        Descriptor::Object(object) => (vec![Kind::TextSearch], &object.name),
        Descriptor::Extension(installed) => {
            return Extension::named(&installed.name).map(member_names).unwrap_or_default();
        }
        _ => return Vec::new(),
    };
    kinds.into_iter().map(|kind| (kind, name.as_str())).collect()
}

fn member_names(extension: &'static Extension) -> Vec<(Kind, &'static str)> {
    // The dictionary of an extension has the extension's name.
    let mut names = vec![(Kind::TextSearch, extension.name)];
    names.extend(extension.pg_types().map(|ty| (Kind::Type, ty.typname())));

    // The overloads of built-in functions for its types are needed only where one of those is.
    let functions =
        extension.function_names().filter(|name| extension.types.is_empty() || !sql_bind::is_built_in(name));
    names.extend(functions.map(|name| (Kind::Routine, name)));
    if extension.name == Extension::PG_TRGM {
        names.extend(TRIGRAM_OPERATORS.map(|symbol| (Kind::Operator, symbol)));
    }

    // Likewise the operators on its types.
    let is_own = |oid: &u32| extension.pg_types().any(|ty| ty.oid() == *oid);
    for member in extension.members() {
        if member.operator_of.is_some() && !member.args.iter().any(is_own) {
            names.push((Kind::Operator, member.name));
        }
    }
    names
}
