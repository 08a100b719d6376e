//! The statements about event triggers.

use sqlparser::ast::{Ident, ObjectName};

/// A statement about event triggers.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum EventTriggerStatement {
    /// `CREATE EVENT TRIGGER name ON event [WHEN variable IN ('value', …) AND …] EXECUTE FUNCTION function()`.
    Create { name: Ident, event: String, filters: Vec<(String, Vec<String>)>, function: ObjectName },
    /// `ALTER EVENT TRIGGER name {DISABLE | ENABLE [REPLICA | ALWAYS]}`, with those words in lower case.
    SetFiring { name: Ident, words: &'static str },
}
