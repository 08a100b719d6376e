//! The rows of `pg_event_trigger_dropped_objects()`.

use std::collections::BTreeSet;

use sql_catalog::NotNullConstraint;
use sql_catalog::dependency::{DependencyKind, ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::row_builder::{optional, text};
use sql_context::Row;
use sql_pg_catalog::identify;
use sql_types::{Datum, PgType};

use crate::context::EventRecord;

/// `gone` are the objects of `before` that the statement has removed.
pub(super) fn rows(record: &EventRecord, before: &Context, gone: &[ObjectAddress]) -> Vec<Row> {
    let all = BTreeSet::from_iter(gone.iter().copied());
    let (mut dependent, mut normal) = (BTreeSet::new(), record.cascaded.clone());
    for id in BTreeSet::from_iter(gone.iter().map(|object| object.descriptor)) {
        for edge in before.catalog.edges_to(id).into_iter().filter(|edge| all.contains(&edge.referenced)) {
            dependent.insert(edge.dependent);
            normal.extend((edge.kind == DependencyKind::Normal).then_some(edge.dependent));
        }
    }

    // The graph has no edges to a column from its NOT NULL constraint or its generation expression.
    for &ObjectAddress { descriptor, part } in gone {
        if let Part::Column(column) = part {
            let parts = [Part::Constraint(NotNullConstraint::oid(descriptor, column)), Part::Default(column)];
            dependent.extend(parts.map(|part| ObjectAddress::new(descriptor, part)));
        }
    }

    let mut rows = Vec::new();
    for object in gone {
        let is_part_of_dropped = object.part != Part::Whole && all.contains(&ObjectAddress::whole(object.descriptor));
        if is_part_of_dropped && matches!(object.part, Part::Column(_)) {
            continue;
        }
        let Some(found) = identify(before, *object).filter(|found| found.object.class != "pg_event_trigger") else {
            continue;
        };

        let is_original = record.drop_targets.contains(object)
            || !(is_part_of_dropped || dependent.contains(object) || normal.contains(object));
        let is_temporary = found.schema.as_deref() == Some("pg_temp");
        let texts = |all: &[String]| Datum::array(PgType::Text, all.iter().map(text).collect());

        let mut row = found.object.values().to_vec();
        row.extend([is_original, normal.contains(object), is_temporary].map(Datum::Bool));
        row.extend([text(found.kind), optional(found.schema), optional(found.name), text(found.identity)]);
        row.extend([texts(&found.names), texts(&found.arguments)]);
        rows.push((is_original, row));
    }

    rows.sort_by_key(|(is_original, _)| !is_original);
    rows.into_iter().map(|(_, row)| row).collect()
}
