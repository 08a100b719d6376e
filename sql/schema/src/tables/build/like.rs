//! `CREATE TABLE … (LIKE other INCLUDING …)`.

use sql_bind::{find_relation, name_parts};
use sql_catalog::definition::StoredDefinition;
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::{
    ColumnDescriptor, IndexDescriptor, Privileges, RelationRef, SequenceDescriptor, StatisticsDescriptor, Table,
    TablePart,
};
use sql_error::SqlError;
use sqlparser::ast::ObjectName;

use super::TableBuilder;
use crate::indexes::index_definition::{IndexDefinition, IndexExpression};
use crate::names::free_name;

impl TableBuilder<'_> {
    /// Adds the columns of another table, and the `included` kinds of its other parts.
    pub(super) async fn add_like(&mut self, name: &ObjectName, included: &[&str]) -> Result<(), SqlError> {
        if let (Some(RelationRef::Composite(id)), _) =
            crate::names::resolve(&self.context.catalog, &self.context.session, name)?
        {
            return self.add_attributes(id);
        }
        let model = find_relation(&self.context.catalog, &self.context.session, &name_parts(name)?)?;
        self.context.roles().require(model.securable(), Privileges::SELECT)?;

        // Pairs of a part of the model and its copy.
        let mut copies = Vec::new();
        let is_copied = |column: &&ColumnDescriptor| match column.is_hidden_expiration() {
            true => self.table.expire_after().is_some() && self.table.renewed_position().is_none(),
            false => self.context.catalog.copies_column(&model, column),
        };
        let columns = Vec::from_iter(model.columns.iter().filter(is_copied));
        self.check_expiry_is_not_needed(&model, included)?;
        for column in &columns {
            copies.push([column.id, self.add_column_like(column, included).await?].map(TablePart::Column));
        }

        for column in columns.iter().filter(|_| included.contains(&"generated")) {
            let generated = column.generated.as_ref().map(|expression| self.remapped(&model, expression));
            let copy = self.column_mut(&column.name)?;
            copy.generated = generated.transpose()?;
            copy.is_computed_on_read = column.is_computed_on_read;
        }

        for original in model.not_nulls() {
            let column = original.column;
            let copy = self.column_mut(&column.name)?;
            copy.set_not_null(true);
            original.copy_name_to(&mut copy.not_null);
            copy.not_null.no_inherit = column.not_null.no_inherit;
            copy.not_null.comment = column.not_null.comment.clone().filter(|_| included.contains(&"comments"));
        }

        for check in model.checks.iter().filter(|_| included.contains(&"constraints")) {
            let expression = self.remapped(&model, &check.expression)?;
            let copy = self.add_stored_check(Some(check.name.clone()), expression).await?;
            copy.no_inherit = check.no_inherit;
            (copy.not_enforced, copy.not_valid) = (check.not_enforced, check.not_enforced);
            copies.push([check.id, copy.id].map(TablePart::Constraint));
        }

        if included.contains(&"indexes") {
            for index in model.primary_key().into_iter().chain(&model.indexes) {
                copies.push([index.id, self.add_index_like(&model, index).await?].map(TablePart::Index));
            }
        }

        for object in model.statistics.iter().filter(|_| included.contains(&"statistics")) {
            copies.push([object.id, self.add_statistics_like(&model, object).await?].map(TablePart::Statistics));
        }

        for [original, copy] in copies.into_iter().filter(|_| included.contains(&"comments")) {
            self.table.set_comment(copy, model.comment(original));
        }
        Ok(())
    }

    /// Options are not copied, so the model's expiry is missing unless the new table has `ttl_expire_after` too.
    fn check_expiry_is_not_needed(&self, model: &Table, included: &[&str]) -> Result<(), SqlError> {
        let Some(position) = model.renewed_position().filter(|_| self.table.expire_after().is_none()) else {
            return Ok(());
        };
        let column = model.columns[position].id;
        let users = self.context.catalog.dependents(ObjectAddress::new(model.id, Part::Column(column)));
        let is_copied = |part: Part| {
            included.contains(&match part {
                Part::Default(other) | Part::Column(other) if other != column => "generated",
                Part::Constraint(id) if model.checks.iter().any(|check| check.id == id) => "constraints",
                Part::Constraint(id) if model.foreign_keys.iter().any(|key| key.id == id) => return false,
                Part::Constraint(_) | Part::Index(_) => "indexes",
                Part::Statistics(_) => "statistics",
                _ => return false,
            })
        };
        if users.iter().any(|edge| edge.dependent.descriptor == model.id && is_copied(edge.dependent.part)) {
            return Err(SqlError::unsupported(format!(
                "copying definitions that use the expiry of \"{}\"",
                model.name
            ))
            .hint("Give the new table ttl_expire_after too."));
        }
        Ok(())
    }

    /// Adds a column for each attribute of a composite type.
    pub fn add_attributes(&mut self, type_id: u32) -> Result<(), SqlError> {
        let ty = self
            .context
            .catalog
            .type_by_id(type_id)
            .cloned()
            .ok_or_else(|| SqlError::internal("a composite type is missing"))?;
        self.context.roles().require(ty.securable(), Privileges::USAGE)?;
        ty.attributes().iter().try_for_each(|field| self.add_plain_column(&field.name, &field.ty).map(drop))
    }

    /// Returns the ID of the copy.
    async fn add_column_like(&mut self, original: &ColumnDescriptor, included: &[&str]) -> Result<u32, SqlError> {
        let column = self.add_plain_column(&original.name, &original.full_type())?;
        column.nullable = original.nullable;
        column.tuning.storage = original.tuning.storage.filter(|_| included.contains(&"storage"));
        column.tuning.compression = original.tuning.compression.filter(|_| included.contains(&"compression"));
        column.default = original.default.clone().filter(|_| original.hidden || included.contains(&"defaults"));
        column.hidden = original.hidden;
        column.identity = original.identity.filter(|_| included.contains(&"identity"));
        let id = column.id;

        let sequence_id = column.identity.and(original.sequence_id);
        if let Some(sequence) = sequence_id.and_then(|id| self.context.catalog.sequence(id)).cloned() {
            self.add_sequence(&original.name, sequence.ty, &sql_parser::SequenceClauses::default()).await?;
            let SequenceDescriptor { start, increment, min, max, cycle, cache, .. } = *sequence;
            let copy = self.sequences.pop().expect("a sequence was just added");
            self.sequences.push(SequenceDescriptor { start, increment, min, max, cycle, cache, ..copy });
        }
        Ok(id)
    }

    /// Returns the OID of the copy.
    pub async fn add_index_like(&mut self, model: &Table, index: &IndexDescriptor) -> Result<u32, SqlError> {
        let mut definition = IndexDefinition::like(model, index)?;
        for key in definition.elements.iter_mut().map(|element| &mut element.expr).chain(&mut definition.predicate) {
            if let IndexExpression::Copied(expression, _) = key {
                *expression = self.remapped(model, expression)?;
            }
        }

        if model.is_primary_constraint(index) {
            self.add_primary(definition, index.is_secondary_primary).await?;
            return Ok(self.table.primary_constraint().expect("it was just added").id);
        }
        Ok(self.add_index(definition).await?.id)
    }

    /// An expression of the model, over the copies of its columns.
    fn remapped(&self, model: &Table, expression: &StoredDefinition) -> Result<StoredDefinition, SqlError> {
        crate::tables::inheritance::remapped((expression, model), &self.table)
    }

    /// Returns the OID of the copy.
    async fn add_statistics_like(&mut self, model: &Table, object: &StatisticsDescriptor) -> Result<u32, SqlError> {
        let (id, table) = (self.manager.allocate_id().await?, &self.table);
        let own = object.columns.iter().filter_map(|id| table.column(&model.column_by_id(*id)?.name));
        let (columns, mut names): (Vec<u32>, Vec<&str>) = own.map(|column| (column.id, &*column.name)).unzip();
        names.extend(object.expressions.iter().map(|_| "expr"));
        let expressions = object.expressions.iter().map(|own| self.remapped(model, own)).collect::<Result<_, _>>()?;
        let name = free_name(&table.name, &names.join("_"), "stat", |name| {
            self.context.statistics_in(table.schema_id, name).is_none()
                && table.statistics.iter().all(|other| other.name != *name)
        });
        self.table.statistics.push(StatisticsDescriptor {
            id,
            name,
            columns,
            expressions,
            kinds: object.kinds.clone(),
            target: None,
        });
        Ok(id)
    }
}
