//! Validation of `WITH (…)` and `SET (…)` on tables, views, indexes and columns.
//!
//! The names, types and bounds are those of PostgreSQL 15. Values are stored as written. Where release 0.2 accepted an
//! invalid parameter, it is dropped with a warning.

use sql_bind::normalize;
use sql_catalog::RowTtl;
use sql_context::activity::Activity;
use sql_context::settings::boolean;
use sql_error::{SqlError, code};
use sqlparser::ast::{Expr, Ident, SqlOption};

use self::Values::{Boolean, BooleanOrAuto, Integer, Real, Text, Words};

/// Names with their values, in the order in which they were set.
pub(crate) type Parameters = Vec<(String, String)>;

/// CockroachDB's other options of row TTL.
const UNSUPPORTED_TTL_OPTIONS: [&str; 3] =
    ["ttl_disable_changefeed_replication", "ttl_label_metrics", "ttl_row_stats_poll_interval"];

/// The kind of object that parameters are given for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target<'a> {
    /// A table or a materialized view.
    Table,
    View,
    Column,
    /// An index with this access method.
    Index(&'a str),
    /// The operator class of this name.
    Class(&'a str),
}

/// The values that a parameter takes. Bounds are inclusive.
#[derive(Clone, Copy)]
enum Values {
    Boolean,
    BooleanOrAuto,
    Integer(i32, i32),
    Real(f64, f64),
    Words(&'static [&'static str]),
    Text,
}

/// Validates the parameters of a new table or view. `oids = false` and the default tablespace are not stored.
pub(crate) fn of_new_relation(
    options: &[SqlOption],
    target: Target<'_>,
    session: &Activity,
) -> Result<Parameters, SqlError> {
    let mut stored = Vec::new();
    for option in options {
        if let SqlOption::TableSpace(space) = option {
            if !space.name.eq_ignore_ascii_case("pg_default") {
                return Err(SqlError::new(
                    code::UNDEFINED_OBJECT,
                    format!("tablespace \"{}\" does not exist", space.name),
                ));
            }
            continue;
        }

        let (name, value) = name_and_value(option)?;
        if name != "oids" {
            stored.push(option.clone());
        } else if boolean(&name, &value).map_err(|_| SqlError::syntax("oids requires a Boolean value"))? {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "tables declared WITH OIDS are not supported"));
        }
    }
    validated(&without_invalid(&stored, target, session), target)
}

/// Drops the invalid hints of a table or a new index with a warning, and all but the last of a repeated parameter.
pub(crate) fn without_invalid(options: &[SqlOption], target: Target<'_>, session: &Activity) -> Vec<SqlOption> {
    let name_of = |option: &SqlOption| name_and_value(option).map(|(name, _)| name.to_lowercase()).unwrap_or_default();

    let mut kept: Vec<SqlOption> = Vec::new();
    for option in options {
        let name = name_of(option);
        let is_hint = match target {
            Target::Table if RowTtl::has_option(&name) => false,
            Target::Table => {
                target.values(&name).is_some()
                    || ["autovacuum_", "toast.", "vacuum_"].iter().any(|family| name.starts_with(family))
            }
            _ => matches!(target, Target::Index("btree" | "hash" | "gin" | "gist")),
        };
        match validated(std::slice::from_ref(option), target) {
            Err(error) if is_hint => session.warn(error.hint("The parameter is ignored.")),
            _ => {
                kept.retain(|earlier| name_of(earlier) != name);
                kept.push(option.clone());
            }
        }
    }
    kept
}

/// Validates a list of parameters.
///
/// # Errors
/// 22023 for an unknown or repeated name, or a value outside the parameter's type or bounds.
pub(crate) fn validated(options: &[SqlOption], target: Target<'_>) -> Result<Parameters, SqlError> {
    let mut parameters = Parameters::new();
    for option in options {
        let (name, value) = name_and_value(option)?;
        if target == Target::Table && UNSUPPORTED_TTL_OPTIONS.contains(&name.as_str()) {
            return Err(SqlError::unsupported(format!("the table option {name}")));
        }
        let values = target.values(&name).ok_or_else(|| invalid(format!("unrecognized parameter \"{name}\"")))?;
        if parameters.iter().any(|(other, _)| *other == name) {
            return Err(invalid(format!("parameter \"{name}\" specified more than once")));
        }
        let value = values.check(&name, value)?;
        parameters.push((name, value));
    }
    Ok(parameters)
}

/// `SET (…)`. A parameter that is set again moves to the end.
pub(crate) fn set(parameters: &mut Parameters, options: &[SqlOption], target: Target<'_>) -> Result<(), SqlError> {
    let new = validated(options, target)?;
    parameters.retain(|(own, _)| new.iter().all(|(name, _)| name != own));
    parameters.extend(new);
    Ok(())
}

/// `RESET (…)`. As in PostgreSQL, an unknown name is no error. `ttl` stands for all options of row TTL.
pub(crate) fn reset(parameters: &mut Parameters, names: &[Ident]) {
    for name in names.iter().map(normalize) {
        parameters.retain(|(own, _)| *own != name && !(name == "ttl" && RowTtl::has_option(own)));
    }
}

fn name_and_value(option: &SqlOption) -> Result<(String, String), SqlError> {
    let text = |value: &Expr| match value {
        Expr::Identifier(word) => normalize(word),
        Expr::Value(literal) => literal.value.clone().into_string().unwrap_or_else(|| literal.to_string()),
        other => other.to_string(),
    };
    match option {
        SqlOption::KeyValue { key, value } => Ok((normalize(key), text(value))),
        SqlOption::Ident(key) => Ok((normalize(key), "true".to_owned())),
        other => Err(SqlError::unsupported(other)),
    }
}

impl Target<'_> {
    /// The values of a parameter, if this kind of object has it.
    fn values(self, name: &str) -> Option<Values> {
        use Target::{Class, Column, Index, Table, View};

        Some(match (self, name) {
            (Table | Index("btree" | "hash" | "gist" | "spgist"), "fillfactor") => Integer(10, 100),
            (Table, "toast_tuple_target") => Integer(128, 8160),
            (Table, "parallel_workers") => Integer(0, 1024),
            (Table, "autovacuum_analyze_threshold") => Integer(0, i32::MAX),
            (Table, "autovacuum_analyze_scale_factor") => Real(0.0, 100.0),
            (Table, "ttl") => Words(&["on", "true"]),
            (Table, "ttl_expiration_expression" | "ttl_expire_after" | "ttl_job_cron") => Text,
            (Table, "ttl_select_batch_size" | "ttl_delete_batch_size") => Integer(1, 100_000),
            (Table, "ttl_select_rate_limit" | "ttl_delete_rate_limit") => Integer(0, i32::MAX),
            (Table, "user_catalog_table" | "ttl_pause")
            | (View, "security_barrier" | "security_invoker")
            | (Index("btree"), "deduplicate_items")
            | (Index("brin"), "autosummarize")
            | (Index("gin"), "fastupdate") => Boolean,
            (Table, _) => return vacuum_values(name.strip_prefix("toast.").unwrap_or(name)),
            (View, "check_option") => Words(&["local", "cascaded"]),
            (Column, "n_distinct" | "n_distinct_inherited") => Real(-1.0, f64::MAX),
            (Index("btree"), "vacuum_cleanup_index_scale_factor") => Real(0.0, 1e10),
            (Index("gin"), "gin_pending_list_limit") => Integer(64, i32::MAX),
            (Index("gist"), "buffering") => Words(&["on", "off", "auto"]),
            (Index("brin"), "pages_per_range") => Integer(1, 131_072),
            (Index("hnsw"), "m") => Integer(2, 100),
            (Index("hnsw"), "ef_construction") => Integer(4, 1000),
            (Index("ivfflat"), "lists") => Integer(1, 32_768),
            (Index("bloom"), "length") => Integer(1, 4096),
            (Index("bloom"), _) if (1..=32).any(|column| name == format!("col{column}")) => Integer(1, 4095),
            (
                Class("tsvector_ops" | "gist_trgm_ops" | "gist_hstore_ops" | "gist_ltree_ops" | "gist__ltree_ops"),
                "siglen",
            ) => Integer(1, 2024),
            (Class(class), "values_per_range") if class.ends_with("_minmax_multi_ops") => Integer(8, 256),
            (Class(class), "n_distinct_per_range") if class.ends_with("_bloom_ops") => Real(-1.0, i32::MAX.into()),
            (Class(class), "false_positive_rate") if class.ends_with("_bloom_ops") => Real(0.0001, 0.25),
            _ => return None,
        })
    }
}

/// The table parameters that also exist with the prefix `toast.`.
fn vacuum_values(name: &str) -> Option<Values> {
    Some(match name {
        "autovacuum_enabled" | "vacuum_truncate" => Boolean,
        "vacuum_index_cleanup" => BooleanOrAuto,
        "autovacuum_vacuum_threshold" => Integer(0, i32::MAX),
        "vacuum_max_eager_freeze_failure_rate" => Real(0.0, 1.0),
        "autovacuum_vacuum_max_threshold" | "autovacuum_vacuum_insert_threshold" | "log_autovacuum_min_duration" => {
            Integer(-1, i32::MAX)
        }
        "autovacuum_vacuum_scale_factor" | "autovacuum_vacuum_insert_scale_factor" | "autovacuum_vacuum_cost_delay" => {
            Real(0.0, 100.0)
        }
        "autovacuum_vacuum_cost_limit" => Integer(1, 10_000),
        "autovacuum_freeze_min_age" | "autovacuum_multixact_freeze_min_age" => Integer(0, 1_000_000_000),
        "autovacuum_freeze_max_age" => Integer(100_000, 2_000_000_000),
        "autovacuum_multixact_freeze_max_age" => Integer(10_000, 2_000_000_000),
        "autovacuum_freeze_table_age" | "autovacuum_multixact_freeze_table_age" => Integer(0, 2_000_000_000),
        _ => return None,
    })
}

impl Values {
    /// Returns the value to store.
    fn check(self, name: &str, value: String) -> Result<String, SqlError> {
        let malformed = |kind: &str| invalid(format!("invalid value for {kind} option \"{name}\": {value}"));
        let number = value.trim().parse::<f64>().ok().filter(|number| !number.is_nan());
        let word = value.to_ascii_lowercase();

        let (number, min, max) = match self {
            Boolean | BooleanOrAuto if boolean(name, &value).is_ok() => return Ok(value),
            Text => return Ok(value),
            BooleanOrAuto if word == "auto" => return Ok(word),
            Words(words) if words.contains(&&*word) => return Ok(word),
            Boolean => return Err(malformed("boolean")),
            BooleanOrAuto | Words(_) => return Err(malformed("enum")),
            Integer(min, max) => {
                (number.ok_or_else(|| malformed("integer"))?.round_ties_even(), f64::from(min), f64::from(max))
            }
            Real(min, max) => (number.ok_or_else(|| malformed("floating point"))?, min, max),
        };
        if (min..=max).contains(&number) {
            return Ok(value);
        }
        Err(invalid(format!("value {value} out of bounds for option \"{name}\""))
            .detail(format!("Valid values are between \"{min}\" and \"{max}\".")))
    }
}

fn invalid(message: String) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}
