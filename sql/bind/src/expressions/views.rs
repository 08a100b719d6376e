//! The views, policies and trigger conditions that enclose an expression.

use sql_catalog::ViewDefinition;

/// The enclosing definitions.
#[derive(Clone, Default)]
pub(crate) struct Views<'a> {
    /// The innermost one.
    pub definition: Option<&'a ViewDefinition>,
    /// The OIDs of their relations, the outermost first.
    pub open: Vec<u32>,
    /// The sum of their nesting depths.
    pub levels: usize,
    /// A new view, condition or standard body is being defined.
    pub is_defining: bool,
}

impl Views<'_> {
    pub fn is_within(&self) -> bool {
        self.definition.is_some()
    }

    /// Within how many definitions of the relation with this OID the expression is.
    pub fn times_within(&self, id: u32) -> usize {
        self.open.iter().filter(|open| **open == id).count()
    }
}
