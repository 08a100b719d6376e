//! Clauses of queries that sqlparser's tree has no place for.
//!
//! Each is kept beside the tree, under the place in the text of the node that it belongs to. They are lost when a tree is printed, so
//! none of them may stand in an expression that a table keeps. What may stand there is a node that prints as it is written:
//! [`BETWEEN_SYMMETRIC`], or the operator of a [sort key](sort_key_parts).

use std::collections::{BTreeMap, BTreeSet};

use sqlparser::ast::{BinaryOperator, Expr, Ident, ObjectName, OrderByExpr, Select};
use sqlparser::tokenizer::Location;

/// The custom operator of `x BETWEEN SYMMETRIC a AND b`. Its right operand is `a AND b`.
pub const BETWEEN_SYMMETRIC: &str = "BETWEEN SYMMETRIC";

/// The custom operator of the sort key `x USING operator`. Its right operand is the operator's qualified name.
pub(crate) const SORT_USING: &str = "USING";

/// The name, without quotes, of the table function `ROWS FROM (f(…), …)`. Its arguments are the calls.
pub const ROWS_FROM: &str = "ROWS FROM";

/// The value of a sort key, and the qualified name of the operator after USING, which is empty if there is none.
pub fn sort_key_parts(key: &OrderByExpr) -> (&Expr, &[Ident]) {
    match &key.expr {
        Expr::BinaryOp { left, op: BinaryOperator::Custom(word), right }
            if word == SORT_USING
                && let Expr::CompoundIdentifier(operator) = &**right =>
        {
            (left, operator)
        }
        value => (value, &[]),
    }
}

/// What a statement says beside its tree.
#[derive(Debug, Default)]
pub struct Annotations {
    /// By the name of the function, or of the window in a WINDOW clause.
    pub(crate) exclusions: BTreeMap<Location, FrameExclusion>,
    /// The clauses that say KEY, as FOR KEY SHARE and FOR NO KEY UPDATE do: by the word SELECT, and their place among its locks.
    pub(crate) key_locks: BTreeSet<(Location, usize)>,
    /// By the name of the WITH query.
    pub(crate) traversals: BTreeMap<Location, Traversal>,
    /// The queries with GROUP BY DISTINCT, by the word SELECT.
    pub(crate) distinct_groupings: BTreeSet<Location>,
    /// The alias after `USING (…)`, by the first name in that list.
    pub(crate) using_aliases: BTreeMap<Location, Ident>,
    /// The names that were too long, whole.
    pub truncated_names: Vec<String>,
}

/// The clauses behind a recursive WITH query, which give it further columns.
#[derive(Debug, PartialEq)]
pub struct Traversal {
    /// SEARCH.
    pub search: Option<Search>,
    /// CYCLE.
    pub cycle: Option<Cycle>,
}

/// `SEARCH {DEPTH | BREADTH} FIRST BY by SET sequence`.
#[derive(Debug, PartialEq)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct Search {
    pub is_depth_first: bool,
    pub by: Vec<Ident>,
    pub sequence: Ident,
}

/// `CYCLE by SET mark [TO value DEFAULT value] USING path`.
#[derive(Debug, PartialEq)]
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
        exclusions: BTreeMap::new(),
        key_locks: BTreeSet::new(),
        traversals: BTreeMap::new(),
        distinct_groupings: BTreeSet::new(),
        using_aliases: BTreeMap::new(),
        truncated_names: Vec::new(),
    };

    /// SEARCH and CYCLE of the WITH query of this name, if it has either.
    pub fn traversal(&self, name: &Ident) -> Option<&Traversal> {
        self.traversals.get(&name.span.start)
    }

    /// Whether this one of a query's locking clauses is the weaker of its kind: FOR KEY SHARE, or FOR NO KEY UPDATE.
    pub fn is_key_lock(&self, select: &Select, place: usize) -> bool {
        self.key_locks.contains(&(select.select_token.0.span.start, place))
    }

    /// Whether a query says GROUP BY DISTINCT.
    pub fn has_distinct_sets(&self, select: &Select) -> bool {
        self.distinct_groupings.contains(&select.select_token.0.span.start)
    }

    /// The alias after a join's USING list.
    pub fn using_alias(&self, columns: &[ObjectName]) -> Option<&Ident> {
        self.using_aliases.get(&columns.first()?.0.first()?.as_ident()?.span.start)
    }

    /// What the frame excludes that stands behind this name: of a function with `OVER (…)`, or of a window where it is defined.
    pub fn frame_exclusion(&self, name: &Ident) -> FrameExclusion {
        self.exclusions.get(&name.span.start).copied().unwrap_or_default()
    }
}
