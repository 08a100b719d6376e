//! The partition keys by which written rows are routed and checked.

use std::sync::Arc;

use sql_catalog::partition_map::PartitionMap;
use sql_catalog::{ColumnDescriptor, PartitionBound, Table};
use sql_error::SqlError;
use sql_functions::FunctionContext;

use crate::binder::Binder;
use crate::expressions::columns::ColumnInfo;
use crate::tree::{Expr, Node};

/// The key of a partitioned table, for the rows of a table in the same tree.
pub struct BoundPartitionKey {
    /// The partitioned table.
    pub table: Arc<Table>,
    /// The bounds of its partitions.
    pub map: Arc<PartitionMap>,
    /// The positions of the key's columns in the partitioned table.
    pub positions: Vec<usize>,
    /// The expressions of the virtual columns among them, by position. Column IDs are positions too.
    pub expressions: Vec<(usize, Expr)>,
    /// The columns that the expressions use.
    pub columns: Vec<ColumnInfo>,
    /// Each column that the key depends on: its position in the partitioned table, and in the given rows.
    pub inputs: Vec<(usize, usize)>,
}

impl BoundPartitionKey {
    /// Binds the key of `table` for rows of `source`.
    pub fn bind(
        table: &Arc<Table>,
        map: Arc<PartitionMap>,
        source: &Table,
        context: FunctionContext<'_>,
    ) -> Result<Self, SqlError> {
        let positions = Vec::from_iter(map.columns().iter().filter_map(|column| table.position_of_id(column.id)));
        let session = &*context.session.in_default_style();
        let mut binder =
            Binder::new(FunctionContext { session, ..context }, "", &[]).for_stored_text().without_function_checks();

        let mut expressions = Vec::new();
        if map.columns().iter().any(ColumnDescriptor::is_virtual) {
            let Node::Scan(scan) = binder.add_table(table)?.node else { unreachable!("a table is scanned") };
            for (position, column) in positions.iter().zip(map.columns()) {
                let value = match column.function_settings.is_empty() {
                    true => scan.virtual_column(column.id).next().cloned(),
                    false => Some(binder.function_index_column(table, column)?),
                };
                expressions.extend(value.map(|value| (*position, value)));
            }
        }

        let mut inputs = table.positions_in(source)?;
        inputs.retain(|(own, _)| {
            positions.contains(own) || expressions.iter().any(|(_, value)| value.uses(|id| id == *own))
        });
        Ok(BoundPartitionKey {
            table: table.clone(),
            map,
            positions,
            expressions,
            columns: binder.exprs.columns,
            inputs,
        })
    }

    /// The keys of a partition's ancestors from the root down, each with the OID of the partition that it must select.
    pub fn of_ancestors(table: &Arc<Table>, context: FunctionContext<'_>) -> Result<Vec<(Self, u32)>, SqlError> {
        let (mut keys, mut partition) = (Vec::new(), table);
        while let Some(parent) = context.catalog.partition_parent(partition) {
            let map = match partition.partition_bound {
                Some(PartitionBound::Default) => PartitionMap::shared(context.catalog, parent)?,
                _ => Arc::new(PartitionMap::of_some(context.catalog, parent, [partition])?),
            };
            keys.insert(0, (Self::bind(parent, map, table, context)?, partition.id));
            partition = parent;
        }
        Ok(keys)
    }
}
