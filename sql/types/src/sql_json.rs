//! The clauses of an SQL/JSON construct, shared by the parser, stored definitions and the evaluation.
//!
//! ```text
//!   JSON_VALUE(doc, '$.a' RETURNING int DEFAULT 0 ON EMPTY)       operands   doc, '$.a', NULL::int, 0
//! ```
//!
//! A construct refers to its expressions by their index in a list of operands. A type is an operand too: a NULL of it.
//!
//! Source: PostgreSQL 18 manual, 9.16.

use serde::{Deserialize, Serialize};
use sql_error::SqlError;

use crate::PgType;

/// One construct, without its operands.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Construct {
    /// Its kind.
    #[serde(rename = "form")]
    pub form: Form,
    /// The document and its path, the elements, or keys and values in turn.
    #[serde(rename = "inputs", default, skip_serializing_if = "Vec::is_empty")]
    pub inputs: Vec<Operand>,
    /// `PASSING`.
    #[serde(rename = "passing", default, skip_serializing_if = "Vec::is_empty")]
    pub passing: Vec<(String, Operand)>,
    /// `ABSENT ON NULL`, written or implied.
    #[serde(rename = "skips_nulls", default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_nulls: bool,
    /// `WITH UNIQUE KEYS`.
    #[serde(rename = "has_unique_keys", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unique_keys: bool,
    /// The clauses on its result.
    #[serde(rename = "output")]
    pub output: Output,
}

/// The kind of a [`Construct`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Form {
    /// `IS JSON`.
    #[serde(rename = "is")]
    Is(Shape),
    /// `JSON(…)`.
    #[serde(rename = "parse")]
    Parse,
    /// `JSON_SCALAR`.
    #[serde(rename = "scalar")]
    Scalar,
    /// `JSON_SERIALIZE`.
    #[serde(rename = "serialize")]
    Serialize,
    /// `JSON_OBJECT`.
    #[serde(rename = "object")]
    Object,
    /// `JSON_ARRAY` of a list.
    #[serde(rename = "array")]
    Array,
    /// `JSON_OBJECTAGG`. Like the next two, it is resolved to an ordinary aggregate.
    #[serde(rename = "object_aggregate")]
    ObjectAggregate,
    /// `JSON_ARRAYAGG`.
    #[serde(rename = "array_aggregate")]
    ArrayAggregate,
    /// The aggregate over the query of a `JSON_ARRAY`.
    #[serde(rename = "array_of_query")]
    ArrayOfQuery,
    /// A query function.
    #[serde(rename = "path")]
    Path(PathFunction),
    /// `JSON_TABLE`.
    #[serde(rename = "table")]
    Table(Level),
}

/// The word after `IS JSON`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Shape {
    /// `VALUE`, or none.
    #[serde(rename = "value")]
    Value,
    /// `SCALAR`.
    #[serde(rename = "scalar")]
    Scalar,
    /// `ARRAY`.
    #[serde(rename = "array")]
    Array,
    /// `OBJECT`.
    #[serde(rename = "object")]
    Object,
}

/// A function that applies a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PathFunction {
    /// `JSON_EXISTS`.
    #[serde(rename = "exists")]
    Exists,
    /// `JSON_VALUE`.
    #[serde(rename = "value")]
    Value,
    /// `JSON_QUERY`.
    #[serde(rename = "query")]
    Query,
}

/// An expression or a type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operand {
    /// Its index.
    #[serde(rename = "index")]
    pub index: usize,
    /// `FORMAT JSON`.
    #[serde(rename = "is_json", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_json: bool,
    /// `ENCODING UTF8`.
    #[serde(rename = "has_encoding", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_encoding: bool,
}

/// The clauses on the result of a construct or of a column.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Output {
    /// Its type.
    #[serde(rename = "returning", default, skip_serializing_if = "Option::is_none")]
    pub returning: Option<Operand>,
    /// `WITH WRAPPER` or `WITHOUT WRAPPER`.
    #[serde(rename = "wrapper", default, skip_serializing_if = "Option::is_none")]
    pub wrapper: Option<Wrapper>,
    /// `OMIT QUOTES` or `KEEP QUOTES`.
    #[serde(rename = "omits_quotes", default, skip_serializing_if = "Option::is_none")]
    pub omits_quotes: Option<bool>,
    /// `ON EMPTY`.
    #[serde(rename = "on_empty", default, skip_serializing_if = "Option::is_none")]
    pub on_empty: Option<Behavior>,
    /// `ON ERROR`.
    #[serde(rename = "on_error", default, skip_serializing_if = "Option::is_none")]
    pub on_error: Option<Behavior>,
}

/// When items are wrapped in an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wrapper {
    /// Never.
    #[serde(rename = "without")]
    Without,
    /// If there are several.
    #[serde(rename = "conditional")]
    Conditional,
    /// Always.
    #[serde(rename = "unconditional")]
    Unconditional,
}

/// The result if a path finds nothing, or fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Behavior {
    /// `ERROR`.
    #[serde(rename = "error")]
    Error,
    /// `NULL`.
    #[serde(rename = "null")]
    Null,
    /// `TRUE`.
    #[serde(rename = "true")]
    True,
    /// `FALSE`.
    #[serde(rename = "false")]
    False,
    /// `UNKNOWN`.
    #[serde(rename = "unknown")]
    Unknown,
    /// `EMPTY [ARRAY]`.
    #[serde(rename = "empty_array")]
    EmptyArray,
    /// `EMPTY OBJECT`.
    #[serde(rename = "empty_object")]
    EmptyObject,
    /// `DEFAULT`, with the index of its operand.
    #[serde(rename = "default")]
    Default(usize),
}

/// A path of `JSON_TABLE` and its `COLUMNS` clause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Level {
    /// The path whose items become rows.
    #[serde(rename = "path")]
    pub path: String,
    /// `AS name`.
    #[serde(rename = "name", default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its own columns. In a row they precede the nested ones.
    #[serde(rename = "columns", default, skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<Column>,
    /// `NESTED PATH`.
    #[serde(rename = "nested", default, skip_serializing_if = "Vec::is_empty")]
    pub nested: Vec<Level>,
}

/// A column of `JSON_TABLE`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Column {
    /// Its name.
    #[serde(rename = "name")]
    pub name: String,
    /// The function that its clauses imply, and its path. `None` for `FOR ORDINALITY`.
    #[serde(rename = "source", default, skip_serializing_if = "Option::is_none")]
    pub source: Option<(PathFunction, String)>,
    /// Its type and its other clauses.
    #[serde(rename = "output")]
    pub output: Output,
}

impl Construct {
    /// A construct without clauses, whose inputs are the first `count` operands.
    pub fn new(form: Form, count: usize) -> Construct {
        Construct {
            skips_nulls: matches!(form, Form::Array | Form::ArrayAggregate | Form::ArrayOfQuery),
            form,
            inputs: (0..count).map(Operand::at).collect(),
            passing: Vec::new(),
            has_unique_keys: false,
            output: Output::default(),
        }
    }

    /// The text that carries it in a syntax tree, or as an argument.
    pub fn encode(&self) -> String {
        serde_json::to_string(self).expect("a construct has no maps")
    }

    /// The inverse of [`Construct::encode`].
    pub fn decode(text: &str) -> Result<Construct, SqlError> {
        serde_json::from_str(text).map_err(|_| Construct::invalid())
    }

    /// The error for a construct that does not fit its operands.
    pub fn invalid() -> SqlError {
        SqlError::new(sql_error::code::INVALID_PARAMETER_VALUE, "invalid SQL/JSON construct")
    }
}

impl Form {
    /// The name of its function, and of its result column.
    pub fn name(&self) -> &'static str {
        match self {
            Form::Is(_) => "?column?",
            Form::Parse => "json",
            Form::Scalar => "json_scalar",
            Form::Serialize => "json_serialize",
            Form::Object => "json_object",
            Form::Array | Form::ArrayOfQuery => "json_array",
            Form::ObjectAggregate => "json_objectagg",
            Form::ArrayAggregate => "json_arrayagg",
            Form::Path(PathFunction::Exists) => "json_exists",
            Form::Path(PathFunction::Value) => "json_value",
            Form::Path(PathFunction::Query) => "json_query",
            Form::Table(_) => "json_table",
        }
    }

    /// The form that a call with this name and this number of arguments may be, if it has no clauses.
    pub fn of_plain_call(name: &str, count: usize) -> Option<Form> {
        Some(match (name, count) {
            ("json", 1) => Form::Parse,
            ("json_scalar", 1) => Form::Scalar,
            ("json_serialize", 1) => Form::Serialize,
            ("json_object", 0) => Form::Object,
            ("json_array", _) => Form::Array,
            ("json_arrayagg", 1) => Form::ArrayAggregate,
            ("json_exists", 2) => Form::Path(PathFunction::Exists),
            ("json_value", 2) => Form::Path(PathFunction::Value),
            ("json_query", 2) => Form::Path(PathFunction::Query),
            _ => return None,
        })
    }
}

impl PathFunction {
    /// The function of a column of this type: one that is not scalar needs `JSON_QUERY`.
    pub fn for_column(self, ty: PgType) -> PathFunction {
        let is_scalar = !(ty.is_array() || ty.is_row() || matches!(ty, PgType::Json | PgType::Jsonb));
        if self == PathFunction::Value && !is_scalar { PathFunction::Query } else { self }
    }
}

impl Operand {
    /// One without a FORMAT clause.
    pub fn at(index: usize) -> Operand {
        Operand { index, is_json: false, has_encoding: false }
    }
}

impl Behavior {
    /// Its keywords.
    pub fn words(self) -> &'static str {
        match self {
            Behavior::Error => "ERROR",
            Behavior::Null => "NULL",
            Behavior::True => "TRUE",
            Behavior::False => "FALSE",
            Behavior::Unknown => "UNKNOWN",
            Behavior::EmptyArray => "EMPTY ARRAY",
            Behavior::EmptyObject => "EMPTY OBJECT",
            Behavior::Default(_) => "DEFAULT",
        }
    }
}

impl Level {
    /// It and all levels within it, in the order of their columns.
    pub fn all(&self) -> Vec<&Level> {
        [self].into_iter().chain(self.nested.iter().flat_map(Level::all)).collect()
    }
}
