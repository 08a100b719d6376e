//! Publications. Each rule begins behind CREATE or ALTER.

use sql_error::SqlError;

use super::{Grammar, Result};
use crate::{
    MemberAction, ObjectStatement, PublicationMembers, PublicationOption, PublicationStatement, PublicationTable,
};

impl Grammar<'_, '_> {
    pub(super) fn create_publication(&mut self) -> Result<ObjectStatement> {
        self.expect("publication")?;
        let name = self.name()?;
        let has_all_tables = self.behind("for all", |grammar| grammar.expect("tables"))?.is_some();
        let members = if has_all_tables { None } else { self.behind("for", Self::publication_members)? };
        let options = self.behind("with", |grammar| grammar.tuple(Self::publication_option))?;

        let (members, options) = (members.unwrap_or_default(), options.unwrap_or_default());
        Ok(ObjectStatement::Publication(PublicationStatement::Create { name, has_all_tables, members, options }))
    }

    pub(super) fn alter_publication(&mut self) -> Result<ObjectStatement> {
        self.expect("publication")?;
        let name = self.name()?;
        let action =
            self.one_of([("add", MemberAction::Add), ("set", MemberAction::Set), ("drop", MemberAction::Drop)])?;

        Ok(ObjectStatement::Publication(if action == MemberAction::Set && self.at("(") {
            PublicationStatement::SetOptions { name, options: self.tuple(Self::publication_option)? }
        } else {
            PublicationStatement::ChangeMembers { name, action, members: self.publication_members()? }
        }))
    }

    /// An entry without `TABLE` or `TABLES IN SCHEMA` has the kind of the one before it.
    fn publication_members(&mut self) -> Result<PublicationMembers> {
        let mut members = PublicationMembers::default();
        let mut lists_schemas = None;
        loop {
            lists_schemas = self.choose([("table", false), ("tables in schema", true)]).or(lists_schemas);
            let start = self.parser.index();
            let entry = if self.take("current_schema") { None } else { Some(self.publication_table()?) };
            let invalid = |message: &str| Err(self.at_token(SqlError::syntax(message), start));

            match (lists_schemas, entry) {
                (None, _) => {
                    let detail =
                        "One of TABLE or TABLES IN SCHEMA must be specified before a standalone table or schema name.";
                    return invalid("invalid publication object list").map_err(|error| error.detail(detail));
                }
                (Some(false), Some(table)) => members.tables.push(table),
                (Some(false), None) => return invalid("invalid table name"),
                (Some(true), None) => members.schemas.push(None),
                (Some(true), Some(entry)) => match (&entry.name.0[..], entry.is_only) {
                    _ if entry.filter.is_some() => return invalid("WHERE clause not allowed for schema"),
                    _ if !entry.columns.is_empty() => return invalid("column specification not allowed for schema"),
                    ([name], false) if let Some(name) = name.as_ident() => members.schemas.push(Some(name.clone())),
                    _ => return invalid("invalid schema name"),
                },
            }
            if !self.take(",") {
                return Ok(members);
            }
        }
    }

    fn publication_table(&mut self) -> Result<PublicationTable> {
        let is_only = self.at("only");
        let name = self.table_name()?;
        let columns = self.optional_tuple(Self::name)?;
        let filter = self.behind("where", |grammar| grammar.parenthesized(Self::expression))?;
        Ok(PublicationTable { name, is_only, columns, filter })
    }

    fn publication_option(&mut self) -> Result<PublicationOption> {
        let name = self.folded()?;
        let value = self.behind("=", |grammar| match grammar.category() {
            Some(_) => grammar.folded(),
            None => grammar.option_text(),
        })?;
        Ok((name, value))
    }
}
