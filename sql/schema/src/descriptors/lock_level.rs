//! The mode in which each statement locks the existing tables that it changes.
//!
//! Source: PostgreSQL 15 manual, "Table-Level Locks" and `ALTER TABLE`.

use sql_catalog::LockMode;
use sql_parser::ddl::TableConstraint;
use sql_parser::{
    AccessStatement, LinkChange, ObjectStatement, ObjectTarget, RoutineStatement, StatementKind, TableChange,
    TableStatement, TuningChange,
};
use sqlparser::ast::{AlterTableOperation as Operation, ObjectType};

use crate::context::AllowedUse;

/// REINDEX gets ACCESS EXCLUSIVE, since PostgreSQL takes that on the index, which every query of the table locks.
pub(crate) fn of_statement(kind: &StatementKind) -> LockMode {
    match kind {
        StatementKind::Table(statement) => match &**statement {
            TableStatement::CreateIndex { .. } => LockMode::Share,
            TableStatement::Alter { kind, changes, .. } if *kind != ObjectType::View => {
                changes.iter().map(of_change).max().unwrap_or(LockMode::AccessExclusive)
            }
            _ => LockMode::AccessExclusive,
        },
        StatementKind::Object(statement) => of_object_statement(statement),
        _ => LockMode::AccessExclusive,
    }
}

pub(crate) fn allowed_use(kind: &StatementKind) -> AllowedUse {
    let allows_any = |statement: &ObjectStatement| match statement {
        ObjectStatement::Routine(RoutineStatement::CreateTrigger(trigger)) => !trigger.or_replace,
        ObjectStatement::Access(AccessStatement::Policy(_)) => true,
        other => of_object_statement(other) <= LockMode::ShareUpdateExclusive,
    };
    let changes_only_indexes = |statement: &TableStatement| match statement {
        TableStatement::Drop(objects) => objects.object_type == ObjectType::Index,
        TableStatement::Alter { kind, .. } => *kind == ObjectType::Index,
        other => matches!(other, TableStatement::Reindex { .. }),
    };

    match kind {
        StatementKind::Object(statement) if allows_any(statement) => AllowedUse::PendingEventsAndQueries,
        StatementKind::Table(statement) if changes_only_indexes(statement) => AllowedUse::PendingEvents,
        _ => AllowedUse::None,
    }
}

fn of_object_statement(statement: &ObjectStatement) -> LockMode {
    match statement {
        ObjectStatement::Access(AccessStatement::Privileges { .. }) => LockMode::AccessShare,
        ObjectStatement::Comment { .. } | ObjectStatement::RenameIndex { .. } | ObjectStatement::Statistics(_) => {
            LockMode::ShareUpdateExclusive
        }
        ObjectStatement::Publication(_) => LockMode::ShareUpdateExclusive,
        ObjectStatement::Drop { targets, .. } if matches!(targets[..], [ObjectTarget::Named("publication", _), ..]) => {
            LockMode::ShareUpdateExclusive
        }
        ObjectStatement::Routine(RoutineStatement::CreateTrigger(_)) => LockMode::ShareRowExclusive,
        _ => LockMode::AccessExclusive,
    }
}

fn of_change(change: &TableChange) -> LockMode {
    match change {
        TableChange::Tune(_, TuningChange::Storage(_) | TuningChange::Compression(_)) => LockMode::AccessExclusive,
        TableChange::Tune(..)
        | TableChange::Link(LinkChange::Attach(..) | LinkChange::Detach(_, Some(_)))
        | TableChange::Needless(_)
        | TableChange::ClusterOn(_)
        | TableChange::ResetOptions(_)
        | TableChange::Sql(Operation::SetOptionsParens { .. } | Operation::ValidateConstraint { .. }) => {
            LockMode::ShareUpdateExclusive
        }
        TableChange::Triggers(..) | TableChange::AddConstraint { constraint: TableConstraint::ForeignKey(_), .. } => {
            LockMode::ShareRowExclusive
        }
        _ => LockMode::AccessExclusive,
    }
}
