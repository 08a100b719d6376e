//! The options of wal2json.

use sql_changes::Relation;
use sql_context::settings::boolean;
use sql_error::{SqlError, code};

use crate::output::PluginOption;

/// `format-version`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Format {
    #[default]
    Transactions,
    Changes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Insert,
    Update,
    Delete,
    Truncate,
}

/// What a consumer has asked for.
#[derive(Default)]
pub(super) struct Options {
    pub format: Format,
    pub actions: Vec<Action>,
    pub includes_transaction: bool,
    pub includes_xids: bool,
    pub includes_timestamp: bool,
    pub includes_lsn: bool,
    pub includes_schemas: bool,
    pub includes_types: bool,
    pub includes_type_oids: bool,
    pub includes_typmod: bool,
    pub includes_primary_key: bool,
    pub quotes_numbers: bool,
    pub is_pretty: bool,
    pub writes_in_chunks: bool,
    /// `None` stands for all.
    added_tables: Option<Vec<TablePattern>>,
    filtered_tables: Vec<TablePattern>,
    /// Empty stands for all.
    added_prefixes: Vec<String>,
    filtered_prefixes: Vec<String>,
}

/// A schema and a table. `None` matches any name.
type TablePattern = [Option<String>; 2];

impl Action {
    const ALL: [Action; 4] = [Action::Insert, Action::Update, Action::Delete, Action::Truncate];

    pub fn word(self) -> &'static str {
        ["insert", "update", "delete", "truncate"][self as usize]
    }

    pub fn letter(self) -> &'static str {
        ["I", "U", "D", "T"][self as usize]
    }
}

impl Options {
    pub fn parse(given: &[PluginOption]) -> Result<Self, SqlError> {
        let mut options = Options {
            actions: Action::ALL.to_vec(),
            includes_transaction: true,
            includes_schemas: true,
            includes_types: true,
            includes_typmod: true,
            ..Options::default()
        };
        for (name, value) in given {
            options.set(name, value.as_deref())?;
        }
        Ok(options)
    }

    pub fn includes_table(&self, relation: &Relation) -> bool {
        let is_match = |[schema, table]: &TablePattern| {
            schema.as_ref().is_none_or(|own| *own == relation.schema)
                && table.as_ref().is_none_or(|own| *own == relation.name)
        };
        !self.filtered_tables.iter().any(is_match)
            && self.added_tables.as_ref().is_none_or(|added| added.iter().any(is_match))
    }

    pub fn includes_prefix(&self, prefix: &str) -> bool {
        let has = |list: &[String]| list.iter().any(|own| own == prefix);
        !has(&self.filtered_prefixes) && (self.added_prefixes.is_empty() || has(&self.added_prefixes))
    }

    fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), SqlError> {
        let text = value.unwrap_or_default();
        let malformed =
            |code| SqlError::new(code, format!("could not parse value \"{text}\" for parameter \"{name}\""));
        let invalid = || malformed(code::INVALID_PARAMETER_VALUE);
        let is_on = || value.map_or(Ok(true), |value| boolean(name, value).map_err(|_| invalid()));
        let tables = || items(text).map(table_pattern).collect::<Option<Vec<_>>>().ok_or_else(|| malformed("42602"));
        let unsupported = || SqlError::unsupported(format!("the wal2json option \"{name}\""));

        match name {
            "format-version" if value.is_none() => self.format = Format::default(),
            "format-version" => self.format = format_of(text.trim().parse().map_err(|_| invalid())?)?,
            "include-transaction" => self.includes_transaction = is_on()?,
            "include-xids" => self.includes_xids = is_on()?,
            "include-timestamp" => self.includes_timestamp = is_on()?,
            "include-lsn" => self.includes_lsn = is_on()?,
            "include-schemas" => self.includes_schemas = is_on()?,
            "include-types" => self.includes_types = is_on()?,
            "include-type-oids" => self.includes_type_oids = is_on()?,
            "include-typmod" => self.includes_typmod = is_on()?,
            "include-pk" => self.includes_primary_key = is_on()?,
            "numeric-data-types-as-string" => self.quotes_numbers = is_on()?,
            "pretty-print" => self.is_pretty = is_on()?,
            "write-in-chunks" => self.writes_in_chunks = is_on()?,
            "actions" if value.is_none() => {}
            "actions" => {
                let action = |word: &str| Action::ALL.into_iter().find(|action| action.word() == word);
                self.actions = items(text).map(action).collect::<Option<_>>().ok_or_else(invalid)?;
            }
            "add-tables" => self.added_tables = Some(tables()?).filter(|tables| !tables.is_empty()),
            "filter-tables" => self.filtered_tables = tables()?,
            "add-msg-prefixes" => self.added_prefixes = items(text).map(unescaped).collect(),
            "filter-msg-prefixes" => self.filtered_prefixes = items(text).map(unescaped).collect(),

            // Change records lack what these would send.
            "include-origin"
            | "include-domain-data-type"
            | "include-column-positions"
            | "include-not-null"
            | "include-default" => {
                return if is_on()? { Err(unsupported()) } else { Ok(()) };
            }
            "filter-origins" => return Err(unsupported()),
            _ => {
                let message = format!("option \"{name}\" = \"{}\" is unknown", value.unwrap_or("(null)"));
                return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
            }
        }
        Ok(())
    }
}

fn format_of(version: i32) -> Result<Format, SqlError> {
    let supported = match version {
        1 => return Ok(Format::Transactions),
        2 => return Ok(Format::Changes),
        ..1 => "1 or higher",
        _ => "2 or lower",
    };
    let message = format!("client sent format_version={version} but we only support format {supported}");
    Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message))
}

/// The items of a comma-separated list, with their backslashes.
fn items(list: &str) -> impl Iterator<Item = &str> {
    let trim = |item| {
        let (item, trimmed) = (str::trim_start(item), str::trim(item));
        let ends_with_escape = (trimmed.len() - trimmed.trim_end_matches('\\').len()) % 2 == 1;
        if ends_with_escape { item.get(..=trimmed.len()).unwrap_or(item) } else { trimmed }
    };
    split(list, ',').map(trim).filter(|item| !item.is_empty())
}

/// Splits at the separators that no backslash escapes.
fn split(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    text.split(move |character| {
        let is_separator = character == separator && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_separator
    })
}

fn table_pattern(item: &str) -> Option<TablePattern> {
    let schema = split(item, '.').next()?;
    let table = item.get(schema.len() + 1..)?;
    Some([schema, table].map(|part| (part != "*").then(|| unescaped(part))))
}

fn unescaped(text: &str) -> String {
    let mut is_escaped = false;
    let is_kept = |character: &char| {
        is_escaped = *character == '\\' && !is_escaped;
        !is_escaped
    };
    text.chars().filter(is_kept).collect()
}
