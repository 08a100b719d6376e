//! TRUNCATE: every index gets a new, empty place; the old ones are cleared after the commit. RESTART IDENTITY gives sequences new
//! counters. Either is undone by a rollback.

use sql_bind::name_parts;
use sql_catalog::{Descriptor, SequenceDescriptor};
use sql_error::{SqlError, code};
use sqlparser::ast;

use crate::session::{Outcome, Session, done};

impl Session {
    pub(super) async fn truncate(&mut self, truncate: &ast::Truncate) -> Result<Outcome, SqlError> {
        let mut tables = Vec::new();
        for target in &truncate.table_names {
            let table = self.table_to_change(&name_parts(&target.name)?).await?;
            if table.view.is_some() {
                return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", table.name)));
            }
            tables.extend(Some(table.id).filter(|id| !tables.contains(id)));
        }
        self.add_referencing(&mut tables, truncate.cascade == Some(ast::CascadeOption::Cascade))?;
        for id in tables {
            let descriptor = self.table_to_change_by_id(id).await?.descriptor().clone();
            if matches!(truncate.identity, Some(ast::TruncateIdentityOption::Restart)) {
                for owned in self.context().catalog.owned_sequences(id, None) {
                    let mut sequence = SequenceDescriptor::clone(owned);
                    sequence.restart(self.shared.manager.allocate_id().await?, owned.start);
                    self.put_descriptor(Descriptor::Sequence(sequence)).await?;
                }
            }
            self.put_emptied(descriptor).await?;
        }
        done("TRUNCATE TABLE")
    }

    /// Adds the tables whose foreign keys refer to these, or refuses to.
    fn add_referencing(&mut self, tables: &mut Vec<u32>, cascade: bool) -> Result<(), SqlError> {
        let (catalog, mut at) = (self.context().catalog, 0);
        while let Some(table) = tables.get(at).and_then(|id| catalog.table(*id)) {
            for (other, _) in catalog.references_to(table.id) {
                match tables.contains(&other.id) {
                    true => continue,
                    false if cascade => self.notice(format!("truncate cascades to table \"{}\"", other.name)),
                    false => {
                        let message = "cannot truncate a table referenced in a foreign key constraint";
                        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
                            .detail(format!("Table \"{}\" references \"{}\".", other.name, table.name))
                            .hint(format!(
                                "Truncate table \"{}\" at the same time, or use TRUNCATE ... CASCADE.",
                                other.name
                            )));
                    }
                }
                tables.push(other.id);
            }
            at += 1;
        }
        Ok(())
    }
}
