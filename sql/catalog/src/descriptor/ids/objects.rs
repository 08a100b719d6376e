//! The OIDs in and of collations and text search objects.

use sql_types::{Collation, KeyCollation};

use crate::descriptor::visit::{IdKind, Ids, VisitIds, Visitor, visit_fields};
use crate::{IndexColumn, ObjectDefinition, SchemaObject};

visit_fields! {
    SchemaObject {
        ids: [id: Own, schema_id: Reference, owner: Role],
        nested: [definition],
        plain: [name, named_at_version, comment]
    }
    IndexColumn { ids: [], nested: [collation], plain: [column_id, descending, nulls_first] }
    KeyCollation { ids: [], nested: [declared], plain: [collator, version, unicode_version] }
}

impl VisitIds for Collation {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        if let Collation::Other(id) = self {
            visit(IdKind::Reference, id);
        }
    }
}

impl VisitIds for ObjectDefinition {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            ObjectDefinition::Configuration(mappings) => {
                mappings.values_mut().flatten().for_each(|id| visit(IdKind::Reference, id))
            }
            ObjectDefinition::Collation(_) | ObjectDefinition::Dictionary(_) => {}
        }
    }
}
