//! The entries of a descriptor that are locked one by one: a database's default privileges, and a role's settings and password.
//!
//! Any role may change its own. If that locked the whole descriptor, its open transaction would hold up a REVOKE.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Catalog, DefaultPrivileges, Descriptor, Privileges};

/// A descriptor, taken apart.
pub(super) struct Split {
    /// The descriptor without its entries.
    pub rest: Descriptor,
    entries: Vec<Entry>,
}

#[derive(PartialEq)]
enum Entry {
    Privileges(DefaultPrivileges),
    Setting((u32, String, String)),
    Password(String),
}

impl Entry {
    /// Unique within a descriptor.
    fn key(&self) -> String {
        match self {
            Entry::Privileges(entry) => format!("{} {} {:?}", entry.role, entry.schema_id, entry.kind),
            Entry::Setting((database, name, _)) => format!("{database} {name}"),
            Entry::Password(_) => "password".to_owned(),
        }
    }
}

impl Split {
    /// `None` unless it is a database or a role.
    pub fn of(mut rest: Descriptor) -> Option<Split> {
        let entries = match &mut rest {
            Descriptor::Database(database) => database.default_privileges.drain(..).map(Entry::Privileges).collect(),
            Descriptor::Role(role) => {
                let password = role.password.take().map(Entry::Password);
                role.settings.drain(..).map(Entry::Setting).chain(password).collect()
            }
            _ => return None,
        };
        Some(Split { rest, entries })
    }

    /// The keys of the entries that were added, changed or removed.
    pub fn changed_since(&self, old: &Split) -> BTreeSet<String> {
        let (old, new) = (old.by_key(), self.by_key());
        old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key)).cloned().collect()
    }

    /// The roles and schemas that the `changed` entries name, and the roles that are new in the rest.
    pub fn references_added_to(
        mut self,
        mut old: Split,
        changed: &BTreeSet<String>,
        catalog: &Catalog,
    ) -> BTreeSet<u32> {
        let mut ids = &BTreeSet::from_iter(self.rest.named_roles()) - &BTreeSet::from_iter(old.rest.named_roles());
        for entry in self.entries.iter().filter(|entry| changed.contains(&entry.key())) {
            if let Entry::Privileges(entry) = entry {
                ids.extend(entry.items.iter().map(|item| item.grantee).chain([entry.role]));

                // Any role can name any schema, which must not let it lock that schema.
                if let Some(schema) = catalog.schema_by_id(entry.schema_id)
                    && catalog.enabled_roles(entry.role, schema.database_id).may(schema.securable(), Privileges::CREATE)
                {
                    ids.insert(schema.id);
                }
            }
        }
        ids
    }

    fn by_key(&self) -> BTreeMap<String, &Entry> {
        self.entries.iter().map(|entry| (entry.key(), entry)).collect()
    }

    fn join(self) -> Descriptor {
        let Split { mut rest, entries } = self;
        for entry in entries {
            match (&mut rest, entry) {
                (Descriptor::Database(database), Entry::Privileges(entry)) => database.default_privileges.push(entry),
                (Descriptor::Role(role), Entry::Setting(setting)) => role.settings.push(setting),
                (Descriptor::Role(role), Entry::Password(password)) => role.password = Some(password),
                _ => unreachable!("an object keeps its kind"),
            }
        }
        rest
    }
}

/// Whether an object is a database or a role.
pub(super) fn has_entries(catalog: &Catalog, id: u32) -> bool {
    catalog.database_by_id(id).is_some() || catalog.role(id).is_some()
}

/// Applies to `theirs` the changes from `base` to `ours`. `None` unless they are versions of a database or a role.
///
/// REQUIRES: the locks of the two changes do not conflict.
pub(super) fn merge(base: Descriptor, ours: &Descriptor, theirs: Descriptor) -> Option<Descriptor> {
    let (base, ours, mut merged) = (Split::of(base)?, Split::of(ours.clone())?, Split::of(theirs)?);
    let changed = ours.changed_since(&base);

    merged.entries.retain(|entry| !changed.contains(&entry.key()));
    merged.entries.extend(ours.entries.into_iter().filter(|entry| changed.contains(&entry.key())));
    if ours.rest != base.rest {
        merged.rest = ours.rest;
    }
    Some(merged.join())
}
