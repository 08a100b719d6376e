//! Which objects `information_schema` shows to the current user. Each view has its own rule in PostgreSQL.

use std::sync::Arc;

use sql_catalog::{ColumnDescriptor, EnabledRoles, ObjectKind, Privileges, Table, TypeDescriptor};

use super::Context;

/// The tables that it owns, or on which it has a privilege other than SELECT.
pub(super) fn modifiable_tables(context: &Context) -> impl Iterator<Item = &Arc<Table>> {
    let roles = context.roles();
    let privileges = ObjectKind::Table.privileges() - Privileges::SELECT;
    context.tables().filter(move |table| roles.has(table.owner) || roles.may_on_any_column(table, privileges))
}

/// The types that it owns or may use.
pub(super) fn usable_types(context: &Context) -> impl Iterator<Item = &Arc<TypeDescriptor>> {
    let roles = context.roles();
    context.types().filter(move |ty| roles.has(ty.owner) || roles.may(ty.securable(), Privileges::USAGE))
}

/// Whether it owns the table, or has any privilege on the column.
pub(super) fn sees_column(roles: &EnabledRoles, table: &Table, column: &ColumnDescriptor) -> bool {
    roles.has(table.owner) || roles.may_on_column(table, column, ObjectKind::Column.privileges())
}
