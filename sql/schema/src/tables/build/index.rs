//! Adds indexes and primary keys to a table's descriptor.

use sql_bind::{Site, normalize};
use sql_catalog::{IndexColumn, IndexDescriptor, IndexKind};
use sql_error::{SqlError, code};
use sqlparser::ast::{Expr, Ident};

use super::{TableBuilder, check_constraint_name, missing_column};
use crate::definitions::{calls_routine, draft, resolver};
use crate::indexes::index_definition::{Element, IndexDefinition, IndexExpression};
use crate::names::free_name;
use crate::types::collation;

impl TableBuilder<'_> {
    /// Adds a primary key, with the session's `default_row_order`.
    pub async fn set_primary(&mut self, definition: IndexDefinition) -> Result<(), SqlError> {
        let is_secondary = self.context.session.settings.show("default_row_order")? == "row_id";
        self.add_primary(definition, is_secondary).await
    }

    /// Adds a primary key. Unless it is secondary, deferrable or temporal, it replaces the hidden row ID.
    pub(super) async fn add_primary(
        &mut self,
        definition: IndexDefinition,
        is_secondary: bool,
    ) -> Result<(), SqlError> {
        if self.table.primary_constraint().is_some() {
            let message = format!("multiple primary keys for table \"{}\" are not allowed", self.table.name);
            return Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message));
        }
        let index = self.index(definition, true).await?;

        index.column_ids().try_for_each(|id| self.require_for_primary_key(id))?;

        if is_secondary || index.is_checked_afterwards() {
            self.table.indexes.push(IndexDescriptor { is_secondary_primary: true, ..index });
            return Ok(());
        }

        self.table.columns.retain(|column| !column.is_row_id());
        self.table.primary = IndexDescriptor { index_id: self.table.primary.index_id, ..index };
        self.table.has_primary_key = true;
        Ok(())
    }

    /// Adds a secondary index, and returns it.
    pub async fn add_index(&mut self, definition: IndexDefinition) -> Result<IndexDescriptor, SqlError> {
        let index = self.index(definition, false).await?;
        self.table.indexes.push(index.clone());
        Ok(index)
    }

    async fn index(&mut self, definition: IndexDefinition, is_primary: bool) -> Result<IndexDescriptor, SqlError> {
        let mut index = IndexDescriptor {
            method: definition.method,
            class_options: definition.class_options,
            unique: definition.unique,
            constraint: definition.constraint,
            nulls_not_distinct: definition.nulls_not_distinct,
            deferrability: definition.deferrability,
            exclusion: definition.exclusion,
            bucket_count: definition.bucket_count,
            options: definition.options,
            ..IndexDescriptor::default()
        };

        for element in &definition.elements {
            self.add_key_column(&mut index, element)?;
        }
        for name in &definition.included {
            index.included.push(self.named_column(name, index.constraint)?);
        }
        index.predicate =
            definition.predicate.map(|predicate| self.expression_column(&predicate, true, false)).transpose()?;
        self.resolve_method(&mut index)?;
        index.record_versions(&self.table.columns);

        let (columns, suffix) = match &index.exclusion {
            _ if is_primary => (String::new(), "pkey"),
            Some(exclusion) if !exclusion.is_temporal_key || definition.is_copy => (self.column_labels(&index), "excl"),
            _ => (self.column_labels(&index), if index.constraint { "key" } else { "idx" }),
        };
        let is_free = |name: &String| {
            self.is_free_relation_name(name) && (!index.constraint || check_constraint_name(&self.table, name).is_ok())
        };
        let name = definition.name.unwrap_or_else(|| free_name(&self.table.name, &columns, suffix, is_free));
        index.name = self.relation_name(Some(name), &columns, suffix)?;
        if index.constraint {
            check_constraint_name(&self.table, &index.name)?;
        }

        index.follow_locality(&self.table.locality);
        let id = self.manager.allocate_id().await?;
        Ok(IndexDescriptor { id, index_id: id, ..index })
    }

    fn add_key_column(&mut self, index: &mut IndexDescriptor, element: &Element) -> Result<(), SqlError> {
        let mut column_id = match &element.expr {
            IndexExpression::Written(expr) if let Expr::Identifier(name) = &**expr => {
                self.named_column(&normalize(name), index.constraint)?
            }
            expression => self.expression_column(expression, false, index.kind() == IndexKind::Vector)?,
        };

        let repeated =
            self.table.column_by_id(column_id).filter(|_| index.columns.iter().any(|key| key.column_id == column_id));
        if let Some(column) = repeated.filter(|_| index.constraint) {
            let message = format!("column \"{}\" appears twice in the constraint", column.name);
            return Err(SqlError::new(code::DUPLICATE_COLUMN, message));
        }
        // An index has one class for each column, and a unique one needs distinct columns.
        if let Some(column) = repeated
            && (index.unique || index.operator_class(column_id) != element.operator_class.as_deref())
        {
            let (name, table) = (Expr::Identifier(Ident::with_quote('"', &column.name)), draft(&self.table));
            let (copy, bound) =
                resolver(&self.context, self.statement).resolve_expression(&name, Site::IndexExpression(&table))?;
            let ty = sql_types::Type { collation: bound.ty.collation, ..bound.ty.base.into() };
            column_id = self.table.add_virtual_column(copy.into(), &ty);
        }

        let column = self.table.column_by_id(column_id).expect("the column was just found or added");
        index.operator_classes.extend(element.operator_class.clone().map(|name| (column_id, name)));

        let declared = match &element.expr {
            IndexExpression::Written(key) => collation::declared_in_key(&self.context, key, column)?,
            IndexExpression::Copied(..) => None,
        };
        let collation = collation::of_index_column(&self.context, index, column, declared.or(element.collation))?;
        index.columns.push(IndexColumn {
            column_id,
            collation,
            descending: element.descending,
            nulls_first: element.nulls_first,
        });
        Ok(())
    }

    fn named_column(&self, name: &str, is_in_constraint: bool) -> Result<u32, SqlError> {
        let column = self.table.column(name).filter(|column| column.is_nameable());
        column.map(|column| column.id).ok_or_else(|| missing_column(name, is_in_constraint))
    }

    /// Adds a virtual column for an expression, unless it is a key that equals a stored column. Returns the column's ID.
    fn expression_column(
        &mut self,
        expression: &IndexExpression,
        is_predicate: bool,
        keeps_typmod: bool,
    ) -> Result<u32, SqlError> {
        let expr = match expression {
            IndexExpression::Written(expr) => expr,
            IndexExpression::Copied(stored, ty) => {
                return Ok(self.table.add_virtual_column(stored.clone(), ty));
            }
        };

        let table = draft(&self.table);
        let site = if is_predicate { Site::IndexPredicate(&table) } else { Site::IndexExpression(&table) };
        let (definition, bound) = resolver(&self.context, self.statement).resolve_expression(expr, site)?;

        let typmod = if keeps_typmod { bound.ty.typmod } else { -1 };
        Ok(match bound.as_column().filter(|_| !is_predicate && !calls_routine(&definition)) {
            Some(position) => table.columns[position].id,
            None => self.table.add_virtual_column(
                definition.into(),
                &sql_types::Type { collation: bound.ty.collation, typmod, ..bound.ty.base.into() },
            ),
        })
    }

    /// The part of a generated index name that lists the columns.
    fn column_labels(&self, index: &IndexDescriptor) -> String {
        let ids = index.columns.iter().map(|key| key.column_id).chain(index.included.iter().copied());
        self.context.catalog.index_column_names(&self.table, ids).join("_")
    }
}
