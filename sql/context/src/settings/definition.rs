//! Which settings there are.
//!
//! `definitions.tsv` has a line for each, in the order of their names in lower case, with the fields of a [`Definition`]; `-` stands for
//! an empty one.

use std::sync::LazyLock;

use sql_error::{SqlError, code};
use sql_types::format_general;

use super::PostgresVersion;
use super::units::Unit;

/// What a setting takes, in the words of `pg_settings`.
#[derive(Debug)]
pub struct Definition {
    /// As it is printed.
    pub name: &'static str,
    /// Who may change it, and when: `user`, `superuser`, `backend`, `superuser-backend`, `sighup`, `postmaster` or `internal`.
    pub context: &'static str,
    /// `bool`, `integer`, `real`, `enum` or `string`.
    pub vartype: &'static str,
    /// What a bare number counts; empty for nothing.
    pub unit: &'static str,
    /// The two bounds of a number, or the values of an enum, with commas between them.
    range: &'static str,
    /// As SHOW prints it.
    pub default: &'static str,
    /// The only values that Meridian takes, likewise; empty for all.
    supported: &'static str,
    /// Empty for one without effect.
    description: &'static str,
}

static DEFINITIONS: LazyLock<Vec<Definition>> = LazyLock::new(|| {
    let read = |line: &'static str| {
        let mut fields = line.split('\t').map(|field| if field == "-" { "" } else { field });
        let [name, context, vartype, unit, range, default, supported, description] =
            std::array::from_fn(|_| fields.next().expect("definitions.tsv has eight fields a line"));
        Definition { name, context, vartype, unit, range, default, supported, description }
    };
    include_str!("definitions.tsv").lines().map(read).collect()
});

/// What SHOW tells by name only.
const UNLISTED: [&str; 5] =
    ["default_with_oids", "is_superuser", "role", "session_authorization", "ssl_renegotiation_limit"];

/// The settings that PostgreSQL has added since version 15, and those that it has removed. All work under both versions.
const ADDED_BY_18: &[&str] = &[
    "allow_alter_system",
    "createrole_self_grant",
    "debug_logical_replication_streaming",
    "debug_parallel_query",
    "enable_distinct_reordering",
    "enable_group_by_reordering",
    "enable_presorted_aggregate",
    "enable_self_join_elimination",
    "event_triggers",
    "extension_control_path",
    "file_copy_method",
    "icu_validation_level",
    "io_combine_limit",
    "log_lock_failures",
    "md5_password_warnings",
    "reserved_connections",
    "scram_iterations",
    "track_cost_delay_timing",
    "vacuum_buffer_usage_limit",
    "vacuum_max_eager_freeze_failure_rate",
    "vacuum_truncate",
];
const REMOVED_BY_18: &[&str] = &["extension_destdir", "force_parallel_mode", "lc_collate", "lc_ctype"];

/// The setting of a name, in any case.
pub fn definition(name: &str) -> Option<&'static Definition> {
    let lower = |name: &'static str| name.bytes().map(|byte| byte.to_ascii_lowercase());
    let found =
        DEFINITIONS.binary_search_by(|known| lower(known.name).cmp(name.bytes().map(|byte| byte.to_ascii_lowercase())));
    found.ok().map(|at| &DEFINITIONS[at])
}

/// Those that SHOW ALL and `pg_settings` list, in order.
pub fn definitions() -> impl Iterator<Item = &'static Definition> {
    DEFINITIONS.iter().filter(|known| !UNLISTED.contains(&known.name))
}

/// The value of a setting or an option that is on or off.
///
/// # Errors
/// 22023 for anything else.
pub fn boolean(name: &str, value: &str) -> Result<bool, SqlError> {
    let word = value.to_ascii_lowercase();
    let begins = |whole: &str| whole.starts_with(&word) && !matches!(&*word, "" | "o");
    match (["on", "true", "yes", "1"].into_iter().any(begins), ["off", "false", "no", "0"].into_iter().any(begins)) {
        (false, false) => Err(refusal(format!("parameter \"{name}\" requires a Boolean value"))),
        (is_on, _) => Ok(is_on),
    }
}

fn refusal(message: String) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}

fn on_or_off(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}

impl Definition {
    /// A sentence about it.
    pub fn description(&self) -> &'static str {
        match (self.description, self.supported) {
            ("", "") => "Has no effect here.",
            ("", _) => "Takes only values that mean what its default does.",
            (description, _) => description,
        }
    }

    /// Whether SHOW ALL and `pg_settings` list it under a version.
    pub fn is_listed_in(&self, version: PostgresVersion) -> bool {
        match version {
            PostgresVersion::V15 => !ADDED_BY_18.contains(&self.name),
            PostgresVersion::V18 => !REMOVED_BY_18.contains(&self.name),
        }
    }

    /// Whether nodes of cluster version 5 would refuse it as unknown.
    pub fn needs_version_6(&self) -> bool {
        self.name == PostgresVersion::SETTING || ADDED_BY_18.contains(&self.name)
    }

    /// Whether it asks for behavior that Meridian lacks, such as more logging, as opposed to tuning performance.
    pub fn is_unimplemented(&self) -> bool {
        self.description.starts_with("Not implemented.")
    }

    /// Whether `EXPLAIN (SETTINGS)` lists it when it is changed.
    pub fn is_about_planning(&self) -> bool {
        const PREFIXES: [&str; 7] =
            ["enable_", "effective_", "geqo", "jit", "max_parallel_workers", "min_parallel_", "parallel_"];
        PREFIXES.iter().any(|prefix| self.name.starts_with(prefix))
            || self.name.ends_with("_cost")
            || self.name.ends_with("_collapse_limit")
            || matches!(self.name, "distsql" | "plan_cache_mode" | "search_path" | "vectorize" | "work_mem")
    }

    /// The result of `pg_settings_get_flags`. The other flags are about PostgreSQL's configuration file and tools.
    pub fn flags(&self) -> impl Iterator<Item = &'static str> + use<> {
        let flags = [
            ("EXPLAIN", self.is_about_planning()),
            ("NO_RESET_ALL", is_told(self.name)),
            ("NO_SHOW_ALL", UNLISTED.contains(&self.name)),
        ];
        flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag)
    }

    /// The least and the greatest value of a number, in its unit.
    pub fn bounds(&self) -> Option<(&'static str, &'static str)> {
        self.range.split_once(',').filter(|_| self.vartype != "enum")
    }

    /// The values of an enum.
    pub fn values(&self) -> Option<impl Iterator<Item = &'static str>> {
        (self.vartype == "enum").then(|| self.range.split(','))
    }

    /// Whether SET may give it several values.
    pub fn is_list(&self) -> bool {
        matches!(self.name, "DateStyle" | "search_path" | "temp_tablespaces" | "restrict_nonsystem_relation_kind")
            || self.name.starts_with("plpgsql.extra_")
            || self.name.ends_with("_preload_libraries")
    }

    /// A value that SHOW prints as `pg_settings` has it: a bare number.
    pub fn in_base_unit(&self, shown: &str) -> String {
        let number = Unit::named(self.unit).and_then(|unit| unit.read(shown).ok());
        number.map_or_else(|| shown.to_owned(), |number| self.digits(number))
    }

    /// 22023 for a value.
    pub(super) fn invalid(&self, value: &str) -> SqlError {
        refusal(format!("invalid value for parameter \"{}\": \"{value}\"", self.name))
    }

    /// 0A000 for a value.
    pub(super) fn unsupported(&self, value: &str) -> SqlError {
        SqlError::unsupported(format!("the value \"{value}\" of parameter \"{}\"", self.name))
    }

    pub(super) fn check_changeable(&self, has_session_begun: bool) -> Result<(), SqlError> {
        let how = match self.context {
            "internal" => "changed",
            "postmaster" => "changed without restarting the server",
            "sighup" => "changed now",
            "backend" | "superuser-backend" if has_session_begun => "set after connection start",
            _ => return Ok(()),
        };
        Err(SqlError::new("55P02", format!("parameter \"{}\" cannot be {how}", self.name)))
    }

    /// A value as SHOW prints it, if it is of the type.
    ///
    /// # Errors
    /// 22023 for an invalid value, 0A000 for an unsupported one.
    pub fn checked(&self, value: &str) -> Result<String, SqlError> {
        let shown = match self.vartype {
            "bool" => on_or_off(boolean(self.name, value)?).to_owned(),
            "integer" | "real" => self.number(value)?,
            "enum" => self.choice(value)?.to_owned(),
            _ => value.to_owned(),
        };
        if self.supported.is_empty() || self.supported.split(',').any(|known| known == shown) {
            return Ok(shown);
        }
        Err(self.unsupported(value))
    }

    fn choice(&self, value: &str) -> Result<&'static str, SqlError> {
        let find = |word: &str| self.range.split(',').find(|known| known.eq_ignore_ascii_case(word));
        let other_spelling = match &*value.to_ascii_lowercase() {
            "true" | "yes" | "1" => "on",
            "false" | "no" | "0" => "off",
            "debug" => "debug2",
            _ => value,
        };
        let hint = || format!("Available values: {}.", self.range.replace(',', ", "));
        find(other_spelling).ok_or_else(|| self.invalid(value).hint(hint()))
    }

    fn number(&self, value: &str) -> Result<String, SqlError> {
        let unit = Unit::named(self.unit);
        let number = match unit {
            Some(unit) => {
                unit.read(value).map_err(|hint| hint.into_iter().fold(self.invalid(value), SqlError::hint))?
            }
            None => {
                value.trim().parse().ok().filter(|number: &f64| !number.is_nan()).ok_or_else(|| self.invalid(value))?
            }
        };
        let number = if self.vartype == "integer" { number.round_ties_even() } else { number };
        if self.vartype == "integer" && !(f64::from(i32::MIN)..=f64::from(i32::MAX)).contains(&number) {
            return Err(self.invalid(value).hint("Value exceeds integer range."));
        }
        let (least, most) = self.bounds().unwrap_or_default();
        if least.parse().is_ok_and(|least: f64| number < least) || most.parse().is_ok_and(|most: f64| number > most) {
            let given = format!("{} {}", self.digits(number), self.unit);
            let (given, name) = (given.trim_end(), self.name);
            return Err(refusal(format!(
                "{given} is outside the valid range for parameter \"{name}\" ({least} .. {most})"
            )));
        }
        let (number, unit) = unit.filter(|_| number > 0.0).map_or((number, ""), |unit| unit.largest(number));
        Ok(self.digits(number) + unit)
    }

    fn digits(&self, number: f64) -> String {
        if self.vartype == "integer" { (number as i64).to_string() } else { format_general(number, 6) }
    }
}

/// Whether a setting only tells what the session knows. Statements of their own change that.
pub(super) fn is_told(name: &str) -> bool {
    matches!(
        name,
        "role"
            | "session_authorization"
            | "transaction_isolation"
            | "transaction_read_only"
            | "transaction_deferrable"
            | "transaction_priority"
    )
}
