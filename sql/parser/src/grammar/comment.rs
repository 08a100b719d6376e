//! COMMENT ON.

use sqlparser::ast::ObjectType;

use super::{Grammar, Result};
use crate::{CommentTarget, ObjectStatement, StatementKind};

impl Grammar<'_, '_> {
    /// `COMMENT ON kind name IS {'text' | NULL}`.
    pub(super) fn comment(&mut self) -> Result<StatementKind> {
        self.expect("comment on")?;
        let relation = self.choose([
            ("table", ObjectType::Table),
            ("view", ObjectType::View),
            ("materialized view", ObjectType::MaterializedView),
            ("index", ObjectType::Index),
            ("sequence", ObjectType::Sequence),
        ]);
        let target = match relation {
            Some(kind) => CommentTarget::Relation(kind, self.qualified_name()?),
            None if self.take("column") => CommentTarget::Column(self.qualified_name()?),
            None if let Some(class) = self.object_class() => CommentTarget::SchemaObject(class, self.qualified_name()?),
            None if self.take("schema") => CommentTarget::Schema(self.name()?),
            None if self.take("database") => CommentTarget::Database(self.name()?),
            None if self.take("type") => CommentTarget::Type(self.qualified_name()?, false),
            None if self.take("domain") => CommentTarget::Type(self.qualified_name()?, true),
            None if self.take("statistics") => CommentTarget::Statistics(self.qualified_name()?),
            None if self.take("cast") => CommentTarget::Cast(self.cast_types()?),
            None if self.take("role") => CommentTarget::Role(self.unreserved_word()?),
            None if self.take("extension") => CommentTarget::Extension(self.name()?),
            None if let Some(class) = self.routine_class() => CommentTarget::Routine(self.routine_name(class)?),
            None if matches!(self.peek(), "aggregate" | "operator") => {
                CommentTarget::Routine(self.aggregate_or_operator_name()?)
            }
            None if matches!(self.peek(), "trigger" | "policy") => {
                let is_trigger = self.advance() == "trigger";
                CommentTarget::Part(self.named_part(is_trigger)?)
            }
            None if self.take("constraint") => {
                let name = self.name()?;
                self.expect("on")?;
                if self.peek_nth(1) != "is" {
                    self.refuse("domain", "a comment on a constraint of a domain")?;
                }
                CommentTarget::Constraint(name, self.qualified_name()?)
            }
            None => return self.absent_object("COMMENT ON "),
        };
        self.expect("is")?;
        let text = if self.take("null") { None } else { Some(self.string()?).filter(|text| !text.is_empty()) };
        Ok(StatementKind::Object(Box::new(ObjectStatement::Comment { target, text })))
    }
}
