//! `pg_depend`: the edges of the dependency graph, and the rows that PostgreSQL has in addition. pg_dump orders its
//! statements by them.

mod extension;

use std::collections::BTreeSet;

use sql_catalog::dependency::{DependencyKind, Edge, ObjectAddress};
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{CastDescriptor, Catalog, Language, NotNullConstraint, Table};
use sql_context::{PostgresVersion, Row};

use super::user_types::listed_not_null;
use super::{Rows, char, class_id, int4, oid};
use crate::ObjectId;

/// The system table that lists an object, its OID there, and a column number or 0.
type Entry = (&'static str, u32, u32);

/// The dependent object, the referenced one, and `deptype`.
type Dependency = (Entry, Entry, char);

pub(super) fn pg_depend(table: &SystemTable, context: &Context) -> Vec<Row> {
    let catalog = &context.catalog;
    let visible: BTreeSet<u32> = context.object_ids().collect();
    let extensions = extension::Installed::of(context);
    let mut all = Vec::new();

    let edges = visible.iter().flat_map(|id| catalog.edges_to(*id));
    for edge in edges.filter(|edge| visible.contains(&edge.dependent.descriptor)) {
        let [from, to] = [edge.dependent, edge.referenced].map(|object| entry(catalog, object));
        if to.0 == "pg_extension" && from.0 != "pg_extension" {
            all.extend(extensions.used_by(edge.dependent).into_iter().map(|member| (from, member, 'n')));
        } else {
            add_edge(catalog, edge, &mut all);
        }
    }

    context.tables().for_each(|table| add_table(context, table, &mut all));
    add_others(context, &mut all);
    add_range_constructors(context, &mut all);
    extensions.add_dependencies(&mut all);

    let mut rows =
        Rows::new(table, ["classid", "objid", "objsubid", "refclassid", "refobjid", "refobjsubid", "deptype"]);
    let mut seen = BTreeSet::new();
    for (from, to, kind) in all.into_iter().filter(|dependency| seen.insert(*dependency)) {
        let [from_column, to_column] = [from.2, to.2].map(|number| int4(number as usize));
        rows.push([class_id(from.0), oid(from.1), from_column, class_id(to.0), oid(to.1), to_column, char(kind)]);
    }
    rows.finish()
}

fn add_edge(catalog: &Catalog, Edge { dependent, referenced, kind }: Edge, all: &mut Vec<Dependency>) {
    let [from, to] = [dependent, referenced].map(|object| entry(catalog, object));

    // A domain and its default share an entry. In SQL, a cast has no schema.
    if from == to || (to.0 == "pg_namespace" && catalog.get::<CastDescriptor>(dependent.descriptor).is_some()) {
        return;
    }

    match kind {
        _ if catalog.script_members(dependent.descriptor).contains(&referenced.descriptor) => all.push((to, from, 'e')),
        DependencyKind::Normal => all.push((from, to, 'n')),
        DependencyKind::Auto => all.push((from, to, 'a')),
        DependencyKind::Internal => all.push((from, to, 'i')),
        DependencyKind::Partition => all.extend([(from, to, 'P'), (from, ("pg_class", dependent.descriptor, 0), 'S')]),
    }
}

/// The rows of a table's parts that DROP does not need.
fn add_table(context: &Context, table: &Table, all: &mut Vec<Dependency>) {
    let own = ("pg_class", table.id, 0);
    // Before PostgreSQL 16, the query of a view lists the view itself.
    if table.view.is_some() && context.session.settings.postgres_version() == PostgresVersion::V15 {
        all.push((("pg_rewrite", table.id, 0), own, 'n'));
    }
    for constraint in table.triggers.iter().filter_map(|trigger| trigger.constraint) {
        all.push((("pg_constraint", constraint.id, 0), own, 'a'));
    }

    for constraint in table.listed_not_nulls(context.version()) {
        all.push((("pg_constraint", constraint.id, 0), ("pg_class", table.id, constraint.column.id), 'a'));
    }

    for key in table.all_indexes().filter(|index| index.constraint && index.parent.is_some()) {
        if let Some(parent) = context.catalog.parent_constraint(table.id, key.id) {
            let constraint = ("pg_constraint", key.id, 0);
            all.extend([(constraint, ("pg_constraint", parent, 0), 'P'), (constraint, own, 'S')]);
        }
    }
}

/// The rows of objects that have no descriptor, and of dependencies on them.
fn add_others(context: &Context, all: &mut Vec<Dependency>) {
    all.extend(context.composites().map(|ty| (("pg_class", ty.relation_id(), 0), ("pg_type", ty.id, 0), 'i')));
    for ty in context.types().filter(|ty| listed_not_null(context, ty).is_some()) {
        all.push((("pg_constraint", NotNullConstraint::oid(ty.id, 0), 0), ("pg_type", ty.id, 0), 'a'));
    }

    // pg_dump finds the members of a class or a family by these rows.
    for (group, member) in super::operator_class::members(context) {
        let own = (if member.slot.is_operator { "pg_amop" } else { "pg_amproc" }, member.id, 0);
        let (holder, kind) = if group.class.is_some() { ("pg_opclass", 'i') } else { ("pg_opfamily", 'a') };
        all.push((own, (holder, group.id, 0), kind));
    }

    let plpgsql = ("pg_language", Language::Plpgsql.entry().1, 0);
    all.push((plpgsql, ("pg_extension", sql_catalog::Extension::PLPGSQL.1, 0), 'e'));
    for routine in context.routines().filter(|routine| routine.language == Language::Plpgsql) {
        all.push((("pg_proc", routine.id, 0), plpgsql, 'n'));
    }

    let database = context.catalog.database_by_id(context.session.database_id);
    for defaults in database.into_iter().flat_map(|own| &own.default_privileges).filter(|own| own.schema_id != 0) {
        all.push((("pg_default_acl", defaults.id, 0), ("pg_namespace", defaults.schema_id, 0), 'a'));
    }
}

/// pg_dump leaves out a constructor because of its internal dependency on its type.
fn add_range_constructors(context: &Context, all: &mut Vec<Dependency>) {
    for constructor in context.range_constructors() {
        let own = ("pg_proc", constructor.id, 0);
        let types = constructor.types().map(|ty| ty.pg_type()).filter(|ty| ty.user_oid().is_some());
        all.extend(types.map(|ty| (own, ("pg_type", ty.oid(), 0), 'n')));
        all.push((own, ("pg_namespace", constructor.schema_id, 0), 'n'));
        all.push((own, ("pg_type", constructor.result.pg_type().oid(), 0), 'i'));
    }
}

fn entry(catalog: &Catalog, object: ObjectAddress) -> Entry {
    let ObjectId { class, id, column } = ObjectId::of(catalog, object);
    (class, id, column)
}
