//! The options that make a table's rows expire. They have CockroachDB's names.

use sql_types::PgType;

use super::{ColumnDescriptor, TableDescriptor};

/// The invisible column in which a table with `ttl_expire_after` keeps each row's expiry.
pub const EXPIRATION_COLUMN: &str = "crdb_internal_expiration";

/// A table's row TTL, with the defaults filled in.
#[derive(Clone, Copy, Debug)]
pub struct RowTtl<'a> {
    /// The text of the expression that gives a row's expiry.
    pub expression: &'a str,
    /// When expired rows are deleted.
    pub cron: &'a str,
    /// No rows are deleted for now.
    pub is_paused: bool,
    /// The most rows that one batch reads.
    pub select_batch_size: u64,
    /// The most rows that one batch deletes.
    pub delete_batch_size: u64,
    /// The most rows that are read in a second.
    pub select_rate_limit: Option<u64>,
    /// The most rows that are deleted in a second.
    pub delete_rate_limit: Option<u64>,
}

impl RowTtl<'_> {
    /// Whether a table option belongs to row TTL.
    pub fn has_option(name: &str) -> bool {
        name == "ttl" || name.starts_with("ttl_")
    }
}

impl ColumnDescriptor {
    /// Whether it is the [`EXPIRATION_COLUMN`] of a table with `ttl_expire_after`.
    pub fn is_hidden_expiration(&self) -> bool {
        self.hidden && self.generated.is_none() && self.ty == PgType::TimestampTz
    }
}

impl TableDescriptor {
    fn option(&self, name: &str) -> Option<&str> {
        self.options.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// How long a row lives after it was last written, as the text of an interval.
    pub fn expire_after(&self) -> Option<&str> {
        self.option("ttl_expire_after")
    }

    /// The position of the column that an UPDATE sets to its default, unless it assigns a value.
    pub fn renewed_position(&self) -> Option<usize> {
        self.expire_after()?;
        self.columns.iter().position(|column| column.name == EXPIRATION_COLUMN && column.is_hidden_expiration())
    }

    /// Its row TTL, if it has one.
    pub fn row_ttl(&self) -> Option<RowTtl<'_>> {
        let text = |name: &str| self.option(name);
        let number =
            |name: &str| Some(text(name)?.trim().parse::<f64>().ok()?.round_ties_even() as u64).filter(|n| *n > 0);
        let is_on = |value: &str| sql_context::settings::boolean("ttl_pause", value).unwrap_or(true);
        Some(RowTtl {
            expression: text("ttl_expiration_expression").or(self.expire_after().and(Some(EXPIRATION_COLUMN)))?,
            cron: text("ttl_job_cron").unwrap_or("@daily"),
            is_paused: text("ttl_pause").is_some_and(is_on),
            select_batch_size: number("ttl_select_batch_size").unwrap_or(1_000),
            delete_batch_size: number("ttl_delete_batch_size").unwrap_or(1_000),
            select_rate_limit: number("ttl_select_rate_limit"),
            delete_rate_limit: number("ttl_delete_rate_limit"),
        })
    }
}
