//! Plans of queries that read only system tables, shared by the sessions of a node.
//!
//! Drivers, ORMs and tools send the same catalog queries on every new connection, and those take longer to plan than to run.
//! A plan is reused only with the same catalog snapshot, database, users and settings. It has no parameters.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::RwLock;
use shortcuts::Shortcut;
use sql_bind::Binder;
use sql_bind::tree::Traits;
use sql_catalog::Catalog;
use sql_context::{Column, Users};
use sql_functions::FunctionContext;
use sql_parser::Statement;
use sql_plan::QueryPlan;

/// The limit on a statement's text, on its constants, and on its session's settings.
const TEXT_BYTES_MAX: usize = 8 << 10;
/// Estimates of a plan's memory.
const BYTES_PER_TEXT_BYTE: usize = 64;
const BYTES_PER_COLUMN: usize = 128;
/// The cache starts anew at this size.
const BYTES_MAX: usize = 8 << 20;

/// A plan and its result columns.
pub(crate) type CachedPlan = (Arc<QueryPlan>, Arc<[Column]>);

#[derive(Default)]
pub(crate) struct PlanCache(RwLock<Entries>);

#[derive(Default)]
struct Entries {
    by_text: BTreeMap<Arc<str>, Entry>,
    bytes: usize,
}

struct Entry {
    /// Compared by address. A catalog with weak references moves when it is changed.
    catalog: Weak<Catalog>,
    database_id: u32,
    users: Users,
    settings: Vec<(String, String)>,
    plan: CachedPlan,
}

impl PlanCache {
    pub fn get(&self, statement: &Statement, context: FunctionContext<'_>) -> Option<CachedPlan> {
        let FunctionContext { catalog, session } = context;
        let entries = self.0.read();
        let entry = entries.by_text.get(&statement.sql)?;
        let settings = entry.settings.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let matches = entry.catalog.as_ptr() == Arc::as_ptr(catalog)
            && entry.database_id == session.database_id
            && !has_temporary_schema(context)
            && entry.users == session.users
            && settings.eq(session.settings.all_changed());
        (matches && Shortcut::SharedPlans.is_taken()).then(|| entry.plan.clone())
    }

    /// Keeps a plan if its binder recorded nothing else that execution needs.
    pub fn offer(&self, statement: &Statement, binder: &Binder<'_>, plan: CachedPlan) {
        let FunctionContext { catalog, session } = binder.context;
        let is_shareable = plan.0.traits.has(Traits::SYSTEM)
            && !plan.0.traits.has(Traits::VOLATILE | Traits::EFFECTS)
            && statement.sql.len() <= TEXT_BYTES_MAX
            && statement.as_of.is_none()
            && !has_temporary_schema(binder.context)
            && binder.tables.is_empty()
            && binder.exprs.params.is_empty()
            && binder.exprs.view_levels == 0
            && !(binder.has_effects() || binder.exprs.calls_routines || binder.exprs.changes_settings)
            && !binder.exprs.may_have_read_clock()
            && binder.exprs.constant_growth_bytes().max(session.settings.held_bytes()) <= TEXT_BYTES_MAX;
        if !is_shareable {
            return;
        }

        let bytes =
            2 * TEXT_BYTES_MAX + statement.sql.len() * BYTES_PER_TEXT_BYTE + plan.0.columns.len() * BYTES_PER_COLUMN;
        let entry = Entry {
            catalog: Arc::downgrade(catalog),
            database_id: session.database_id,
            users: session.users.clone(),
            settings: session.settings.all_changed().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            plan,
        };

        let mut entries = self.0.write();
        if entries.bytes + bytes > BYTES_MAX {
            *entries = Entries::default();
        }
        if entries.by_text.insert(statement.sql.clone(), entry).is_none() {
            entries.bytes += bytes;
        }
    }
}

/// Whether names may resolve to objects that only this session sees.
fn has_temporary_schema(FunctionContext { catalog, session }: FunctionContext<'_>) -> bool {
    catalog.schema(session.database_id, &session.temporary_schema).is_some()
}
