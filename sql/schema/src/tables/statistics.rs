//! CREATE, ALTER and DROP STATISTICS. The next ANALYZE of the table computes what is declared here.

use kv_types::version::Feature;
use sql_bind::dml::find_column;
use sql_bind::{Site, name_parts, normalize};
use sql_catalog::definition::StoredDefinition;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{StatisticsDescriptor, StatisticsKind, Table, TableDescriptor, has_distribution};
use sql_context::activity::Activity;
use sql_error::{SqlError, code};
use sql_parser::{Statement, StatisticsStatement};
use sqlparser::ast::{Expr, Ident, ObjectName};

use crate::context::{CommandTag, Ddl, done};
use crate::definitions::{draft, resolver};
use crate::names::{free_name, place, require_create};
use crate::objects::ownership::{require_to_drop, role_of};

use crate::tables::inheritance::is_same_expression;

const EXPRESSIONS_AND_TARGETS: Feature = Feature::v6("a statistics object with expressions or a target");

pub(crate) async fn run_statistics_statement(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    about: &StatisticsStatement,
) -> Result<CommandTag, SqlError> {
    match about {
        StatisticsStatement::Create { if_not_exists, name, kinds, keys, table } => {
            match create_statistics(ddl, statement, name.as_ref(), kinds, keys, table).await {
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
        StatisticsStatement::SetTarget { if_exists, name, target } => {
            match statistics_to_change(ddl, name).await {
                Err(error) if *if_exists && error.code == code::UNDEFINED_OBJECT => {
                    ddl.notice(format!("{}, skipping", error.message));
                }
                found => set_target(ddl, found?, *target).await?,
            }
            done("ALTER STATISTICS")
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

async fn set_target(ddl: &mut Ddl<'_>, (mut table, at): (TableDescriptor, usize), target: i32) -> Result<(), SqlError> {
    ddl.node.cluster.require(EXPRESSIONS_AND_TARGETS)?;
    if target < -1 {
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("statistics target {target} is too low")));
    }
    table.statistics[at].target = statistics_target(target, &ddl.activity);
    ddl.put_table(table).await.map(drop)
}

async fn create_statistics(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    name: Option<&ObjectName>,
    kinds: &[Ident],
    keys: &[Expr],
    table: &ObjectName,
) -> Result<(), SqlError> {
    let (table, context) = (ddl.table_to_change(&name_parts(table)?).await?, ddl.context());
    let (schema_id, name) = match name {
        Some(name) => place(&context.catalog, &context.session, name)?,
        None => {
            require_create(&context, table.schema_id)?;
            let labels = Vec::from_iter(keys.iter().map(|key| match key {
                Expr::Identifier(name) => normalize(name),
                _ => "expr".to_owned(),
            }));
            let is_free = |name: &String| context.statistics_in(table.schema_id, name).is_none();
            (table.schema_id, free_name(&table.name, &labels.join("_"), "stat", is_free))
        }
    };
    check_statistics_name(ddl, schema_id, &name)?;

    let (columns, expressions) = resolve_keys(&context, statement, &table, keys)?;
    let kinds = match (keys.len(), &expressions[..], kinds) {
        (1, [], _) => {
            return Err(SqlError::new(
                code::INVALID_OBJECT_DEFINITION,
                "extended statistics require at least 2 columns",
            ));
        }
        (1, _, []) => Vec::new(),
        (1, ..) => {
            let message = "when building statistics on a single expression, statistics kinds may not be specified";
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }
        _ => kinds_named(kinds)?,
    };
    if !expressions.is_empty() {
        ddl.node.cluster.require(EXPRESSIONS_AND_TARGETS)?;
    }
    if context.catalog.is_temporary(table.schema_id) {
        return Err(SqlError::unsupported("CREATE STATISTICS on a temporary table"));
    }
    if schema_id != table.schema_id {
        let hint = format!("Name it {}.", context.name_in_schema(table.schema_id, &name));
        return Err(SqlError::unsupported("a statistics object in another schema than its table's").hint(hint));
    }
    let (id, mut table) = (ddl.node.manager.allocate_id().await?, table.descriptor().clone());
    table.statistics.push(StatisticsDescriptor { id, name, columns, expressions, kinds, target: None });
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

/// The column IDs, in ascending order, and the expressions.
fn resolve_keys(
    context: &Context,
    statement: &Statement,
    table: &Table,
    keys: &[Expr],
) -> Result<(Vec<u32>, Vec<StoredDefinition>), SqlError> {
    if keys.len() > StatisticsDescriptor::COLUMNS_MAX {
        let message = format!("cannot have more than {} columns in statistics", StatisticsDescriptor::COLUMNS_MAX);
        return Err(SqlError::new(code::TOO_MANY_COLUMNS, message));
    }

    let (mut ids, mut expressions) = (Vec::new(), Vec::<StoredDefinition>::new());
    let draft = draft(table);
    for key in keys {
        let column = if let Expr::Identifier(name) = key {
            &table.columns[find_column(table, &normalize(name))?]
        } else {
            let (definition, bound) = resolver(context, statement).resolve_expression(key, Site::Statistics(&draft))?;
            let Some(position) = bound.as_column() else {
                let expression = definition.into();
                if expressions.iter().any(|other| is_same_expression(context, (other, table), (&expression, table))) {
                    return Err(SqlError::new(code::DUPLICATE_COLUMN, "duplicate expression in statistics definition"));
                }
                expressions.push(expression);
                continue;
            };
            &draft.columns[position]
        };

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
    Ok((ids, expressions))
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

const STATISTICS_TARGET_MAX: i32 = 10_000;

/// `None` for a negative target, which restores the default.
pub(crate) fn statistics_target(target: i32, session: &Activity) -> Option<u16> {
    if target < -1 {
        session.warn(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("statistics target {target} is too low")));
    }
    if target > STATISTICS_TARGET_MAX {
        let message = format!("lowering statistics target to {STATISTICS_TARGET_MAX}");
        session.warn(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
    }
    u16::try_from(target.min(STATISTICS_TARGET_MAX)).ok()
}
