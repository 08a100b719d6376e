//! `CREATE TABLE … (LIKE other INCLUDING …)`. There are no statistics or kinds of storage to include.

use sql_bind::{find_relation, name_parts};
use sql_catalog::{IndexDescriptor, Privileges, SequenceDescriptor, Table, TablePart};
use sql_error::SqlError;
use sql_parser::parse_expression;
use sqlparser::ast::{Expr, Ident, ObjectName};

use super::TableBuilder;
use crate::session::ddl::index_definition::{Element, IndexDefinition};

impl TableBuilder<'_> {
    /// Adds the columns of another table, and what else is included of it.
    pub(super) async fn add_like(&mut self, name: &ObjectName, included: &[&str]) -> Result<(), SqlError> {
        let model = find_relation(&self.context.catalog, &self.context.session, &name_parts(name)?)?;
        self.context.roles().require(model.securable(), Privileges::SELECT)?;
        // The parts of the model with those that are made like them.
        let mut copies = Vec::new();
        for of_model in model.columns.iter().filter(|column| !column.hidden) {
            let column = self.add_plain_column(&of_model.name, &of_model.full_type())?;
            copies.push([of_model.id, column.id].map(TablePart::Column));
            column.nullable = of_model.nullable;
            column.default = of_model.default.clone().filter(|_| included.contains(&"defaults"));
            column.generated = of_model.generated.clone().filter(|_| included.contains(&"generated"));
            column.identity = of_model.identity.filter(|_| included.contains(&"identity"));
            let counted_by = column.identity.and(of_model.sequence_id);
            if let Some(counter) = counted_by.and_then(|id| self.context.catalog.sequence(id)).cloned() {
                self.add_sequence(&of_model.name, None, counter.ty, &[]).await?;
                let SequenceDescriptor { start, increment, min, max, cycle, cache, .. } = *counter;
                let own = self.sequences.pop();
                self.sequences.extend(own.map(|own| SequenceDescriptor {
                    start,
                    increment,
                    min,
                    max,
                    cycle,
                    cache,
                    ..own
                }));
            }
        }
        for check in model.checks.iter().filter(|_| included.contains(&"constraints")) {
            self.add_check(Some(check.name.clone()), &parse_expression(&check.expression)?).await?;
            copies.extend(self.table.checks.last().map(|own| [check.id, own.id].map(TablePart::Constraint)));
        }
        if included.contains(&"indexes") {
            if let Some(primary) = model.primary_key() {
                self.set_primary(definition(&model, primary)?).await?;
                copies.push([primary.id, self.table.primary.id].map(TablePart::Index));
            }
            for index in &model.indexes {
                copies.push([index.id, self.add_index(definition(&model, index)?).await?.id].map(TablePart::Index));
            }
        }
        for [of_model, own] in copies.into_iter().filter(|_| included.contains(&"comments")) {
            self.table.set_comment(own, model.comment(of_model));
        }
        Ok(())
    }
}

/// What would make an index like this one, under a name of its own.
fn definition(table: &Table, index: &IndexDescriptor) -> Result<IndexDefinition, SqlError> {
    let expr = |id: u32| match table.column_by_id(id) {
        Some(column) if !column.is_virtual() => Ok(Expr::Identifier(Ident::with_quote('"', &column.name))),
        column => parse_expression(column.map_or("", |column| column.label())),
    };
    let elements = index.columns.iter().map(|part| {
        Ok(Element { expr: expr(part.column_id)?, descending: part.descending, nulls_first: part.nulls_first })
    });
    Ok(IndexDefinition {
        name: None,
        elements: elements.collect::<Result<_, SqlError>>()?,
        predicate: index.predicate.map(expr).transpose()?,
        included: index.included.iter().filter_map(|id| Some(table.column_by_id(*id)?.name.clone())).collect(),
        is_hash: index.is_hash,
        unique: index.unique,
        nulls_not_distinct: index.nulls_not_distinct,
        constraint: index.constraint,
        deferrability: index.deferrability,
        exclusion: index.exclusion.clone(),
        bucket_count: index.bucket_count,
    })
}
