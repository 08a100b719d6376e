//! Restores each table alone: into an empty database, and into its own after `DROP TABLE … CASCADE`.
//!
//! Only the first may need `skip_missing_*` options, and it gets those that its errors ask for. The table must have the same
//! rows and no new problems. Apart from skipped parts, it must have the same definition, and treat writes as before.

use anyhow::{Context, Result, ensure};
use clock::Random;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use super::inspect::{Description, Queries, column, connect, ensure_equal, execute, literal, rows};
use super::method::{SCRATCH, drop_database, new_collection};
use crate::differential::programs::{DATABASE, Server};
use crate::dump::run_tool;

/// A cascade also drops the columns of a table's row type from other tables, which keep their OIDs. No restore returns those.
const COLUMNS: &str = "SELECT attrelid, attnum, attname FROM pg_catalog.pg_attribute
    WHERE attrelid >= 16384 AND atttypid >= 16384 AND attnum > 0 AND NOT attisdropped";

/// What a copy rightly lacks. A routine that uses it fails.
enum Absent {
    OtherTables,
    Columns(Vec<String>),
}

impl Absent {
    fn explains(&self, error: &tokio_postgres::Error) -> bool {
        error.as_db_error().is_some_and(|error| match self {
            Self::OtherTables => *error.code() == SqlState::UNDEFINED_TABLE,
            Self::Columns(names) => {
                let message = error.message();
                let is_named =
                    |name| message.contains(&format!("\"{name}\"")) || message.contains(&format!(".{name} "));
                *error.code() == SqlState::UNDEFINED_COLUMN && names.iter().any(is_named)
            }
        })
    }
}

/// The number of problems that `CHECK TABLE` finds after a write, or the write's error.
type WriteOutcome = Result<usize, tokio_postgres::Error>;

/// A table as it was backed up.
struct Original<'a> {
    queries: &'a Queries,
    name: &'a str,
    description: Description,
    writes: Vec<(String, WriteOutcome)>,
}

/// Returns the number of restores, and of the writes and checks that succeeded after them.
pub(super) async fn restore_each(
    server: &Server,
    queries: &Queries,
    max_tables: usize,
    random: &Random,
) -> Result<(usize, usize)> {
    let client = connect(server, DATABASE).await?;
    let mut done: Vec<String> = Vec::new();
    let mut writes = 0;
    while done.len() < max_tables {
        // A cascade may have dropped other tables.
        let tables = rows(&client, &queries.tables).await?;
        let remaining = tables.iter().filter(|row| !done.contains(&row[0]));
        let Some(row) = remaining.min_by_key(|_| random.next_u64()) else { break };
        let (name, family, lineage) = (row[0].as_str(), row[1].as_str(), row[2].as_str());

        let targets = if random.chance(0.5) { format!("TABLE {family}") } else { format!("DATABASE {DATABASE}") };
        let collection = new_collection();
        execute(&client, &format!("BACKUP {targets} INTO {collection}")).await?;
        let original = Original::observe(&client, queries, name).await?;

        let place = || format!("{name}, from a backup of {targets}, in an empty database");
        let skips = restore_into_scratch(&client, family, &collection).await.with_context(place)?;
        writes += original.compare(server, SCRATCH, &skips, &Absent::OtherTables).await.with_context(place)?;
        drop_database(server, SCRATCH).await?;

        let place = || format!("{name}, from a backup of {targets}, after it was dropped");
        let columns = rows(&client, COLUMNS).await?;
        drop_and_restore(server, queries, lineage, &collection).await.with_context(place)?;
        let remaining = rows(&client, COLUMNS).await?;
        let relations = column(&client, "SELECT oid FROM pg_catalog.pg_class").await?;
        let lost = columns.iter().filter(|column| !remaining.contains(column) && relations.contains(&column[0]));
        let absent = Absent::Columns(lost.map(|column| column[2].clone()).collect());
        writes += original.compare(server, DATABASE, &[], &absent).await.with_context(place)?;
        done.push(name.to_owned());
    }
    Ok((2 * done.len(), writes))
}

impl<'a> Original<'a> {
    async fn observe(client: &Client, queries: &'a Queries, name: &'a str) -> Result<Self> {
        let description = queries.describe_table(client, name).await?;
        let mut writes = Vec::new();
        for sql in column(client, &queries.writes.replace(":table", &literal(name))).await? {
            let outcome = try_write(client, &sql).await?;
            writes.push((sql, outcome));
        }
        Ok(Self { queries, name, description, writes })
    }

    /// Returns the number of writes and checks that succeeded.
    async fn compare(&self, server: &Server, database: &str, skips: &[String], absent: &Absent) -> Result<usize> {
        let client = connect(server, database).await?;

        let mut expected = self.description.clone();
        let mut found = self.queries.describe_table(&client, self.name).await?;
        for description in [&mut expected, &mut found] {
            description.retain(|name, _| !skips.iter().any(|option| may_skip(option, name)));
        }
        ensure_equal(&expected, &found, None).with_context(|| format!("with {skips:?}"))?;

        let is_whole = !skips.iter().any(|option| may_skip(option, "default"));
        let mut succeeded = 0;
        for (sql, before) in &self.writes {
            let after = try_write(&client, sql).await?;
            ensure!(
                writes_agree(self.name, before, &after, is_whole, absent),
                "with {skips:?}: {sql}\n  original: {}\n      copy: {}",
                show(before),
                show(&after)
            );
            succeeded += usize::from(after.is_ok());
        }
        Ok(succeeded)
    }
}

/// Creates an empty database with the regions of the original, which a table with a locality needs.
async fn create_scratch(client: &Client) -> Result<()> {
    execute(client, &format!("CREATE DATABASE {SCRATCH}")).await?;

    // The columns are the database, the region, and whether that is the primary one, which must come first.
    let mut regions = rows(client, &format!("SHOW REGIONS FROM DATABASE {DATABASE}")).await?;
    regions.sort_by_key(|row| row[2] != "t");
    for row in regions {
        let action = if row[2] == "t" { "SET PRIMARY" } else { "ADD" };
        execute(client, &format!("ALTER DATABASE {SCRATCH} {action} REGION \"{}\"", row[1])).await?;
    }
    Ok(())
}

/// Returns the `skip_missing_*` options that the restore needed.
async fn restore_into_scratch(client: &Client, tables: &str, collection: &str) -> Result<Vec<String>> {
    create_scratch(client).await?;

    let mut sql = format!("RESTORE TABLE {tables} FROM LATEST IN {collection} WITH into_db = '{SCRATCH}'");
    let mut skips: Vec<String> = Vec::new();
    while let Err(error) = execute(client, &sql).await {
        let message = error.root_cause().to_string();
        let mut words = message.split(|letter: char| !letter.is_ascii_lowercase() && letter != '_').map(str::to_owned);
        let option = words.find(|word| word.starts_with("skip_missing_") && !skips.contains(word)).ok_or(error)?;
        sql += &format!(", {option}");
        skips.push(option);
    }
    Ok(skips)
}

/// Each view, foreign key and policy that the cascade drops must come back, or be named in a notice.
async fn drop_and_restore(server: &Server, queries: &Queries, tables: &str, collection: &str) -> Result<()> {
    let client = connect(server, DATABASE).await?;
    let mut lost = rows(&client, &queries.dependents).await?;
    // An event trigger may veto the statement, or need the table.
    execute(&client, &format!("SET event_triggers = off; DROP TABLE {tables} CASCADE")).await?;

    // The harness's connections discard notices.
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(file.path(), format!("RESTORE TABLE {tables} FROM LATEST IN {collection}"))?;
    let notices = run_tool("psql", &["-X", "-v", "ON_ERROR_STOP=1"], server.ports[0], DATABASE, file.path()).await?;

    let present = rows(&client, &queries.dependents).await?;
    let omissions: String = notices.lines().filter(|line| !line.contains("also restoring")).collect();
    lost.retain(|row| !present.contains(row) && !omissions.contains(&format!("\"{}\"", row[1])));
    ensure!(lost.is_empty(), "neither restored nor named: {lost:?}\n{notices}");
    Ok(())
}

/// Whether an option lets a restore leave out an entry of the table's description.
fn may_skip(option: &str, entry: &str) -> bool {
    let kinds: &[&str] = match option {
        "skip_missing_foreign_keys" => &["foreign key"],
        "skip_missing_policies" => &["policy"],
        "skip_missing_sequences" | "skip_missing_udfs" => &["default", "constraint", "index", "trigger", "policy"],
        _ => &[],
    };
    kinds.iter().any(|kind| entry.starts_with(*kind))
}

async fn try_write(client: &Client, sql: &str) -> Result<WriteOutcome> {
    execute(client, "BEGIN").await?;
    let outcome = rows(client, sql).await.map(|problems| problems.len());
    execute(client, "ROLLBACK").await?;
    Ok(outcome)
}

/// `is_whole`: no default or trigger was skipped.
fn writes_agree(table: &str, before: &WriteOutcome, after: &WriteOutcome, is_whole: bool, absent: &Absent) -> bool {
    let state = |error: &tokio_postgres::Error| error.code().map_or("XX000", SqlState::code).to_owned();
    match (before, after) {
        (Ok(before), Ok(after)) => after <= before,
        (_, Err(error)) if state(error).starts_with("XX") => false,
        (_, Err(error)) if absent.explains(error) => true,
        (Ok(_), Err(error)) => !is_whole && state(error).starts_with("23"),
        (Err(error), Ok(_)) => !is_whole || !violates_own_constraint(table, error),
        // Either may meet another bad row or constraint first, but the copy must lack no object or privilege.
        (Err(before), Err(after)) => state(before) == state(after) || !["42", "3F", "0A"].contains(&&state(after)[..2]),
    }
}

/// Other errors may come from the tables that refer to this one, or inherit from it.
fn violates_own_constraint(table: &str, error: &tokio_postgres::Error) -> bool {
    let Some(error) = error.as_db_error() else { return false };
    let name = format!("{}.{}", error.schema().unwrap_or_default(), error.table().unwrap_or_default());
    *error.code() != SqlState::FOREIGN_KEY_VIOLATION && name.replace('"', "") == table.replace('"', "")
}

fn show(outcome: &WriteOutcome) -> String {
    match outcome {
        Ok(problems) => format!("succeeds, and leaves {problems} problems"),
        Err(error) => error.as_db_error().map_or_else(|| error.to_string(), ToString::to_string),
    }
}
