//! Tab completion of commands, keywords and the names in the database.

use std::collections::BTreeSet;

use anyhow::Result;

use crate::commands::HELP;
use crate::session::Session;

/// Each name, and whether it can stand where a table is expected.
const NAMES: &str = "
    WITH relations AS (
        SELECT c.oid, nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
        WHERE relkind IN ('r', 'p', 'v', 'm'))
    SELECT pg_catalog.quote_ident(relname), true FROM relations WHERE pg_catalog.pg_table_is_visible(oid)
    UNION SELECT pg_catalog.format('%I.%I', nspname, relname), true FROM relations
    UNION SELECT pg_catalog.quote_ident(attname), false FROM pg_attribute JOIN relations r ON r.oid = attrelid
        WHERE attnum > 0 AND NOT attisdropped AND nspname NOT IN ('pg_catalog', 'information_schema')
    UNION SELECT pg_catalog.quote_ident(datname), false FROM pg_database";

const KEYWORDS: &str = "add alter analyze and backup begin between cancel cascade check cluster column commit configure
    conflict constraint copy create database default delete distinct drop exists explain failure foreign from function
    global grant group having index insert into jobs join key latest left limit locality nodes not null order primary
    ranges references region regional regions rename restore returning revoke role rollback savepoint schedule schema
    select sequence sessions set setting show survive system table transaction trigger truncate union unique update using
    values view where with zone";

#[derive(Default)]
pub(crate) struct Names {
    tables: Vec<String>,
    others: Vec<String>,
}

impl Names {
    pub async fn load(session: &mut Session) -> Result<Names> {
        let mut names = Names::default();
        for row in session.rows(NAMES).await? {
            if let [Some(name), Some(is_table)] = &row[..]
                && !name.contains(char::is_control)
            {
                let list = if is_table == "t" { &mut names.tables } else { &mut names.others };
                list.push(name.clone());
            }
        }
        Ok(names)
    }

    /// Where the last word of the text starts, and what it can become.
    pub fn complete(&self, text: &str) -> (usize, Vec<String>) {
        let before = text.trim_end_matches(|last: char| last.is_alphanumeric() || "_.\"\\".contains(last));
        let previous = before.split_whitespace().next_back().unwrap_or_default().to_lowercase();
        let wants_table = previous.starts_with("\\d")
            || ["from", "join", "into", "update", "table", "truncate", "references"].contains(&previous.as_str());
        let word = &text[before.len()..];
        // Elsewhere, a dot follows a table's alias.
        let word = if wants_table { word } else { word.rsplit('.').next().unwrap_or(word) };

        let is_upper_case = word.starts_with(char::is_uppercase);
        let keywords = if is_upper_case { KEYWORDS.to_uppercase() } else { KEYWORDS.to_owned() };
        let tables = self.tables.iter().map(String::as_str);
        let candidates: BTreeSet<&str> = if word.starts_with('\\') {
            HELP.split_whitespace().collect()
        } else if wants_table {
            tables.collect()
        } else {
            keywords.split_whitespace().chain(self.others.iter().map(String::as_str)).chain(tables).collect()
        };

        // Qualified and built-in names would crowd out the others.
        let is_wanted = |name: &str| word.len() > 1 || !(name.contains('.') || name.starts_with("pg_"));
        let matching = candidates.into_iter().filter(|name| name.starts_with(word) && is_wanted(name));
        (text.len() - word.len(), matching.map(str::to_owned).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::Names;

    #[test]
    fn candidates_depend_on_the_previous_word() {
        let names = Names { tables: vec!["seats".into(), "public.seats".into()], others: vec!["season".into()] };
        for (text, start, word) in [
            ("SEL", 0, "SELECT"),
            ("select * from se", 14, "seats"),
            ("\\d public.", 3, "public.seats"),
            ("select é.seas", 10, "season"),
            ("\\tim", 0, "\\timing"),
        ] {
            assert_eq!(names.complete(text), (start, vec![word.to_owned()]), "{text}");
        }
    }
}
