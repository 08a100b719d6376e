//! Matches a file's columns with the table's.

use anyhow::{Result, bail, ensure};
use clap::Args;

use crate::server::{Column, Table};

#[derive(Debug, Args)]
pub(super) struct ColumnFlags {
    /// The table's column for each column of the file, in place of the file's own names. An empty name skips one.
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    pub columns: Option<Vec<String>>,
    /// Skip columns that the table does not have.
    #[arg(long, conflicts_with = "columns")]
    pub ignore_unknown_columns: bool,
}

/// Which fields of a file go to which columns.
#[derive(Default)]
pub(super) struct Mapping {
    pub columns: Vec<Column>,
    /// For each of `columns`, its position in the file. They ascend.
    pub positions: Vec<usize>,
    /// The positions of the fields without a name, which must be empty.
    pub unnamed: Vec<usize>,
    pub notes: Vec<String>,
}

impl Mapping {
    /// Maps the column names of a file.
    pub fn new(table: &Table, names: &[String], flags: &ColumnFlags) -> Result<Mapping> {
        let given = flags.columns.as_deref().unwrap_or(names);
        ensure!(given.len() == names.len(), "--columns has {} names, but the file has {}", given.len(), names.len());

        let mut mapping = Mapping::default();
        for (position, name) in given.iter().enumerate() {
            match find_column(table, name) {
                Some(column) if column.is_generated => mapping.notes.push(format!("skipped generated column {name:?}")),
                Some(column) => {
                    ensure!(!mapping.has(column), "column {:?} occurs twice; choose one with --columns", column.name);
                    mapping.columns.push(column.clone());
                    mapping.positions.push(position);
                }
                None if flags.ignore_unknown_columns => mapping.notes.push(format!("skipped unknown column {name:?}")),
                None if name.trim().is_empty() => mapping.unnamed.extend(flags.columns.is_none().then_some(position)),
                None => bail!(
                    "{name:?} does not identify one of the table's columns ({}); \
                     name the file's columns with --columns, or pass --ignore-unknown-columns",
                    listed(&table.columns)
                ),
            }
        }
        ensure!(!mapping.columns.is_empty(), "the file has none of the table's columns ({})", listed(&table.columns));

        let missing = listed(table.columns.iter().filter(|column| !column.is_generated && !mapping.has(column)));
        if !missing.is_empty() {
            mapping.notes.push(format!("columns that are not in the file got their defaults: {missing}"));
        }
        Ok(mapping)
    }

    fn has(&self, column: &Column) -> bool {
        self.columns.iter().any(|own| own.name == column.name)
    }
}

/// The column with this name, or else the only one whose name differs just in case, spaces, hyphens and underscores.
pub(super) fn find_column<'t>(table: &'t Table, name: &str) -> Option<&'t Column> {
    fn folded(name: &str) -> impl Iterator<Item = char> {
        name.chars().filter(|c| !c.is_whitespace() && !matches!(c, '_' | '-' | '\u{feff}')).flat_map(char::to_lowercase)
    }

    let exactly = |name: &str| table.columns.iter().find(|column| column.name == name);
    exactly(name).or_else(|| exactly(name.trim())).or_else(|| {
        let mut similar = table.columns.iter().filter(|column| folded(&column.name).eq(folded(name)));
        similar.next().filter(|_| similar.next().is_none())
    })
}

/// Column names for a message.
pub(super) fn listed<'c>(columns: impl IntoIterator<Item = &'c Column>) -> String {
    Vec::from_iter(columns.into_iter().map(|column| format!("{:?}", column.name))).join(", ")
}
