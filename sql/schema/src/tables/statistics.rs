//! CREATE, ALTER and DROP STATISTICS. The next ANALYZE of the table computes what is declared here.

use sql_bind::dml::find_column;
use sql_bind::{name_parts, normalize};
use sql_catalog::{StatisticsDescriptor, StatisticsKind, Table, TableDescriptor, has_distribution};
use sql_error::{SqlError, code};
use sql_parser::StatisticsStatement;
use sqlparser::ast::{Ident, ObjectName};

use crate::context::{CommandTag, Ddl, done};
use crate::names::{place, require_create};
use crate::objects::ownership::{require_to_drop, role_of};

pub(crate) async fn run_statistics_statement(
    ddl: &mut Ddl<'_>,
    about: &StatisticsStatement,
) -> Result<CommandTag, SqlError> {
    match about {
        StatisticsStatement::Create { if_not_exists, name, kinds, columns, table } => {
            match create_statistics(ddl, name, kinds, columns, table).await {
                Err(error) if *if_not_exists && error.code == code::DUPLICATE_OBJECT => {
                    ddl.notice(format!("{}, skipping", error.message));
                }
                created => created?,
            }
            done("CREATE STATISTICS")
        }
        StatisticsStatement::Rename { name, new } => {
            let ((mut table, at), new) = (statistics_to_change(ddl, name).await?, normalize(new));
            require_create(&ddl.context(), table.schema_id)?;
            check_statistics_name(ddl, table.schema_id, &new)?;
            table.statistics[at].name = new;
            ddl.put_table(table).await.and(done("ALTER STATISTICS"))
        }
        // Dumps name the owner of each.
        StatisticsStatement::SetOwner { name, owner } => {
            let (table, _) = find_statistics(ddl, name).await?;
            if role_of(ddl, owner)?.id != table.owner {
                return Err(SqlError::unsupported("a statistics object with another owner than its table's"));
            }
            done("ALTER STATISTICS")
        }
        StatisticsStatement::Drop { if_exists, names } => {
            for name in names {
                match find_statistics(ddl, name).await {
                    Err(error) if *if_exists && error.code == code::UNDEFINED_OBJECT => {
                        ddl.notice(format!("{}, skipping", error.message));
                    }
                    found => {
                        let (mut table, at) = found?;
                        require_to_drop(ddl, table.securable(), table.schema_id)?;
                        ddl.locked_table(table.id).await?;
                        table.statistics.remove(at);
                        ddl.put_table(table).await?;
                    }
                }
            }
            done("DROP STATISTICS")
        }
    }
}

async fn create_statistics(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    kinds: &[Ident],
    columns: &[Ident],
    table: &ObjectName,
) -> Result<(), SqlError> {
    let (table, context) = (ddl.table_to_change(&name_parts(table)?).await?, ddl.context());
    let (schema_id, name) = place(&context.catalog, &context.session, name)?;
    check_statistics_name(ddl, schema_id, &name)?;
    let (columns, kinds) = (column_ids(&table, columns)?, kinds_named(kinds)?);
    if context.catalog.is_temporary(table.schema_id) {
        return Err(SqlError::unsupported("CREATE STATISTICS on a temporary table"));
    }
    if schema_id != table.schema_id {
        let hint = format!("Name it {}.", context.name_in_schema(table.schema_id, &name));
        return Err(SqlError::unsupported("a statistics object in another schema than its table's").hint(hint));
    }
    let (id, mut table) = (ddl.node.manager.allocate_id().await?, table.descriptor().clone());
    table.statistics.push(StatisticsDescriptor { id, name, columns, kinds });
    ddl.put_table(table).await.map(drop)
}

/// Locks the table of a statistics object. Returns it with the object's position.
async fn statistics_to_change(ddl: &mut Ddl<'_>, name: &ObjectName) -> Result<(TableDescriptor, usize), SqlError> {
    let (table, at) = find_statistics(ddl, name).await?;
    ddl.table_to_change_by_id(table.id).await?;
    Ok((table, at))
}

pub(crate) async fn find_statistics(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
) -> Result<(TableDescriptor, usize), SqlError> {
    let parts = name_parts(name)?;
    ddl.catalog().check_database_qualifier(ddl.view().database_id, &parts)?;
    let missing =
        || SqlError::new(code::UNDEFINED_OBJECT, format!("statistics object \"{}\" does not exist", parts.join(".")));
    let find = |ddl: &mut Ddl<'_>| ddl.context().find_statistics(&parts).map(|(table, object)| (table.id, object.id));
    ddl.host.begin().await?;
    if find(ddl).is_none() {
        // Another node may have created it since this one last looked.
        ddl.begin_ddl().await?;
    }
    ddl.catalog().require_qualifier_usage(&ddl.view(), &parts)?;
    let (table, id) = find(ddl).ok_or_else(missing)?;
    let table = ddl.table_by_id(table).ok_or_else(missing)?.descriptor().clone();
    let at = table.statistics.iter().position(|object| object.id == id).ok_or_else(missing)?;
    Ok((table, at))
}

/// Refuses a name that is in use in the schema.
pub(crate) fn check_statistics_name(ddl: &mut Ddl<'_>, schema_id: u32, name: &str) -> Result<(), SqlError> {
    match ddl.context().statistics_in(schema_id, name) {
        Some(_) => Err(SqlError::new(code::DUPLICATE_OBJECT, format!("statistics object \"{name}\" already exists"))),
        None => Ok(()),
    }
}

/// The column IDs, in ascending order.
fn column_ids(table: &Table, names: &[Ident]) -> Result<Vec<u32>, SqlError> {
    if names.len() > StatisticsDescriptor::COLUMNS_MAX {
        let message = format!("cannot have more than {} columns in statistics", StatisticsDescriptor::COLUMNS_MAX);
        return Err(SqlError::new(code::TOO_MANY_COLUMNS, message));
    }
    let mut ids = Vec::new();
    for name in names {
        let column = &table.columns[find_column(table, &normalize(name))?];
        if column.hidden {
            return Err(SqlError::unsupported("CREATE STATISTICS on the hidden row ID"));
        }
        if !has_distribution(column.ty) {
            return Err(SqlError::unsupported(format!("CREATE STATISTICS on the type of column \"{}\"", column.name)));
        }
        match ids.binary_search(&column.id) {
            Ok(_) => {
                return Err(SqlError::new(code::DUPLICATE_COLUMN, "duplicate column name in statistics definition"));
            }
            Err(at) => ids.insert(at, column.id),
        }
    }
    if ids.len() < 2 {
        return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, "extended statistics require at least 2 columns"));
    }
    Ok(ids)
}

/// An empty list means all kinds.
fn kinds_named(names: &[Ident]) -> Result<Vec<StatisticsKind>, SqlError> {
    let named = |name: String| {
        let kind = StatisticsKind::ALL.into_iter().find(|kind| kind.name() == name);
        kind.ok_or_else(|| SqlError::syntax(format!("unrecognized statistics kind \"{name}\"")))
    };
    let kinds = names.iter().map(normalize).map(named).collect::<Result<Vec<_>, _>>()?;
    Ok(StatisticsKind::ALL.into_iter().filter(|kind| kinds.is_empty() || kinds.contains(kind)).collect())
}
