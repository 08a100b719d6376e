//! The statements that have one form for all kinds of objects: COMMENT ON, DROP, RENAME TO, OWNER TO and SET SCHEMA.

use sqlparser::ast::{Ident, ObjectType};

use super::{Grammar, Result};
use crate::{HeaderChange, ObjectStatement, ObjectTarget, RoutineName, StatementKind};

/// A kind of object that is identified by a name alone.
struct NamedKind {
    /// Its keywords.
    words: &'static str,
    /// Whether its name may have a schema.
    is_qualified: bool,
    /// The common actions that ALTER has for it.
    actions: &'static [&'static str],
}

const ALL_ACTIONS: &[&str] = &["rename to", "owner", "set schema"];

const NAMED_KINDS: &[NamedKind] = &[
    NamedKind { words: "collation", is_qualified: true, actions: ALL_ACTIONS },
    NamedKind { words: "database", is_qualified: false, actions: &["rename", "owner"] },
    NamedKind { words: "domain", is_qualified: true, actions: ALL_ACTIONS },
    NamedKind { words: "event trigger", is_qualified: false, actions: &["rename", "owner"] },
    NamedKind { words: "extension", is_qualified: false, actions: &["set schema"] },
    NamedKind { words: "publication", is_qualified: false, actions: &["rename", "owner"] },
    NamedKind { words: "schema", is_qualified: false, actions: &["rename", "owner"] },
    NamedKind { words: "subscription", is_qualified: false, actions: &["rename", "owner"] },
    NamedKind { words: "text search configuration", is_qualified: true, actions: ALL_ACTIONS },
    NamedKind { words: "text search dictionary", is_qualified: true, actions: ALL_ACTIONS },
    NamedKind { words: "type", is_qualified: true, actions: ALL_ACTIONS },
];

/// The kinds of which users can create no object here, and whether their names may have a schema. DROP can still report
/// that one does not exist.
const ABSENT_KINDS: [(&str, bool); 9] = [
    ("access method", false),
    ("conversion", true),
    ("foreign data wrapper", false),
    ("foreign table", true),
    ("language", false),
    ("server", false),
    ("tablespace", false),
    ("text search parser", true),
    ("text search template", true),
];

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
            Some(kind) => ObjectTarget::Relation(kind, self.qualified_name()?),
            None if self.take("column") => ObjectTarget::Column(self.qualified_name()?),
            None if let Some(kind) = self.named_kind() => self.named_target(kind)?,
            None if self.take("statistics") => ObjectTarget::Statistics(self.qualified_name()?),
            None if self.take("cast") => ObjectTarget::Cast(self.cast_types()?),
            None if self.take("large object") => ObjectTarget::LargeObject(self.large_object_id()?),
            None if self.take("role") => ObjectTarget::Role(self.unreserved_word()?),
            None if let Some(class) = self.routine_class() => ObjectTarget::Routine(self.routine_name(class)?),
            None if self.at_operator_group() => {
                let is_class = self.operator_group_kind()?;
                ObjectTarget::OperatorGroup(self.operator_group_name(is_class)?)
            }
            None if matches!(self.peek(), "aggregate" | "operator") => {
                ObjectTarget::Routine(self.aggregate_or_operator_name()?)
            }
            None if matches!(self.peek(), "trigger" | "policy") => {
                let is_trigger = self.advance() == "trigger";
                ObjectTarget::Part(self.named_part(is_trigger)?)
            }
            None if self.take("constraint") => {
                let name = self.name()?;
                self.expect("on")?;
                match !matches!(self.peek_nth(1), "is" | ".") && self.take("domain") {
                    true => ObjectTarget::DomainConstraint(name, self.qualified_name()?),
                    false => ObjectTarget::Constraint(name, self.qualified_name()?),
                }
            }
            None => return self.absent_object("COMMENT ON "),
        };
        self.expect("is")?;
        let text = if self.take("null") { None } else { Some(self.string()?).filter(|text| !text.is_empty()) };
        Ok(StatementKind::Object(Box::new(ObjectStatement::Comment { target, text })))
    }

    /// `kind [IF EXISTS] name, … [CASCADE | RESTRICT]` after DROP.
    pub(super) fn drop_any_object(&mut self) -> Result<StatementKind> {
        let (if_exists, targets) = match self.peek() {
            _ if let Some(kind) = self.named_kind() => {
                (self.if_exists(), self.list(|grammar| grammar.named_target(kind))?)
            }
            _ if let Some(class) = self.routine_class() => {
                (self.if_exists(), self.list(|grammar| grammar.routine_name(class).map(ObjectTarget::Routine))?)
            }
            _ if self.at_operator_group() => {
                let is_class = self.operator_group_kind()?;
                (self.if_exists(), vec![ObjectTarget::OperatorGroup(self.operator_group_name(is_class)?)])
            }
            "aggregate" | "operator" => {
                let class = self.aggregate_or_operator()?;
                (self.if_exists(), self.list(|grammar| grammar.signature(class).map(ObjectTarget::Routine))?)
            }
            "trigger" | "policy" => {
                let is_trigger = self.advance() == "trigger";
                (self.if_exists(), vec![ObjectTarget::Part(self.named_part(is_trigger)?)])
            }
            _ if self.take("cast") => (self.if_exists(), vec![ObjectTarget::Cast(self.cast_types()?)]),
            _ if let Some((words, is_qualified)) = ABSENT_KINDS.into_iter().find(|(words, _)| self.take(words)) => {
                let kind = NamedKind { words, is_qualified, actions: &[] };
                (self.if_exists(), self.list(|grammar| grammar.named_target(&kind))?)
            }
            _ => return self.absent_object("DROP "),
        };
        Ok(StatementKind::Object(Box::new(ObjectStatement::Drop { targets, if_exists, cascade: self.cascades() })))
    }

    /// `kind name {RENAME TO name | OWNER TO role | SET SCHEMA name}` after ALTER, if that comes next.
    pub(super) fn alter_named_object(&mut self) -> Result<Option<ObjectStatement>> {
        let Some(kind) = NAMED_KINDS.iter().find(|kind| self.at(kind.words)) else { return Ok(None) };
        let mut after_name = kind.words.split(' ').count() + 1;
        while kind.is_qualified && self.peek_nth(after_name) == "." {
            after_name += 2;
        }
        let follows = |action: &&str| (after_name..).zip(action.split(' ')).all(|(at, word)| self.peek_nth(at) == word);
        if !kind.actions.iter().any(follows) {
            return Ok(None);
        }

        self.expect(kind.words)?;
        let target = self.named_target(kind)?;
        Ok(Some(ObjectStatement::Alter { target, change: self.header_change(Self::name)? }))
    }

    /// One of those actions after the signature of a routine.
    pub(super) fn alter_routine_header(&mut self, routine: RoutineName) -> Result<ObjectStatement> {
        let change = self.header_change(Self::unreserved_word)?;
        Ok(ObjectStatement::Alter { target: ObjectTarget::Routine(routine), change })
    }

    pub(super) fn header_change(&mut self, new_name: fn(&mut Self) -> Result<Ident>) -> Result<HeaderChange> {
        match self.peek() {
            "rename" => self.expect("rename to").and_then(|()| new_name(self)).map(HeaderChange::Rename),
            "set" => self.expect("set schema").and_then(|()| self.name()).map(HeaderChange::SetSchema),
            _ => self.owner().map(HeaderChange::SetOwner),
        }
    }

    fn named_kind(&mut self) -> Option<&'static NamedKind> {
        NAMED_KINDS.iter().find(|kind| self.take(kind.words))
    }

    fn named_target(&mut self, kind: &NamedKind) -> Result<ObjectTarget> {
        let name = if kind.is_qualified { self.qualified_name()? } else { vec![self.name()?].into() };
        Ok(ObjectTarget::Named(kind.words, name))
    }
}
