//! Hashes a table on both sides, and finds some of the rows that differ.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;

use crate::inventory::Table;
use crate::progress::listed;
use crate::server::Side;
use crate::session::{Session, printable};

/// The count of the rows, and the sum of the first 60 bits of their hashes.
const SUMMARY: &str = "count(*), sum(('x' || left(hash, 15))::bit(60)::int8)";
/// The rows are narrowed down by the starts of their hashes, in steps of this many hexadecimal digits, to this many.
const DIGITS_PER_STEP: usize = 3;
const FETCHED_ROWS_MAX: u64 = 20_000;
const HASH_DIGITS: usize = 32;
const SHOWN_CHARACTERS_MAX: usize = 100;

/// Two sessions that should see the same rows.
pub(super) struct Pair<'a> {
    pub primary: &'a mut Session,
    pub standby: &'a mut Session,
    /// The primary's.
    pub side: Side,
}

impl Pair<'_> {
    pub async fn is_equal(&mut self, table: &Table) -> Result<bool> {
        self.is_equal_within(table, None).await
    }

    /// Fails with 57014 after `limit`.
    pub async fn is_equal_within(&mut self, table: &Table, limit: Option<Duration>) -> Result<bool> {
        let timeout =
            limit.map_or(String::new(), |limit| format!("SET LOCAL statement_timeout = {};", limit.as_millis()));
        let [primary, standby] =
            self.ask::<2>(&format!("{timeout} SELECT {SUMMARY} FROM {}", hashes(table, ""))).await?;
        Ok(primary == standby)
    }

    /// The row counts, and the keys of some rows that one side lacks or has with other values.
    pub async fn describe(&mut self, table: &Table) -> Result<String> {
        let sides = [self.side, self.side.other()];
        let counts = self.ask::<1>(&format!("SELECT count(*) FROM ONLY {}", table.name)).await?;
        let counts = counts.map(|rows| rows.concat().concat().parse::<u64>().unwrap_or(0));
        let mut text = format!(
            "Table {} differs. It has {} rows on the {}, and {} on the {}.",
            table.label, counts[0], sides[0], counts[1], sides[1]
        );

        let prefix = self.narrow(table, counts[0].max(counts[1])).await?;
        let query = format!("SELECT hash, min(shown), count(*) FROM {} GROUP BY 1", hashes(table, &prefix));
        let rows = self.ask::<3>(&query).await?.map(by_first_column);
        for (side, these, those) in [(sides[0], &rows[0], &rows[1]), (sides[1], &rows[1], &rows[0])] {
            let copies = |row: Option<&[String; 2]>| row.and_then(|[_, count]| count.parse::<u64>().ok());
            let extra = these.iter().filter(|(hash, row)| copies(Some(row)) > copies(those.get(*hash)));
            let extra = Vec::from_iter(extra.map(|(_, [shown, _])| printable(shown)));
            if !extra.is_empty() {
                text += &format!("\n  Rows of the {side} without an equal on the {}: {}", side.other(), listed(&extra));
            }
        }
        if !prefix.is_empty() {
            text += "\n  There may be others.";
        }
        Ok(text)
    }

    /// A start of hashes that few rows have, among which the sides differ.
    async fn narrow(&mut self, table: &Table, mut rows: u64) -> Result<String> {
        let mut prefix = String::new();
        while rows > FETCHED_ROWS_MAX && prefix.len() < HASH_DIGITS {
            let digits = prefix.len() + DIGITS_PER_STEP;
            let query = format!("SELECT left(hash, {digits}), {SUMMARY} FROM {} GROUP BY 1", hashes(table, &prefix));
            let [primary, standby] = self.ask::<3>(&query).await?.map(by_first_column);

            let mut buckets = primary.iter().chain(&standby);
            let Some((start, [count, _])) = buckets.find(|(start, _)| primary.get(*start) != standby.get(*start))
            else {
                break;
            };
            prefix.clone_from(start);
            rows = count.parse()?;
        }
        Ok(prefix)
    }

    /// Both queries run to their ends even if one fails, so that both sessions stay usable.
    async fn ask<const WIDTH: usize>(&mut self, query: &str) -> Result<[Vec<[String; WIDTH]>; 2]> {
        let (primary, standby) = tokio::join!(self.primary.rows::<WIDTH>(query), self.standby.rows::<WIDTH>(query));
        Ok([primary?, standby?])
    }
}

/// A subquery with the `hash` of each row that starts with `prefix`, and the key or row to be `shown`.
fn hashes(table: &Table, prefix: &str) -> String {
    let Table { name, columns, key, .. } = table;
    let shown = if key.is_empty() { columns } else { key };
    let filter = if prefix.is_empty() { String::new() } else { format!("WHERE hash LIKE '{prefix}%'") };
    format!(
        "(SELECT md5(convert_to(ROW({columns})::text, 'UTF8')) AS hash,
            left(ROW({shown})::text, {SHOWN_CHARACTERS_MAX}) AS shown FROM ONLY {name}) AS hashes {filter}"
    )
}

fn by_first_column(rows: Vec<[String; 3]>) -> BTreeMap<String, [String; 2]> {
    rows.into_iter().map(|[first, second, third]| (first, [second, third])).collect()
}
