//! Subscriptions. Each rule begins behind CREATE or ALTER.

use super::{Grammar, Result};
use crate::{ObjectStatement, SubscriptionAction, SubscriptionStatement};

impl Grammar<'_, '_> {
    pub(super) fn create_subscription(&mut self) -> Result<ObjectStatement> {
        self.expect("subscription")?;
        let name = self.name()?;
        self.expect("connection")?;
        let connection = self.string()?;
        self.expect("publication")?;
        let action = SubscriptionAction::Create { connection, publications: self.list(Self::name)? };

        let options = self.behind("with", |grammar| grammar.tuple(Self::object_option))?.unwrap_or_default();
        Ok(ObjectStatement::Subscription(SubscriptionStatement { name, action, options }))
    }

    pub(super) fn alter_subscription(&mut self) -> Result<ObjectStatement> {
        use SubscriptionAction as Action;
        self.expect("subscription")?;
        let name = self.name()?;

        let action = match self.peek() {
            _ if self.take("connection") => Action::SetConnection(self.string()?),
            _ if self.take("set publication") => Action::SetPublications(self.list(Self::name)?),
            _ if self.take("add publication") => Action::AddPublications(self.list(Self::name)?),
            _ if self.take("drop publication") => Action::DropPublications(self.list(Self::name)?),
            _ => self.one_of([
                ("refresh publication", Action::Refresh),
                ("enable", Action::SetEnabled(true)),
                ("disable", Action::SetEnabled(false)),
                ("set", Action::SetOptions),
                ("skip", Action::Skip),
            ])?,
        };
        let has_options = match action {
            Action::SetConnection(_) | Action::SetEnabled(_) => false,
            Action::SetOptions | Action::Skip => true,
            _ => self.take("with"),
        };

        let options = if has_options { self.tuple(Self::object_option)? } else { Vec::new() };
        Ok(ObjectStatement::Subscription(SubscriptionStatement { name, action, options }))
    }
}
