//! Operations that run as the owner of a table: referential actions, and security-restricted operations.
//!
//! Both run code that the owner wrote in the session of another, possibly more privileged role. A security-restricted
//! operation must also leave nothing in that session that could affect later statements.

use sql_context::{User, Users};
use sql_error::SqlError;
use sql_parser::{ChannelStatement, CursorStatement, Statement, StatementKind};
use sqlparser::ast;

use super::users::RoutineSettings;
use super::{Settings, SettingsMark};

impl Settings {
    /// Switches to the owner for a routine that a referential action calls, until
    /// [`Settings::leave_referential_action`]. A rollback undoes this, should the routine never return.
    pub fn enter_referential_action(&mut self, owner: User) -> RoutineSettings {
        self.before.get_or_insert_with(|| self.base.clone());

        // Reusing the version keeps the plans of the routine valid from row to row.
        let known = self.referential_owners.get(&owner.id).filter(|known| self.stands_at(&known.around));
        if let Some(known) = known.filter(|known| *known.within.0.user() == owner).cloned() {
            (self.base, self.version) = known.within.clone();
            return known;
        }

        let (around, id) = ((self.base.clone(), self.version), owner.id);
        self.put_users(self.base.users.for_referential_action(owner));
        let entered = RoutineSettings { around, within: (self.base.clone(), self.version) };
        self.referential_owners.insert(id, entered.clone());
        entered
    }

    /// Switches back. Other settings that the routine has changed stay.
    pub fn leave_referential_action(&mut self, entered: RoutineSettings) {
        if self.stands_at(&entered.within) {
            (self.base, self.version) = entered.around;
        } else {
            self.put_users(entered.around.0.users.clone());
        }
    }

    /// Begins a security-restricted operation. A rollback ends it, should it never return.
    pub fn enter_restricted(&mut self, owner: User) -> SettingsMark {
        let mark = self.mark();
        self.before.get_or_insert_with(|| self.base.clone());
        self.put_users(Users { definer: Some(owner), is_restricted: true, ..self.base.users.clone() });
        mark
    }

    /// Ends it, and undoes every change of a setting that was made within.
    pub fn leave_restricted(&mut self, mark: &SettingsMark, changes: &mut Vec<(String, String)>) {
        self.base.asked_settings.take();
        self.go_back(mark, changes);
    }

    /// Fails with 42501 within a security-restricted operation.
    pub fn refuse_if_restricted(&self, action: &str) -> Result<(), SqlError> {
        if self.base.users.is_restricted {
            return Err(SqlError::denied(format!("cannot {action} within security-restricted operation")));
        }
        Ok(())
    }

    /// The same, if a statement changes the session's prepared statements, channels or cursors.
    pub fn check_restrictions(&self, statement: &Statement) -> Result<(), SqlError> {
        self.refuse_if_restricted(match &**statement.kind {
            StatementKind::Prepare { .. } => "execute PREPARE",
            StatementKind::Deallocate { .. } => "execute DEALLOCATE",
            StatementKind::Sql(ast::Statement::Discard { .. }) => "execute DISCARD",
            StatementKind::Channel(ChannelStatement::Listen(_)) => "execute LISTEN",
            StatementKind::Channel(ChannelStatement::Unlisten(_)) => "execute UNLISTEN",
            StatementKind::Cursor(CursorStatement::Close { .. }) => "execute CLOSE",
            StatementKind::Cursor(CursorStatement::Declare { options, .. }) if options.is_holdable => {
                "create a cursor WITH HOLD"
            }
            _ => return Ok(()),
        })
    }
}
