//! The order in which the subcommands of one ALTER TABLE run. It is PostgreSQL's, however they are written.

use sql_bind::normalize;
use sql_catalog::Table;
use sql_parser::ddl::{CheckConstraint, ColumnDef, ColumnOption, ForeignKeyConstraint, TableConstraint};
use sql_parser::{IdentityChange, TableChange};
use sqlparser::ast::{AlterColumnOperation, AlterTableOperation as Operation};

/// The passes, in order. Within one, subcommands run as written.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pass {
    Drop,
    /// All type changes share one rewrite, and are computed from the row as it was before the statement.
    Type,
    Column,
    Expression,
    NotNull,
    Key,
    /// Checks, foreign keys, defaults and identities.
    Constraint,
    Rest,
}

/// Sorts the subcommands. The checks and foreign keys of a new column become subcommands of their own, because they may
/// use a column or a key that is added later.
pub(super) fn in_execution_order(table: &Table, changes: &[TableChange]) -> Vec<TableChange> {
    let mut ordered = Vec::new();
    let mut added = Vec::new();
    for mut change in changes.iter().cloned() {
        if let TableChange::AddColumn { if_not_exists, column_def } = &mut change {
            let name = normalize(&column_def.name);
            let may_be_skipped = *if_not_exists && (table.column(&name).is_some() || added.contains(&name));
            if changes.len() > 1 && !may_be_skipped {
                ordered.extend(take_constraints(column_def));
            }
            added.push(name);
        }
        ordered.push(change);
    }

    ordered.sort_by_key(pass_of);
    ordered
}

pub(super) fn pass_of(change: &TableChange) -> Pass {
    use AlterColumnOperation::{DropDefault, DropNotNull, SetDefault, SetNotNull};
    use TableConstraint::{NotNull, PrimaryKey, Unique};

    let operation = match change {
        TableChange::Sql(operation) => operation,
        TableChange::AddColumn { .. } => return Pass::Column,
        TableChange::AddConstraint { constraint: PrimaryKey(_) | Unique(_), .. } => return Pass::Key,
        TableChange::AddConstraint { constraint: NotNull(_), .. } => return Pass::NotNull,
        TableChange::SetExpression(..) => return Pass::Expression,
        TableChange::AddConstraint { .. } => return Pass::Constraint,
        TableChange::AddExclusion(_) | TableChange::AddUsingIndex { .. } => return Pass::Key,
        TableChange::Identity(_, IdentityChange::Drop(_)) | TableChange::DropExpression(..) => return Pass::Drop,
        TableChange::Identity(_, IdentityChange::Add(..)) => return Pass::Constraint,
        TableChange::ColumnType { .. } => return Pass::Type,
        _ => return Pass::Rest,
    };
    match operation {
        Operation::DropColumn { .. } | Operation::DropConstraint { .. } => Pass::Drop,
        Operation::AlterColumn { op: DropDefault | DropNotNull, .. } => Pass::Drop,
        Operation::AlterColumn { op: SetNotNull, .. } => Pass::NotNull,
        Operation::AlterColumn { op: SetDefault { .. }, .. } => Pass::Constraint,
        _ => Pass::Rest,
    }
}

fn take_constraints(column: &mut ColumnDef) -> Vec<TableChange> {
    let mut taken = Vec::new();
    for option in std::mem::take(&mut column.options) {
        let constraint = match option.option {
            ColumnOption::Check(check) => TableConstraint::Check(CheckConstraint { name: option.name, ..check }),
            ColumnOption::ForeignKey(key) => {
                TableConstraint::ForeignKey(ForeignKeyConstraint { name: option.name, ..key })
            }
            _ => {
                column.options.push(option);
                continue;
            }
        };
        taken.push(TableChange::AddConstraint { constraint, not_valid: false });
    }
    taken
}
