//! Declares NOT NULL on the columns of a new table, or on a new column.

use sql_error::{SqlError, code};

use super::TableBuilder;
use crate::not_null::{check_name, conflicting_inheritance, follows_version_18};

impl TableBuilder<'_> {
    /// Several declarations for one column are one constraint.
    pub(super) fn declare_not_null(
        &mut self,
        column: &str,
        name: Option<String>,
        no_inherit: bool,
    ) -> Result<(), SqlError> {
        let (is_strict, has_parents) = (follows_version_18(&self.context.session), !self.table.parents.is_empty());
        let id = self.column_mut(column)?.id;
        name.iter().filter(|_| is_strict).try_for_each(|name| check_name(&self.table, id, name))?;

        let own = self.column_mut(column)?;
        if own.has_not_null() && own.not_null.no_inherit != no_inherit {
            return Err(conflicting_inheritance(column));
        }
        if let Some((first, second)) = own.not_null.name.as_ref().zip(name.as_ref())
            && is_strict
            && first != second
        {
            return Err(SqlError::syntax(format!(
                "conflicting not-null constraint names \"{first}\" and \"{second}\""
            )));
        }

        own.set_not_null(true);
        own.not_null.name = own.not_null.name.take().or(name);
        own.not_null.no_inherit = no_inherit;
        own.not_null.is_local = has_parents;
        Ok(())
    }

    /// Makes a column of a primary key NOT NULL. A constraint that it has already must be valid and inheritable.
    pub(super) fn require_for_primary_key(&mut self, column_id: u32) -> Result<(), SqlError> {
        let Some(column) = self.table.column_by_id(column_id) else { return Ok(()) };
        let (column, options) = (column.name.clone(), &column.not_null);
        if !options.has_qualifiers() {
            self.table.columns.iter_mut().filter(|own| own.id == column_id).for_each(|own| own.set_not_null(true));
            return Ok(());
        }
        if self.context.catalog.table(self.table.id).is_none() {
            return Err(conflicting_inheritance(&column));
        }

        let qualifier = if options.no_inherit { "NO INHERIT" } else { "NOT VALID" };
        let (table, name) = (&self.table.name, self.table.not_null_name(column_id).unwrap_or_default());
        let message = format!("cannot create primary key on column \"{column}\"");
        Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).detail(format!(
            "The constraint \"{name}\" on column \"{column}\" of table \"{table}\", marked {qualifier}, is incompatible \
            with a primary key."
        )))
    }
}
