//! The views, policies and trigger conditions that enclose an expression.
//!
//! Up to cluster version 4 they were stored as SQL text, which is resolved under its author's search path. Its descriptor
//! lists the objects that it found at creation, and lookups skip all others.

use sql_catalog::{Table, ViewDefinition};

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

impl<'a> Views<'a> {
    /// The innermost definition, if it is text.
    pub fn legacy(&self) -> Option<&'a ViewDefinition> {
        self.definition.filter(|definition| definition.query.resolved().is_none())
    }

    /// The only routines that such text may call.
    pub fn legacy_routines(&self) -> Option<&'a [u32]> {
        self.legacy().map(|legacy| &legacy.routines[..])
    }

    /// How many of a relation's visible columns count. Text does not see those that were added later.
    pub fn known_columns(&self, table: &Table) -> usize {
        match self.legacy().and_then(|legacy| legacy.dependency_on(table.id)) {
            Some(read) => table.visible_positions.partition_point(|at| table.columns[*at].id < read.next_column_id),
            None => table.visible_positions.len(),
        }
    }

    pub fn is_within(&self) -> bool {
        self.definition.is_some()
    }

    /// Within how many definitions of the relation with this OID the expression is.
    pub fn times_within(&self, id: u32) -> usize {
        self.open.iter().filter(|open| **open == id).count()
    }
}
