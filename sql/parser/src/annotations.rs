//! Clauses that sqlparser's tree has no place for.
//!
//! Each is kept beside the tree, under the place in the text of the node that it belongs to. They are lost when a tree is printed, so
//! none of them may stand in an expression that a table keeps. What may stand there is a node that prints as it is written:
//! [`BETWEEN_SYMMETRIC`].

use std::collections::{BTreeMap, BTreeSet};

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    AccessExpr, Expr, ForeignKeyConstraint, FunctionArg, FunctionArgExpr, Ident, IndexColumn, Insert, ObjectName,
    ObjectNamePart, Select, Spanned, SqlOption,
};
use sqlparser::tokenizer::Location;

/// The custom operator of `x BETWEEN SYMMETRIC a AND b`. Its right operand is `a AND b`.
pub const BETWEEN_SYMMETRIC: &str = "BETWEEN SYMMETRIC";

/// The name, without quotes, of the table function `ROWS FROM (f(…), …)`. Its arguments are the calls.
pub const ROWS_FROM: &str = "ROWS FROM";

/// The column and the subscripts of a target of assignment, if it has subscripts: `UPDATE t SET a[1] = …`, `INSERT INTO t (a[1:2]) …`.
///
/// sqlparser's tree has a name there, of which a part may be a call. The subscripts are that call's argument, so that whoever walks
/// the tree finds their expressions.
pub fn subscripted_target(name: &ObjectName) -> Option<(&Ident, &[AccessExpr])> {
    let [ObjectNamePart::Identifier(column), ObjectNamePart::Function(call)] = &name.0[..] else { return None };
    match &call.args[..] {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::CompoundFieldAccess { access_chain, .. }))] => {
            Some((column, access_chain))
        }
        _ => None,
    }
}

/// What a statement says beside its tree.
#[derive(Debug, Default)]
pub struct Annotations {
    /// By the word INSERT.
    pub(crate) overriding: BTreeSet<Location>,
    /// Likewise.
    pub(crate) inferences: BTreeMap<Location, Inference>,
    /// By the first column of the key.
    pub(crate) bucket_counts: BTreeMap<Location, String>,
    /// By the name of the function, or of the window in a WINDOW clause.
    pub(crate) exclusions: BTreeMap<Location, FrameExclusion>,
    /// The clauses that say KEY, as FOR KEY SHARE and FOR NO KEY UPDATE do: by the word SELECT, and their place among its locks.
    pub(crate) key_locks: BTreeSet<(Location, usize)>,
    /// By the first column of the key.
    pub(crate) included: BTreeMap<Location, Vec<Ident>>,
    /// `WITH (…)` of a key, by its first column.
    pub(crate) key_options: BTreeMap<Location, Vec<SqlOption>>,
    /// The columns behind ON DELETE SET NULL or SET DEFAULT, by the name of the referenced table.
    pub(crate) set_on_delete: BTreeMap<Location, Vec<Ident>>,
    /// By the name of the WITH query.
    pub(crate) traversals: BTreeMap<Location, Traversal>,
    /// By the name of the identity column, or the last part of the name behind CREATE SEQUENCE.
    pub(crate) sequences: BTreeMap<Location, crate::SequenceClauses>,
    /// Of the statement, if it is a COPY.
    pub copy: CopyClauses,
    /// The modes of a transaction that the tree has no place for, each as the name and the value of its setting.
    pub transaction_modes: Vec<(&'static str, &'static str)>,
    /// The names that were too long, whole.
    pub truncated_names: Vec<String>,
}

/// What `ON CONFLICT (…) WHERE …` says of an index beside the names of its columns.
#[derive(Debug, Default)]
pub struct Inference {
    /// The elements that are no plain names.
    pub expressions: Vec<Expr>,
    /// What holds for the rows that a partial index has.
    pub predicate: Option<Expr>,
}

/// What COPY says beside its tree.
#[derive(Debug, Default)]
pub struct CopyClauses {
    /// `HEADER MATCH`.
    pub matches_header: bool,
    /// `FORCE_QUOTE *`.
    pub quotes_all: bool,
    /// WHERE, as it is written.
    pub condition: Option<String>,
}

/// The clauses behind a recursive WITH query, which give it further columns.
#[derive(Debug)]
pub struct Traversal {
    /// SEARCH.
    pub search: Option<Search>,
    /// CYCLE.
    pub cycle: Option<Cycle>,
}

/// `SEARCH {DEPTH | BREADTH} FIRST BY by SET sequence`.
#[derive(Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct Search {
    pub is_depth_first: bool,
    pub by: Vec<Ident>,
    pub sequence: Ident,
}

/// `CYCLE by SET mark [TO value DEFAULT value] USING path`.
#[derive(Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct Cycle {
    pub by: Vec<Ident>,
    pub mark: Ident,
    pub values: Option<[Expr; 2]>,
    pub path: Ident,
}

/// The rows that EXCLUDE takes out of a window's frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FrameExclusion {
    /// None.
    #[default]
    NoOthers,
    /// The row at hand.
    CurrentRow,
    /// The row at hand and its peers.
    Group,
    /// Its peers, but not the row itself.
    Ties,
}

impl Annotations {
    /// Those of a tree that says all by itself.
    pub const NONE: &Annotations = &Annotations {
        transaction_modes: Vec::new(),
        overriding: BTreeSet::new(),
        inferences: BTreeMap::new(),
        bucket_counts: BTreeMap::new(),
        exclusions: BTreeMap::new(),
        key_locks: BTreeSet::new(),
        included: BTreeMap::new(),
        key_options: BTreeMap::new(),
        set_on_delete: BTreeMap::new(),
        traversals: BTreeMap::new(),
        sequences: BTreeMap::new(),
        copy: CopyClauses { matches_header: false, quotes_all: false, condition: None },
        truncated_names: Vec::new(),
    };

    /// Whether OVERRIDING SYSTEM VALUE follows this word INSERT.
    pub fn overrides_system_value(&self, insert: &AttachedToken) -> bool {
        self.overriding.contains(&insert.0.span.start)
    }

    /// What the ON CONFLICT of an INSERT says beside its tree, if it names columns or expressions.
    pub fn inference(&self, insert: &Insert) -> Option<&Inference> {
        self.inferences.get(&insert.insert_token.0.span.start)
    }

    /// The value, as it is written, of `USING HASH WITH (bucket_count = …)` behind the columns of a key or an index.
    pub fn bucket_count(&self, columns: &[IndexColumn]) -> Option<&str> {
        self.bucket_counts.get(&place_of_key(columns)?).map(String::as_str)
    }

    /// The names behind the INCLUDE that follows the columns of a key.
    pub fn included(&self, columns: &[IndexColumn]) -> &[Ident] {
        place_of_key(columns).and_then(|place| self.included.get(&place)).map_or(&[], Vec::as_slice)
    }

    /// The storage parameters that follow the columns of a key.
    pub fn key_options(&self, columns: &[IndexColumn]) -> &[SqlOption] {
        place_of_key(columns).and_then(|place| self.key_options.get(&place)).map_or(&[], Vec::as_slice)
    }

    /// The columns that a foreign key names behind ON DELETE SET NULL or SET DEFAULT.
    pub fn set_on_delete(&self, key: &ForeignKeyConstraint) -> &[Ident] {
        self.set_on_delete.get(&key.foreign_table.span().start).map_or(&[], Vec::as_slice)
    }

    /// The clauses of the new sequence, or of the identity column, that this name defines.
    pub fn sequence_clauses(&self, name: &Ident) -> crate::SequenceClauses {
        self.sequences.get(&name.span.start).cloned().unwrap_or_default()
    }

    /// SEARCH and CYCLE of the WITH query of this name, if it has either.
    pub fn traversal(&self, name: &Ident) -> Option<&Traversal> {
        self.traversals.get(&name.span.start)
    }

    /// Whether this one of a query's locking clauses is the weaker of its kind: FOR KEY SHARE, or FOR NO KEY UPDATE.
    pub fn is_key_lock(&self, select: &Select, place: usize) -> bool {
        self.key_locks.contains(&(select.select_token.0.span.start, place))
    }

    /// What the frame excludes that stands behind this name: of a function with `OVER (…)`, or of a window where it is defined.
    pub fn frame_exclusion(&self, name: &Ident) -> FrameExclusion {
        self.exclusions.get(&name.span.start).copied().unwrap_or_default()
    }
}

/// Where a key's first column stands.
pub(crate) fn place_of_key(columns: &[IndexColumn]) -> Option<Location> {
    columns.first().map(|first| first.column.expr.span().start)
}
