//! The PARTITION BY clause of CREATE TABLE.

use sql_bind::{Binder, Site, name_parts, normalize};
use sql_catalog::definition::{NodeKind, StoredDefinition};
use sql_catalog::hash::{PARTITION_SEED, is_hashable, is_hashable_in_version_5};
use sql_catalog::partition_map::key_orders;
use sql_catalog::pg_catalog::{FunctionEntry, OperatorClass, input_type, operators};
use sql_catalog::{
    ColumnDescriptor, IndexMethod, MemberSlot, OperatorGroup, PG_CATALOG_OID, PartitionKey, PartitionStrategy,
    TextRules,
};
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_parser::{PartitionByClause, parse_expression};
use sql_types::{KeyCollation, PgType};
use sqlparser::ast::{Expr, ObjectName};

use super::{TableBuilder, name_of_column};
use crate::definitions::{draft, functions, resolver, uses_whole_row};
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
        let mut classes = Vec::new();
        for key in &clause.keys {
            let mut id = self.partition_column(&key.column.expr, columns.len() + 1)?;
            let own_class = self.user_defined_class(key.operator_class.as_ref(), strategy, id)?;
            if let Some(class) = own_class.as_ref().filter(|_| strategy == PartitionStrategy::Hash) {
                id = self.add_hash_column(id, class)?;
            }

            let column = self.table.column_by_id(id).expect("the column was just found or added");
            let built_in_class = key.operator_class.as_ref().filter(|_| own_class.is_none());
            check_type(column, strategy, built_in_class, self.table.text_rules)?;
            columns.push(id);
            classes.push(own_class.map_or(0, |class| class.id));

            // Lists and hashes depend only on equality.
            let own =
                self.context.catalog.key_collation(self.context.session.database_id, &column.full_type(), None)?;
            let key = if strategy == PartitionStrategy::Range { own } else { KeyCollation::new(None, own.equality()) };
            collations.push(column.with_key_versions(key));
        }

        if classes.iter().all(|class| *class == 0) {
            classes.clear();
        }
        let without_collations = PartitionKey { strategy, columns, collations: Vec::new(), classes };

        // Collations within a value have versions too.
        self.table.partition_key = Some(without_collations.clone());
        for (key, order) in collations.iter_mut().zip(key_orders(&self.context.catalog, &self.table)?) {
            if order.is_some() && key.collator.is_none() {
                *key = key.with_all_versions();
            }
        }

        if collations.iter().all(KeyCollation::is_default) {
            collations.clear();
        }
        self.table.partition_key = Some(PartitionKey { collations, ..without_collations });
        Ok(())
    }

    /// The class that a key names for a column, if a user has defined it.
    fn user_defined_class(
        &self,
        name: Option<&ObjectName>,
        strategy: PartitionStrategy,
        column_id: u32,
    ) -> Result<Option<OperatorGroup>, SqlError> {
        let Some(name) = name else { return Ok(None) };
        let group = self.context.find_operator_group(true, &name_parts(name)?, method_of(strategy)).ok();
        let Some((group, class)) = group.and_then(|group| Some((group, group.class?))) else { return Ok(None) };

        let column = self.table.column_by_id(column_id).expect("the column was just found or added");
        if ![column.full_type().declared().oid(), column.ty.oid(), input_type(column.ty)].contains(&class.input.oid()) {
            let message = format!("operator class \"{}\" does not accept data type {}", group.name, column.ty);
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        }

        // The comparison function of a class must agree with its operators.
        let is_built_in = |(number, symbol): (u16, &str)| {
            let slot = MemberSlot { is_operator: true, number, left: class.input, right: class.input };
            let member = self.context.family_member(class.family, slot);
            member.is_some_and(|member| operators().iter().any(|own| own.id == member.object && own.symbol == symbol))
        };
        if strategy != PartitionStrategy::Hash && ![(1, "<"), (3, "=")].into_iter().all(is_built_in) {
            return Err(SqlError::unsupported(format!("partitioning by the order of operator class {name}")));
        }
        Ok(Some(group.clone()))
    }

    /// Adds a virtual column that hashes a stored one with the function of a class. Returns its ID.
    fn add_hash_column(&mut self, column_id: u32, group: &OperatorGroup) -> Result<u32, SqlError> {
        let (context, name) = (&self.context, &group.name);
        let stored = self.table.column_by_id(column_id).filter(|column| !column.is_virtual());
        let Some((column, class)) = stored.zip(group.class) else {
            return Err(SqlError::unsupported("a user-defined operator class for an expression in a partition key"));
        };

        let member = context.family_member(class.family, class.hash_function());
        let function = member.and_then(|member| FunctionEntry::by_oid(&context.catalog, member.object));
        let function = function
            .ok_or_else(|| invalid_object(format!("operator class \"{name}\" is missing support function 2")))?;
        let schema_id = context.catalog.routine(function.id).map_or(PG_CATALOG_OID, |routine| routine.schema_id);

        let (function, column) = (context.name_in_schema(schema_id, &function.name), quote_identifier(&column.name));
        let call = format!("{function}({column}::{}, {PARTITION_SEED})", context.type_name(class.input, -1));
        let hash = parse_expression(&format!("CASE WHEN pg_catalog.num_nulls({column}) = 0 THEN {call} END"))?;

        let table = draft(&self.table);
        let (tree, bound) =
            Binder::new(functions(context), "", &[]).resolve_expression(&hash, Site::PartitionKey(&table))?;
        Ok(self.table.add_virtual_column(tree.into(), &bound.ty))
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

fn method_of(strategy: PartitionStrategy) -> IndexMethod {
    if strategy == PartitionStrategy::Hash { IndexMethod::Hash } else { IndexMethod::Btree }
}

fn check_type(
    column: &ColumnDescriptor,
    strategy: PartitionStrategy,
    class: Option<&ObjectName>,
    rules: TextRules,
) -> Result<(), SqlError> {
    let method = method_of(strategy);
    // These two are other names for the default classes of their types.
    let has_default_order =
        |class: &OperatorClass| class.is_default || matches!(&*class.name, "varchar_ops" | "cidr_ops");
    if let Some(class) = class
        && !has_default_order(OperatorClass::find(method, column.ty, name_parts(class)?.pop().as_deref())?)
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
