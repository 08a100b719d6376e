//! The state that the printing functions pass down the tree.

use sql_catalog::RoutineDescriptor;
use sql_catalog::definition::{NodeId, QueryId, Tree};
use sql_catalog::pg_catalog::Context;
use sql_types::{PgType, Type};

use super::layout::{line, parenthesize};
use super::names::Namespace;

/// An output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    /// PostgreSQL's default: every operation in parentheses.
    Plain,
    /// PostgreSQL's pretty format. Lists wrap at this column: after each entry for 0, and never if it is negative.
    Pretty(i64),
    /// One line that follows the stored tree, without implicit casts. It is meant to be parsed again.
    Source,
}

impl Style {
    /// The style that the `pretty` argument of a catalog function selects.
    pub fn pretty_if(pretty: bool) -> Style {
        if pretty { Style::Pretty(0) } else { Style::Plain }
    }
}

/// A position in the definition being printed.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub context: &'a Context,
    pub tree: &'a Tree,
    pub names: &'a Namespace<'a>,
    pub style: Style,
    /// The routine whose body this is.
    pub routine: Option<&'a RoutineDescriptor>,
    /// Whether columns are printed without their table's name.
    pub omits_table: bool,
    /// The indentation, in columns.
    pub indent: usize,
    /// Prints a subquery; the flag says that the outer query sees its column names. Expressions and FROM items call this
    /// rather than depend on the module that prints queries, which depends on them.
    pub print_query: fn(Scope<'_>, QueryId, bool) -> String,
}

impl Scope<'_> {
    pub fn is_pretty(self) -> bool {
        matches!(self.style, Style::Pretty(_))
    }

    pub fn is_source(self) -> bool {
        self.style == Style::Source
    }

    /// The column at which lists wrap, if they do.
    pub fn wrap_column(self) -> Option<usize> {
        if let Style::Pretty(column) = self.style { usize::try_from(column).ok() } else { Some(0) }
    }

    pub fn indented(self, columns: usize) -> Self {
        Scope { indent: self.indent + columns, ..self }
    }

    /// A line break, followed by the indentation and `extra` spaces.
    pub fn line(self, extra: usize) -> String {
        line(self.indent, extra)
    }

    /// Adds the parentheses that only the pretty style omits.
    pub fn group(self, text: String) -> String {
        parenthesize(!self.is_pretty(), text)
    }

    pub fn base_types(self, ids: &[NodeId]) -> Vec<PgType> {
        ids.iter().map(|id| self.tree[*id].ty.base).collect()
    }

    pub fn type_name(self, ty: &Type) -> String {
        self.context.type_declaration(ty.declared(), ty.typmod)
    }
}
