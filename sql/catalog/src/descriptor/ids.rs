//! Lists the OIDs in the descriptors that predate [`VisitIds`]. A newer kind lists them in its own module.
//!
//! Each struct is destructured without `..`, and each enum is matched without a wildcard. A new field or variant does not
//! compile until it is classified here.

mod definitions;
mod descriptors;
mod objects;

use std::collections::BTreeSet;

use super::visit::{IdKind, VisitIds, Visitor};
use super::{Descriptor, TypeDescriptor};
use crate::FIRST_USER_ID;

impl VisitIds for Descriptor {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        self.object_mut().visit_ids(visit);
    }
}

impl Descriptor {
    /// The OIDs that were allocated for this object and its parts.
    pub fn defined_ids(&self) -> BTreeSet<u32> {
        let mut ids = BTreeSet::from([self.id()]);
        let mut descriptor = self.clone();
        match &mut descriptor {
            Descriptor::Table(table) => table.types.clear(),
            Descriptor::Type(ty) => ids.extend(ty.id..ty.id.saturating_add(TypeDescriptor::OIDS)),
            _ => {}
        }

        descriptor.visit_ids(&mut |kind, id| {
            if kind == IdKind::Own && *id >= FIRST_USER_ID {
                ids.insert(*id);
            }
        });
        ids
    }
}
