//! BEGIN, COMMIT and ROLLBACK, and the dispatch of savepoint statements.

use sql_error::{SqlError, code};
use sqlparser::ast;

use super::transaction::Open;
use super::{ExecuteOptions, Outcome, Session};

impl Session {
    pub(super) fn begin_block(
        &mut self,
        tag: &str,
        modes: &[sql_parser::TransactionMode],
    ) -> Result<Outcome, SqlError> {
        if self.open.explicit {
            self.warning(SqlError::new(code::ACTIVE_SQL_TRANSACTION, "there is already a transaction in progress"));
        }
        if !self.open.explicit {
            self.open.began_read_only = self.modes().is_read_only;
        }
        self.set_modes(modes)?;
        self.open.explicit = true;
        Ok(Outcome::Command { tag: tag.to_owned() })
    }

    /// COMMIT, ROLLBACK and savepoints.
    pub(super) async fn control(
        &mut self,
        statement: &ast::Statement,
        options: &ExecuteOptions,
    ) -> Option<Result<Outcome, SqlError>> {
        let tag = |tag: &str| Some(Ok(Outcome::Command { tag: tag.to_owned() }));
        match statement {
            ast::Statement::Commit { chain: true, .. } if !self.open.explicit => Some(no_chain("COMMIT")),
            ast::Statement::Rollback { chain: true, savepoint: None } if !self.open.explicit => {
                Some(no_chain("ROLLBACK"))
            }
            ast::Statement::Commit { chain, .. } => {
                let failed = self.open.failed;
                if failed {
                    self.restore_read_only(0);
                }
                let next = self.next_in_chain(*chain);
                if !self.open.explicit {
                    self.no_transaction();
                }
                if !failed
                    && !self.open.cursors.is_empty()
                    && let Err(error) = Box::pin(self.complete_holdable_cursors(options)).await
                {
                    return Some(Err(error));
                }
                if failed {
                    Box::pin(self.roll_back()).await;
                } else if let Err(error) = Box::pin(self.commit_in_turn()).await {
                    return Some(Err(error));
                }
                self.open = next;
                tag(if failed { "ROLLBACK" } else { "COMMIT" })
            }
            ast::Statement::Rollback { savepoint: Some(name), .. } => {
                Some(Box::pin(self.roll_back_to_savepoint(name, options)).await)
            }
            ast::Statement::Rollback { chain, .. } => {
                self.restore_read_only(0);
                let next = self.next_in_chain(*chain);
                if !self.open.explicit {
                    self.no_transaction();
                }
                Box::pin(self.roll_back()).await;
                self.open = next;
                tag("ROLLBACK")
            }
            ast::Statement::Savepoint { name } => Some(Box::pin(self.set_savepoint(name, options)).await),
            ast::Statement::ReleaseSavepoint { name } => Some(Box::pin(self.release_savepoint(name)).await),
            _ => None,
        }
    }

    /// How the transaction after this one begins: with AND CHAIN in a block, with the same modes.
    fn next_in_chain(&self, chain: bool) -> Open {
        let began_read_only = self.modes().is_read_only;
        if chain {
            Open { explicit: true, modes: self.open.modes, began_read_only, ..Open::default() }
        } else {
            Open::default()
        }
    }

    pub(super) fn no_transaction(&mut self) {
        self.warning(SqlError::new(code::NO_ACTIVE_SQL_TRANSACTION, "there is no transaction in progress"));
    }
}

fn no_chain(what: &str) -> Result<Outcome, SqlError> {
    let message = format!("{what} AND CHAIN can only be used in transaction blocks");
    Err(SqlError::new(code::NO_ACTIVE_SQL_TRANSACTION, message))
}
