//! The rows of each system table.
//!
//! A maker names the columns it fills, and gives rows in that order; the other columns hold what PostgreSQL
//! has where there is nothing to say: false, 0 and "" in the fixed columns of its catalogs, NULL everywhere else.

mod attribute;
mod builtin;
mod cluster;
mod comment;
mod constraint;
mod depend;
mod index;
mod information;
mod locks;
mod operator_class;
mod relation;
mod roles;
mod routine;
mod sequence;
mod shared_depend;
mod statistics;
mod time_zones;
mod user_types;

pub(super) use attribute::{default_id, has_default, shown_default};
pub use builtin::{Operator, operators};
pub(super) use builtin::{
    Signature, built_in_type_id, built_in_type_name, function_id, function_inputs, function_name, function_signature,
    function_taking,
};
pub use cluster::pg_stat_activity;
pub(super) use comment::comment_on;
pub use locks::pg_locks;
pub use operator_class::{OperatorClass, taken_as};
pub use roles::acl_item_in;
pub(super) use roles::acl_text;

use sql_context::Row;
use sql_types::{Datum, PgType};

use super::{Context, SystemTable};

impl SystemTable {
    /// The rows, each with the table's columns. Those that tell of other nodes have functions of their own, such as [`pg_stat_activity`].
    pub fn rows(&self, context: &Context) -> Vec<Row> {
        match maker(self) {
            Some(make) => make(self, context),
            None => builtin::rows(self),
        }
    }
}

type Maker = fn(&SystemTable, &Context) -> Vec<Row>;

/// What makes the rows of a table that tells of the catalog or the session.
fn maker(table: &SystemTable) -> Option<Maker> {
    if table.schema == "information_schema" {
        return information::maker(table);
    }
    Some(match table.name {
        "pg_class" => relation::pg_class,
        "pg_tables" => relation::pg_tables,
        "pg_views" => relation::pg_views,
        "pg_matviews" => relation::pg_matviews,
        "pg_attribute" => attribute::pg_attribute,
        "pg_attrdef" => attribute::pg_attrdef,
        "pg_type" => user_types::pg_type,
        "pg_enum" => user_types::pg_enum,
        "pg_index" => index::pg_index,
        "pg_opclass" => operator_class::pg_opclass,
        "pg_opfamily" => operator_class::pg_opfamily,
        "pg_indexes" => index::pg_indexes,
        "pg_constraint" => constraint::pg_constraint,
        "pg_depend" => depend::pg_depend,
        "pg_shdepend" => shared_depend::pg_shdepend,
        "pg_description" => comment::pg_description,
        "pg_shdescription" => comment::pg_shdescription,
        "pg_rewrite" => relation::pg_rewrite,
        "pg_sequence" => sequence::pg_sequence,
        "pg_sequences" => sequence::pg_sequences,
        "pg_namespace" => cluster::pg_namespace,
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
        "pg_trigger" => routine::pg_trigger,
        "pg_extension" => routine::pg_extension,
        "pg_available_extensions" => routine::pg_available_extensions,
        "pg_available_extension_versions" => routine::pg_available_extension_versions,
        "pg_settings" => cluster::pg_settings,
        "pg_prepared_statements" => cluster::pg_prepared_statements,
        "pg_cursors" => cluster::pg_cursors,
        "pg_timezone_names" => time_zones::pg_timezone_names,
        "pg_timezone_abbrevs" => time_zones::pg_timezone_abbrevs,
        "pg_stat_user_indexes" | "pg_stat_all_indexes" | "pg_statio_user_indexes" | "pg_statio_all_indexes" => {
            index::pg_stat_indexes
        }
        "pg_statistic_ext" => statistics::pg_statistic_ext,
        "pg_stats_ext" => statistics::pg_stats_ext,
        "pg_stats" => statistics::pg_stats,
        "pg_stat_database" => cluster::pg_stat_database,
        "pg_stat_user_tables" | "pg_stat_all_tables" | "pg_statio_user_tables" | "pg_statio_all_tables" => {
            relation::pg_stat_tables
        }
        _ => return None,
    })
}

/// Rows of a table in the making, of which `N` columns are given.
struct Rows<const N: usize> {
    positions: [usize; N],
    blank: Row,
    rows: Vec<Row>,
}

impl<const N: usize> Rows<N> {
    /// No rows yet; `names` are the columns that will be given.
    fn new(table: &SystemTable, names: [&str; N]) -> Self {
        let positions = names.map(|name| {
            let found = table.columns.iter().position(|column| column.name == name);
            found.expect("the makers of rows name columns of their table")
        });
        let catalog = table.kind == 'r' && table.schema == "pg_catalog";
        let blank = table.columns.iter().map(|column| if catalog { blank(column.ty) } else { Datum::Null }).collect();
        Rows { positions, blank, rows: Vec::new() }
    }

    /// Sets further columns, which have one value in all rows.
    fn with_fixed<const M: usize>(mut self, table: &SystemTable, values: [(&str, Datum); M]) -> Self {
        for (name, value) in values {
            let position = table.columns.iter().position(|column| column.name == name);
            self.blank[position.expect("the makers of rows name columns of their table")] = value;
        }
        self
    }

    /// Adds a row.
    fn push(&mut self, values: [Datum; N]) {
        let mut row = self.blank.clone();
        for (position, value) in self.positions.iter().zip(values) {
            row[*position] = value;
        }
        self.rows.push(row);
    }

    fn finish(self) -> Vec<Row> {
        self.rows
    }
}

/// What a fixed column of a catalog holds where there is nothing to say.
fn blank(ty: PgType) -> Datum {
    match ty {
        PgType::Bool => Datum::Bool(false),
        PgType::Int2 => Datum::Int2(0),
        PgType::Int4 => Datum::Int4(0),
        PgType::Int8 => Datum::Int8(0),
        PgType::Float4 => Datum::Float4(0.0),
        PgType::Name | PgType::QChar => text(""),
        ty if ty.is_oid() => Datum::Oid(0),
        _ => Datum::Null,
    }
}

/// The OID of a table of `pg_catalog`, by which other tables say what kind of object an OID stands for.
fn class_id(name: &str) -> Datum {
    oid(super::table("pg_catalog", name).map_or(0, |table| table.oid))
}

fn text(value: impl Into<String>) -> Datum {
    Datum::Text(value.into())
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

fn char(value: char) -> Datum {
    Datum::Text(value.into())
}

fn optional(value: Option<impl Into<String>>) -> Datum {
    value.map_or(Datum::Null, text)
}

/// An array of texts; NULL for none.
fn texts(values: impl IntoIterator<Item = String>) -> Datum {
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
