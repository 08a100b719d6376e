//! Roles and what is granted, as far as the current user has granted it or was granted it.

use sql_catalog::{ObjectKind, PUBLIC, Privileges, Securable};

use super::{Context, Datum, Row, Rows, SystemTable, catalog, schema, shown_columns, standard_tables, text, yes_or_no};

pub(super) fn enabled_roles(table: &SystemTable, context: &Context) -> Vec<Row> {
    let (mut rows, roles) = (Rows::new(table, ["role_name"]), context.roles());
    context.catalog.roles().filter(|role| roles.has(role.id)).for_each(|role| rows.push([text(&*role.name)]));
    rows.finish()
}

pub(super) fn applicable_roles(table: &SystemTable, context: &Context) -> Vec<Row> {
    let (mut rows, roles) = (Rows::new(table, ["grantee", "role_name", "is_grantable"]), context.roles());
    for member in context.catalog.roles().filter(|role| roles.has(role.id)) {
        for of in member.memberships.iter().filter(|of| of.is_admin || table.name == "applicable_roles") {
            rows.push([text(&*member.name), text(context.catalog.role_name(of.role)), yes_or_no(of.is_admin)]);
        }
    }

    let owner = context.catalog.database_by_id(context.session.database_id).map(|database| database.owner);
    if let Some(owner) = owner.filter(|owner| roles.has(*owner) && table.name == "applicable_roles") {
        rows.push([text(context.catalog.role_name(owner)), text("pg_database_owner"), yes_or_no(false)]);
    }
    rows.finish()
}

/// Grantor, grantee, privilege and grant option, for each of these privileges on an object. The `role_` views leave out PUBLIC.
fn grants(view: &SystemTable, context: &Context, object: Securable<'_>, of: Privileges) -> Vec<[Datum; 4]> {
    let (roles, mut all) = (context.roles(), Vec::new());
    for item in object.acl.items(object.kind, object.owner) {
        let is_public = item.grantee == PUBLIC;
        if roles.has(item.grantor) || roles.has(item.grantee) || (is_public && !view.name.starts_with("role_")) {
            let grantee = if is_public { "PUBLIC".to_owned() } else { context.catalog.role_name(item.grantee) };
            let owns = context.catalog.enabled_roles(item.grantee, context.session.database_id).has(object.owner);
            all.extend((item.privileges & of).each().map(|(one, _, name)| {
                let grantor = context.catalog.role_name(item.grantor);
                [text(grantor), text(&*grantee), text(name), yes_or_no(owns || item.grantable.has_any(one))]
            }));
        }
    }
    all
}

pub(super) fn table_privileges(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "grantor",
        "grantee",
        "privilege_type",
        "is_grantable",
        "table_catalog",
        "table_schema",
        "table_name",
        "with_hierarchy",
    ];
    let mut rows = Rows::new(table, names);
    for user in standard_tables(context) {
        for [by, to, what, passes] in grants(table, context, user.securable(), ObjectKind::Table.privileges()) {
            let hierarchy = yes_or_no(what == text("SELECT"));
            rows.push([
                by,
                to,
                what,
                passes,
                catalog(context),
                schema(context, user.schema_id),
                text(&*user.name),
                hierarchy,
            ]);
        }
    }
    rows.finish()
}

pub(super) fn column_privileges(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "grantor",
        "grantee",
        "privilege_type",
        "is_grantable",
        "table_catalog",
        "table_schema",
        "table_name",
        "column_name",
    ];
    let (mut rows, kinds) = (Rows::new(table, names), ObjectKind::Column.privileges());
    for user in standard_tables(context) {
        let of_table = grants(table, context, user.securable(), kinds);
        for column in shown_columns(user) {
            let own = grants(table, context, user.securable_column(column), kinds).into_iter();
            for [by, to, what, passes] in own.filter(|one| !of_table.contains(one)).chain(of_table.clone()) {
                let place = schema(context, user.schema_id);
                rows.push([by, to, what, passes, catalog(context), place, text(&*user.name), text(&*column.name)]);
            }
        }
    }
    rows.finish()
}

pub(super) fn routine_privileges(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "grantor",
        "grantee",
        "privilege_type",
        "is_grantable",
        "specific_catalog",
        "specific_schema",
        "specific_name",
        "routine_catalog",
        "routine_schema",
        "routine_name",
    ];
    let mut rows = Rows::new(table, names);
    for routine in &Vec::from_iter(context.listed_routines()) {
        for [by, to, what, passes] in grants(table, context, routine.securable(), Privileges::EXECUTE) {
            let (specific, place) = (super::routines::specific_name(routine), schema(context, routine.schema_id));
            rows.push([
                by,
                to,
                what,
                passes,
                catalog(context),
                place.clone(),
                specific,
                catalog(context),
                place,
                text(&*routine.name),
            ]);
        }
    }
    rows.finish()
}

pub(super) fn usage_privileges(table: &SystemTable, context: &Context) -> Vec<Row> {
    let sequences = context.sequences().map(|sequence| ("SEQUENCE", sequence.schema_id, sequence.securable()));
    let domains = context.types().filter(|ty| ty.domain().is_some()).map(|ty| ("DOMAIN", ty.schema_id, ty.securable()));
    let mut rows = Vec::new();
    for (kind, schema_id, object) in sequences.chain(domains) {
        let name = text(object.name);
        for [by, to, what, passes] in grants(table, context, object, Privileges::USAGE) {
            rows.push(vec![
                by,
                to,
                catalog(context),
                schema(context, schema_id),
                name.clone(),
                text(kind),
                what,
                passes,
            ]);
        }
    }
    rows
}

pub(super) fn udt_privileges(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = ["grantor", "grantee", "udt_catalog", "udt_schema", "udt_name", "privilege_type", "is_grantable"];
    let mut rows = Rows::new(table, names);
    for ty in context.composites() {
        for [by, to, _, passes] in grants(table, context, ty.securable(), Privileges::USAGE) {
            rows.push([
                by,
                to,
                catalog(context),
                schema(context, ty.schema_id),
                text(&*ty.name),
                text("TYPE USAGE"),
                passes,
            ]);
        }
    }
    rows.finish()
}
