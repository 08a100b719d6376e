//! Records when an object got its name. See [`sql_catalog::NameRules`].

use sql_catalog::{CastDescriptor, Descriptor, NamedObject, RoutineDescriptor};
use sql_error::SqlError;

use crate::context::Ddl;

impl Ddl<'_> {
    /// Whether all nodes apply the rules for names between roles. Another node's gate may have opened first.
    pub(crate) fn has_name_rules(&self) -> bool {
        self.naming_version() >= Some(NamedObject::RULES_VERSION) || self.catalog().has_names_under_rules()
    }

    /// The current time, if routines may store it.
    pub(crate) fn naming_time_ns(&self) -> Result<Option<u64>, SqlError> {
        if self.naming_version() < Some(NamedObject::RULES_VERSION) {
            return Ok(None);
        }

        // The wall time stands still while another node's clock is ahead.
        let now = self.node.database.now()?;
        Ok(Some(now.wall_ns + u64::from(now.logical)))
    }

    /// Updates an object that is about to be written, if its name or schema is new.
    pub(crate) fn record_naming(&self, descriptor: &mut Descriptor) -> Result<(), SqlError> {
        let catalog = self.catalog();
        let old = catalog.named_object(descriptor.id());

        // An ordinary role must not carry an old name's precedence onto the search paths of others.
        // A cast has no name.
        let name = descriptor.header().name;
        let kept = old.filter(|old| {
            (old.name == name || name.is_empty())
                && (Some(old.schema_id) == descriptor.schema_id() || self.roles().has(sql_catalog::DATABASE_OWNER_OID))
        });
        let current = || self.naming_version().filter(|version| *version >= NamedObject::RULES_VERSION);

        let version = match descriptor {
            Descriptor::Table(own) => &mut own.named_at_version,
            Descriptor::Type(own) => &mut own.named_at_version,
            Descriptor::Object(own) => &mut own.named_at_version,
            Descriptor::Extension(own) => &mut own.named_at_version,
            Descriptor::Routine(RoutineDescriptor { times, .. }) | Descriptor::Cast(CastDescriptor { times, .. })
                if kept.is_none() =>
            {
                if let Some(now_ns) = self.naming_time_ns()? {
                    times.get_or_insert_default().named_ns = now_ns;
                }
                return Ok(());
            }
            _ => return Ok(()),
        };
        *version = kept.map_or_else(|| current().or(*version), |old| old.named_at_version);
        Ok(())
    }
}
