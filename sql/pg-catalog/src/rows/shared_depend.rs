//! `pg_shdepend`: the objects of all databases that a role owns, has privileges on, or is named in.

use std::collections::BTreeSet;

use sql_catalog::{FIRST_USER_ID, Securable};
use sql_context::Row;

use super::{Context, Rows, SystemTable, char, class_id, int4, oid};

/// The OID of a database or 0, a system table, an OID in it, and a column number or 0.
type Object = (u32, &'static str, u32, u32);

pub(super) fn pg_shdepend(table: &SystemTable, context: &Context) -> Vec<Row> {
    let catalog = &context.catalog;
    let database = |schema_id| catalog.schema_by_id(schema_id).map_or(0, |schema| schema.database_id);
    let mut all = BTreeSet::new();

    for database in catalog.databases() {
        let contents = catalog.objects_in(database.id).map(|id| (database.id, id));
        for (database_id, id) in contents.chain([(0, database.id)]) {
            let Some(header) = catalog.header(id) else { continue };
            let object = (database_id, header.kind.system_table, id, 0);
            all.extend(header.owner.map(|owner| (object, owner, 'o')));
            all.extend(header.securable().into_iter().flat_map(|securable| roles_of(object, securable)));
        }

        for defaults in &database.default_privileges {
            let object = (database.id, "pg_default_acl", defaults.id, 0);
            let listed = defaults.items.iter().flat_map(|item| [item.grantee, item.grantor]);
            all.extend(listed.filter(|role| *role != defaults.role).map(|role| (object, role, 'a')));
            all.insert((object, defaults.role, 'o'));
        }
    }
    for one in catalog.tables() {
        let database = database(one.schema_id);
        for column in &one.columns {
            all.extend(roles_of((database, "pg_class", one.id, column.id), one.securable_column(column)));
        }
        for policy in &one.row_security.policies {
            all.extend(policy.roles.iter().map(|role| ((database, "pg_policy", policy.id, 0), *role, 'r')));
        }
        all.extend(one.statistics.iter().map(|object| ((database, "pg_statistic_ext", object.id, 0), one.owner, 'o')));
    }

    let of_databases = catalog.databases().map(|one| (one.id, &one.built_in_acls));
    for (database, acls) in of_databases.chain(catalog.roles().map(|one| (0, &one.parameter_acls))) {
        for (object, acl) in &acls.0 {
            if let Some((class, id, column)) = object.address() {
                all.extend(roles_of((database, class, id, column), object.securable(acl)));
            }
        }
    }

    // Built-in roles cannot be dropped, so dependencies on them are not listed.
    let mut rows = Rows::new(table, ["dbid", "classid", "objid", "objsubid", "refclassid", "refobjid", "deptype"]);
    for ((database, class, id, column), role, kind) in all.into_iter().filter(|(_, role, _)| *role >= FIRST_USER_ID) {
        rows.push([
            oid(database),
            class_id(class),
            oid(id),
            int4(column as usize),
            class_id("pg_authid"),
            oid(role),
            char(kind),
        ]);
    }
    rows.finish()
}

/// The owner (`o`), except of a column, and the other roles in the access list (`a`).
fn roles_of(object: Object, securable: Securable<'_>) -> Vec<(Object, u32, char)> {
    let listed = securable.acl.0.iter().flatten().flat_map(|item| [item.grantee, item.grantor]);
    let owner = (object.3 == 0).then_some((object, securable.owner, 'o'));
    listed.filter(|role| *role != securable.owner).map(|role| (object, role, 'a')).chain(owner).collect()
}
