//! `SET (…)` and `RESET (…)` on a table or a view.

use std::sync::Arc;

use sql_bind::normalize;
use sql_catalog::dependency::Part;
use sql_catalog::{LockMode, Table};
use sql_error::SqlError;
use sql_parser::{Statement, TableChange};
use sqlparser::ast::{AlterTableOperation, Ident, SqlOption};

use super::removal::drop_part;
use crate::context::Ddl;
use crate::indexes::storage_parameters::{self, Target};
use crate::tables::build::table_builder;

pub(super) async fn set_options(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &Table,
    options: &[SqlOption],
) -> Result<Arc<Table>, SqlError> {
    let target = if table.is_plain_view() { Target::View } else { Target::Table };
    let mut changed = table.descriptor().clone();
    let options = storage_parameters::without_invalid(options, target, &ddl.activity);
    storage_parameters::set(&mut changed.options, &options, target)?;
    crate::tables::view::check_may_have_check_option(&changed)?;

    if changed.expire_after() != table.expire_after() {
        ddl.lock_tables(&[table.id], LockMode::AccessExclusive).await?;
        let mut builder = table_builder(ddl, &changed, statement);
        match table.expire_after() {
            Some(_) => builder.follow_expire_after()?,
            None => builder.add_expiration(ddl.node.database.now()?)?,
        }
        changed = builder.table;
    }
    ddl.put_table(changed).await
}

/// Whether a subcommand sets `ttl_expire_after`. A job would publish that after rows had used up part of their lives.
pub(super) fn sets_lifetime(change: &TableChange) -> bool {
    let TableChange::Sql(AlterTableOperation::SetOptionsParens { options }) = change else { return false };
    options
        .iter()
        .any(|option| matches!(option, SqlOption::KeyValue { key, .. } if normalize(key) == "ttl_expire_after"))
}

pub(super) async fn reset_options(ddl: &mut Ddl<'_>, table: &Table, names: &[Ident]) -> Result<Arc<Table>, SqlError> {
    let mut changed = table.descriptor().clone();
    storage_parameters::reset(&mut changed.options, names);
    let Some(position) = table.renewed_position().filter(|_| changed.expire_after().is_none()) else {
        return ddl.put_table(changed).await;
    };

    ddl.lock_tables(&[table.id], LockMode::AccessExclusive).await?;
    let changed = ddl.put_table(changed).await?;
    drop_part(ddl, &changed, Part::Column(table.columns[position].id), false, false).await
}
