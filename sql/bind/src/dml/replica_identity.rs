//! Refuses the updates and deletions that a publication could not send, because consumers could not identify the row.
//!
//! The refusal is found when a statement is bound and raised when it runs, so such a statement can still be prepared.

use sql_catalog::{ColumnDescriptor, Command, TableDescriptor, TablePublication};
use sql_context::PostgresVersion;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;

/// The error for a command on a table, if its publications forbid it.
pub(super) fn refusal(table: &TableDescriptor, command: Command, context: FunctionContext<'_>) -> Option<SqlError> {
    let (verb, gerund, plural) = match command {
        Command::Update if !table.is_partitioned() => ("update", "updating", "updates"),
        Command::Delete if !table.is_partitioned() => ("delete from", "deleting from", "deletes"),
        _ => return None,
    };
    let mut publications = context.catalog.publications_of(table);
    publications.retain(|own| {
        if command == Command::Update { own.publication.actions.update } else { own.publication.actions.delete }
    });
    if publications.is_empty() {
        return None;
    }

    let key = table.identity_index().map(|index| index.declared_columns().iter().map(|part| part.column_id));
    let identity: Vec<&ColumnDescriptor> = match key {
        Some(ids) => ids.filter_map(|id| table.column_by_id(id)).collect(),
        None => table.columns.iter().filter(|column| table.has_full_identity() && !column.hidden).collect(),
    };

    let message = format!("cannot {verb} table \"{}\"", table.name);
    let checks_generated = context.session.settings.postgres_version() >= PostgresVersion::V18;
    if let Some(detail) = publications.iter().find_map(|own| objection(own, table, &identity, checks_generated)) {
        return Some(SqlError::new(code::INVALID_COLUMN_REFERENCE, message).detail(detail));
    }

    (identity.is_empty() && !table.has_full_identity()).then(|| {
        let message = format!("{message} because it does not have a replica identity and publishes {plural}");
        SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .hint(format!("To enable {gerund} the table, set REPLICA IDENTITY using ALTER TABLE."))
    })
}

/// Why a publication's row filter or columns do not fit the replica identity. Columns of an ancestor match by name.
fn objection(
    included: &TablePublication<'_>,
    table: &TableDescriptor,
    identity: &[&ColumnDescriptor],
    checks_generated: bool,
) -> Option<&'static str> {
    let is_in_identity = |id: &u32| {
        included.relation.column_by_id(*id).is_some_and(|used| identity.iter().any(|own| own.name == used.name))
    };
    // A VIRTUAL column stands for its inputs.
    let is_covered = |id: &u32| match included.relation.column_by_id(*id).and_then(ColumnDescriptor::read_expression) {
        Some(expression) => expression.own_columns().iter().all(is_in_identity),
        None => is_in_identity(id),
    };
    let is_sent = |own: &&ColumnDescriptor| included.columns().any(|sent| sent.name == own.name);

    if included.filter.is_some_and(|filter| !filter.own_columns().iter().all(is_covered)) {
        Some("Column used in the publication WHERE expression is not part of the replica identity.")
    } else if included.column_list.is_some() && (table.has_full_identity() || !identity.iter().all(is_sent)) {
        Some("Column list used by the publication does not cover the replica identity.")
    } else if checks_generated && !identity.iter().filter(|own| !own.hidden).all(is_sent) {
        Some("Replica identity must not contain unpublished generated columns.")
    } else {
        None
    }
}
