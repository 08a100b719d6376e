//! The PARTITION BY clause of CREATE TABLE.

use sql_bind::{Site, name_parts, normalize};
use sql_catalog::definition::{NodeKind, StoredDefinition};
use sql_catalog::hash::{is_hashable, is_hashable_in_version_5};
use sql_catalog::partition_map::key_orders;
use sql_catalog::pg_catalog::OperatorClass;
use sql_catalog::{ColumnDescriptor, IndexMethod, PartitionKey, PartitionStrategy, TextRules};
use sql_error::{SqlError, code};
use sql_parser::PartitionByClause;
use sql_types::{KeyCollation, PgType};
use sqlparser::ast::{Expr, ObjectName};

use super::{TableBuilder, name_of_column};
use crate::definitions::{draft, resolver, uses_whole_row};
use crate::tables::inheritance::{invalid_object, invalid_table};
use crate::types::user_type::is_pseudo_type;

/// Maximum number of columns in a partition key, as in PostgreSQL.
const KEY_COLUMNS_MAX: usize = 32;

impl TableBuilder<'_> {
    /// Makes the table a partitioned one.
    pub fn set_partition_key(&mut self, clause: &PartitionByClause) -> Result<(), SqlError> {
        let strategy = match normalize(&clause.strategy).to_lowercase().as_str() {
            "range" => PartitionStrategy::Range,
            "hash" => PartitionStrategy::Hash,
            "list" if clause.keys.len() == 1 => PartitionStrategy::List,
            "list" => return Err(invalid_object("cannot use \"list\" partition strategy with more than one column")),
            other => {
                let message = format!("unrecognized partitioning strategy \"{other}\"");
                return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
            }
        };
        if clause.keys.len() > KEY_COLUMNS_MAX {
            let message = format!("cannot partition using more than {KEY_COLUMNS_MAX} columns");
            return Err(SqlError::new(code::TOO_MANY_COLUMNS, message));
        }

        let mut columns = Vec::new();
        let mut collations = Vec::new();
        for key in &clause.keys {
            let id = self.partition_column(&key.column.expr, columns.len() + 1)?;
            let column = self.table.column_by_id(id).expect("the column was just found or added");
            check_type(column, strategy, key.operator_class.as_ref(), self.table.text_rules)?;
            columns.push(id);

            // Lists and hashes depend only on equality.
            let own =
                self.context.catalog.key_collation(self.context.session.database_id, &column.full_type(), None)?;
            let key = if strategy == PartitionStrategy::Range { own } else { KeyCollation::new(None, own.equality()) };
            collations.push(column.with_key_versions(key));
        }

        // Collations within a value have versions too.
        self.table.partition_key = Some(PartitionKey { strategy, columns: columns.clone(), collations: Vec::new() });
        for (key, order) in collations.iter_mut().zip(key_orders(&self.context.catalog, &self.table)?) {
            if order.is_some() && key.collator.is_none() {
                *key = key.with_all_versions();
            }
        }

        if collations.iter().all(KeyCollation::is_default) {
            collations.clear();
        }
        self.table.partition_key = Some(PartitionKey { strategy, columns, collations });
        Ok(())
    }

    /// The ID of the column that a key names, or of a new virtual column for its expression.
    fn partition_column(&mut self, expr: &Expr, number: usize) -> Result<u32, SqlError> {
        if let Expr::Identifier(name) = expr {
            let name = name_of_column(name)
                .map_err(|_| invalid_object(format!("cannot use system column \"{name}\" in partition key")))?;
            if self.table.column(&name).is_none() {
                let message = format!("column \"{name}\" named in partition key does not exist");
                return Err(SqlError::new(code::UNDEFINED_COLUMN, message));
            }
        }

        let table = draft(&self.table);
        let (tree, bound) =
            resolver(&self.context, self.statement).resolve_expression(expr, Site::PartitionKey(&table))?;
        if tree.nodes.iter().any(|node| matches!(node.kind, NodeKind::SystemColumn(..))) {
            return Err(invalid_object("partition key expressions cannot contain system column references"));
        }

        let is_bare = tree.nodes.iter().all(|node| matches!(node.kind, NodeKind::Column(_) | NodeKind::Collate(_)));
        let expression = StoredDefinition::from(tree);
        let (ids, is_whole_row) = (expression.own_columns(), uses_whole_row(&expression));
        let inputs = Vec::from_iter(table.columns.iter().filter(|column| is_whole_row || ids.contains(&column.id)));
        if let Some(column) = inputs.iter().find(|column| column.generated.is_some()) {
            return Err(invalid_object("cannot use generated column in partition key")
                .detail(format!("Column \"{}\" is a generated column.", column.name)));
        }

        match inputs[..] {
            _ if is_whole_row => Err(SqlError::unsupported("a whole-row reference in a partition key")),
            _ if is_pseudo_type(bound.ty.base) || bound.ty.base == PgType::Unknown => {
                Err(invalid_table(format!("partition key column {number} has pseudo-type {}", bound.ty.base)))
            }
            [] => Err(invalid_object("cannot use constant expression as partition key")),
            [column] if is_bare && column.collation == bound.ty.collation => Ok(column.id),
            _ => Ok(self.table.add_virtual_column(expression, &bound.ty)),
        }
    }
}

fn check_type(
    column: &ColumnDescriptor,
    strategy: PartitionStrategy,
    class: Option<&ObjectName>,
    rules: TextRules,
) -> Result<(), SqlError> {
    let method = if strategy == PartitionStrategy::Hash { IndexMethod::Hash } else { IndexMethod::Btree };
    if let Some(class) = class
        && !OperatorClass::find(method, column.ty, name_parts(class)?.pop().as_deref())?.is_default
    {
        return Err(SqlError::unsupported(format!("operator class {class} in a partition key")));
    }
    if !column.full_type().is_comparable() {
        return Err(OperatorClass::missing(method, column.ty, None));
    }

    let has_hash =
        if rules.hashes_like_postgresql { is_hashable(column.ty) } else { is_hashable_in_version_5(column.ty) };

    // RESTORE gives objects new OIDs, which would sort and hash differently.
    let element = column.ty.element().unwrap_or(column.ty);
    let names_objects = element.is_oid() && element != PgType::Oid;
    if (names_objects && strategy != PartitionStrategy::List) || (method == IndexMethod::Hash && !has_hash) {
        return Err(SqlError::unsupported(format!("{} partitioning by type {}", strategy.name(), column.ty)));
    }
    Ok(())
}
