//! `pg_depend`: the edges of the dependency graph. pg_dump orders its statements by them.

use std::collections::BTreeSet;

use sql_catalog::Catalog;
use sql_catalog::dependency::{DependencyKind, ObjectAddress, Part};
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::Row;
use sql_types::PgType;

use super::attribute::default_id;
use super::{Rows, char, class_id, int4, oid};

/// The system table that lists an object, its OID there, and a column number or 0.
type Entry = (&'static str, u32, u32);

pub(super) fn pg_depend(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["classid", "objid", "objsubid", "refclassid", "refobjid", "refobjsubid", "deptype"]);
    let mut push = |from: Entry, to: Entry, kind| {
        let [from_column, to_column] = [from.2, to.2].map(|number| int4(number as usize));
        rows.push([class_id(from.0), oid(from.1), from_column, class_id(to.0), oid(to.1), to_column, char(kind)]);
    };

    let catalog = &context.catalog;
    let visible: BTreeSet<u32> = context.object_ids().collect();
    let edges = visible.iter().flat_map(|id| catalog.edges_to(*id));

    for edge in edges.filter(|edge| visible.contains(&edge.dependent.descriptor)) {
        let kind = match edge.kind {
            DependencyKind::Normal => 'n',
            DependencyKind::Auto => 'a',
            DependencyKind::Internal => 'i',
            DependencyKind::Partition => 'P',
        };

        // A domain and its default share an entry.
        let [from, to] = [edge.dependent, edge.referenced].map(|object| entry(catalog, object));
        if catalog.script_members(edge.dependent.descriptor).contains(&edge.referenced.descriptor) {
            push(to, from, 'e');
        } else if from != to {
            push(from, to, kind);
        }
    }

    for extension in context.extensions().filter(|extension| catalog.object(extension.id).is_some()) {
        push(("pg_ts_dict", extension.id, 0), ("pg_extension", extension.id, 0), 'e');
    }
    for ty in context.composites() {
        push(("pg_class", ty.relation_id(), 0), ("pg_type", ty.id, 0), 'i');
    }
    for (class, extension) in context.extension_classes() {
        push(("pg_opclass", class.id, 0), ("pg_extension", extension.id, 0), 'e');
        push(("pg_opfamily", class.id, 0), ("pg_extension", extension.id, 0), 'e');
    }
    rows.finish()
}

fn entry(catalog: &Catalog, object: ObjectAddress) -> Entry {
    let id = object.descriptor;

    match (object.part, catalog.type_by_id(id)) {
        (Part::Whole | Part::Default(_), Some(_)) => ("pg_type", id, 0),
        (Part::ArrayType, ty) => {
            let element = ty.map_or_else(|| PgType::row_of(id), |ty| ty.pg_type());
            ("pg_type", element.array().map_or(id, |array| array.oid()), 0)
        }
        (Part::Column(attribute), Some(ty)) => ("pg_class", ty.relation_id(), attribute),
        (Part::Whole, None) => (catalog.header(id).map_or("pg_class", |object| object.kind.system_table), id, 0),
        (Part::RowType, _) => ("pg_type", PgType::row_of(id).oid(), 0),
        (Part::Column(column), _) => ("pg_class", id, column),
        (Part::Default(column), _) => ("pg_attrdef", default_id(id, column), 0),
        (Part::Rule, _) => ("pg_rewrite", id, 0),
        (Part::Index(index), _) => ("pg_class", index, 0),
        (Part::Constraint(constraint), _) => ("pg_constraint", constraint, 0),
        (Part::Trigger(trigger), _) => ("pg_trigger", trigger, 0),
        (Part::Policy(policy), _) => ("pg_policy", policy, 0),
        (Part::Statistics(statistics), _) => ("pg_statistic_ext", statistics, 0),
    }
}
