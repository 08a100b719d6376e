//! DROP INDEX, as one change for each table.

use std::collections::BTreeMap;

use sql_catalog::RelationRef;
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_parser::ddl::DropObjects;

use crate::change::plan::RowMapping;
use crate::change::{Change, Online};
use crate::context::{CommandTag, Ddl, done};
use crate::names::resolve;
use crate::objects::drop::drop_named;
use crate::objects::ownership::require_to_drop;

pub(crate) async fn drop_indexes(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    indexes: &DropObjects,
) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let mut by_table = BTreeMap::<_, Vec<_>>::new();
    for name in &indexes.names {
        let table_id = match resolve(&catalog, &view, name) {
            Ok((Some(RelationRef::Index { table, .. }), _)) => Some(table),
            _ => None,
        };
        by_table.entry(table_id).or_default().push(name.clone());
    }

    // Cascades could make two jobs of one statement change the same table.
    let is_partitioned = |id: &u32| catalog.table(*id).is_some_and(|table| table.is_partitioned());
    let cascades = indexes.cascade || by_table.keys().flatten().any(is_partitioned);
    let online = match cascades && by_table.keys().flatten().count() > 1 {
        true => Online::Never,
        false => Online::of_index_statement(indexes.concurrently),
    };

    for (table_id, names) in by_table {
        let group = DropObjects { names, ..*indexes };
        let Some(table) = table_id.and_then(|id| catalog.table(id)) else {
            // Reports the names that are not indexes.
            drop_named(ddl, &group).await?;
            continue;
        };

        require_to_drop(ddl, table.securable(), table.schema_id)?;
        if indexes.concurrently && table.is_partitioned() && !catalog.is_temporary(table.schema_id) {
            let message = format!("cannot drop partitioned index \"{}\" concurrently", group.names[0]);
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }

        let change = Change::begin(ddl, table.id, online).await?;
        drop_named(ddl, &group).await?;
        change.finish(ddl, statement, RowMapping::default()).await?;
    }
    done("DROP INDEX")
}
