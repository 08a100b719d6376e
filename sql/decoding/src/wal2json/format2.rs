//! Format 2 of wal2json: one object for each change, and for the beginning and the end of a transaction.

use sql_changes::{LogicalMessage, Lsn, Relation};
use sql_error::SqlError;
use sql_slots::Commit;

use super::options::Options;
use super::table::{Change, Field, quoted};

/// The members that every object begins with.
pub(super) struct Line<'a> {
    pub options: &'a Options,
    pub action: &'static str,
    pub lsn: Lsn,
    /// The commit and its time in JSON; `None` for a non-transactional message.
    pub transaction: Option<(&'a Commit, &'a str)>,
}

impl Line<'_> {
    /// The beginning or the end of a transaction.
    pub fn boundary(&self) -> String {
        let mut json = self.start();
        if let Some((commit, _)) = self.transaction.filter(|_| self.options.includes_lsn) {
            json += &format!(",\"lsn\":\"{}\",\"nextlsn\":\"{}\"", commit.commit_lsn, commit.end_lsn);
        }
        json + "}"
    }

    pub fn change(&self, change: &Change<'_>) -> Result<String, SqlError> {
        let mut json = self.start_with_table(&change.table.relation);
        for (key, fields) in [("columns", change.columns()), ("identity", change.identity())] {
            if let Some(fields) = fields {
                json += &self.fields(key, &fields, Some(change))?;
            }
        }
        if self.options.includes_primary_key {
            json += &self.fields("pk", &change.primary_key(), None)?;
        }
        Ok(json + "}")
    }

    pub fn truncate(&self, relation: &Relation) -> String {
        self.start_with_table(relation) + "}"
    }

    pub fn message(&self, message: &LogicalMessage) -> String {
        format!(
            "{},\"transactional\":{},\"prefix\":{},\"content\":{}}}",
            self.start_with_lsn(),
            message.is_transactional,
            quoted(&message.prefix),
            quoted(&String::from_utf8_lossy(&message.content)),
        )
    }

    fn start(&self) -> String {
        let mut json = format!("{{\"action\":\"{}\"", self.action);
        if self.options.includes_xids {
            json += ",\"xid\":";
            json += &self.transaction.map_or("null".to_owned(), |(commit, _)| commit.xid.to_string());
        }
        if self.options.includes_timestamp {
            json += ",\"timestamp\":";
            json += self.transaction.map_or("null", |(_, time)| time);
        }
        json
    }

    fn start_with_lsn(&self) -> String {
        if self.options.includes_lsn { format!("{},\"lsn\":\"{}\"", self.start(), self.lsn) } else { self.start() }
    }

    fn start_with_table(&self, relation: &Relation) -> String {
        let mut json = self.start_with_lsn();
        if self.options.includes_schemas {
            json += &format!(",\"schema\":{}", quoted(&relation.schema));
        }
        json + ",\"table\":" + &quoted(&relation.name)
    }

    /// A member with an array of columns. They have values if `change` is given.
    fn fields(&self, key: &str, fields: &[Field<'_>], change: Option<&Change<'_>>) -> Result<String, SqlError> {
        let mut objects = Vec::with_capacity(fields.len());
        for field in fields {
            let mut json = format!("{{\"name\":{}", field.name);
            if self.options.includes_types {
                json += &format!(",\"type\":{}", field.type_name);
            }
            if self.options.includes_type_oids {
                json += &format!(",\"typeoid\":{}", field.column.type_id);
            }
            if let Some(change) = change {
                json += ",\"value\":";
                json += &change.value(field, self.options)?;
            }
            objects.push(json + "}");
        }
        Ok(format!(",\"{key}\":[{}]", objects.join(",")))
    }
}
