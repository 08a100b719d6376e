//! The name patterns of `\d` commands, as SQL conditions: `*` and `?` are wildcards, and double quotes keep case.

use anyhow::{Result, ensure};
use postgres_protocol::escape::escape_literal;

/// `LIKE` patterns for a schema and a name. The default matches all of the user's objects.
#[derive(Default)]
pub(crate) struct Pattern {
    schema: Option<String>,
    name: String,
}

impl Pattern {
    pub fn parse(text: &str) -> Result<Pattern> {
        let (mut schema, mut name, mut is_quoted) = (None, String::new(), false);
        let mut characters = text.chars().peekable();
        while let Some(character) = characters.next() {
            match character {
                '"' if is_quoted && characters.next_if_eq(&'"').is_some() => name.push('"'),
                '"' => is_quoted = !is_quoted,
                '%' | '_' | '\\' => name.extend(['\\', character]),
                _ if is_quoted => name.push(character),
                '.' => ensure!(schema.replace(std::mem::take(&mut name)).is_none(), "too many dots in {text:?}"),
                '*' => name.push('%'),
                '?' => name.push('_'),
                _ => name.push(character.to_ascii_lowercase()),
            }
        }
        Ok(Pattern { schema, name })
    }

    /// For objects outside schemas.
    pub fn matches(&self, column: &str) -> String {
        match &self.schema {
            Some(first) => like(column, &format!("{first}.{}", self.name)),
            None => like(column, &self.name),
        }
    }

    /// The same, but built-in names match only an explicit pattern.
    pub fn without_system(&self, column: &str) -> String {
        if self.name.is_empty() {
            format!("{column} !~ '^pg_' AND {column} <> 'information_schema'")
        } else {
            self.matches(column)
        }
    }

    /// For objects whose schema is in the column `nspname`.
    pub fn in_schema(&self, column: &str, is_visible: &str) -> String {
        let schema = match &self.schema {
            Some(schema) => like("nspname", schema),
            None if self.name.is_empty() => format!("nspname <> 'pg_catalog' AND {is_visible}"),
            None => is_visible.to_owned(),
        };
        format!("{} AND {schema}", like(column, &self.name))
    }
}

fn like(column: &str, pattern: &str) -> String {
    format!("{column} LIKE {}", escape_literal(if pattern.is_empty() { "%" } else { pattern }))
}
