//! CREATE and ALTER of collations and text search objects: see [`SchemaObjectStatement`].

use sql_context::ObjectClass;
use sqlparser::tokenizer::Token;

use super::{Grammar, Result};
use crate::{MappingChange, ObjectChange, ObjectOption, ObjectStatement, SchemaObjectStatement};

impl Grammar<'_, '_> {
    /// Takes the words that name a class, if they come next. The following rules begin after them.
    pub(super) fn object_class(&mut self) -> Option<ObjectClass> {
        self.choose(ObjectClass::ALL.map(|class| (class.name(), class)))
    }

    pub(super) fn create_schema_object(&mut self, class: ObjectClass) -> Result<ObjectStatement> {
        let if_not_exists = class == ObjectClass::Collation && self.if_not_exists()?;
        let name = self.qualified_name()?;
        let options = match class == ObjectClass::Collation && self.take("from") {
            true => vec![("from".to_owned(), self.dotted_words()?)],
            false => self.tuple(Self::object_option)?,
        };
        Ok(ObjectStatement::SchemaObject(class, SchemaObjectStatement::Create { if_not_exists, name, options }))
    }

    pub(super) fn alter_schema_object(&mut self, class: ObjectClass) -> Result<ObjectStatement> {
        let name = self.qualified_name()?;
        let change = match class {
            ObjectClass::Collation => self.expect("refresh version").map(|()| ObjectChange::RefreshVersion)?,
            ObjectClass::Dictionary => ObjectChange::SetOptions(self.tuple(Self::object_option)?),
            ObjectClass::Configuration => self.mapping_change()?,
        };
        Ok(ObjectStatement::SchemaObject(class, SchemaObjectStatement::Alter { name, change }))
    }

    /// `DATABASE name REFRESH COLLATION VERSION`.
    pub(super) fn refresh_collation_version(&mut self) -> Result<ObjectStatement> {
        self.advance();
        let name = self.name()?;
        self.expect("refresh collation version").map(|()| ObjectStatement::RefreshCollationVersion(name))
    }

    fn mapping_change(&mut self) -> Result<ObjectChange> {
        let verb = self.one_of(["add", "alter", "drop"].map(|verb| (verb, verb)))?;
        self.expect("mapping")?;
        let if_exists = verb == "drop" && self.if_exists();
        let tokens = match verb == "alter" && self.at("replace") {
            true => Vec::new(),
            false => self.expect("for").and_then(|()| self.list(Self::folded))?,
        };

        let change = if verb == "drop" {
            MappingChange::Drop { if_exists }
        } else if verb == "alter" && self.take("replace") {
            let old = self.qualified_name()?;
            self.expect("with")?;
            MappingChange::Replace { old, new: self.qualified_name()? }
        } else {
            self.expect("with")?;
            MappingChange::Set { is_new: verb == "add", dictionaries: self.list(Self::qualified_name)? }
        };
        Ok(ObjectChange::Mapping(tokens, change))
    }

    pub(super) fn object_option(&mut self) -> Result<ObjectOption> {
        let name = self.folded()?;
        let value = self.behind("=", |grammar| match grammar.token() {
            Token::Word(_) => grammar.dotted_words(),
            _ => Ok(vec![grammar.option_text()?]),
        })?;
        Ok((name, value.unwrap_or_default()))
    }

    fn dotted_words(&mut self) -> Result<Vec<String>> {
        let mut parts = vec![self.folded()?];
        while self.take(".") {
            parts.push(self.folded()?);
        }
        Ok(parts)
    }
}
