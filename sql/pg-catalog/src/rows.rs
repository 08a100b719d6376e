//! The rows of each system table.
//!
//! A maker names the columns it fills, and gives rows in that order; the other columns hold what PostgreSQL
//! has where there is nothing to say: false, 0 and "" in the fixed columns of its catalogs, NULL everywhere else.

mod aggregate;
mod attribute;
mod built_in_acl;
mod cluster;
mod comment;
mod constraint;
mod counters;
mod depend;
mod event_trigger;
mod extension;
mod hierarchy;
mod index;
mod information;
mod jobs;
mod locks;
mod objects;
mod operator_class;
mod publication;
mod relation;
mod role_limits;
mod roles;
mod routine;
mod sequence;
mod shared_depend;
mod statements;
mod statistics;
mod subscription;
mod subscription_status;
mod time_zones;
mod user_types;
mod view_action;

pub(crate) use attribute::has_default;
pub use cluster::{pg_prepared_xacts, pg_stat_activity, pg_stat_gssapi, pg_stat_replication, pg_stat_ssl};
pub use counters::ObjectCounts;
pub use jobs::{pg_backup_proofs, pg_jobs, pg_stat_progress_create_index};
pub use locks::pg_locks;
pub(crate) use publication::publication_tables;
pub use role_limits::pg_role_limits;
pub use roles::acl;
pub use subscription_status::{SubscriptionsMaker, subscriptions_view};

use std::borrow::Cow;

use sql_catalog::pg_catalog::row_builder::{Rows, optional, text};
use sql_catalog::pg_catalog::{Context, SystemTable, builtin, layout, pg_settings};
use sql_context::{PostgresVersion, Row};
use sql_stats::{Report, Request};
use sql_types::{Datum, PgType};

use crate::Selection;

/// The tables that need legacy text resolved. Drivers often read `pg_type` and `pg_index`, so those resolve only their part.
const SHOWS_DEFINITIONS: [&str; 19] = [
    "check_constraints",
    "column_column_usage",
    "columns",
    "constraint_column_usage",
    "domains",
    "parameters",
    "pg_attrdef",
    "pg_constraint",
    "pg_depend",
    "pg_indexes",
    "pg_matviews",
    "pg_policies",
    "pg_policy",
    "pg_proc",
    "pg_rewrite",
    "pg_trigger",
    "pg_views",
    "triggers",
    "views",
];

/// The rows of a system table. Tables that report on other nodes have their own functions, such as [`pg_stat_activity`].
pub fn rows(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Cow<'static, [Datum]>> {
    let resolved = SHOWS_DEFINITIONS.contains(&table.name).then(|| crate::legacy::resolved_context(context));
    let context = resolved.as_ref().unwrap_or(context);

    let own = match (lookup_maker(table), maker(table)) {
        (Some(make), _) => make(table, context, selection),
        (_, Some(make)) => make(table, context),
        _ => Vec::new(),
    };
    let of_extensions = extension::maker(table).into_iter().flat_map(|make| make(table, context));
    let built_in = objects::built_in_rows(table).unwrap_or_else(|| builtin::rows(table));
    let newer =
        builtin::newer_rows(table).filter(|_| context.session.settings.postgres_version() == PostgresVersion::V15);
    let is_listed = |row: &&Row| newer.zip(row[0].as_i64()).is_none_or(|(newer, oid)| !newer.contains(&oid));
    let mut all: Vec<Cow<'static, [Datum]>> =
        built_in.iter().filter(is_listed).map(Cow::from).chain(of_extensions.chain(own).map(Cow::Owned)).collect();
    built_in_acl::fill(table, context, &mut all);
    all
}

/// The rows of a table that depends on neither the catalog, the session nor the cluster.
pub fn constant_rows(table: &SystemTable) -> Option<&'static [Row]> {
    let is_constant = table.kind == 'r'
        && table.name != "pg_language"
        && !table.is_served_by_session()
        && builtin::newer_rows(table).is_none()
        && lookup_maker(table).is_none()
        && subscriptions_view(table).is_none()
        && maker(table).or(extension::maker(table)).is_none();
    is_constant.then(|| builtin::rows(table))
}

/// Builds a view's rows from the merged reports of the nodes.
pub type StatisticsMaker = fn(&SystemTable, &Context, Report) -> Vec<Row>;

/// For a view of cumulative statistics: what to ask the nodes, and how to build its rows.
pub fn statistics_view(table: &SystemTable, context: &Context) -> Option<(Request, StatisticsMaker)> {
    let relations = Request::Relations(context.session.database_id);
    let view = |request, make: StatisticsMaker| Some((request, make));
    match table.name {
        "pg_stat_statements" | "pg_statement_statistics" => view(Request::Statements, statements::pg_stat_statements),
        "pg_stat_statements_info" => view(Request::StatementsInfo, statements::pg_stat_statements_info),
        "pg_stat_database" => view(Request::Databases, counters::pg_stat_database),
        "pg_stat_bgwriter" | "pg_stat_archiver" | "pg_stat_checkpointer" => {
            view(Request::Databases, counters::absent_process)
        }
        "pg_stat_user_tables" | "pg_stat_all_tables" => view(relations, counters::pg_stat_tables),
        "pg_stat_user_indexes" | "pg_stat_all_indexes" => view(relations, counters::pg_stat_indexes),
        "pg_stat_user_functions" => view(relations, counters::pg_stat_functions),
        _ => None,
    }
}

/// A row of statistics, by column name. Other counters are 0, since they count things that Meridian never does.
fn statistics_row(table: &SystemTable, value_of: impl Fn(&str) -> Option<Datum>) -> Row {
    let zero = |ty| match ty {
        PgType::Int8 => Datum::Int8(0),
        PgType::Float8 => Datum::Float8(0.0),
        PgType::Numeric => Datum::Numeric(sql_types::Numeric::new(0, 0)),
        _ => Datum::Null,
    };
    table.columns.iter().map(|column| value_of(column.name).unwrap_or_else(|| zero(column.ty))).collect()
}

type LookupMaker = fn(&SystemTable, &Context, &Selection) -> Vec<Row>;

/// The row builder of a table that has lookup columns.
fn lookup_maker(table: &SystemTable) -> Option<LookupMaker> {
    Some(match table.name {
        "pg_class" => relation::pg_class,
        "pg_attribute" => attribute::pg_attribute,
        "pg_attrdef" => attribute::pg_attrdef,
        "pg_index" => index::pg_index,
        "pg_indexes" => index::pg_indexes,
        "pg_constraint" => constraint::pg_constraint,
        "pg_sequence" => sequence::pg_sequence,
        "pg_trigger" => routine::pg_trigger,
        _ => return information::lookup_maker(table),
    })
}

type Maker = fn(&SystemTable, &Context) -> Vec<Row>;

/// What makes the rows of a table that tells of the catalog or the session.
fn maker(table: &SystemTable) -> Option<Maker> {
    if table.schema == "information_schema" {
        return information::maker(table);
    }
    Some(match table.name {
        "pg_aggregate" => aggregate::pg_aggregate,
        "pg_cast" => aggregate::pg_cast,
        "pg_operator" => aggregate::pg_operator,
        "pg_tables" => relation::pg_tables,
        "pg_inherits" => hierarchy::pg_inherits,
        "pg_partitioned_table" => hierarchy::pg_partitioned_table,
        "pg_views" => relation::pg_views,
        "pg_matviews" => relation::pg_matviews,
        "pg_type" => user_types::pg_type,
        "pg_enum" => user_types::pg_enum,
        "pg_range" => user_types::pg_range,
        "pg_am" => operator_class::pg_am,
        "pg_amop" => operator_class::pg_amop,
        "pg_amproc" => operator_class::pg_amproc,
        "pg_opclass" => operator_class::pg_opclass,
        "pg_opfamily" => operator_class::pg_opfamily,
        "pg_depend" => depend::pg_depend,
        "pg_shdepend" => shared_depend::pg_shdepend,
        "pg_description" => comment::pg_description,
        "pg_shdescription" => comment::pg_shdescription,
        "pg_rewrite" => relation::pg_rewrite,
        "pg_sequences" => sequence::pg_sequences,
        "pg_namespace" => cluster::pg_namespace,
        "pg_init_privs" => built_in_acl::pg_init_privs,
        "pg_parameter_acl" => built_in_acl::pg_parameter_acl,
        "pg_database" => cluster::pg_database,
        "pg_roles" => roles::pg_roles,
        "pg_authid" => roles::pg_authid,
        "pg_user" | "pg_shadow" => roles::users,
        "pg_group" => roles::pg_group,
        "pg_auth_members" => roles::pg_auth_members,
        "pg_db_role_setting" => roles::pg_db_role_setting,
        "pg_default_acl" => roles::pg_default_acl,
        "pg_policy" => roles::pg_policy,
        "pg_policies" => roles::pg_policies,
        "pg_proc" => routine::pg_proc,
        "pg_event_trigger" => event_trigger::pg_event_trigger,
        "pg_publication" => publication::pg_publication,
        "pg_publication_namespace" => publication::pg_publication_namespace,
        "pg_publication_rel" => publication::pg_publication_rel,
        "pg_publication_tables" => publication::pg_publication_tables,
        "pg_extension" => routine::pg_extension,
        "pg_available_extensions" => routine::pg_available_extensions,
        "pg_available_extension_versions" => routine::pg_available_extension_versions,
        "pg_collation" | "pg_ts_config" | "pg_ts_config_map" | "pg_ts_dict" => objects::user_rows,
        "pg_settings" => pg_settings,
        "pg_prepared_statements" => cluster::pg_prepared_statements,
        "pg_hba_file_rules" => cluster::pg_hba_file_rules,
        "pg_cursors" => cluster::pg_cursors,
        "pg_wait_events" => cluster::pg_wait_events,
        "pg_timezone_names" => time_zones::pg_timezone_names,
        "pg_timezone_abbrevs" => time_zones::pg_timezone_abbrevs,
        "pg_statio_user_indexes" | "pg_statio_all_indexes" => index::pg_statio_indexes,
        "pg_statistic" => statistics::pg_statistic,
        "pg_statistic_ext" => statistics::pg_statistic_ext,
        "pg_stats_ext" => statistics::pg_stats_ext,
        "pg_stats_ext_exprs" => statistics::pg_stats_ext_exprs,
        "pg_stats" => statistics::pg_stats,
        "pg_stat_xact_user_tables" | "pg_stat_xact_all_tables" => counters::pg_stat_xact_tables,
        "pg_stat_xact_user_functions" => counters::pg_stat_xact_functions,
        "pg_stat_database_conflicts" => counters::pg_stat_database_conflicts,
        "pg_statio_user_sequences" | "pg_statio_all_sequences" => relation::pg_statio_sequences,
        "pg_statio_user_tables" | "pg_statio_all_tables" => relation::pg_statio_tables,
        _ => return None,
    })
}

/// The OID of a table of `pg_catalog`, by which other tables say what kind of object an OID stands for.
fn class_id(name: &str) -> Datum {
    oid(layout::table("pg_catalog", name).map_or(0, |table| table.oid))
}

fn oid(value: u32) -> Datum {
    Datum::Oid(value)
}

fn int2(value: usize) -> Datum {
    Datum::Int2(i16::try_from(value).unwrap_or(i16::MAX))
}

fn int4(value: usize) -> Datum {
    Datum::Int4(i32::try_from(value).unwrap_or(i32::MAX))
}

fn int8(value: u64) -> Datum {
    Datum::Int8(i64::try_from(value).unwrap_or(i64::MAX))
}

fn char(value: char) -> Datum {
    Datum::Text(value.into())
}

/// An array of texts; NULL for none.
pub(crate) fn texts(values: impl IntoIterator<Item = String>) -> Datum {
    let values: Vec<Datum> = values.into_iter().map(Datum::Text).collect();
    if values.is_empty() { Datum::Null } else { Datum::array(PgType::Text, values) }
}

/// `reloptions` or `attoptions`. Earlier releases stored a quoted value with its quotes. PostgreSQL shows `toast.`
/// parameters on the TOAST table instead.
fn option_list(options: &[(String, String)]) -> Datum {
    let own = options.iter().filter(|(name, _)| !name.starts_with("toast."));
    texts(own.map(|(name, value)| format!("{name}={}", value.trim_matches('\''))))
}

const TRUE: Datum = Datum::Bool(true);
const FALSE: Datum = Datum::Bool(false);

/// Nothing is ever frozen, so these stand in for the oldest IDs. The age of 0 would tell monitors of a wraparound.
const FIRST_TRANSACTION_ID: u32 = 3;
const FIRST_MULTIXACT_ID: u32 = 1;

/// The OIDs of the input, output, receive and send functions of array types.
const ARRAY_FUNCTIONS: [u32; 4] = [750, 751, 2400, 2401];
/// `array_subscript_handler`.
const ARRAY_SUBSCRIPTS: u32 = 6179;
