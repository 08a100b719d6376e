//! Expressions.

use serde::{Deserialize, Serialize};
use sql_types::sql_json::Construct;
use sql_types::{Collation, Type};

use super::constant::Constant;
use super::field::FieldRef;

/// An index into [`super::Tree::nodes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodeId(pub usize);

/// An index into [`super::Tree::queries`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QueryId(pub usize);

/// An index into [`super::Tree::ranges`]. It is unique in the whole definition, so outer references need no level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RangeId(pub usize);

/// An index into [`super::Tree::windows`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WindowId(pub usize);

/// A column of a range entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ColumnRef {
    /// The range entry.
    #[serde(rename = "range")]
    pub range: RangeId,
    /// The column ID in a user's relation. In any other entry, the position from 1.
    #[serde(rename = "column")]
    pub column: u32,
}

/// One operation of an expression.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Node {
    /// The operation.
    #[serde(rename = "kind")]
    pub kind: NodeKind,
    /// Its operands.
    #[serde(rename = "args", default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<NodeId>,
    /// The result type, without the fields of an anonymous record.
    #[serde(rename = "ty")]
    pub ty: Type,
}

/// The operation of a [`Node`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum NodeKind {
    /// A literal. Its type is `unknown` if nothing gave it one.
    #[serde(rename = "constant")]
    Constant(Constant),
    /// A column.
    #[serde(rename = "column")]
    Column(ColumnRef),
    /// The row of a range entry, with the columns that it has when the definition is used.
    #[serde(rename = "whole_row")]
    WholeRow(RangeId),
    /// `tableoid`, `ctid` or `xmin`.
    #[serde(rename = "system_column")]
    SystemColumn(RangeId, String),
    /// A result column, within an ORDER BY expression of a query whose body is not a SELECT.
    #[serde(rename = "output_column")]
    OutputColumn(String),
    /// `VALUE` in a domain constraint.
    #[serde(rename = "domain_value")]
    DomainValue,
    /// The variable of a routine at this index, from 0. Outside a routine, the statement's parameter.
    #[serde(rename = "parameter")]
    Parameter(usize),
    /// An explicit cast to the node's type.
    #[serde(rename = "cast")]
    Cast,
    /// A cast that type resolution added.
    #[serde(rename = "implicit_cast")]
    ImplicitCast,
    /// `COLLATE`.
    #[serde(rename = "collate")]
    Collate(Collation),
    /// A prefix or binary operator. LIKE, ILIKE and SIMILAR TO are `~~`, `~~*` and `~`.
    #[serde(rename = "operator")]
    Operator {
        /// Its symbol.
        #[serde(rename = "symbol")]
        symbol: String,
        /// The OID of the extension that provides it.
        #[serde(rename = "extension", default, skip_serializing_if = "Option::is_none")]
        extension: Option<u32>,
    },
    /// AND of two or more operands.
    #[serde(rename = "and")]
    And,
    /// OR of two or more operands.
    #[serde(rename = "or")]
    Or,
    /// NOT.
    #[serde(rename = "not")]
    Not,
    /// `IS NULL`, `IS TRUE` and so on.
    #[serde(rename = "is")]
    Is(Test),
    /// `IS NOT NULL`, `IS NOT TRUE` and so on.
    #[serde(rename = "is_not")]
    IsNot(Test),
    /// `IS DISTINCT FROM`.
    #[serde(rename = "distinct")]
    Distinct,
    /// `OVERLAPS` of two rows.
    #[serde(rename = "overlaps")]
    Overlaps,
    /// The operands are the value and the two bounds.
    #[serde(rename = "between")]
    Between {
        /// `NOT BETWEEN`.
        #[serde(rename = "is_negated", default, skip_serializing_if = "std::ops::Not::not")]
        is_negated: bool,
        /// `BETWEEN SYMMETRIC`.
        #[serde(rename = "is_symmetric", default, skip_serializing_if = "std::ops::Not::not")]
        is_symmetric: bool,
    },
    /// The operands are the value and the list's entries.
    #[serde(rename = "in_list")]
    InList {
        /// `NOT IN`.
        #[serde(rename = "is_negated", default, skip_serializing_if = "std::ops::Not::not")]
        is_negated: bool,
    },
    /// `value operator ANY (array)`.
    #[serde(rename = "any")]
    Any(String),
    /// `value operator ALL (array)`.
    #[serde(rename = "all")]
    All(String),
    /// A subquery. Identical subqueries of one SELECT share their query.
    #[serde(rename = "subquery")]
    Subquery(SubqueryKind, QueryId),
    /// The operands are the tested value if any, each WHEN and its THEN, and the ELSE if any.
    #[serde(rename = "case")]
    Case {
        /// `CASE value WHEN`.
        #[serde(rename = "has_operand", default, skip_serializing_if = "std::ops::Not::not")]
        has_operand: bool,
        /// The last operand is the ELSE.
        #[serde(rename = "has_else", default, skip_serializing_if = "std::ops::Not::not")]
        has_else: bool,
    },
    /// A function call, with the arguments as written: defaults are not filled in.
    #[serde(rename = "call")]
    Call(Box<Call>),
    /// `ARRAY[…]`.
    #[serde(rename = "array")]
    Array,
    /// `ROW(…)`.
    #[serde(rename = "row")]
    Row,
    /// A field of the operand.
    #[serde(rename = "field")]
    Field(FieldRef),
    /// The operands are the container and then each subscript or bound that is present.
    #[serde(rename = "subscripts")]
    Subscripts(Vec<Subscript>),
    /// An SQL/JSON construct other than an aggregate. Needs cluster version 6.
    #[serde(rename = "sql_json")]
    SqlJson(Box<Construct>),
}

/// The word after `IS [NOT]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Test {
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
}

/// How an expression uses a subquery.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SubqueryKind {
    /// `EXISTS (…)`.
    #[serde(rename = "exists")]
    Exists,
    /// Its single value, or its single row on the right of a row comparison.
    #[serde(rename = "scalar")]
    Scalar,
    /// `ARRAY(…)`.
    #[serde(rename = "array")]
    Array,
    /// `operand operator ANY (…)`. IN is `= ANY`.
    #[serde(rename = "any")]
    Any(String),
    /// `operand operator ALL (…)`.
    #[serde(rename = "all")]
    All(String),
}

/// One pair of brackets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subscript {
    /// `[i]`.
    #[serde(rename = "index")]
    Index,
    /// `[lower:upper]`.
    #[serde(rename = "slice")]
    Slice {
        /// The lower bound is present.
        #[serde(rename = "has_lower", default, skip_serializing_if = "std::ops::Not::not")]
        has_lower: bool,
        /// The upper bound is present.
        #[serde(rename = "has_upper", default, skip_serializing_if = "std::ops::Not::not")]
        has_upper: bool,
    },
}

/// A call of a plain, aggregate or window function.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Call {
    /// The function.
    #[serde(rename = "callee")]
    pub callee: Callee,
    /// How the call is written.
    #[serde(rename = "syntax")]
    pub syntax: CallSyntax,
    /// The call applies a user-defined cast. A [`NodeKind::Cast`] stands above it if the cast is explicit. Stored from
    /// cluster version 6.
    #[serde(rename = "is_cast", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cast: bool,
    /// The name of each argument; empty if all are positional.
    #[serde(rename = "argument_names", default, skip_serializing_if = "Vec::is_empty")]
    pub argument_names: Vec<Option<String>>,
    /// `VARIADIC` precedes the last argument.
    #[serde(rename = "is_variadic", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_variadic: bool,
    /// `DISTINCT` precedes the arguments.
    #[serde(rename = "is_distinct", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_distinct: bool,
    /// `ORDER BY` after the arguments.
    #[serde(rename = "order_by", default, skip_serializing_if = "Vec::is_empty")]
    pub order_by: Vec<SortKey<NodeId>>,
    /// `WITHIN GROUP`.
    #[serde(rename = "within_group", default, skip_serializing_if = "Vec::is_empty")]
    pub within_group: Vec<SortKey<NodeId>>,
    /// `FILTER`.
    #[serde(rename = "filter", default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<NodeId>,
    /// `OVER`.
    #[serde(rename = "over", default, skip_serializing_if = "Option::is_none")]
    pub over: Option<WindowId>,
}

/// Ignores [`Call::is_cast`], which does not affect the result and which older definitions lack.
impl PartialEq for Call {
    fn eq(&self, other: &Call) -> bool {
        let Call {
            callee,
            syntax,
            is_cast: _,
            argument_names,
            is_variadic,
            is_distinct,
            order_by,
            within_group,
            filter,
            over,
        } = self;
        (callee, syntax, argument_names) == (&other.callee, &other.syntax, &other.argument_names)
            && (is_variadic, is_distinct, filter, over)
                == (&other.is_variadic, &other.is_distinct, &other.filter, &other.over)
            && (order_by, within_group) == (&other.order_by, &other.within_group)
    }
}

/// The function of a [`Call`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Callee {
    /// A built-in function, or `coalesce`, `nullif`, `greatest`, `least` or `grouping`. The argument types select the
    /// overload. Outside `pg_catalog`, the name is `schema.name`.
    #[serde(rename = "built_in")]
    BuiltIn(String),
    /// A function of the extension with this OID.
    #[serde(rename = "extension")]
    Extension(u32, String),
    /// The user-defined function with this OID.
    #[serde(rename = "routine")]
    Routine(u32),
    /// The constructor of the user-defined range or multirange type with this OID.
    #[serde(rename = "constructor")]
    Constructor(u32),
}

/// The notation of a [`Call`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallSyntax {
    /// `name(arguments)`.
    #[serde(rename = "plain")]
    Plain,
    /// `name(*)`.
    #[serde(rename = "star")]
    Star,
    /// No parentheses, as in `CURRENT_DATE`.
    #[serde(rename = "keyword")]
    Keyword,
    /// The SQL standard's notation for `timezone`, `extract`, `position`, `substring`, `overlay`, `btrim`, `ltrim` or
    /// `rtrim`, or for `json_agg`, `json_object_agg` or a variant. The arguments are in the function's order.
    #[serde(rename = "standard")]
    Standard,
    /// `value operator ANY (array)` with a user-defined operator. Needs cluster version 6.
    #[serde(rename = "any")]
    Any,
    /// The same with `ALL`.
    #[serde(rename = "all")]
    All,
}

/// An entry of ORDER BY.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SortKey<T> {
    /// The value to sort by.
    #[serde(rename = "key")]
    pub key: T,
    /// `DESC`.
    #[serde(rename = "is_descending", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_descending: bool,
    /// NULLs come first, explicitly or by default.
    #[serde(rename = "nulls_first", default, skip_serializing_if = "std::ops::Not::not")]
    pub nulls_first: bool,
    /// The family of the operator after `USING`, unless that is the type's default. Needs cluster version 6.
    #[serde(rename = "family", default, skip_serializing_if = "Option::is_none")]
    pub family: Option<SortFamily>,
}

/// A btree operator family that is no type's default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SortFamily {
    /// Strings by their bytes.
    #[serde(rename = "pattern")]
    Pattern,
    /// Rows by the binary form of their fields.
    #[serde(rename = "image")]
    Image,
}

/// A window, including the clauses that it inherits from another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Window {
    /// Its name, if it is listed in [`super::Select::windows`].
    #[serde(rename = "name", default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// `PARTITION BY`.
    #[serde(rename = "partition_by", default, skip_serializing_if = "Vec::is_empty")]
    pub partition_by: Vec<NodeId>,
    /// `ORDER BY`.
    #[serde(rename = "order_by", default, skip_serializing_if = "Vec::is_empty")]
    pub order_by: Vec<SortKey<NodeId>>,
    /// The frame clause.
    #[serde(rename = "frame", default, skip_serializing_if = "Option::is_none")]
    pub frame: Option<Frame>,
}

/// A window frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame {
    /// The unit of the offsets.
    #[serde(rename = "units")]
    pub units: FrameUnits,
    /// The start.
    #[serde(rename = "start")]
    pub start: FrameBound,
    /// The end, if written with BETWEEN.
    #[serde(rename = "end", default, skip_serializing_if = "Option::is_none")]
    pub end: Option<FrameBound>,
    /// `EXCLUDE`.
    #[serde(rename = "exclusion", default, skip_serializing_if = "Option::is_none")]
    pub exclusion: Option<FrameExclusion>,
}

/// The mode of a [`Frame`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FrameUnits {
    /// `ROWS`.
    #[serde(rename = "rows")]
    Rows,
    /// `RANGE`.
    #[serde(rename = "range")]
    Range,
    /// `GROUPS`.
    #[serde(rename = "groups")]
    Groups,
}

/// One end of a [`Frame`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FrameBound {
    /// `PRECEDING`; unbounded without an offset.
    #[serde(rename = "preceding")]
    Preceding(Option<NodeId>),
    /// `CURRENT ROW`.
    #[serde(rename = "current_row")]
    CurrentRow,
    /// `FOLLOWING`; unbounded without an offset.
    #[serde(rename = "following")]
    Following(Option<NodeId>),
}

/// The rows that a [`Frame`] excludes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FrameExclusion {
    /// `CURRENT ROW`.
    #[serde(rename = "current_row")]
    CurrentRow,
    /// `GROUP`.
    #[serde(rename = "group")]
    Group,
    /// `TIES`.
    #[serde(rename = "ties")]
    Ties,
}

impl SortFamily {
    /// Its operator that sorts in this direction.
    pub fn operator(self, is_descending: bool) -> &'static str {
        match (self, is_descending) {
            (SortFamily::Pattern, false) => "~<~",
            (SortFamily::Pattern, true) => "~>~",
            (SortFamily::Image, false) => "*<",
            (SortFamily::Image, true) => "*>",
        }
    }
}

impl Frame {
    /// The offsets of its start and its end.
    pub fn offsets(self) -> [Option<NodeId>; 2] {
        [Some(self.start), self.end].map(|bound| match bound? {
            FrameBound::Preceding(offset) | FrameBound::Following(offset) => offset,
            FrameBound::CurrentRow => None,
        })
    }
}

impl Node {
    /// Whether it applies a user-defined cast to its only operand.
    pub fn is_user_cast(&self) -> bool {
        matches!(&self.kind, NodeKind::Call(call) if call.is_cast)
    }
}

impl Call {
    /// A call with positional arguments and no further clauses.
    pub fn new(callee: Callee, syntax: CallSyntax) -> Call {
        Call {
            callee,
            syntax,
            is_cast: false,
            argument_names: Vec::new(),
            is_variadic: false,
            is_distinct: false,
            order_by: Vec::new(),
            within_group: Vec::new(),
            filter: None,
            over: None,
        }
    }
}
