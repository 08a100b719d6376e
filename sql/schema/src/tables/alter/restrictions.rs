//! Refuses the subcommands that would make a table differ from its parents or its children.

use sql_bind::normalize;
use sql_catalog::{Catalog, CheckDescriptor, Table};
use sql_error::{SqlError, code};
use sql_parser::TableChange;
use sqlparser::ast::{AlterColumnOperation, AlterTableOperation as Operation, Ident};

use crate::tables::inheritance::{invalid_table, wrong_kind};

/// The table that ALTER TABLE names.
pub(super) struct Restrictions<'a> {
    catalog: &'a Catalog,
    table: &'a Table,
    /// It has children, and the statement says ONLY.
    skips_children: bool,
}

/// [`Catalog::column_inheritance_count`] or [`Catalog::check_inheritance_count`].
type InheritanceCount = fn(&Catalog, &sql_catalog::TableDescriptor, &str) -> usize;

impl<'a> Restrictions<'a> {
    pub fn new(catalog: &'a Catalog, table: &'a Table, only: bool) -> Self {
        Restrictions { catalog, table, skips_children: only && catalog.has_children(table.id) }
    }

    /// Checks a subcommand before it is applied.
    pub fn check(&self, change: &TableChange) -> Result<(), SqlError> {
        match change {
            TableChange::AddColumn { .. } if self.table.is_partition() => {
                Err(wrong_kind("cannot add column to a partition"))
            }
            TableChange::ColumnType { column_name, .. } => {
                self.check_shared_column(column_name, "alter")?;
                self.catalog.table_tree(self.table.id).into_iter().try_for_each(|member| {
                    member
                        .column(&normalize(column_name))
                        .map_or(Ok(()), |column| check_not_in_key(member, column.id, "alter"))
                })
            }
            TableChange::DropExpression(..) if self.skips_children => {
                Err(SqlError::unsupported("DROP EXPRESSION without the child tables"))
            }
            TableChange::DropExpression(name, _) => self.check_shared_column(name, "drop the generation expression of"),
            TableChange::SetExpression(name, _) => self.check_unreferenced_above(&normalize(name)),
            TableChange::Sql(operation) => self.check_operation(operation),
            _ => Ok(()),
        }
    }

    fn check_operation(&self, operation: &Operation) -> Result<(), SqlError> {
        let Restrictions { catalog, table, .. } = *self;
        match operation {
            Operation::RenameColumn { old_column_name, .. } => self.check_shared_column(old_column_name, "rename"),
            Operation::DropColumn { column_names, .. } => match table.column(&normalize(&column_names[0])) {
                Some(column) if catalog.column_inheritance_count(table, &column.name) > 0 => {
                    Err(invalid_table(format!("cannot drop inherited column \"{}\"", column.name)))
                }
                Some(_) => self.check_partitions_follow(),
                None => Ok(()),
            },
            Operation::AlterColumn { column_name, op: AlterColumnOperation::DropNotNull } => {
                match catalog.partition_parent(table).and_then(|parent| parent.column(&normalize(column_name))) {
                    Some(column) if column.has_not_null() => {
                        Err(invalid_table(format!("column \"{}\" is marked NOT NULL in parent table", column.name)))
                    }
                    _ => Ok(()),
                }
            }
            Operation::DropConstraint { name, .. } if let Some(check) = inheritable_check(table, name) => {
                if catalog.check_inheritance_count(table, &check.name) > 0 {
                    let message =
                        format!("cannot drop inherited constraint \"{}\" of relation \"{}\"", check.name, table.name);
                    return Err(invalid_table(message));
                }
                Ok(())
            }
            Operation::DropConstraint { name, .. } => {
                let name = normalize(name);
                if table
                    .constraints()
                    .any(|(id, own, _)| own == name && catalog.parent_constraint(table.id, id).is_some())
                {
                    return Err(invalid_table(format!(
                        "cannot drop inherited constraint \"{name}\" of relation \"{}\"",
                        table.name
                    )));
                }
                Ok(())
            }
            Operation::RenameConstraint { old_name, .. } if let Some(check) = inheritable_check(table, old_name) => {
                self.check_shared("rename", "constraint", &check.name, Catalog::check_inheritance_count)
            }
            Operation::ValidateConstraint { name }
                if self.skips_children && inheritable_check(table, name).is_some_and(|check| check.not_valid) =>
            {
                Err(invalid_table("constraint must be validated on child tables too"))
            }
            _ => Ok(()),
        }
    }

    fn check_shared_column(&self, name: &Ident, verb: &str) -> Result<(), SqlError> {
        let Some(column) = self.table.column(&normalize(name)) else { return Ok(()) };
        self.check_shared(verb, "column", &column.name, Catalog::column_inheritance_count)
    }

    /// Requires that a change reaches all tables that share a column or a check: none inherits it from outside the tree.
    fn check_shared(&self, verb: &str, kind: &str, name: &str, count: InheritanceCount) -> Result<(), SqlError> {
        if self.skips_children {
            return Err(invalid_table(format!("cannot {verb} inherited {kind} \"{name}\" without the child tables"))
                .hint("Omit ONLY."));
        }

        let tree = self.catalog.table_tree(self.table.id);
        for member in &tree {
            let inside = member.parents.iter().filter(|id| tree.iter().any(|other| other.id == **id));
            if count(self.catalog, member, name) > inside.count() {
                return Err(invalid_table(format!("cannot {verb} inherited {kind} \"{name}\"")));
            }
        }
        Ok(())
    }

    /// A foreign key to a partitioned table is validated only when that table changes, not when one of its partitions does.
    fn check_unreferenced_above(&self, name: &str) -> Result<(), SqlError> {
        for (_, key) in self.catalog.references_to(self.table.id) {
            let above = self.catalog.table(key.referenced_table).filter(|above| above.id != self.table.id);
            if let Some(above) = above
                && above.column(name).is_some_and(|column| key.referenced_columns.contains(&column.id))
            {
                let message = format!(
                    "cannot change the expression of column \"{name}\" of a partition because constraint \"{}\" \
                    references it",
                    key.name
                );
                return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .hint(format!("Alter the partitioned table \"{}\" instead.", above.name)));
            }
        }
        Ok(())
    }

    fn check_partitions_follow(&self) -> Result<(), SqlError> {
        if !self.skips_children || !self.table.is_partitioned() {
            return Ok(());
        }
        Err(invalid_table("cannot drop column from only the partitioned table when partitions exist")
            .hint("Omit ONLY."))
    }
}

/// The table's check of this name, unless it is NO INHERIT.
pub(super) fn inheritable_check<'a>(table: &'a Table, name: &Ident) -> Option<&'a CheckDescriptor> {
    table.checks.iter().find(|check| check.name == normalize(name) && !check.no_inherit)
}

/// Refuses to drop or alter a column that the table's partition key uses.
pub(super) fn check_not_in_key(table: &Table, column: u32, verb: &str) -> Result<(), SqlError> {
    let Some(column) = table.partition_inputs().find(|id| *id == column).and_then(|id| table.column_by_id(id)) else {
        return Ok(());
    };
    Err(invalid_table(format!(
        "cannot {verb} column \"{}\" because it is part of the partition key of relation \"{}\"",
        column.name, table.name
    )))
}
