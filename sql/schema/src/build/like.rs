//! `CREATE TABLE … (LIKE other INCLUDING …)`.

use sql_bind::{find_relation, name_parts};
use sql_catalog::{Privileges, SequenceDescriptor, StatisticsDescriptor, Table, TablePart};
use sql_error::SqlError;
use sqlparser::ast::ObjectName;

use super::TableBuilder;
use crate::index_definition::IndexDefinition;
use crate::names::free_name;
use crate::qualifiers::parse_unqualified;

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
            column.tuning.storage = of_model.tuning.storage.filter(|_| included.contains(&"storage"));
            column.default = of_model.default.clone().filter(|_| included.contains(&"defaults"));
            column.generated = of_model.generated.clone().filter(|_| included.contains(&"generated"));
            column.identity = of_model.identity.filter(|_| included.contains(&"identity"));
            let counted_by = column.identity.and(of_model.sequence_id);
            if let Some(counter) = counted_by.and_then(|id| self.context.catalog.sequence(id)).cloned() {
                self.add_sequence(&of_model.name, counter.ty, &sql_parser::SequenceClauses::default()).await?;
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
            self.add_check(Some(check.name.clone()), &parse_unqualified(&check.expression)?).await?;
            copies.extend(self.table.checks.last().map(|own| [check.id, own.id].map(TablePart::Constraint)));
        }
        if included.contains(&"indexes") {
            if let Some(primary) = model.primary_key() {
                self.set_primary(IndexDefinition::like(&model, primary)?).await?;
                copies.push([primary.id, self.table.primary.id].map(TablePart::Index));
            }
            for index in &model.indexes {
                copies.push(
                    [index.id, self.add_index(IndexDefinition::like(&model, index)?).await?.id].map(TablePart::Index),
                );
            }
        }
        for object in model.statistics.iter().filter(|_| included.contains(&"statistics")) {
            copies.push([object.id, self.add_statistics_like(&model, object).await?].map(TablePart::Statistics));
        }
        for [of_model, own] in copies.into_iter().filter(|_| included.contains(&"comments")) {
            self.table.set_comment(own, model.comment(of_model));
        }
        Ok(())
    }

    /// Returns the OID of the copy.
    async fn add_statistics_like(&mut self, model: &Table, object: &StatisticsDescriptor) -> Result<u32, SqlError> {
        let (id, table) = (self.manager.allocate_id().await?, &self.table);
        let own = object.columns.iter().filter_map(|id| table.column(&model.column_by_id(*id)?.name));
        let (columns, names): (Vec<u32>, Vec<&str>) = own.map(|column| (column.id, &*column.name)).unzip();
        let name = free_name(&table.name, &names.join("_"), "stat", |name| {
            self.context.statistics_in(table.schema_id, name).is_none()
                && table.statistics.iter().all(|other| other.name != *name)
        });
        self.table.statistics.push(StatisticsDescriptor { id, name, columns, kinds: object.kinds.clone() });
        Ok(id)
    }
}
