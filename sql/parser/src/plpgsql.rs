//! The tree of a body in PL/pgSQL.
//!
//! Its SQL is not in the tree: each statement, and each expression behind a SELECT, is a [`crate::Statement`] in a list beside it. Names
//! are folded, and not resolved.
//!
//! Source: PostgreSQL 15 manual, chapter 43.

use crate::cursor_statement::Direction;
use crate::routine_statement::TypeSyntax;

/// The place of a statement or an expression in that list.
pub type Sql = usize;

/// The variable in which a CASE statement keeps its operand.
pub const CASE_OPERAND: &str = "case operand";

/// A whole body.
#[derive(Debug)]
pub struct Program {
    /// `#variable_conflict`.
    pub conflict: Option<NameConflict>,
    /// `#print_strict_params`.
    pub prints_strict_params: Option<bool>,
    /// The outermost block.
    pub block: Block,
}

/// What a name means that both a column and a variable have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum NameConflict {
    Error,
    UseVariable,
    UseColumn,
}

/// `[<<label>>] [DECLARE declarations] BEGIN steps [EXCEPTION handlers] END`.
#[derive(Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct Block {
    pub label: Option<String>,
    pub declarations: Vec<(String, Declaration)>,
    pub steps: Vec<Step>,
    /// Each with the SQLSTATEs, or the names, of its conditions.
    pub handlers: Vec<(Vec<String>, Vec<Step>)>,
}

/// What follows the name of a variable.
#[derive(Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum Declaration {
    /// `[CONSTANT] type [COLLATE name] [NOT NULL] [:= default]`.
    Variable {
        ty: TypeSyntax,
        /// Brackets or ARRAY follow `%TYPE` or `%ROWTYPE`.
        is_array: bool,
        collation: Option<sqlparser::ast::ObjectName>,
        is_constant: bool,
        is_not_null: bool,
        default: Option<Sql>,
    },
    /// `ALIAS FOR name`.
    Alias(String),
    /// A bound cursor.
    Cursor(BoundCursor),
}

/// `[[NO] SCROLL] CURSOR [(name type, …)] FOR query`.
#[derive(Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct BoundCursor {
    pub parameters: Vec<(String, TypeSyntax)>,
    pub query: CursorQuery,
}

/// The statement that supplies a cursor's rows.
#[derive(Debug)]
pub struct CursorQuery {
    /// SCROLL or NO SCROLL, if either is written.
    pub scrolls: Option<bool>,
    /// The statement.
    pub source: Source,
}

/// A statement about a cursor variable.
#[derive(Debug)]
pub enum CursorAction {
    /// `OPEN cursor [[NO] SCROLL] FOR source`.
    Open(CursorQuery),
    /// `OPEN cursor [(argument, …)]`, with the arguments in the order of the parameters.
    OpenBound(Vec<Sql>),
    /// `FETCH [movement FROM] cursor INTO target, …`, or MOVE if there are no targets.
    Fetch(Movement, Vec<Target>),
    /// `CLOSE cursor`.
    Close,
}

/// The direction of FETCH or MOVE.
#[derive(Clone, Copy, Debug)]
pub enum Movement {
    /// One without a count.
    Fixed(Direction),
    /// The count's expression, and the direction for its value.
    Counted(Sql, fn(i64) -> Direction),
}

/// A statement, and the line of the body that it begins in.
#[derive(Debug)]
pub struct Step {
    /// From 1.
    pub line: u64,
    /// What it does.
    pub action: Action,
}

/// What a statement does.
#[derive(Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum Action {
    /// A block within another.
    Block(Box<Block>),
    /// `NULL`.
    Nothing,
    /// `target path := value`. The path, if there is one, begins with a subscript.
    Assign { target: Target, path: Vec<Access>, value: Sql },
    /// IF or CASE. A CASE without ELSE has no `otherwise`.
    Choose { operand: Option<Sql>, branches: Vec<(Sql, Vec<Step>)>, otherwise: Option<Vec<Step>> },
    /// `[<<label>>] iteration LOOP steps END LOOP`.
    Loop { label: Option<String>, iteration: Iteration, steps: Vec<Step> },
    /// `{EXIT | CONTINUE} [label] [WHEN condition]`.
    Leave { is_exit: bool, label: Option<String>, condition: Option<Sql> },
    /// `RETURN [value]`.
    Return(Option<Sql>),
    /// `RETURN NEXT [value]`.
    ReturnNext(Option<Sql>),
    /// `RETURN QUERY source`.
    ReturnQuery(Source),
    /// RAISE.
    Raise(Box<Raise>),
    /// `ASSERT condition [, message]`.
    Assert { condition: Sql, message: Option<Sql> },
    /// `PERFORM query`.
    Perform(Sql),
    /// `source [INTO [STRICT] into, …]`.
    Run { source: Source, into: Vec<Target>, is_strict: bool },
    /// `GET [STACKED] DIAGNOSTICS target = item, …`.
    Diagnostics { is_stacked: bool, items: Vec<(Target, String)> },
    /// OPEN, FETCH, MOVE or CLOSE.
    Cursor(Target, CursorAction),
    /// `{COMMIT | ROLLBACK} [AND [NO] CHAIN]`.
    EndTransaction { commits: bool, chains: bool },
}

/// The parts of the name of a variable, or of one of its fields.
pub type Target = Vec<String>;

/// A step from a value to one of its parts.
#[derive(Debug)]
pub enum Access {
    /// `[index]`.
    Index(Sql),
    /// `[[lower]:[upper]]`.
    Slice([Option<Sql>; 2]),
    /// `.name`.
    Field(String),
}

/// Where a statement of SQL comes from.
#[derive(Debug)]
pub enum Source {
    /// It is written there.
    Written(Sql),
    /// `EXECUTE text [USING value, …]`.
    Execute(Sql, Vec<Sql>),
}

/// How often a loop runs.
#[derive(Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum Iteration {
    /// `[WHILE condition]`.
    While(Option<Sql>),
    /// `FOR name IN [REVERSE] from .. to [BY by]`.
    Integers { name: String, is_reverse: bool, from: Sql, to: Sql, by: Option<Sql> },
    /// `FOR target, … IN source`.
    Rows(Vec<Target>, Source),
    /// `FOR record IN cursor [(argument, …)]`.
    Cursor { record: Target, cursor: Target, arguments: Vec<Sql> },
    /// `FOREACH target, … [SLICE dimensions] IN ARRAY array`.
    Elements(Vec<Target>, usize, Sql),
}

/// `RAISE [level] [condition | 'format', argument, …] [USING option = value, …]`.
#[derive(Debug, Default)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct Raise {
    /// In capitals, as a client is told it; none for EXCEPTION.
    pub level: Option<&'static str>,
    /// A SQLSTATE or its name.
    pub condition: Option<String>,
    pub format: Option<String>,
    pub arguments: Vec<Sql>,
    pub options: Vec<(&'static str, Sql)>,
}

impl Action {
    /// What errors call it.
    pub fn name(&self) -> &'static str {
        match self {
            Action::Block(_) | Action::Nothing => "statement block",
            Action::Assign { .. } => "assignment",
            Action::Choose { operand: None, otherwise: Some(_), .. } => "IF",
            Action::Choose { .. } => "CASE",
            Action::Loop { iteration: Iteration::While(None), .. } => "LOOP",
            Action::Loop { iteration: Iteration::While(_), .. } => "WHILE",
            Action::Loop { iteration: Iteration::Integers { .. }, .. } => "FOR with integer loop variable",
            Action::Loop { iteration: Iteration::Rows(..), .. } => "FOR over SELECT rows",
            Action::Loop { iteration: Iteration::Cursor { .. }, .. } => "FOR over cursor",
            Action::Loop { .. } => "FOREACH over array",
            Action::Leave { is_exit: true, .. } => "EXIT",
            Action::Leave { .. } => "CONTINUE",
            Action::Return(_) => "RETURN",
            Action::ReturnNext(_) => "RETURN NEXT",
            Action::ReturnQuery(_) => "RETURN QUERY",
            Action::Raise(_) => "RAISE",
            Action::Assert { .. } => "ASSERT",
            Action::Perform(_) => "PERFORM",
            Action::Run { source: Source::Execute(..), .. } => "EXECUTE",
            Action::Run { .. } => "SQL statement",
            Action::Diagnostics { .. } => "GET DIAGNOSTICS",
            Action::Cursor(_, CursorAction::Open(_) | CursorAction::OpenBound(_)) => "OPEN",
            Action::Cursor(_, CursorAction::Fetch(_, into)) if into.is_empty() => "MOVE",
            Action::Cursor(_, CursorAction::Fetch(..)) => "FETCH",
            Action::Cursor(_, CursorAction::Close) => "CLOSE",
            Action::EndTransaction { commits: true, .. } => "COMMIT",
            Action::EndTransaction { .. } => "ROLLBACK",
        }
    }
}
