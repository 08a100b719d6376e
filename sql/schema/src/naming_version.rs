//! Records when an object got its name. See [`sql_catalog::NameRules`].

use sql_catalog::{Descriptor, NamedObject};
use sql_error::SqlError;

use crate::context::Ddl;

impl Ddl<'_> {
    /// Whether all nodes apply the rules for names between roles. Another node's gate may have opened first.
    pub(crate) fn has_name_rules(&self) -> bool {
        self.naming_version() >= Some(NamedObject::RULES_VERSION) || self.catalog().has_names_under_rules()
    }

    /// The current time, if routines may store it.
    pub(crate) fn naming_time_ns(&self) -> Result<Option<u64>, SqlError> {
        let is_stored = self.naming_version() >= Some(NamedObject::RULES_VERSION);
        Ok(if is_stored { Some(self.node.database.now()?.wall_ns) } else { None })
    }

    /// Updates an object that is about to be written, if its name or schema is new.
    pub(crate) fn record_naming(&self, descriptor: &mut Descriptor) -> Result<(), SqlError> {
        let catalog = self.catalog();
        let old = catalog.named_object(descriptor.id());
        if let Descriptor::Routine(routine) = descriptor
            && old.is_none_or(|old| old.name != routine.name || old.schema_id != routine.schema_id)
            && let Some(now_ns) = self.naming_time_ns()?
        {
            routine.times.get_or_insert_default().named_ns = now_ns;
        }

        let (name, schema_id, version) = match descriptor {
            Descriptor::Table(own) => (&own.name, own.schema_id, &mut own.named_at_version),
            Descriptor::Type(own) => (&own.name, own.schema_id, &mut own.named_at_version),
            Descriptor::Routine(own) => (&own.name, own.schema_id, &mut own.named_at_version),
            Descriptor::Object(own) => (&own.name, own.schema_id, &mut own.named_at_version),
            Descriptor::Extension(own) => (&own.name, own.schema_id, &mut own.named_at_version),
            _ => return Ok(()),
        };

        // An ordinary role must not carry an old name's precedence onto the search paths of others.
        let may_move = || self.roles().has(sql_catalog::DATABASE_OWNER_OID);
        match old.filter(|old| old.name == name.as_str() && (old.schema_id == schema_id || may_move())) {
            Some(old) => *version = old.named_at_version,
            None => *version = self.naming_version().filter(|own| *own >= NamedObject::RULES_VERSION).or(*version),
        }
        Ok(())
    }
}
