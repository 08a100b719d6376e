//! Subjects restored objects to the rules for names between roles. See [`sql_catalog::NameRules`].

use sql_bind::index_functions::{Reachable, frozen_scope};
use sql_catalog::{
    CastDescriptor, Catalog, DATABASE_OWNER_OID, Descriptor, IndexScope, NamedObject, RoutineDescriptor,
};

use super::draft::Draft;

/// The state of the target cluster that the rules need.
pub(super) struct Precedence {
    /// A time after the definition of every existing routine. It is derived, because each attempt plans again.
    named_ns: u64,
}

impl Precedence {
    /// `None` before cluster version 6.
    pub fn of(draft: &Draft<'_>) -> Option<Self> {
        let newest = draft.target.routines().filter_map(|routine| routine.times).map(|times| times.defined_ns).max();
        let applies = draft.request.connections.is_some() || draft.target.has_names_under_rules();
        applies.then_some(Precedence { named_ns: newest.unwrap_or(0).saturating_add(1) })
    }

    /// Lists all that the indexes of a backup's table see. Its counterparts may be newer, or have other owners.
    pub fn complete_scopes(source: &Catalog, object: &mut Descriptor) {
        let Descriptor::Table(table) = object else { return };
        for column in table.columns.iter_mut().filter(|column| !column.function_settings.is_empty()) {
            // An ignored object must stay so, even if the table's owner takes it over.
            let owner = Reachable::of(source, column).ignored.is_empty().then_some(table.owner);
            column.scope = Some(Box::new(IndexScope { owner, ..frozen_scope(source, column) }));
        }
    }

    /// Adjusts an object that has its final OIDs and owner.
    pub fn adjust(&self, draft: &Draft<'_>, catalog: &Catalog, object: &mut Descriptor) {
        if let Descriptor::Table(table) = object {
            let owner = table.owner;
            for scope in table.columns.iter_mut().filter_map(|column| column.scope.as_mut()) {
                scope.owner = scope.owner.filter(|former| *former == owner);
            }
        }

        // To other roles, whatever an ordinary role restores is new.
        let Some(schema) = object.schema_id().and_then(|id| catalog.schema_by_id(id)) else { return };
        if draft.roles(0).is_superuser || catalog.may_become(draft.request.role, DATABASE_OWNER_OID, schema.database_id)
        {
            return;
        }

        let version = Some(NamedObject::RULES_VERSION);
        match object {
            Descriptor::Routine(RoutineDescriptor { times, .. }) | Descriptor::Cast(CastDescriptor { times, .. }) => {
                times.get_or_insert_default().named_ns = self.named_ns
            }
            Descriptor::Table(own) => own.named_at_version = version,
            Descriptor::Type(own) => own.named_at_version = version,
            Descriptor::Object(own) => own.named_at_version = version,
            Descriptor::Extension(own) => own.named_at_version = version,
            _ => {}
        }
    }
}
