//! Expands a definition into a syntax tree, so that the ordinary binder can bind it.
//!
//! ```text
//!   SELECT fee(b.amount) AS due FROM bills b WHERE b.at > '2030-01-01'
//!   SELECT #1(#0)        AS due FROM #0      WHERE #2   > #3
//! ```
//!
//! Wherever the source had a literal or the name of an object, the expansion has a *pin*: the index of a node or of a
//! range entry. The binder resolves pins in the definition (see `pinned`), never in the catalog's names. Only built-in
//! functions, WITH queries and result columns keep their names.

mod expression;
mod query;
mod write;

use sql_catalog::definition::Tree;
use sql_parser::Annotations;
use sqlparser::ast::{self, Ident};
use sqlparser::tokenizer::{Location, Span};

/// The state of one expansion.
pub(super) struct Expander<'a> {
    tree: &'a Tree,
    pub annotations: Annotations,
    last_column: u64,
}

impl<'a> Expander<'a> {
    pub fn new(tree: &'a Tree) -> Self {
        Expander { tree, annotations: Annotations::default(), last_column: 0 }
    }

    /// A unique position to attach an annotation to. Errors do not report positions on line 0.
    fn next_span(&mut self) -> Span {
        self.last_column += 1;
        let location = Location::new(0, self.last_column);
        Span::new(location, location)
    }
}

/// The index that a pin stands for.
pub(super) fn pin_index(pin: &str) -> Option<usize> {
    pin.strip_prefix('#')?.parse().ok()
}

fn pin(index: usize) -> Ident {
    quoted(format!("#{index}"))
}

fn quoted(name: impl Into<String>) -> Ident {
    Ident::with_quote('"', name)
}

/// The type of a node, or of a range entry's column.
fn pinned_type(indexes: &[usize]) -> ast::DataType {
    ast::DataType::Custom(indexes.iter().copied().map(pin).collect::<Vec<_>>().into(), Vec::new())
}
