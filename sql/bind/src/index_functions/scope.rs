//! Decides which objects enter the [`IndexScope`] of an index expression.
//!
//! | Event | Objects that enter |
//! |---|---|
//! | The index is created, or reaches a new body | Those that the bodies name |
//! | The table's owner creates or renames an object | That object |
//! | Another role does | That object, only if it provides a missing name |
//!
//! A missing name can be provided by its previous owner, or by a role that controls the index's results anyway.

use std::collections::BTreeSet;

use sql_catalog::{CastDescriptor, Catalog, ColumnDescriptor, IndexScope, NamedObject, ScopeEntry};
use sql_functions::FunctionContext;

use super::reachable::{Depth, Reachable};
use super::search_path;
use crate::expressions::call::has_built_in_name;

/// The scope of a new index expression on a table of this owner.
pub fn new_scope(context: FunctionContext<'_>, column: &ColumnDescriptor, owner: u32) -> IndexScope {
    let scope = IndexScope { owner: Some(owner), entries: Vec::new() };
    let mut builder = Builder { context, column, owner, scope };
    builder.extend(|_, _, _| true);
    with_entries(context.catalog, column, Some(&builder.scope))
}

/// A scope that lists the objects that an index expression sees now, and favours no role.
pub fn frozen_scope(catalog: &Catalog, column: &ColumnDescriptor) -> IndexScope {
    IndexScope { owner: None, ..with_entries(catalog, column, column.scope.as_deref()) }
}

/// The scope that an index expression needs after a statement has changed these objects, unless its own will do.
pub fn changed_scope(
    (before, old): (&Catalog, &ColumnDescriptor),
    (context, column): (FunctionContext<'_>, &ColumnDescriptor),
    owner: u32,
    changed: &BTreeSet<u32>,
) -> Option<IndexScope> {
    let after: &Catalog = context.catalog;
    let was = mentions(before, old, old.scope.as_deref());
    let mut scope = with_entries(before, old, old.scope.as_deref());
    scope.owner = scope.owner.filter(|former| *former == owner);

    let mut builder = Builder { context, column, owner, scope };
    let now = builder.extend(|builder, now, object| {
        let is_new = !was.ignored.contains(&object.id);
        if is_new && (changed.contains(&object.id) || changed.contains(&object.schema_id)) {
            return object.owner == owner || builder.provides_missing(now, object);
        }

        // A new body may mean an overload that was ignored so far.
        let bodies = now
            .functions
            .values()
            .filter(|new| was.functions.get(&new.id).is_none_or(|old| !old.computes_same_as(new)));
        let casts = now.casts.iter().filter(|(id, _)| !was.casts.contains_key(id)).map(|(_, owner)| *owner);
        bodies.map(|body| body.owner).chain(casts).any(|author| {
            is_new
                || builder.is_trusted(object.owner)
                || (author == object.owner && builder.namesakes(now, object).iter().all(|own| *own == author))
        })
    });

    // Without entries, nothing would tell who may provide a lost name again.
    let loses_name = column.scope.is_none() && was.seen.difference(&now.seen).any(|id| before.table(*id).is_none());
    (loses_name || now.seen != mentions(after, column, column.scope.as_deref()).seen).then_some(builder.scope)
}

struct Builder<'a> {
    context: FunctionContext<'a>,
    column: &'a ColumnDescriptor,
    /// The table's owner.
    owner: u32,
    scope: IndexScope,
}

impl Builder<'_> {
    /// Adds the ignored objects that `admits` accepts, until their bodies lead to no more.
    fn extend(&mut self, admits: impl Fn(&Self, &Reachable, NamedObject<'_>) -> bool) -> Reachable {
        let catalog = self.context.catalog;
        loop {
            let now = mentions(catalog, self.column, Some(&self.scope));
            let ignored = now.ignored.iter().filter_map(|id| catalog.named_object(*id));
            let (mut added, mut unasked): (Vec<_>, Vec<_>) = ignored
                .filter(|object| admits(self, &now, *object))
                .partition(|object| self.is_asked_for(&now, *object));

            let is_last_resort = added.is_empty();
            if is_last_resort {
                unasked.retain(|object| self.namesakes(&now, *object).iter().all(|owner| *owner == object.owner));
                added = unasked;
            }
            if added.is_empty() {
                return now;
            }

            let rules = catalog.name_rules_of_role(self.owner, self.context.session.database_id);
            let mut entries = Vec::new();
            for object in &added {
                let former = self.vacancy(&now, *object).map(|position| self.scope.entries.remove(position));
                let replaces = former.is_some_and(|own| own.replaces_built_in && own.owner == object.owner)
                    || (!is_last_resort && rules.may_replace_built_in(object.id));
                entries.push(entry(*object, replaces));
            }
            self.scope.entries.extend(entries);
        }
    }

    /// False for another role's object in a schema that the index searches although the session does not.
    fn is_asked_for(&self, now: &Reachable, object: NamedObject<'_>) -> bool {
        let FunctionContext { catalog, session } = self.context;
        let stored = search_path(&self.column.function_settings).unwrap_or_default();
        let schema = catalog.schema_by_id(object.schema_id);

        schema.is_none_or(|schema| session.search_path.contains(&schema.name) || !stored.contains(&schema.name))
            || self.is_trusted(object.owner)
            || now.qualified.contains(&object.id)
            || catalog.get::<CastDescriptor>(object.id).is_some()
    }

    fn provides_missing(&self, now: &Reachable, object: NamedObject<'_>) -> bool {
        let catalog = self.context.catalog;
        let former = self.vacancy(now, object).map(|position| &self.scope.entries[position]);
        let namesakes = self.namesakes(now, object);
        // A word that matches a table is more likely a variable.
        let is_table = catalog.table(object.id).is_some();
        if !self.is_trusted(object.owner) {
            return !is_table
                && former.is_some_and(|former| former.owner == object.owner)
                && namesakes.iter().all(|owner| *owner == object.owner);
        }

        let is_overload = catalog
            .routine(object.id)
            .is_some_and(|routine| routine.operator.is_some() || has_built_in_name(&routine.name))
            || catalog.get::<CastDescriptor>(object.id).is_some();
        former.is_some() || (namesakes.is_empty() && !is_table && !is_overload)
    }

    /// The position of an entry with this object's name, whose own object is no longer found.
    fn vacancy(&self, now: &Reachable, object: NamedObject<'_>) -> Option<usize> {
        let is_vacant = |entry: &ScopeEntry| entry.name == object.name && !now.seen.contains(&entry.id);
        self.scope.entries.iter().position(is_vacant)
    }

    /// The owners of the objects in scope that have this object's name.
    fn namesakes(&self, now: &Reachable, object: NamedObject<'_>) -> Vec<u32> {
        let catalog = self.context.catalog;
        let is_routine = |id: u32| catalog.routine(id).is_some();
        let seen = now.seen.iter().filter_map(|id| catalog.named_object(*id));
        let same = seen.filter(|own| own.name == object.name && is_routine(own.id) == is_routine(object.id));
        same.map(|own| own.owner).collect()
    }

    /// Whether a role can act as the owner of the table, or of a function that the expression calls directly.
    fn is_trusted(&self, role: u32) -> bool {
        let FunctionContext { catalog, session } = self.context;
        let authors = self.column.called_functions().filter_map(|id| Some(catalog.routine(id)?.owner));
        authors.chain([self.owner]).any(|owner| catalog.may_become(role, owner, session.database_id))
    }
}

fn mentions(catalog: &Catalog, column: &ColumnDescriptor, scope: Option<&IndexScope>) -> Reachable {
    let path = search_path(&column.function_settings).unwrap_or_default();
    Reachable::search(catalog, column, catalog.name_rules_of_index(scope), &path, Depth::Mentions)
}

/// An equivalent scope with an entry for every object that it sees.
fn with_entries(catalog: &Catalog, column: &ColumnDescriptor, scope: Option<&IndexScope>) -> IndexScope {
    let rules = catalog.name_rules_of_index(scope);
    let mut seen = mentions(catalog, column, scope).seen;
    seen.retain(|id| rules.sees(*id));

    let mut complete = scope.cloned().unwrap_or_default();
    complete.entries.retain(|entry| !seen.contains(&entry.id));
    let objects = seen.iter().filter_map(|id| catalog.named_object(*id));
    complete.entries.extend(objects.map(|object| entry(object, rules.may_replace_built_in(object.id))));
    complete
}

fn entry(object: NamedObject<'_>, replaces_built_in: bool) -> ScopeEntry {
    let NamedObject { id, schema_id, name, owner, .. } = object;
    ScopeEntry { id, schema_id, name: name.to_owned(), owner, replaces_built_in }
}
