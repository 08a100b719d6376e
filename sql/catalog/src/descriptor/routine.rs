//! Functions and procedures that users make, and the extensions that bring built-in ones into a schema.

use serde::{Deserialize, Serialize};
use sql_types::PgType;

use super::acl::Acl;
use super::aggregate::{AggregateDefinition, OperatorDefinition};
use crate::definition::StoredDefinition;

/// A function or a procedure. The names in a quoted body are resolved when it runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RoutineDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Its schema.
    #[serde(rename = "schema_id")]
    pub schema_id: u32,
    /// Name; unique in the schema together with the types of its inputs.
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner")]
    pub owner: u32,
    /// Who may execute it.
    #[serde(rename = "acl")]
    pub acl: Acl,
    /// It is run by CALL.
    #[serde(rename = "is_procedure")]
    pub is_procedure: bool,
    /// Present if it is an aggregate.
    #[serde(rename = "aggregate", default, skip_serializing_if = "Option::is_none")]
    pub aggregate: Option<Box<AggregateDefinition>>,
    /// Present if it is an operator. Its name is then its symbol, and its inputs are the operands.
    #[serde(rename = "operator", default, skip_serializing_if = "Option::is_none")]
    pub operator: Option<Box<OperatorDefinition>>,
    /// What its body is written in.
    #[serde(rename = "language")]
    pub language: Language,
    /// Inputs and outputs, as they were declared.
    #[serde(rename = "parameters")]
    pub parameters: Vec<Parameter>,
    /// The type of its value, or of each of them: `record` for several outputs.
    #[serde(rename = "result")]
    pub result: RoutineType,
    /// It gives any number of values.
    #[serde(rename = "returns_set")]
    pub returns_set: bool,
    /// What it may depend on and do.
    #[serde(rename = "volatility")]
    pub volatility: RoutineVolatility,
    /// It is not run for a NULL argument.
    #[serde(rename = "is_strict")]
    pub is_strict: bool,
    /// It runs with the privileges of its owner.
    #[serde(rename = "is_security_definer")]
    pub is_security_definer: bool,
    /// What is set while it runs.
    #[serde(rename = "settings")]
    pub settings: Vec<(String, String)>,
    /// COST, ROWS, PARALLEL and LEAKPROOF: kept and shown, without effect.
    #[serde(rename = "hints")]
    pub hints: PlannerHints,
    /// Its text.
    #[serde(rename = "body")]
    pub body: String,
    /// The resolved form of a BEGIN ATOMIC or RETURN body. It is executed and printed instead of the text.
    #[serde(rename = "standard_body", default, skip_serializing_if = "Option::is_none")]
    pub standard_body: Option<StandardBody>,
    /// The OIDs of the types that users have made and that its defaults name.
    #[serde(rename = "named_types")]
    pub named_types: Vec<u32>,
    /// The cluster version at which it got its name; `None` up to version 4. See [`crate::released_names`].
    #[serde(rename = "named_at_version", default, skip_serializing_if = "Option::is_none")]
    pub named_at_version: Option<u32>,
    /// `None` up to cluster version 5.
    #[serde(rename = "times", default, skip_serializing_if = "Option::is_none")]
    pub times: Option<super::naming::RoutineTimes>,
    /// What COMMENT ON has said of it.
    #[serde(rename = "comment")]
    pub comment: Option<String>,
}

/// An unquoted SQL body, which is resolved when its routine is created.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StandardBody {
    /// BEGIN ATOMIC rather than a single RETURN.
    #[serde(rename = "is_atomic")]
    pub is_atomic: bool,
    /// The statements.
    #[serde(rename = "statements")]
    pub statements: Vec<StoredDefinition>,
    /// The positions of those that were written as `RETURN value`. They are stored as `SELECT value`.
    #[serde(rename = "returns")]
    pub returns: Vec<usize>,
}

/// What a routine is written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum Language {
    #[serde(rename = "sql")]
    Sql,
    #[serde(rename = "plpgsql")]
    Plpgsql,
    /// Of aggregates and operators, which have no body.
    #[serde(rename = "internal")]
    Internal,
}

/// What a routine promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoutineVolatility {
    /// Its value follows from its arguments.
    #[serde(rename = "immutable")]
    Immutable,
    /// It reads as the statement that calls it does, and writes nothing.
    #[serde(rename = "stable")]
    Stable,
    /// Nothing.
    #[serde(rename = "volatile")]
    Volatile,
}

/// What PostgreSQL's planner would be told of a routine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PlannerHints {
    /// COST.
    #[serde(rename = "cost")]
    pub cost: Option<f32>,
    /// ROWS.
    #[serde(rename = "rows")]
    pub rows: Option<f32>,
    /// PARALLEL: `SAFE` or `RESTRICTED`.
    #[serde(rename = "parallel")]
    pub parallel: Option<String>,
    /// LEAKPROOF.
    #[serde(rename = "is_leakproof")]
    pub is_leakproof: bool,
}

/// A parameter of a routine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Parameter {
    /// Empty if it has none.
    #[serde(rename = "name")]
    pub name: String,
    /// Which way its value goes.
    #[serde(rename = "mode")]
    pub mode: ParameterMode,
    /// Its type.
    #[serde(rename = "ty")]
    pub ty: RoutineType,
    /// The default expression.
    #[serde(rename = "default")]
    pub default: Option<StoredDefinition>,
}

/// Which way the value of a parameter goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum ParameterMode {
    #[serde(rename = "in")]
    In,
    #[serde(rename = "out")]
    Out,
    #[serde(rename = "in_out")]
    InOut,
    #[serde(rename = "variadic")]
    Variadic,
    /// A column of RETURNS TABLE.
    #[serde(rename = "table")]
    Table,
}

/// The type of a parameter or of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoutineType {
    /// As it was declared.
    #[serde(rename = "plain")]
    Plain(PgType),
    /// A row of the table or the view of this OID, with the columns that it has at the time.
    #[serde(rename = "row")]
    Row(u32),
}

impl Language {
    /// Its name, and its OID in `pg_language`.
    pub fn entry(self) -> (&'static str, u32) {
        match self {
            Language::Internal => ("internal", 12),
            Language::Sql => ("sql", 14),
            Language::Plpgsql => ("plpgsql", 13_540),
        }
    }
}

impl ParameterMode {
    /// Whether a function is given a value for it.
    pub fn is_input(self) -> bool {
        !matches!(self, ParameterMode::Out | ParameterMode::Table)
    }

    /// Whether it is part of the result.
    pub fn is_output(self) -> bool {
        !matches!(self, ParameterMode::In | ParameterMode::Variadic)
    }
}

impl RoutineType {
    /// The stored form of a declared type.
    pub fn of(declared: PgType) -> Self {
        declared.relation().map_or(RoutineType::Plain(declared), RoutineType::Row)
    }

    /// The declared type.
    pub fn pg_type(self) -> PgType {
        match self {
            RoutineType::Plain(ty) => ty,
            RoutineType::Row(relation) => PgType::row_of(relation),
        }
    }

    /// Whether it is only known for each call.
    pub fn is_polymorphic(self) -> bool {
        self.pg_type().is_polymorphic()
    }
}

impl RoutineDescriptor {
    /// Whether another version of this routine is certain to return the same results.
    pub fn computes_same_as(&self, other: &RoutineDescriptor) -> bool {
        self.aggregate == other.aggregate
            && self.support_routines().eq(other.support_routines())
            && (self.language, &self.body, &self.parameters, self.is_strict, &self.settings)
                == (other.language, &other.body, &other.parameters, other.is_strict, &other.settings)
            && self.standard_body == other.standard_body
    }

    /// The statements of its standard body, if it has one.
    pub fn resolved_statements(&self) -> &[StoredDefinition] {
        self.standard_body.as_ref().map_or(&[], |body| &body.statements)
    }

    /// The parameters that it is given values for.
    pub fn inputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.mode.is_input())
    }

    /// The types of those, by which it is told from others of its name.
    pub fn signature(&self) -> Vec<RoutineType> {
        self.inputs().map(|parameter| parameter.ty).collect()
    }

    /// The types of all its parameters, of its result, and of an aggregate's states.
    pub fn types(&self) -> impl Iterator<Item = RoutineType> {
        let states =
            self.aggregate.iter().flat_map(|aggregate| aggregate.modes()).map(|mode| RoutineType::of(mode.state));
        self.parameters.iter().map(|parameter| parameter.ty).chain([self.result]).chain(states)
    }

    /// The relations whose row types, or arrays of them, are among [its types](Self::types).
    pub fn row_relations(&self) -> impl Iterator<Item = u32> {
        self.types().filter_map(|ty| PgType::relation_of_oid(ty.pg_type().oid()))
    }

    /// The OIDs of the routines that define an aggregate or an operator, including built-in ones.
    pub fn support_routines(&self) -> impl Iterator<Item = u32> {
        let of_aggregate = self.aggregate.iter().flat_map(|aggregate| aggregate.references());
        of_aggregate.chain(self.operator.as_ref().map(|operator| operator.function))
    }

    /// The OIDs of an operator's operand types; 0 for the left one of a prefix operator.
    pub fn operand_oids(&self) -> [u32; 2] {
        [1, 0].map(|from_end| self.parameters.iter().nth_back(from_end).map_or(0, |operand| operand.ty.pg_type().oid()))
    }

    /// The OIDs of the types that users have made and that it cannot do without.
    pub fn user_types(&self) -> impl Iterator<Item = u32> {
        self.types().filter_map(|ty| ty.pg_type().user_oid()).chain(self.named_types.iter().copied())
    }

    /// Whether only triggers can call it.
    pub fn is_trigger(&self) -> bool {
        self.result == RoutineType::Plain(PgType::Trigger)
    }

    /// What it is, in the words of messages.
    pub fn kind(&self) -> &'static str {
        match (&self.aggregate, &self.operator) {
            (Some(_), _) => "aggregate",

            (_, Some(_)) => "operator",
            _ if self.is_procedure => "procedure",
            _ => "function",
        }
    }
}

/// An extension that a database has.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ExtensionDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// The schema that its functions are found in.
    #[serde(rename = "schema_id")]
    pub schema_id: u32,
    /// The OIDs of the extensions that it requires.
    #[serde(rename = "required", default, skip_serializing_if = "Vec::is_empty")]
    pub required: Vec<u32>,
    /// The OIDs of the objects that its script created. It depends on them, and they are dropped with it.
    #[serde(rename = "members", default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<u32>,
    /// That of one of [`crate::Extension::all`].
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner")]
    pub owner: u32,
    /// The OIDs of its stable functions that ALTER FUNCTION has declared immutable. They are the same in every cluster.
    #[serde(rename = "immutable_functions", default, skip_serializing_if = "Vec::is_empty")]
    pub immutable_functions: Vec<u32>,
    /// The cluster version at which it got its name; `None` up to version 5. See [`crate::NameRules`].
    #[serde(rename = "named_at_version", default, skip_serializing_if = "Option::is_none")]
    pub named_at_version: Option<u32>,
    /// What COMMENT ON has said of it.
    #[serde(rename = "comment")]
    pub comment: Option<String>,
}
