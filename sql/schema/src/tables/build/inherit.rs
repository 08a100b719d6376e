//! Gives a table the columns and checks of its parents.
//!
//! A new table first gets the inherited names and types, so that its own elements can use or redeclare them. The other
//! properties are merged afterwards.

use std::sync::Arc;

use sql_bind::normalize;
use sql_catalog::{CheckDescriptor, ColumnDescriptor, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_parser::TableElement;
use sql_parser::ddl::{ColumnDef, ColumnOption};

use super::{TableBuilder, check_constraint_name};
use crate::tables::inheritance::{check_mergeable, check_same_type, is_same_expression, mismatch, remapped};

impl TableBuilder<'_> {
    /// Adds the names and types of a parent's columns.
    pub fn inherit_columns(&mut self, parent: &Table) -> Result<(), SqlError> {
        for column in parent.columns.iter().filter(|column| column.is_nameable()) {
            let name = &column.name;
            match self.table.column(name) {
                Some(own) => {
                    check_same_type(own, column, |what| format!("inherited column \"{name}\" has a {what} conflict"))?;
                    self.notices.push(format!("merging multiple inherited definitions of column \"{name}\""));
                }
                None => self.add_plain_column(name, &column.full_type())?.only_inherited = true,
            }
        }
        Ok(())
    }

    /// Applies the options of a column that a partition or a typed table lists without a type.
    pub(super) async fn add_options_only(&mut self, definition: &ColumnDef) -> Result<(), SqlError> {
        let name = normalize(&definition.name);
        self.table.column(&name).ok_or_else(|| super::missing_column(&name, false))?;

        for option in &definition.options {
            match option.option {
                ColumnOption::Identity(..) | ColumnOption::Generated(_) => {
                    return Err(SqlError::unsupported("GENERATED for a column of a partition or a typed table"));
                }
                ColumnOption::Collation(_) => {
                    self.notices.push(format!("column \"{name}\" keeps its inherited collation"))
                }
                _ => self.add_option(&definition.name, option).await?,
            }
        }
        Ok(())
    }

    /// Merges the parents' defaults and constraints with the table's own `elements`, which it already has.
    pub async fn merge_parents(&mut self, parents: &[Arc<Table>], elements: &[TableElement]) -> Result<(), SqlError> {
        for position in 0..self.table.columns.len() {
            self.table.columns[position] = self.merged_column(&self.table.columns[position], parents, elements)?;
        }

        for parent in parents {
            for check in &parent.checks {
                // The table has no rows that could violate it.
                self.inherit_check(parent, &CheckDescriptor { not_valid: false, ..check.clone() }).await?;
            }
        }
        Ok(())
    }

    /// Adds an ancestor's check, or merges it with the table's check of the same name.
    pub async fn inherit_check(&mut self, ancestor: &TableDescriptor, check: &CheckDescriptor) -> Result<(), SqlError> {
        if check.no_inherit {
            return Ok(());
        }
        let expression = remapped((&check.expression, ancestor), &self.table)?;
        let copy = CheckDescriptor { expression, only_inherited: true, ..check.clone() };

        let Some(position) = self.table.checks.iter().position(|own| own.name == check.name) else {
            check_constraint_name(&self.table, &check.name)?;
            let id = self.manager.allocate_id().await?;
            self.table.checks.push(CheckDescriptor { id, ..copy });
            return Ok(());
        };
        check_mergeable(&self.context, &self.table, &self.table.checks[position], &copy)?;

        let own = &mut self.table.checks[position];
        if !own.only_inherited {
            self.notices.push(format!("merging constraint \"{}\" with inherited definition", check.name));
            own.only_inherited = self.table.partition_bound.is_some();
        }
        Ok(())
    }

    fn merged_column(
        &self,
        own: &ColumnDescriptor,
        parents: &[Arc<Table>],
        elements: &[TableElement],
    ) -> Result<ColumnDescriptor, SqlError> {
        let name = &own.name;
        let has_default = own.default.is_some() || own.identity.is_some() || declares_default(elements, name);
        let overrides = has_default || own.generated.is_some();
        let invalid =
            |problem: &str| SqlError::new(code::INVALID_COLUMN_DEFINITION, format!("column \"{name}\" {problem}"));

        let mut merged = own.clone();
        let mut is_generated = None;
        for parent in parents {
            let Some(inherited) = parent.matching_column(&self.table, own.id) else { continue };
            check_same_type(own, inherited, |what| format!("column \"{name}\" has a {what} conflict"))?;
            if *is_generated.get_or_insert(inherited.generated.is_some()) != inherited.generated.is_some() {
                return Err(mismatch(format!("inherited column \"{name}\" has a generation conflict")));
            }
            if merged.tuning.storage.zip(inherited.tuning.storage).is_some_and(|(own, other)| own != other) {
                return Err(mismatch(format!("column \"{name}\" has a storage parameter conflict")));
            }
            merged.tuning.storage = merged.tuning.storage.or(inherited.tuning.storage);
            merged.nullable &= inherited.nullable;

            let (expression, slot, kind) = match (&inherited.generated, &inherited.default) {
                (Some(_), _) if overrides => {
                    return Err(invalid("inherits from a generated column but specifies its own value"));
                }
                (Some(expression), _) => (expression, &mut merged.generated, "generation expressions"),
                (None, Some(default)) if !overrides => (default, &mut merged.default, "default values"),
                _ => continue,
            };
            let copy = remapped((expression, parent), &self.table)?;
            if slot
                .as_ref()
                .is_some_and(|earlier| !is_same_expression(&self.context, (earlier, &self.table), (&copy, &self.table)))
            {
                return Err(invalid(&format!("inherits conflicting {kind}")));
            }
            *slot = Some(copy);
        }
        Ok(merged)
    }
}

/// DEFAULT NULL overrides an inherited default, although it is not stored.
fn declares_default(elements: &[TableElement], name: &str) -> bool {
    elements.iter().any(|element| match element {
        TableElement::Column(column) if normalize(&column.name) == name => {
            column.options.iter().any(|one| matches!(one.option, ColumnOption::Default(_)))
        }
        _ => false,
    })
}
