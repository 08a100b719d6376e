//! The commands and catalog queries that a subscriber sends to its publisher.

use sql_error::{SqlError, code};

use crate::connection::{Connection, Row};
use crate::errors::malformed;

/// A table's name on the publisher.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RemoteTable {
    /// Its schema.
    pub schema: String,
    /// Its name.
    pub name: String,
}

/// A pgoutput slot to create.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewSlot<'a> {
    /// Its name.
    pub name: &'a str,
    /// It is dropped with the connection.
    pub is_temporary: bool,
    /// The current transaction adopts the slot's snapshot. It must be read-only, `REPEATABLE READ` and still empty.
    pub uses_snapshot: bool,
    /// The publisher synchronizes it to its standbys. Needs PostgreSQL 17.
    pub fails_over: bool,
}

impl Connection {
    /// Creates a slot, which waits for the publisher's running transactions. Returns the LSN at which its stream starts.
    ///
    /// # Errors
    /// As [`Connection::query`].
    pub async fn create_slot(&mut self, slot: NewSlot<'_>) -> Result<u64, SqlError> {
        let name = quote_identifier(slot.name);
        let temporary = if slot.is_temporary { " TEMPORARY" } else { "" };
        let options = match (self.major_version() >= 15, slot.uses_snapshot) {
            _ if slot.fails_over => {
                self.require_failover()?;
                if slot.uses_snapshot { "(FAILOVER, SNAPSHOT 'use')" } else { "(FAILOVER, SNAPSHOT 'nothing')" }
            }
            (true, true) => "(SNAPSHOT 'use')",
            (true, false) => "(SNAPSHOT 'nothing')",
            (false, true) => "USE_SNAPSHOT",
            (false, false) => "NOEXPORT_SNAPSHOT",
        };

        let rows = self.query(&format!("CREATE_REPLICATION_SLOT {name}{temporary} LOGICAL pgoutput {options}")).await?;
        let start = rows.first().and_then(|row| parse_lsn(row.get(1)?.as_deref()?));
        start.ok_or_else(|| malformed("a new slot has no consistent point"))
    }

    /// Drops a slot, waiting until it is inactive. Returns whether it existed.
    ///
    /// # Errors
    /// As [`Connection::query`].
    pub async fn drop_slot(&mut self, name: &str) -> Result<bool, SqlError> {
        match self.query(&format!("DROP_REPLICATION_SLOT {} WAIT", quote_identifier(name))).await {
            Err(error) if error.sqlstate() == code::UNDEFINED_OBJECT => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Changes [`NewSlot::fails_over`] of an inactive slot.
    ///
    /// # Errors
    /// As [`Connection::query`].
    pub async fn set_failover(&mut self, name: &str, fails_over: bool) -> Result<(), SqlError> {
        self.require_failover()?;
        self.query(&format!("ALTER_REPLICATION_SLOT {} (FAILOVER {fails_over})", quote_identifier(name))).await?;
        Ok(())
    }

    /// Those of the publications that do not exist.
    ///
    /// # Errors
    /// As [`Connection::query`].
    pub async fn missing_publications<'a>(&mut self, publications: &'a [String]) -> Result<Vec<&'a str>, SqlError> {
        let query = format!("SELECT pubname FROM pg_catalog.pg_publication WHERE pubname IN ({})", list(publications));
        let found: Vec<String> = self.query(&query).await?.into_iter().flatten().flatten().collect();
        Ok(publications.iter().filter(|name| !found.contains(name)).map(String::as_str).collect())
    }

    /// The tables of the publications, sorted. A partition is omitted if its changes arrive under an ancestor's name.
    ///
    /// # Errors
    /// As [`Connection::query`]. 0A000 if a table has different column lists.
    pub async fn published_tables(&mut self, publications: &[String]) -> Result<Vec<RemoteTable>, SqlError> {
        let columns = if self.major_version() >= 15 { "t.attnames::text" } else { "NULL::text" };
        let query = format!(
            "WITH published AS (
                SELECT DISTINCT c.oid, c.relispartition, t.schemaname, t.tablename, {columns} AS columns
                FROM pg_catalog.pg_publication_tables t
                JOIN pg_catalog.pg_namespace n ON n.nspname = t.schemaname
                JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename
                WHERE t.pubname IN ({}))
            SELECT p.schemaname, p.tablename FROM published p
            WHERE NOT p.relispartition OR NOT EXISTS (
                SELECT FROM pg_catalog.pg_partition_ancestors(p.oid) a
                WHERE a.relid::oid <> p.oid AND a.relid::oid IN (SELECT oid FROM published))",
            list(publications)
        );
        let mut tables = self.query(&query).await?.into_iter().map(remote_table).collect::<Result<Vec<_>, _>>()?;
        tables.sort();

        if let Some([RemoteTable { schema, name }, _]) = tables.windows(2).find(|pair| pair[0] == pair[1]) {
            let message =
                format!("cannot use different column lists for table \"{schema}.{name}\" in different publications");
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }
        Ok(tables)
    }

    fn require_failover(&self) -> Result<(), SqlError> {
        if self.major_version() < 17 {
            return Err(SqlError::unsupported("failover with a publisher before PostgreSQL 17"));
        }
        Ok(())
    }
}

/// An identifier, for SQL or for a replication command.
pub fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// A string constant, for SQL or for a replication command.
pub fn quote_literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// An LSN as `X/Y`.
pub fn format_lsn(lsn: u64) -> String {
    format!("{:X}/{:X}", lsn >> 32, lsn as u32)
}

/// The inverse of [`format_lsn`].
pub fn parse_lsn(text: &str) -> Option<u64> {
    let half = |digits: &str| u32::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'));
    let (high, low) = text.split_once('/')?;
    Some(u64::from(half(high)?) << 32 | u64::from(half(low)?))
}

fn list(names: &[String]) -> String {
    names.iter().map(|name| quote_literal(name)).collect::<Vec<_>>().join(", ")
}

fn remote_table(row: Row) -> Result<RemoteTable, SqlError> {
    match <[_; 2]>::try_from(row) {
        Ok([Some(schema), Some(name)]) => Ok(RemoteTable { schema, name }),
        _ => Err(malformed("a published table has no name")),
    }
}
