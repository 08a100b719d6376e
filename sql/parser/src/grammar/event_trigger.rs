//! Event triggers. Each rule begins behind CREATE or ALTER.

use super::{Grammar, Result};
use crate::{EventTriggerStatement, ObjectStatement};

impl Grammar<'_, '_> {
    pub(super) fn create_event_trigger(&mut self) -> Result<ObjectStatement> {
        self.expect("event trigger")?;
        let name = self.name()?;
        self.expect("on")?;
        let event = self.label_text()?;

        let mut filters = Vec::new();
        while self.take(if filters.is_empty() { "when" } else { "and" }) {
            let variable = self.label_text()?;
            self.expect("in")?;
            filters.push((variable, self.tuple(Self::string)?));
        }

        self.expect("execute")?;
        self.one_of([("function", ()), ("procedure", ())])?;
        let function = self.qualified_name()?;
        self.parenthesized(|_| Ok(()))?;
        Ok(ObjectStatement::EventTrigger(EventTriggerStatement::Create { name, event, filters, function }))
    }

    pub(super) fn alter_event_trigger(&mut self) -> Result<ObjectStatement> {
        self.expect("event trigger")?;
        let name = self.name()?;
        let words =
            self.one_of(["enable replica", "enable always", "enable", "disable"].map(|words| (words, words)))?;
        Ok(ObjectStatement::EventTrigger(EventTriggerStatement::SetFiring { name, words }))
    }

    fn label_text(&mut self) -> Result<String> {
        let label = self.label()?;
        Ok(if label.quote_style.is_some() { label.value } else { label.value.to_ascii_lowercase() })
    }
}
