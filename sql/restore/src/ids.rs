//! Translates the backup's OIDs into this cluster's, in descriptors and in values.

use std::collections::BTreeMap;

use sql_bind::oid_dependence::names_object;
use sql_catalog::{Descriptor, FIRST_USER_ID, IdKind, PUBLIC, Table, VisitIds};
use sql_types::{Datum, PgType, TypeSettings, to_text};

/// From OIDs in the backup to OIDs in this cluster.
#[derive(Default)]
pub(crate) struct IdMap {
    /// Restored objects and their parts, and the existing objects that they may refer to.
    pub objects: BTreeMap<u32, u32>,
    pub roles: BTreeMap<u32, u32>,
    /// Relations that are not restored, and exist under the same name. Only values refer to them.
    pub namesakes: BTreeMap<u32, u32>,
    /// The OID of no object. A dangling reference gets it, so that it cannot point at an unrelated object.
    pub unused: u32,
}

impl IdMap {
    /// The OID that a reference gets.
    pub fn object(&self, id: u32) -> u32 {
        let is_built_in = PgType::relation_of_oid(id).unwrap_or(id) < FIRST_USER_ID;
        find(&self.objects, id).unwrap_or(if is_built_in { id } else { self.unused })
    }

    pub fn pg_type(&self, mut ty: PgType) -> PgType {
        ty.visit_ids(&mut |_, id| *id = self.object(*id));
        ty
    }

    pub fn descriptor(&self, mut descriptor: Descriptor) -> Descriptor {
        if let Descriptor::Table(table) = &mut descriptor {
            let values = Table::new((**table).clone()).absent_row();
            for (column, mut value) in table.columns.iter_mut().zip(values) {
                if self.translate(&mut value, column.ty) {
                    column.missing = Some(to_text(&value, column.ty, column.typmod, &TypeSettings::default()));
                }
            }
        }

        let own_id = descriptor.id();
        descriptor.visit_ids(&mut |kind, id| {
            *id = match kind {
                // Small index IDs are local to their table.
                IdKind::Own if *id < FIRST_USER_ID && *id != own_id => *id,
                IdKind::Own | IdKind::Reference | IdKind::Type(_) => self.object(*id),
                IdKind::Role if *id == PUBLIC => PUBLIC,
                IdKind::Role => self.roles.get(id).copied().unwrap_or(self.unused),
                IdKind::Value => self.value(*id),
            }
        });
        descriptor
    }

    /// Translates the OID aliases in a value, and returns whether it has changed.
    pub fn translate(&self, value: &mut Datum, ty: PgType) -> bool {
        let mut has_changed = false;
        match value {
            Datum::Oid(oid) if names_object(ty) => {
                let new = self.value(*oid);
                has_changed = std::mem::replace(oid, new) != new;
            }
            Datum::Array(array) => {
                for element in &mut array.values {
                    has_changed |= self.translate(element, array.element);
                }
            }
            Datum::Record(record) => {
                for (field, value) in record.fields.iter().zip(&mut record.values) {
                    has_changed |= self.translate(value, field.ty.base);
                }
            }
            _ => {}
        }
        has_changed
    }

    /// As in a dump, a value that names no known object keeps its number.
    fn value(&self, id: u32) -> u32 {
        [&self.objects, &self.roles, &self.namesakes].into_iter().find_map(|ids| find(ids, id)).unwrap_or(id)
    }
}

/// Also finds a row type and its array type, whose OIDs are derived from their relation's.
fn find(ids: &BTreeMap<u32, u32>, id: u32) -> Option<u32> {
    ids.get(&id).copied().or_else(|| Some(PgType::row_of(*ids.get(&PgType::relation_of_oid(id)?)?).oid() + id % 2))
}
