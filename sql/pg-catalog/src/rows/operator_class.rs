//! The rows that extensions and users add to `pg_am`, `pg_opclass`, `pg_opfamily`, `pg_amop` and `pg_amproc`.

use sql_catalog::{GroupMember, IndexMethod, OperatorGroup};
use sql_context::Row;
use sql_types::{Datum, PgType};

use super::{Context, Rows, SystemTable, char, int2, oid, text};

pub(super) fn pg_am(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "amname", "amtype"]);
    let is_installed = |name| context.catalog.extension(context.session.database_id, name).is_some();
    for method in IndexMethod::ALL.into_iter().filter(|method| method.extension().is_some_and(is_installed)) {
        rows.push([oid(method.oid()), text(method.name()), text("i")]);
    }
    rows.finish()
}

pub(super) fn pg_opclass(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "oid",
        "opcmethod",
        "opcname",
        "opcnamespace",
        "opcowner",
        "opcfamily",
        "opcintype",
        "opcdefault",
        "opckeytype",
    ];
    let mut rows = Rows::new(table, names);
    for (class, extension) in context.extension_classes() {
        rows.push([
            oid(class.id),
            oid(class.method),
            text(&*class.name),
            oid(extension.schema_id),
            oid(extension.owner),
            oid(class.id),
            oid(class.input),
            Datum::Bool(class.is_default),
            oid(0),
        ]);
    }
    for (group, class) in context.operator_groups().filter_map(|group| Some((group, group.class?))) {
        rows.push([
            oid(group.id),
            oid(group.method.oid()),
            text(&*group.name),
            oid(group.schema_id),
            oid(group.owner),
            oid(class.family),
            oid(class.input.oid()),
            Datum::Bool(false),
            oid(class.storage.map_or(0, PgType::oid)),
        ]);
    }
    rows.finish()
}

/// Each class of an extension is a family by itself, under the same OID.
pub(super) fn pg_opfamily(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "opfmethod", "opfname", "opfnamespace", "opfowner"]);
    for (class, extension) in context.extension_classes() {
        rows.push([
            oid(class.id),
            oid(class.method),
            text(&*class.name),
            oid(extension.schema_id),
            oid(extension.owner),
        ]);
    }
    for family in context.operator_groups().filter(|group| group.class.is_none()) {
        let OperatorGroup { id, method, name, schema_id, owner, .. } = family;
        rows.push([oid(*id), oid(method.oid()), text(&**name), oid(*schema_id), oid(*owner)]);
    }
    rows.finish()
}

pub(super) fn pg_amop(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "oid",
        "amopfamily",
        "amoplefttype",
        "amoprighttype",
        "amopstrategy",
        "amoppurpose",
        "amopopr",
        "amopmethod",
        "amopsortfamily",
    ];
    let mut rows = Rows::new(table, names);
    for (group, member) in members(context).filter(|(_, member)| member.slot.is_operator) {
        rows.push([
            oid(member.id),
            oid(group.family_id()),
            oid(member.slot.left.oid()),
            oid(member.slot.right.oid()),
            int2(usize::from(member.slot.number)),
            char(if member.sort_family.is_some() { 'o' } else { 's' }),
            oid(member.object),
            oid(group.method.oid()),
            oid(member.sort_family.unwrap_or(0)),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_amproc(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["oid", "amprocfamily", "amproclefttype", "amprocrighttype", "amprocnum", "amproc"]);
    for (group, member) in members(context).filter(|(_, member)| !member.slot.is_operator) {
        rows.push([
            oid(member.id),
            oid(group.family_id()),
            oid(member.slot.left.oid()),
            oid(member.slot.right.oid()),
            int2(usize::from(member.slot.number)),
            oid(member.object),
        ]);
    }
    rows.finish()
}

/// The members of user-defined families, each with the class or family that lists it.
pub(super) fn members(context: &Context) -> impl Iterator<Item = (&OperatorGroup, &GroupMember)> {
    context.operator_groups().flat_map(|group| group.members.iter().map(move |member| (group, member)))
}
