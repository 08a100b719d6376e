//! The statements about functions, procedures, triggers and extensions.

use sqlparser::ast::{ConstraintCharacteristics, DataType, Expr, Ident, ObjectName};

/// One of them.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum RoutineStatement {
    /// CREATE FUNCTION or CREATE PROCEDURE.
    Create(NewRoutine),
    /// `CREATE [OR REPLACE] AGGREGATE name [(parameters)] (attributes)`.
    CreateAggregate {
        or_replace: bool,
        name: ObjectName,
        parameters: Option<Vec<ParameterSyntax>>,
        attributes: Vec<Attribute>,
    },
    /// `CREATE OPERATOR name (attributes)`.
    CreateOperator { name: ObjectName, attributes: Vec<Attribute> },
    /// `CREATE CAST (source AS target) WITH {FUNCTION function | INOUT} [AS {ASSIGNMENT | IMPLICIT}]`.
    CreateCast { types: [TypeSyntax; 2], function: Option<RoutineName>, context: Option<&'static str> },

    /// `ALTER OPERATOR operator SET (attributes)`.
    AlterOperator { operator: RoutineName, attributes: Vec<Attribute> },
    /// `ALTER FUNCTION routine option …`.
    Alter { routine: RoutineName, options: Vec<RoutineOption> },
    /// CREATE TRIGGER.
    CreateTrigger(NewTrigger),
    /// `CREATE EXTENSION [IF NOT EXISTS] name [SCHEMA schema] [VERSION version] [CASCADE]`.
    CreateExtension { name: Ident, if_not_exists: bool, schema: Option<Ident>, version: Option<String>, cascade: bool },

    /// `ALTER EXTENSION name UPDATE [TO version]`.
    UpdateExtension { name: Ident, version: Option<String> },
}

/// `CREATE [OR REPLACE] {FUNCTION | PROCEDURE} name (parameters) [RETURNS [SETOF] result] options`.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct NewRoutine {
    pub or_replace: bool,
    pub is_procedure: bool,
    pub name: ObjectName,
    /// The columns of RETURNS TABLE are the last of them.
    pub parameters: Vec<ParameterSyntax>,
    pub result: Option<TypeSyntax>,
    pub returns_set: bool,
    pub options: Vec<RoutineOption>,
}

/// `name [= value]` in the definition of an aggregate or an operator.
pub type Attribute = (String, Option<AttributeValue>);

/// The value of an [`Attribute`]. The attribute's name decides which kind it is.
#[derive(Clone, Debug)]
pub enum AttributeValue {
    /// A type.
    Type(TypeSyntax),
    /// A function or an operator.
    Name(ObjectName),
    /// A string, a number or a word.
    Text(String),
}

/// `[mode] [name] type [DEFAULT default]`.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct ParameterSyntax {
    /// `in`, `out`, `inout`, `variadic` or `table`.
    pub mode: &'static str,
    /// The mode was written, rather than left to default.
    pub has_mode: bool,
    pub name: Option<Ident>,
    pub ty: TypeSyntax,
    /// As a table would keep it.
    pub default: Option<String>,
}

/// How the type of a parameter, a result or a variable is written.
#[derive(Clone, Debug)]
pub enum TypeSyntax {
    /// By its name, which may be that of a table.
    Named(DataType),
    /// `name%TYPE`.
    TypeOf(ObjectName),
    /// `table%ROWTYPE`.
    RowOf(ObjectName),
}

/// What may be said of a routine.
#[derive(Clone, Debug)]
pub enum RoutineOption {
    /// `AS 'body'`.
    Body(String),
    /// `BEGIN ATOMIC statement; … END` or `RETURN value`.
    StandardBody {
        /// Whether it is the former.
        is_atomic: bool,
        /// The text of each statement, with SELECT in place of RETURN.
        statements: Vec<String>,
        /// The positions of the RETURN statements.
        returns: Vec<usize>,
    },
    /// `LANGUAGE name`.
    Language(String),
    /// `immutable`, `stable` or `volatile`.
    Volatility(&'static str),
    /// STRICT, or CALLED ON NULL INPUT.
    Strict(bool),
    /// SECURITY DEFINER, or INVOKER.
    SecurityDefiner(bool),
    /// `[NOT] LEAKPROOF`.
    Leakproof(bool),
    /// `PARALLEL word`.
    Parallel(String),
    /// `COST n`, as it is written.
    Cost(String),
    /// `ROWS n`, likewise.
    Rows(String),
    /// SET or RESET.
    Setting(SettingChange),
}

/// A routine that is there: `name [(parameters)]`.
#[derive(Clone, Debug)]
pub struct RoutineName {
    /// What it has to be.
    pub class: ObjectClass,
    /// Its name.
    pub name: ObjectName,
    /// What tells it from others of that name.
    pub parameters: Option<Vec<ParameterSyntax>>,
}

/// `CREATE [OR REPLACE] TRIGGER name {BEFORE | AFTER} events ON table [FOR EACH …] [WHEN (condition)] EXECUTE FUNCTION function (arguments)`.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct NewTrigger {
    pub or_replace: bool,
    pub name: Ident,
    /// BEFORE or INSTEAD OF.
    pub is_before: bool,
    pub is_instead: bool,
    pub events: Vec<&'static str>,
    /// Those of UPDATE OF.
    pub columns: Vec<Ident>,
    pub table: ObjectName,
    pub is_for_each_row: bool,
    /// As it is written.
    pub condition: Option<String>,
    pub function: ObjectName,
    pub arguments: Vec<String>,
    /// `REFERENCING OLD TABLE name`.
    pub old_table: Option<String>,
    /// `REFERENCING NEW TABLE name`.
    pub new_table: Option<String>,
    /// For CREATE CONSTRAINT TRIGGER: `[FROM table] [deferrability]`.
    pub constraint: Option<(Option<ObjectName>, Option<ConstraintCharacteristics>)>,
}

/// What is kept for a setting: with a role, a database or a routine.
#[derive(Clone, Debug)]
pub enum SettingChange {
    /// `SET name {TO | =} value, …`.
    Set(ObjectName, Vec<Expr>),
    /// `SET name FROM CURRENT`.
    FromCurrent(ObjectName),
    /// `RESET name`; none for ALL.
    Reset(Option<ObjectName>),
}

/// What kind of objects a statement names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum ObjectClass {
    Table,
    Sequence,
    Database,
    Schema,
    Function,
    Procedure,
    /// Either of the two.
    Routine,
    Aggregate,
    Operator,
    Type,
    Language,
    Parameter,
    LargeObject,
}
