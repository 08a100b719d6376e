//! TRUNCATE: every index gets a new, empty place; the old ones are cleared after the commit. RESTART IDENTITY replaces sequences by new
//! ones of the same names. Either is undone by a rollback.

use sql_bind::name_parts;
use sql_catalog::{Descriptor, SequenceDescriptor};
use sql_error::SqlError;
use sqlparser::ast;

use crate::session::{Outcome, Session, done};

impl Session {
    pub(super) async fn truncate(&mut self, truncate: &ast::Truncate) -> Result<Outcome, SqlError> {
        self.handle().await?;
        for target in &truncate.table_names {
            let table = self.table_to_change(&name_parts(&target.name)?).await?;
            let mut descriptor = table.descriptor().clone();
            let old: Vec<u32> = descriptor.all_indexes().map(|index| index.index_id).collect();
            self.move_indexes(&mut descriptor).await?;
            if matches!(truncate.identity, Some(ast::TruncateIdentityOption::Restart)) {
                for column in &mut descriptor.columns {
                    if let Some(old) = column.sequence_id {
                        column.sequence_id = Some(self.renew_sequence(old).await?);
                    }
                }
            }
            let table = self.put_table(descriptor).await?;
            old.into_iter().for_each(|index| self.mark_stale(table.id, index));
            self.begin_indexes(&table).await?;
        }
        done("TRUNCATE TABLE")
    }

    /// Puts a sequence that was never drawn from in the place of another. Returns its ID.
    async fn renew_sequence(&mut self, old: u32) -> Result<u32, SqlError> {
        let (_, catalog, _) = self.ddl();
        let Some(sequence) = catalog.sequence(old) else { return Ok(old) };
        let id = self.shared.manager.allocate_id().await?;
        let new = SequenceDescriptor { id, ..SequenceDescriptor::clone(sequence) };
        self.delete_descriptor(old).await?;
        self.put_descriptor(Descriptor::Sequence(new)).await?;
        Ok(id)
    }
}
