//! Resolves the qualifier of `qualifier.column` and `qualifier.*` to a FROM item.
//!
//! | qualifier | matches, in the innermost query that has a match |
//! |---|---|
//! | `t` | the item with that name or alias; 42P09 if there are two |
//! | `s.t` | relation `t` of schema `s`, unless it has an alias |
//! | `d.s.t` | the same; `d` must be the current database |
//!
//! Stored definitions get one exception. Earlier releases ignored the schema and left it unchanged on RENAME and SET
//! SCHEMA, so a stored view may read `SELECT old.t.a FROM new.t`. In stored text, a qualifier that matches nothing is
//! therefore resolved by its last part alone.

use sql_context::names::is_named;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;

use super::Resolver;
use super::scope::Item;
use crate::errors::{Result, fail};

impl Item<'_> {
    /// Whether the two cannot share a FROM list. Equal names are allowed only for relations of different schemas.
    pub(super) fn conflicts_with(&self, other: &Item<'_>) -> bool {
        let schemas_differ = matches!((&self.schema, &other.schema), (Some(one), Some(other)) if one != other);
        self.name.is_some() && self.name == other.name && !schemas_differ
    }
}

impl<'a> Resolver<'a> {
    /// The FROM item that a qualifier refers to.
    pub(super) fn item(&self, qualifier: &[String]) -> Result<&Item<'a>> {
        match qualifier {
            [name] => self.item_named(name),
            [schema, name] => self.item_in_schema(schema, name),
            // The database may have been renamed since the text was stored.
            [database, schema, name] if self.exprs.is_stored_text || self.is_current_database(database) => {
                self.item_in_schema(schema, name)
            }
            [_, _, _] => {
                Err(SqlError::unsupported(format!("a reference to another database: \"{}\"", qualifier.join("."))))
            }
            _ => fail(code::SYNTAX_ERROR, "improper qualified name (too many dotted names)"),
        }
    }

    pub(super) fn is_current_database(&self, name: &str) -> bool {
        let FunctionContext { catalog, session } = self.context;
        catalog.database_by_id(session.database_id).is_some_and(|database| is_named(&database.name, name))
    }

    /// The FROM item with this name or alias.
    pub(super) fn item_named(&self, name: &str) -> Result<&Item<'a>> {
        self.find_item(name, |_| true)?.ok_or_else(|| missing_entry(name))
    }

    fn item_in_schema(&self, schema: &str, name: &str) -> Result<&Item<'a>> {
        let FunctionContext { catalog, session } = self.context;
        let schema = if schema == "pg_temp" { &*session.temporary_schema } else { schema };

        let is_in_schema = |item: &Item<'_>| item.schema.is_some_and(|own| is_named(own, schema));
        if let Some(item) = self.find_item(name, is_in_schema)? {
            return Ok(item);
        }
        if self.exprs.is_stored_text {
            return self.item_named(name);
        }

        if let Some(schema) = catalog.schema(session.database_id, schema) {
            self.require_schema_usage(schema.id)?;
        }
        if matches!(self.find_item(name, |_| true), Ok(None)) {
            return Err(missing_entry(name));
        }
        let message = format!("invalid reference to FROM-clause entry for table \"{name}\"");
        let hint = format!("The entry \"{name}\" is an alias, or is not a relation of schema \"{schema}\".");
        Err(SqlError::new(code::UNDEFINED_TABLE, message).hint(hint))
    }

    fn find_item(&self, name: &str, accepts: impl Fn(&Item<'a>) -> bool) -> Result<Option<&Item<'a>>> {
        for scope in self.scopes.iter().rev() {
            let mut found = scope.items.iter().filter(|item| item.name.as_deref() == Some(name) && accepts(item));
            match (found.next(), found.next()) {
                (None, _) => {}
                (only, None) => return Ok(only),
                _ => return fail(code::AMBIGUOUS_ALIAS, format!("table reference \"{name}\" is ambiguous")),
            }
        }
        Ok(None)
    }
}

fn missing_entry(name: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_TABLE, format!("missing FROM-clause entry for table \"{name}\""))
}
