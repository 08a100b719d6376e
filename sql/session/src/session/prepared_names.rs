//! A session's prepared statements by name. The protocol and SQL's PREPARE share one namespace.

use std::sync::Arc;

use imbl::OrdMap;
use sql_context::activity::{Activity, PreparedStatement};
use sql_context::memory::Hold;

use super::prepared::Prepared;

/// A clone is a cheap snapshot. Each change is also published for `pg_prepared_statements`.
#[derive(Clone, Default)]
pub(super) struct PreparedNames(OrdMap<String, Arc<Entry>>);

struct Entry {
    prepared: Arc<Prepared>,
    prepared_micros: Option<i64>,
    _hold: Hold,
}

impl PreparedNames {
    pub fn get(&self, name: &str) -> Option<&Arc<Prepared>> {
        self.0.get(name).map(|entry| &entry.prepared)
    }

    pub fn insert(
        &mut self,
        name: &str,
        prepared: Arc<Prepared>,
        now_micros: Option<i64>,
        hold: Hold,
        activity: &Activity,
    ) {
        let entry = Entry { prepared, prepared_micros: now_micros, _hold: hold };
        entry.publish(name, activity);
        self.0.insert(name.to_owned(), Arc::new(entry));
    }

    pub fn remove(&mut self, name: &str, activity: &Activity) {
        self.0.remove(name);
        activity.state.lock().prepared.remove(name);
    }

    /// Goes back to a snapshot.
    pub fn restore(&mut self, snapshot: &PreparedNames, activity: &Activity) {
        if self.0.ptr_eq(&snapshot.0) {
            return;
        }

        self.clone_from(snapshot);
        activity.state.lock().prepared.clear();
        self.0.iter().for_each(|(name, entry)| entry.publish(name, activity));
    }
}

impl Entry {
    fn publish(&self, name: &str, activity: &Activity) {
        if name.is_empty() {
            return;
        }

        let shown = PreparedStatement {
            params: self.prepared.params.clone(),
            columns: self.prepared.columns.clone(),
            prepared_micros: self.prepared_micros,
            plans: self.prepared.plans.clone(),
            is_from_sql: self.prepared.is_from_sql,
            sql: self.prepared.statement.sql.clone(),
        };
        activity.state.lock().prepared.insert(name.to_owned(), shown);
    }
}
