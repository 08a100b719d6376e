//! Which parts of a table's indexes a scan reads, in terms of values that are known when it starts.

use std::ops::Deref;

use sql_bind::tree::{self, Comparison, Expr, Op, Subquery, SubqueryKind, Traits};
use sql_catalog::{IndexDescriptor, Table};

/// Reads a table through an access path.
#[derive(Clone, Debug)]
pub struct Scan {
    /// The table and its columns.
    pub source: tree::Scan,
    /// How its rows are found.
    pub access: Access,
}

impl Deref for Scan {
    type Target = tree::Scan;

    fn deref(&self) -> &tree::Scan {
        &self.source
    }
}

/// How the rows of a table are found.
#[derive(Clone, Debug)]
pub struct Access {
    /// The rows that any of these leads to, each once.
    pub paths: Vec<Path>,
    /// From the end of the index to its start.
    pub reverse: bool,
    /// No condition relies on it: it may read more than its paths say.
    pub is_rechecked: bool,
    /// The conditions that its path ensures, and that the plan therefore does not test.
    pub implied: Vec<Expr>,
    /// Tests of parameters and outer columns. Unless all hold, its conditions would reject every row that it finds.
    pub key_tests: Vec<Expr>,
    /// All its rows are needed, in whatever order.
    pub is_unordered: bool,
    /// Its order replaces a sort, so the rows of several regions must be merged.
    pub is_ordered: bool,
    /// The one secondary index of all its paths, if its entries have all that is asked of the rows: those are not read then.
    pub covering_index: Option<usize>,
    /// How many rows are likely to be asked for, as terms of a sum; empty for all.
    pub wanted: Vec<Expr>,
}

/// A part of an index.
#[derive(Clone, Debug, Default)]
pub struct Path {
    /// Its place among the secondary indexes; `None` for the primary one.
    pub index: Option<usize>,
    /// What the first columns are.
    pub equal: Vec<Equal>,
    /// What holds for those that follow.
    pub bounds: Vec<Bound>,
}

/// The values of one column.
#[derive(Clone, Debug)]
pub enum Equal {
    /// One value.
    Value(Expr),
    /// The elements of an array.
    Any(Expr),
    /// One column, by position, of the rows of this `IN` subquery. A path takes all such values from the same row.
    Rows(Expr, usize),
    /// NULL, for IS NULL.
    Null,
    /// For the first column of a REGIONAL BY ROW table's index: every region. An expression narrows that to the one which
    /// it names, unless it fails.
    Region(Option<Expr>),
}

/// A limit to the columns behind those that are fixed.
#[derive(Clone, Debug)]
pub enum Bound {
    /// They compare so with these values, as rows do.
    Compare(Comparison, Vec<Expr>),
    /// The next one matches this pattern of LIKE.
    Like(Expr),
    /// The next one is not NULL.
    NotNull,
    /// Of an inverted index, whose paths have no other bounds: the column in this place stands so to a value.
    Search(usize, SearchOperator, Expr),
    /// Of a vector index, whose paths have no other bounds. It excludes no row: those nearest to the value come first.
    Nearest(Expr),
}

/// An operator that an inverted index serves, with the column on its left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchOperator {
    /// A comparison of an ordered column.
    Compare(Comparison),
    /// `= ANY` of an ordered column.
    AnyOf,
    /// IS NULL of an ordered column. The value is NULL.
    IsNull,
    /// LIKE of an ordered column, which is searched for the pattern's prefix.
    Prefix,
    /// Another operator that the column's terms serve.
    Symbol(&'static str),
}

impl Default for Access {
    /// The whole table.
    fn default() -> Self {
        Access {
            paths: vec![Path::default()],
            reverse: false,
            is_rechecked: true,
            implied: Vec::new(),
            key_tests: Vec::new(),
            is_unordered: false,
            is_ordered: false,
            covering_index: None,
            wanted: Vec::new(),
        }
    }
}

impl Access {
    /// The expressions that its keys are made of.
    pub fn for_each_expr<'a>(&'a self, visit: &mut impl FnMut(&'a Expr)) {
        for path in &self.paths {
            for equal in &path.equal {
                if let Equal::Value(expr) | Equal::Any(expr) | Equal::Rows(expr, _) | Equal::Region(Some(expr)) = equal
                {
                    visit(expr);
                }
            }
            for bound in &path.bounds {
                match bound {
                    Bound::Compare(_, values) => values.iter().for_each(&mut *visit),
                    Bound::Like(value) | Bound::Search(.., value) | Bound::Nearest(value) => visit(value),
                    Bound::NotNull => {}
                }
            }
        }
    }

    /// Whether its keys depend on outer columns, and can be computed ahead for many outer rows.
    pub fn is_lookup(&self) -> bool {
        let (mut is_correlated, mut waits) = (false, false);
        self.for_each_expr(&mut |value| {
            is_correlated |= value.uses(|_| true);
            waits |= value.traits.has(Traits::WAITS);
        });
        is_correlated && !waits && self.nearest().is_none()
    }

    /// If it searches a vector index: its only path, and the vector to search for.
    pub fn nearest(&self) -> Option<(&Path, &Expr)> {
        let [path] = &self.paths[..] else { return None };
        if let [Bound::Nearest(query)] = &path.bounds[..] { Some((path, query)) } else { None }
    }

    /// Whether it finds one row at most.
    pub fn is_point(&self, table: &Table) -> bool {
        let [path] = &self.paths[..] else { return false };
        path.is_unique(table) && path.equal.iter().all(|equal| matches!(equal, Equal::Value(_) | Equal::Region(_)))
    }

    /// Whether one of its paths is read separately in several regions.
    pub fn spans_regions(&self, table: &Table) -> bool {
        self.paths.iter().any(|path| path.spans_regions(table))
    }

    /// Whether it reads the gateway's region before the others, because that may suffice.
    pub fn is_home_first(&self, table: &Table) -> bool {
        self.spans_regions(table)
            && !self.is_ordered
            && (!self.wanted.is_empty() || self.paths.iter().all(|path| path.is_unique(table)))
    }
}

impl Path {
    /// The index that it is a part of.
    pub fn index_in<'t>(&self, table: &'t Table) -> &'t IndexDescriptor {
        self.index.map_or(&table.primary, |at| &table.indexes[at])
    }

    /// The subquery that gives its keys.
    pub fn subquery(&self) -> Option<&Subquery> {
        self.equal.iter().find_map(|equal| match equal {
            Equal::Rows(Expr { op: Op::Subquery(subquery), .. }, _) => Some(&**subquery),
            _ => None,
        })
    }

    /// The hint that gives its keys. Its scan is rechecked, and may read the whole index instead.
    pub fn hint(&self) -> Option<&Subquery> {
        self.subquery().filter(|subquery| subquery.kind == SubqueryKind::Keys)
    }

    /// Whether it is a search of an inverted index.
    pub fn is_search(&self) -> bool {
        matches!(self.bounds[..], [Bound::Search(..), ..])
    }

    /// Whether it is all of its index.
    pub fn is_whole(&self) -> bool {
        matches!(self.equal[..], [] | [Equal::Region(None)])
            && self.bounds.iter().all(|bound| matches!(bound, Bound::NotNull))
    }

    /// Whether it is read separately in several regions.
    pub fn spans_regions(&self, table: &Table) -> bool {
        table.is_regional() && matches!(self.equal[..], [Equal::Region(_) | Equal::Any(_), ..])
    }

    /// What its columns after the region are fixed to.
    pub fn equal_within_region(&self, table: &Table) -> &[Equal] {
        self.equal.get(usize::from(table.is_regional())..).unwrap_or_default()
    }

    /// Whether each combination of its values is that of one row at most.
    pub fn is_unique(&self, table: &Table) -> bool {
        let index = self.index_in(table);
        (self.index.is_none() || index.has_unique_keys())
            && self.equal.len() == index.columns.len()
            && (index.implicit_columns > 0 || !matches!(self.equal[..], [Equal::Region(_), ..]))
            && !self.equal.iter().any(|equal| matches!(equal, Equal::Null))
    }
}
