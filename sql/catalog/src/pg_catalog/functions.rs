//! The functions that look things up in the catalog.

mod describe;
mod index_maintenance;
mod lookup;
mod privilege;
mod size;

pub use privilege::has_privilege_on;
pub use size::file_node;

use sql_error::SqlError;
use sql_types::identifiers::qualified_name;
use sql_types::{Datum, Names, PgType};

use super::Context;
use super::row_builder::optional;

/// One function: its name, its result's type, what it does.
pub struct Definition {
    /// Its name.
    pub name: &'static str,
    /// The type of its value.
    pub result: PgType,
    /// Fewest and most arguments.
    pub arguments: (usize, usize),
    /// Called with NULL arguments too; otherwise one NULL makes the result NULL.
    pub takes_null: bool,
    compute: Compute,
}

enum Compute {
    Total(fn(&Context, &[Datum]) -> Datum),
    Fallible(fn(&Context, &[Datum]) -> Result<Datum, SqlError>),
    Print(PrintFunction),
}

/// A function that prints a definition. It is declared here and implemented by `sql-pg-catalog`, which the executor calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrintFunction {
    /// `pg_get_expr`.
    Expression,
    /// `pg_get_indexdef`.
    Index,
    /// `pg_get_constraintdef`.
    Constraint,
    /// `pg_get_partkeydef`.
    PartitionKey,
    /// `pg_get_partition_constraintdef`.
    PartitionConstraint,
    /// `pg_get_function_result`.
    FunctionResult,
    /// `pg_get_function_sqlbody`.
    FunctionBody,
    /// `pg_get_function_arguments`.
    FunctionArguments,
    /// `pg_get_function_identity_arguments`.
    FunctionIdentityArguments,
    /// `pg_get_functiondef`.
    Function,
    /// `pg_get_function_arg_default`.
    ArgumentDefault,
    /// `pg_get_triggerdef`.
    Trigger,
    /// `pg_get_viewdef`.
    View,
    /// `pg_get_ruledef`.
    Rule,
    /// `pg_get_statisticsobjdef`.
    Statistics,
    /// `pg_get_statisticsobjdef_columns`.
    StatisticsKeys,
    /// `pg_get_statisticsobjdef_expressions`.
    StatisticsExpressions,
    /// `pg_describe_object`.
    Object,
    /// `pg_identify_object`.
    Identity,
    /// `pg_identify_object_as_address`.
    Address,
    /// `pg_get_object_address`.
    ObjectByName,
    /// `pg_get_acl`. Like the following ones, it prints nothing, but needs the rows of system tables or the binder.
    Acl,
    /// `pg_get_replica_identity_index`.
    ReplicaIdentity,
    /// `pg_input_is_valid`.
    InputIsValid,
    /// `pg_input_error_info`.
    InputError,
    /// `to_regtypemod`.
    TypeModifier,
    /// `pg_get_publication_tables` of one name. Like the next one it returns a set, which is computed as an array of rows.
    PublicationTables,
    /// `pg_get_publication_tables` of an array of names.
    TablesOfPublications,
}

impl PrintFunction {
    /// The fields of its result, if that is a row.
    pub fn columns(self) -> Option<&'static [(&'static str, PgType)]> {
        use PgType::{Int2Vector, Int4, Oid, Text, TextArray};
        const PUBLISHED: &[(&str, PgType)] = &[("pubid", Oid), ("relid", Oid), ("attrs", Int2Vector), ("qual", Text)];
        match self {
            Self::PublicationTables => Some(&PUBLISHED[1..]),
            Self::TablesOfPublications => Some(PUBLISHED),
            Self::Identity => Some(&[("type", Text), ("schema", Text), ("name", Text), ("identity", Text)]),
            Self::Address => Some(&[("type", Text), ("object_names", TextArray), ("object_args", TextArray)]),
            Self::ObjectByName => Some(&[("classid", Oid), ("objid", Oid), ("objsubid", Int4)]),
            Self::InputError => Some(&[("message", Text), ("detail", Text), ("hint", Text), ("sql_error_code", Text)]),
            _ => None,
        }
    }
}

impl Definition {
    /// Which definition it prints, if any. [`Definition::call`] cannot compute such a function.
    pub fn prints(&self) -> Option<PrintFunction> {
        if let Compute::Print(function) = self.compute { Some(function) } else { None }
    }

    /// The fields of its result, if that is a row.
    pub fn columns(&self) -> Option<&'static [(&'static str, PgType)]> {
        self.prints()?.columns()
    }

    /// The type that an untyped literal or parameter has at a position, where it is not a name.
    pub fn literal_type(&self, position: usize) -> Option<PgType> {
        match (self.name, position) {
            ("current_schemas", 0)
            | ("pg_get_constraintdef" | "pg_get_triggerdef" | "pg_get_ruledef" | "pg_get_viewdef", 1) => {
                Some(PgType::Bool)
            }
            ("pg_relation_is_updatable", 1) | ("pg_get_expr" | "pg_get_indexdef" | "pg_column_is_updatable", 2) => {
                Some(PgType::Bool)
            }
            ("pg_encoding_to_char", 0) | ("format_type" | "pg_get_indexdef" | "pg_column_is_updatable", 1) => {
                Some(PgType::Int4)
            }
            ("brin_summarize_range" | "brin_desummarize_range", 1) => Some(PgType::Int8),
            ("pg_input_is_valid" | "pg_input_error_info" | "to_regtypemod", _) => Some(PgType::Text),
            ("pg_index_has_property" | "pg_get_replica_identity_index", 0) => Some(PgType::Regclass),
            ("pg_encoding_max_length", 0) => Some(PgType::Int4),
            ("pg_get_object_address", 1 | 2) => Some(PgType::TextArray),
            ("makeaclitem", 3) => Some(PgType::Bool),
            ("pg_size_pretty", 0) => Some(PgType::Numeric),
            _ => None,
        }
    }

    /// Its value.
    ///
    /// # Errors
    /// Those of PostgreSQL's function, for a name that leads to nothing.
    pub fn call(&self, context: &Context, arguments: &[Datum]) -> Result<Datum, SqlError> {
        match self.compute {
            Compute::Total(compute) => Ok(compute(context, arguments)),
            Compute::Fallible(compute) => compute(context, arguments),
            Compute::Print(_) => Err(SqlError::unsupported(format!("{} in this context", self.name))),
        }
    }
}

/// A function that is NULL for a NULL argument.
const fn strict(
    name: &'static str,
    result: PgType,
    arguments: (usize, usize),
    compute: fn(&Context, &[Datum]) -> Datum,
) -> Definition {
    Definition { name, result, arguments, takes_null: false, compute: Compute::Total(compute) }
}

/// The same for one that can fail.
const fn fallible(
    name: &'static str,
    result: PgType,
    arguments: (usize, usize),
    compute: fn(&Context, &[Datum]) -> Result<Datum, SqlError>,
) -> Definition {
    Definition { name, result, arguments, takes_null: false, compute: Compute::Fallible(compute) }
}

/// All of them.
pub fn functions() -> impl Iterator<Item = &'static Definition> {
    [lookup::FUNCTIONS, describe::FUNCTIONS, index_maintenance::FUNCTIONS, privilege::FUNCTIONS, size::FUNCTIONS]
        .into_iter()
        .flatten()
}

/// An argument that is an OID, or the text of one.
pub fn oid_argument(arguments: &[Datum], place: usize) -> Option<u32> {
    let datum = arguments.get(place)?;
    match datum.as_i64() {
        Some(number) => u32::try_from(number).ok(),
        None => datum.as_str()?.trim().parse().ok(),
    }
}

/// An argument that is a relation's OID, or its name.
fn relation_argument(context: &Context, arguments: &[Datum], place: usize) -> Option<u32> {
    oid_argument(arguments, place).or_else(|| context.relation_oid(arguments.get(place)?.as_str()?))
}

/// The same for the first argument, with 42P01 for an unknown name and 42501 without USAGE on its schema.
pub fn existing_relation(context: &Context, arguments: &[Datum]) -> Result<Option<u32>, SqlError> {
    if let Some(name) = arguments[0].as_str() {
        context.check_qualifier(&qualified_name(name)?)?;
    }

    match (relation_argument(context, arguments, 0), arguments[0].as_str()) {
        (None, Some(name)) => Err(SqlError::new("42P01", format!("relation \"{name}\" does not exist"))),
        (found, _) => Ok(found),
    }
}
