//! Finds the reads of a historical statement that rely on access which the role has gained since.
//!
//! This only looks at the two catalogs, and errs towards reporting a read. [`super::recheck`] then compares its rows.

use std::sync::Arc;

use sql_bind::RelationRead;
use sql_catalog::definition::RangeKind;
use sql_catalog::{Catalog, Command, EnabledRoles, PolicyDescriptor, Privileges, Table, ViewDefinition};
use sql_context::SessionBase;

use super::guards::{calls_built_in, runs_query};
use super::reader_id;

/// A read that may show rows which were hidden from its role at the time.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GainedRead {
    pub table: u32,
    pub is_only: bool,
    pub role: u32,
    /// The IDs of the columns to compare.
    pub columns: Vec<u32>,
    /// Whether the role had the privileges at the time, so that the rules of that time showed it some of the rows.
    pub had_privileges: bool,
    /// Whether a view's query or a policy selects the rows.
    pub is_filtered: bool,
}

/// A session's access at two times.
pub(super) struct AccessChange<'a> {
    /// The old objects with the old privileges.
    pub past: &'a Catalog,
    /// The old objects with the current privileges.
    pub planned: &'a Catalog,
    pub current: &'a Catalog,
    pub session: &'a SessionBase,
}

impl AccessChange<'_> {
    pub fn gained(&self, read: &RelationRead) -> Option<GainedRead> {
        let table = &read.table;
        let old = self.past.table(table.id)?;
        let (_, reader) = self.roles(reader_id(self.session));

        // Another role's reads reach the reader only through a view or a routine, which is checked as a whole.
        // A view that reads with the reader's own privileges is checked by its parts.
        let is_transparent = table.is_plain_view() && (reader.has(table.owner) || table.has_option("security_invoker"));
        if reader.is_superuser || !reader.has(read.role) || is_transparent {
            return None;
        }

        let (then, now) = self.roles(read.role);
        let is_filtered = table.is_plain_view() || now.is_subject_to_policies(table);
        let is_renamed = self.past.role_name(reader.id) != self.planned.role_name(reader.id);
        let name_matters = old.is_plain_view() || then.is_subject_to_policies(old);
        let had_privileges = self.could_act_as(read.role) && self.had_privileges(read) && !(is_renamed && name_matters);

        let is_as_before = |inner: &Arc<RelationRead>| self.had_privileges(inner) && self.filters_as_before(inner);
        let saw_all = then.is_superuser || !name_matters;
        if had_privileges && (saw_all || (self.filters_as_before(read) && read.nested.iter().all(is_as_before))) {
            return None;
        }

        Some(GainedRead {
            table: table.id,
            is_only: read.is_only,
            role: read.role,
            columns: self.compared_columns(read),
            // A role's own code must not run with the privileges that the role used to have.
            had_privileges: had_privileges && !then.has(old.owner),
            is_filtered,
        })
    }

    /// A role's privileges then and now.
    fn roles(&self, role: u32) -> (EnabledRoles, EnabledRoles) {
        let database = self.session.database_id;
        (self.past.enabled_roles(role, database), self.planned.enabled_roles(role, database))
    }

    /// Whether the session could have used a role at the time. A new member does not get its past by SET ROLE.
    fn could_act_as(&self, role: u32) -> bool {
        let database = self.session.database_id;
        let reader = reader_id(self.session);
        let (then, now) = self.roles(self.session.users.session.id);
        let connects = |catalog: &Catalog, user: &EnabledRoles| {
            catalog.database_by_id(database).is_some_and(|found| user.may(found.securable(), Privileges::CONNECT))
        };

        let was_kept_out = !connects(self.past, &then) && connects(self.planned, &now);
        let could_be_reader = now.is_superuser || (!was_kept_out && self.past.may_become(then.id, reader, database));
        could_be_reader && self.past.may_become(reader, role, database)
    }

    fn had_privileges(&self, read: &RelationRead) -> bool {
        let Some(old) = self.past.table(read.table.id) else { return false };
        let (then, _) = self.roles(read.role);
        let could_read =
            |id: u32| old.column_by_id(id).is_some_and(|column| then.may_on_column(old, column, Privileges::SELECT));

        (!read.is_direct || self.past.may_use_schema(&then, old.schema_id))
            && then.may_on_any_column(old, Privileges::SELECT)
            && read.columns().all(|column| could_read(column.id))
    }

    /// Whether a view or the policies of a table certainly admit no row that they hid at the time.
    fn filters_as_before(&self, read: &RelationRead) -> bool {
        let table = &read.table;
        let Some(old) = self.past.table(table.id) else { return false };
        if let Some(view) = table.view.as_ref().filter(|_| table.is_plain_view()) {
            return old.owner == table.owner && old.options == table.options && self.evaluates_as_before(view);
        }

        let (then, now) = self.roles(read.role);
        if !then.is_subject_to_policies(old) {
            return true;
        }

        let (before, after) = (read_policies(old, &then), read_policies(table, &now));
        let is_among = |policy: &PolicyDescriptor, others: &[&PolicyDescriptor]| {
            others.iter().any(|other| other.is_permissive == policy.is_permissive && other.using == policy.using)
        };
        now.is_subject_to_policies(table)
            && after.iter().all(|policy| !policy.is_permissive || is_among(policy, &before))
            && before.iter().all(|policy| policy.is_permissive || is_among(policy, &after))
            && after.iter().filter_map(|policy| policy.using.as_ref()).all(|using| self.evaluates_as_before(using))
    }

    /// Whether the roles and the routines that a definition may consult are unchanged.
    fn evaluates_as_before(&self, definition: &ViewDefinition) -> bool {
        let calls_routines = definition.routines.iter().any(|id| self.planned.routine(*id).is_some());
        let asks_privileges =
            calls_built_in(&definition.query, |name| name.ends_with("_privilege") || runs_query(name));
        let reads_catalogs = definition
            .query
            .resolved()
            .is_none_or(|tree| tree.ranges.iter().any(|range| matches!(range.kind, RangeKind::System { .. })));
        let asks_roles =
            calls_routines || reads_catalogs || calls_built_in(&definition.query, |name| name == "pg_has_role");

        let database = self.session.database_id;
        let has_same_memberships = |id: u32| self.past.has_same_memberships(self.planned, id, database);
        let users = [reader_id(self.session), self.session.users.session.id];

        // The routines that a body calls are known only when it runs.
        let is_same_routine = |id: u32| self.past.routine(id).is_none_or(|old| Some(old) == self.planned.routine(id));

        !asks_privileges
            && (!asks_roles || users.into_iter().all(has_same_memberships))
            && (!calls_routines || self.past.changed_objects(self.planned).into_iter().all(is_same_routine))
    }

    /// The columns that the statement uses, and the primary key, which the order of the rows would reveal.
    fn compared_columns(&self, read: &RelationRead) -> Vec<u32> {
        let table = &read.table;
        let still_exists = |id: u32| self.current.table(table.id).is_some_and(|now| now.column_by_id(id).is_some());
        let key = table.primary_positions.iter().filter_map(|position| table.columns.get(*position));
        let key = key.filter(|column| table.has_primary_key && !column.hidden && still_exists(column.id));

        let mut ids = Vec::from_iter(read.columns().chain(key).map(|column| column.id));
        ids.sort_unstable();
        ids.dedup();
        ids
    }
}

fn read_policies<'a>(table: &'a Table, roles: &EnabledRoles) -> Vec<&'a PolicyDescriptor> {
    let all = table.row_security.policies.iter();
    all.filter(|policy| matches!(policy.command, None | Some(Command::Select)))
        .filter(|policy| policy.roles.iter().any(|role| roles.is_among(*role)))
        .collect()
}
