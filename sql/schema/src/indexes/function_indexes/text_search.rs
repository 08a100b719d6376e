//! Finds the index functions that a changed text search configuration or dictionary may affect.
//!
//! A body is text, and can compute a configuration's name. A text search call therefore counts as a use of every
//! object that the index sees, unless its first argument is a literal that names another one.

use std::collections::BTreeSet;

use sql_bind::index_functions::Reachable;
use sql_catalog::definition::{Callee, Node, NodeKind};
use sql_catalog::{Catalog, ColumnDescriptor, RoutineDescriptor, SchemaObject};
use sql_context::ObjectClass;

/// The endings of the names of functions and operators that consult a configuration or a dictionary.
const CALLS: [&str; 6] = ["to_tsvector", "to_tsquery", "ts_headline", "ts_lexize", "ts_debug", "@@"];

/// One object that a statement has created, altered or dropped. All names are in lower case.
pub(super) struct TextSearchChange {
    database_id: u32,
    /// Its names before and after, and those of the configurations that use it.
    names: BTreeSet<String>,
    /// Its former name, if that has changed and no other object has it.
    lost_name: Option<String>,
    is_dropped: bool,
    is_redefined: bool,
    /// Its OID, and those of the configurations that use it.
    ids: BTreeSet<u32>,
}

impl TextSearchChange {
    /// `None` for other kinds of objects, and for changes that no function can notice.
    pub fn of(before: &Catalog, after: &Catalog, id: u32) -> Option<Self> {
        let (old, new) = (before.object(id), after.object(id));
        let object = old.or(new).filter(|object| object.class() != ObjectClass::Collation)?;
        let is_same = |(old, new): (&SchemaObject, &SchemaObject)| {
            old.name == new.name && old.schema_id == new.schema_id && old.definition == new.definition
        };
        if old.zip(new).is_some_and(is_same) {
            return None;
        }

        let database_id = before.schema_by_id(object.schema_id)?.database_id;
        let mut schemas = after
            .schemas()
            .filter(|schema| schema.database_id == database_id)
            .map(|schema| schema.id)
            .chain([sql_catalog::PG_CATALOG_OID]);
        let is_name_lost = schemas.all(|schema| after.object_in(schema, object.class(), &object.name).is_none());
        let users = after.referrers(id).into_iter().filter_map(|user| after.object(user));
        Some(TextSearchChange {
            database_id,
            names: users.chain(old).chain(new).map(|object| object.name.to_lowercase()).collect(),
            lost_name: is_name_lost.then(|| object.name.to_lowercase()),
            is_dropped: new.is_none(),
            is_redefined: old.zip(new).is_some_and(|(old, new)| old.definition != new.definition),
            ids: after.referrers(id).into_iter().chain([id]).collect(),
        })
    }

    /// Whether an index expression may give other results now.
    pub fn affects(&self, before: &Catalog, catalog: &Catalog, column: &ColumnDescriptor) -> bool {
        let Reachable { functions, mut seen, computes_configuration, .. } = Reachable::of(catalog, column);
        seen.extend(Reachable::of(before, column).seen);

        // A row can hold the OID of an object that is out of scope.
        let may_be_stored = computes_configuration && self.is_redefined;
        if !may_be_stored && seen.is_disjoint(&self.ids) {
            return false;
        }

        // Calls that need a missing object fail. The statement that provides it again rebuilds the index.
        if let Some(lost) = &self.lost_name {
            let settings = functions.values().flat_map(|routine| &routine.settings).chain(&column.function_settings);
            let mut texts = functions.values().map(|routine| &routine.body).chain(settings.map(|(_, value)| value));
            if self.is_dropped || texts.any(|text| text.to_lowercase().split(['\'', '"', '.']).any(|part| part == lost))
            {
                return false;
            }
        }

        functions.values().any(|routine| {
            catalog.schema_by_id(routine.schema_id).is_some_and(|schema| schema.database_id == self.database_id)
                && self.may_be_used_by(routine)
        })
    }

    fn may_be_used_by(&self, routine: &RoutineDescriptor) -> bool {
        let defaults = routine.parameters.iter().flat_map(|parameter| &parameter.default);
        let trees = defaults.chain(routine.resolved_statements()).filter_map(|stored| stored.resolved());
        if trees.flat_map(|tree| &tree.nodes).any(is_text_search) {
            return true;
        }

        let body = routine.body.to_lowercase();
        let mut arguments = CALLS.iter().flat_map(|call| body.split(*call).skip(1));
        arguments.any(|rest| literal_name(rest).is_none_or(|name| self.names.contains(name)))
    }
}

fn is_text_search(node: &Node) -> bool {
    match &node.kind {
        NodeKind::Call(call) if let Callee::BuiltIn(name) = &call.callee => CALLS.iter().any(|own| name.ends_with(own)),
        NodeKind::Operator { symbol, .. } | NodeKind::Any(symbol) | NodeKind::All(symbol) => symbol == "@@",
        _ => false,
    }
}

/// The unqualified name in an argument list that starts like `('public.name',`.
fn literal_name(arguments: &str) -> Option<&str> {
    let (literal, rest) =
        arguments.trim_start().strip_prefix('(')?.trim_start().strip_prefix('\'')?.split_once('\'')?;
    let is_plain =
        literal.starts_with(char::is_alphabetic) && literal.chars().all(|c| c.is_alphanumeric() || "_.".contains(c));
    literal
        .rsplit('.')
        .next()
        .filter(|_| is_plain && rest.trim_start_matches("::regconfig").trim_start().starts_with(','))
}
