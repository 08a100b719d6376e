//! ALTER TABLE, as far as it is about the identities of columns.

use std::sync::Arc;

use sql_bind::dml::find_column;
use sql_catalog::{Descriptor, SequenceDescriptor, Table};
use sql_error::{SqlError, code};
use sql_parser::{IdentityChange, Statement};

use crate::context::Ddl;
use crate::not_null::{follows_version_18, incompatible_not_valid};
use crate::objects::dependents::drop_descriptors;
use crate::tables::build::table_builder;
use crate::tables::inheritance::invalid_table;
use crate::tables::sequence::{altered, identity_of};

pub(super) async fn alter_identity(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &Arc<Table>,
    name: &str,
    change: &IdentityChange,
    only: bool,
) -> Result<Arc<Table>, SqlError> {
    let (position, context) = (find_column(table, name)?, ddl.context());
    let (column, mut builder) = (&table.columns[position], table_builder(ddl, table, statement));
    let words = |what: &str| format!("column \"{name}\" of relation \"{}\" {what}", table.name);
    let refusal = |what: &str| Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, words(what)));
    if context.catalog.has_inherited_identity(table, column) {
        return Err(invalid_table("cannot change identity column of a partition"));
    }
    if follows_version_18(&ddl.view()) {
        if matches!(change, IdentityChange::Add(..)) && context.catalog.partition_parent(table).is_some() {
            return Err(invalid_table("cannot add identity to a column of a partition"));
        }
        if only && table.is_partitioned() {
            return Err(invalid_table("cannot change identity column of only the partitioned table"));
        }
    }

    match (change, column.identity.and(column.sequence_id).and_then(|id| context.catalog.sequence(id))) {
        (IdentityChange::Add(..), Some(_)) => return refusal("is already an identity column"),
        (IdentityChange::Add(..), None) if column.not_null.not_valid => {
            return Err(incompatible_not_valid(table, column.id));
        }
        (IdentityChange::Add(..), None) if column.nullable => {
            return refusal("must be declared NOT NULL before identity can be added");
        }
        (IdentityChange::Add(..), None) if column.default.is_some() || column.generated.is_some() => {
            return refusal("already has a default value");
        }
        (IdentityChange::Add(when, clauses), None) => {
            builder.add_sequence(name, column.full_type().declared(), clauses).await?;
            builder.table.columns[position].identity = Some(identity_of(*when));
        }
        (IdentityChange::Set(when, clauses), Some(sequence)) => {
            builder.table.columns[position].identity = when.map(identity_of).or(column.identity);
            builder.sequences.push(altered(ddl, SequenceDescriptor::clone(sequence), clauses).await?);
        }
        (IdentityChange::Drop(_), Some(sequence)) => {
            // The sequence cannot be dropped while it is part of the column.
            let own = &mut builder.table.columns[position];
            (own.identity, own.sequence_id) = (None, None);
            let table = ddl.put_table(builder.table).await?;
            ddl.record.unreported.insert(sequence.id);
            return drop_descriptors(ddl, &[sequence.id], false).await.map(|()| table);
        }
        (IdentityChange::Drop(true), None) => ddl.notice(words("is not an identity column, skipping")),
        (_, None) => return refusal("is not an identity column"),
    }
    for sequence in builder.sequences {
        ddl.put_descriptor(Descriptor::Sequence(sequence)).await?;
    }
    ddl.put_table(builder.table).await
}
