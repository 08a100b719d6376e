//! Finds the tables whose rows decide what a role may see, such as a membership table that a policy reads.

use std::collections::BTreeSet;

use sql_catalog::definition::{RangeKind, StoredDefinition};
use sql_catalog::{Catalog, Command, EnabledRoles, RoutineVolatility, Table, ViewDefinition};

/// Functions whose result depends on who calls them, besides `has_*_privilege`.
const IDENTITY_FUNCTIONS: [&str; 6] =
    ["current_user", "session_user", "current_role", "user", "current_setting", "pg_has_role"];

/// The inputs of a statement's access decisions.
#[derive(Default)]
pub(super) struct Guards {
    /// Tables and views, by OID.
    pub relations: BTreeSet<u32>,
    /// The decisions also call routines, which may read any table.
    pub calls_routines: bool,
}

impl Guards {
    /// Those of the policies on the relations that a statement uses.
    pub fn of_policies(catalog: &Catalog, reader: &EnabledRoles, used: &[u32]) -> Guards {
        let mut guards = Guards::default();

        let tables = used.iter().filter_map(|id| catalog.table(*id));
        for table in tables.filter(|table| table.row_security.is_enabled && !reader.sees_all_of(table)) {
            let policies = table.row_security.policies.iter();
            let for_reads = policies.filter(|policy| matches!(policy.command, None | Some(Command::Select)));
            for condition in for_reads.filter_map(|policy| policy.using.as_ref()) {
                // It depends on its own row, but reading other rows of the table would be infinite recursion.
                guards.add(catalog, condition, Some(table.id));
            }
        }

        guards.relations.retain(|id| used.contains(id));
        guards
    }

    /// Those of one of the relations, if it is a view that decides what the reader sees.
    pub fn of_view(catalog: &Catalog, reader: &EnabledRoles, table: &Table, used: &[u32]) -> Guards {
        let mut guards = Guards::default();
        if let Some(view) = plain_view(table).filter(|_| !reader.has(table.owner))
            && !table.has_option("security_invoker")
            && (table.has_option("security_barrier") || depends_on_caller(catalog, view))
        {
            guards.add_view(catalog, view);
        }

        guards.relations.retain(|id| used.contains(id));
        guards
    }

    /// Adds what a view reads, except the table whose rows it merely filters.
    fn add_view(&mut self, catalog: &Catalog, view: &ViewDefinition) {
        let base = match &view.reads[..] {
            [only] => catalog.table(only.table),
            _ => view.base().and_then(|base| catalog.table(base.table)),
        };
        let base = base.filter(|base| mentions(view, base) == 1);

        self.add(catalog, view, base.map(|base| base.id));
        if let Some(inner) = base.and_then(|base| plain_view(base)) {
            self.add_view(catalog, inner);
        }
    }

    fn add(&mut self, catalog: &Catalog, definition: &ViewDefinition, except: Option<u32>) {
        self.calls_routines |= definition.routines.iter().any(|id| catalog.routine(*id).is_some())
            || calls_built_in(&definition.query, runs_query);

        for id in definition.reads.iter().map(|read| read.table).filter(|id| Some(*id) != except) {
            if self.relations.insert(id)
                && let Some(view) = catalog.table(id).and_then(|table| plain_view(table))
            {
                self.add(catalog, view, None);
            }
        }
    }
}

fn plain_view(table: &Table) -> Option<&ViewDefinition> {
    table.view.as_ref().filter(|_| table.is_plain_view())
}

/// Whether a view may show different rows to different sessions. Errs towards yes.
fn depends_on_caller(catalog: &Catalog, view: &ViewDefinition) -> bool {
    let mut relations = view.reads.iter().filter_map(|read| catalog.table(read.table));

    calls_built_in(&view.query, |name| is_identity_function(name) || runs_query(name))
        || view.routines.iter().filter_map(|id| catalog.routine(*id)).any(|routine| {
            routine.volatility != RoutineVolatility::Immutable || has_word(&routine.body, is_identity_function)
        })
        || relations.any(|table| {
            table.row_security.is_enabled || plain_view(table).is_some_and(|inner| depends_on_caller(catalog, inner))
        })
}

pub(super) fn calls_built_in(query: &StoredDefinition, is_wanted: fn(&str) -> bool) -> bool {
    match query {
        StoredDefinition::Resolved(tree) => tree.built_in_calls().any(is_wanted),
        StoredDefinition::Legacy(text) => has_word(text, is_wanted),
    }
}

fn has_word(text: &str, is_wanted: fn(&str) -> bool) -> bool {
    text.to_lowercase().split(|character: char| !character.is_alphanumeric() && character != '_').any(is_wanted)
}

/// Like a routine, such a function reads relations that are known only when it runs.
pub(super) fn runs_query(name: &str) -> bool {
    matches!(name, "query_to_xml" | "table_to_xml")
}

fn is_identity_function(name: &str) -> bool {
    IDENTITY_FUNCTIONS.contains(&name) || name.ends_with("_privilege")
}

/// How many FROM items of a view refer to this relation.
fn mentions(view: &ViewDefinition, relation: &Table) -> usize {
    match &view.query {
        StoredDefinition::Resolved(tree) => {
            let is_it = |kind: &RangeKind| matches!(kind, RangeKind::Relation { id, .. } if *id == relation.id);
            tree.ranges.iter().filter(|range| is_it(&range.kind)).count()
        }
        StoredDefinition::Legacy(text) => crate::legacy::mentions(text, relation),
    }
}
