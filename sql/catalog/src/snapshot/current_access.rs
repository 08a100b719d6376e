//! Applies the current roles and privileges to an older catalog.
//!
//! `AS OF SYSTEM TIME` uses the definitions of its time. Access is always decided by the newest catalog.

use super::{Catalog, EnabledRoles};
use crate::{Acl, AclItem, Descriptor, Header, ObjectKind, Privileges, TableDescriptor};

/// Grants nothing. The default list of a routine or a type would grant to PUBLIC.
const NO_PRIVILEGES: Acl = Acl(Some(Vec::new()));

impl Catalog {
    /// This historical catalog as `reader` may use it now: with the current roles, privileges, policies and view
    /// options, and with the current definitions of the routines that it does not own.
    pub fn for_historical_reader(&self, current: &Catalog, reader: &EnabledRoles) -> Catalog {
        let mut catalog = Catalog { version: 0, has_later_privileges: true, ..self.clone() };

        let is_foreign_code = |object: &Descriptor| {
            matches!(object, Descriptor::Routine(_) | Descriptor::Cast(_))
                && object.header().owner.is_some_and(|owner| !reader.has(owner))
        };

        for id in self.changed_objects(current) {
            let new = match (self.descriptor(id), current.descriptor(id)) {
                (Some(Descriptor::Role(_)), now) | (_, now @ Some(Descriptor::Role(_))) => now,
                (_, Some(now)) if is_foreign_code(&now) => Some(now),
                (Some(old), None) if is_foreign_code(&old) => None,
                (Some(old), Some(now)) => {
                    let new_schema = now.schema_id().filter(|id| Some(*id) != old.schema_id());
                    let mut adopted = with_privileges_of(old, &now);
                    if let (Descriptor::Table(table), Descriptor::Table(now)) = (&mut adopted, &now) {
                        table.row_security.clone_from(&now.row_security);
                        table.options.clone_from(&now.options);
                        withhold_dropped_columns(table, now);
                    }
                    // Its old name must not lead around the schema that it was moved to.
                    if new_schema.is_some_and(|id| !current.may_use_schema(reader, id)) {
                        adopted.acls_mut().into_iter().for_each(|acl| *acl = NO_PRIVILEGES);
                    }
                    Some(adopted)
                }
                (Some(mut dropped), None) => {
                    dropped.acls_mut().into_iter().for_each(|acl| *acl = Acl::default());
                    Some(dropped)
                }
                (None, _) => None,
            };
            catalog.replace(id, new);

            if let Some(old) = self.table(id).filter(|_| !reader.is_superuser)
                && current.table(id).is_none_or(|now| has_lost_values(old, now))
            {
                catalog.withheld_statistics.insert(id);
            }
        }
        catalog
    }

    /// Whether the values in a table's statistics may be shown to a role that can read it. Statistics outlast a dropped
    /// or converted column until the next ANALYZE.
    pub fn shows_statistics_of(&self, table: u32) -> bool {
        !self.withheld_statistics.contains(&table)
    }

    fn replace(&mut self, id: u32, descriptor: Option<Descriptor>) {
        match descriptor {
            Some(descriptor) => self.insert(descriptor),
            None => self.remove(id),
        }
    }
}

fn has_lost_values(old: &TableDescriptor, now: &TableDescriptor) -> bool {
    old.primary.index_id != now.primary.index_id
        || old.columns.iter().any(|column| now.column_by_id(column.id).is_none_or(|same| same.ty != column.ty))
}

fn with_privileges_of(mut object: Descriptor, now: &Descriptor) -> Descriptor {
    let Header { owner: Some(owner), acl, .. } = now.header() else { return object };
    let is_same_owner = object.header().owner == Some(owner);
    object.set_owner(owner);
    if let Some((old, (_, new))) = object.header_mut().acl.zip(acl) {
        old.clone_from(new);
    }

    match (&mut object, now) {
        (Descriptor::Table(table), Descriptor::Table(now)) => {
            for column in &mut table.columns {
                column.acl = now.column_by_id(column.id).map(|column| column.acl.clone()).unwrap_or_default();
            }
        }
        (Descriptor::Database(database), Descriptor::Database(now)) => {
            database.built_in_acls.clone_from(&now.built_in_acls)
        }
        // An old body must not run with the privileges of a new owner.
        (Descriptor::Routine(routine), Descriptor::Routine(now)) => {
            routine.is_security_definer &= now.is_security_definer
                && (is_same_owner || (&routine.body, &routine.standard_body) == (&now.body, &now.standard_body));
        }
        _ => {}
    }
    object
}

/// A grant on a table covers its current columns only. If some were dropped, turns SELECT into grants on the others.
fn withhold_dropped_columns(table: &mut TableDescriptor, now: &TableDescriptor) {
    if table.columns.iter().all(|column| !column.is_nameable() || now.column_by_id(column.id).is_some()) {
        return;
    }

    let mut items = table.acl.items(ObjectKind::Table, table.owner).to_vec();
    for item in items.iter_mut().filter(|item| item.grantee != now.owner && item.privileges.has_any(Privileges::SELECT))
    {
        item.privileges = item.privileges - Privileges::SELECT;
        for column in table.columns.iter_mut().filter(|column| now.column_by_id(column.id).is_some()) {
            column.acl.0.get_or_insert_default().push(AclItem::new(item.grantee, item.grantor, Privileges::SELECT));
        }
    }
    table.acl = Acl(Some(items));
}
