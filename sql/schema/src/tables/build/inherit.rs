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
use crate::not_null::{self, follows_version_18};
use crate::tables::generated::check_same_kind;
use crate::tables::inheritance::{
    check_enforced, check_mergeable, check_same_type, is_same_expression, mismatch, remapped,
};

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
                ColumnOption::Identity(..) => {
                    return Err(SqlError::unsupported("an identity column in a partition or a typed table"));
                }
                ColumnOption::Generated { .. } if self.table.of_type.is_some() => {
                    return Err(SqlError::unsupported("a generated column in a typed table"));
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
                self.inherit_check(parent, &CheckDescriptor { not_valid: check.not_enforced, ..check.clone() }).await?;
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
        if own.only_inherited && own.not_enforced {
            // It is enforced if that of any parent is.
            (own.not_enforced, own.not_valid) = (copy.not_enforced, copy.not_valid);
        }
        check_enforced(&self.table, &self.table.checks[position], &copy)?;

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
        let mut generation = None;
        for parent in parents {
            let Some(inherited) = parent.matching_column(&self.table, own.id) else { continue };
            check_same_type(own, inherited, |what| format!("column \"{name}\" has a {what} conflict"))?;
            let kind = inherited.generated.as_ref().map(|_| inherited.is_computed_on_read);
            if *generation.get_or_insert(kind) != kind {
                return Err(mismatch(format!("inherited column \"{name}\" has a generation conflict")));
            }
            merge_tuning(&mut merged, inherited)?;
            merge_not_null(own, &mut merged, (parent, inherited))?;
            self.check_own_generation(own, inherited)?;
            merged.is_computed_on_read |= inherited.is_computed_on_read;

            let (expression, slot, kind) = match (&inherited.generated, &inherited.default) {
                (Some(_), _) if own.generated.is_some() => continue,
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

    /// A child may replace a generation expression. Version 15 also lets an inheritance child add a STORED one.
    fn check_own_generation(&self, own: &ColumnDescriptor, inherited: &ColumnDescriptor) -> Result<(), SqlError> {
        let may_add =
            !own.is_computed_on_read && !self.table.is_partition() && !follows_version_18(&self.context.session);
        match (&own.generated, &inherited.generated) {
            (Some(_), Some(_)) => check_same_kind(own, inherited, code::INVALID_COLUMN_DEFINITION),
            (Some(_), None) if !may_add => {
                let message = format!("child column \"{}\" specifies generation expression", own.name);
                Err(SqlError::new(code::INVALID_COLUMN_DEFINITION, message)
                    .hint("A child table column cannot be generated unless its parent column is."))
            }
            _ => Ok(()),
        }
    }
}

/// Adds a parent's storage mode and compression method.
fn merge_tuning(merged: &mut ColumnDescriptor, inherited: &ColumnDescriptor) -> Result<(), SqlError> {
    for (own, other, hint) in [
        (&mut merged.tuning.storage, inherited.tuning.storage, "storage parameter"),
        (&mut merged.tuning.compression, inherited.tuning.compression, "compression method"),
    ] {
        if other.is_some_and(|other| *own.get_or_insert(other) != other) {
            return Err(mismatch(format!("column \"{}\" has a {hint} conflict", inherited.name)));
        }
    }
    Ok(())
}

/// Adds a parent's NOT NULL constraint to `merged`, which began as the declared column `own`.
fn merge_not_null(
    own: &ColumnDescriptor,
    merged: &mut ColumnDescriptor,
    (parent, inherited): (&Table, &ColumnDescriptor),
) -> Result<(), SqlError> {
    if !inherited.has_inheritable_not_null() {
        return Ok(());
    }
    if own.not_null.no_inherit {
        return Err(mismatch(format!("cannot define not-null constraint with NO INHERIT on column \"{}\"", own.name))
            .detail("The column has an inherited not-null constraint."));
    }

    if !merged.has_not_null() {
        // The table has no rows that could violate it.
        not_null::inherit(merged, parent, inherited.id, true);
    }
    merged.not_null.is_local = own.has_not_null();
    Ok(())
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
