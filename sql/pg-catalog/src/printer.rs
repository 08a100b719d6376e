//! Prints stored definitions for one session.

use std::sync::Arc;

use sql_catalog::definition::StoredDefinition;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{ColumnDescriptor, TableDescriptor, ViewDefinition};
use sql_context::names::quote_identifier;
use sql_context::{SessionBase, SessionView};
use sql_types::TimeZone;

use crate::deparse::{self, Style};

/// Prints definitions under a session's search path and settings. Legacy text is printed as it is stored.
#[derive(Clone, Copy)]
pub struct Printer<'a>(pub &'a Context);

impl Printer<'_> {
    /// An expression as `pg_get_expr` prints it. `owner`, the table that has it, need not be in the catalog.
    pub fn expression(self, definition: &StoredDefinition, owner: Option<&TableDescriptor>) -> String {
        self.styled(definition, owner, Style::Plain)
    }

    /// Text that resolves to the definition under any search path and time zone, in the default DateStyle and
    /// IntervalStyle. It has no implicit casts, so it can follow a change of a column's type.
    pub fn source(self, definition: &StoredDefinition, owner: Option<&TableDescriptor>) -> String {
        Printer(&self.neutral_context()).styled(definition, owner, Style::Source)
    }

    /// [`Printer::source`] of the expression in a virtual column, as a key of CREATE INDEX.
    pub fn index_key_source(self, table: &TableDescriptor, column: &ColumnDescriptor) -> String {
        let (key, collate) = Printer(&self.neutral_context()).index_key(table, column, Style::Source);
        key + &collate
    }

    /// A column's name, or the index expression that a virtual column holds, for messages.
    pub fn column_label(self, table: &TableDescriptor, column: &ColumnDescriptor) -> String {
        if column.is_virtual() { self.index_key(table, column, Style::Pretty(0)).0 } else { column.name.clone() }
    }

    pub(crate) fn styled(self, definition: &StoredDefinition, owner: Option<&TableDescriptor>, style: Style) -> String {
        match definition {
            StoredDefinition::Resolved(tree) => deparse::definition(self.0, tree, owner, style),
            StoredDefinition::Legacy(text) => text.clone(),
        }
    }

    /// The query of a view, or the condition of a policy or trigger.
    pub(crate) fn query(self, query: &ViewDefinition, owner: &TableDescriptor, style: Style) -> String {
        self.styled(&query.query, Some(owner), style)
    }

    /// A view's query as a statement; `None` for a table.
    pub(crate) fn view(self, view: &TableDescriptor, style: Style) -> Option<String> {
        Some(self.query(view.view.as_ref()?, view, style) + ";")
    }

    /// A key of CREATE INDEX and its COLLATE clause, which may be empty.
    pub(crate) fn index_key(
        self,
        table: &TableDescriptor,
        column: &ColumnDescriptor,
        style: Style,
    ) -> (String, String) {
        match column.generated.as_ref().filter(|_| column.is_virtual()) {
            Some(StoredDefinition::Resolved(tree)) => deparse::index_key(self.0, tree, table, style),
            Some(StoredDefinition::Legacy(text)) => (text.clone(), String::new()),
            None => (quote_identifier(&column.name), String::new()),
        }
    }

    /// A context with default settings, in which only built-in and temporary objects need no schema.
    fn neutral_context(self) -> Context {
        let Context { catalog, session } = self.0;
        let search_path = vec![session.temporary_schema.clone()];
        let base = Arc::new(SessionBase { search_path, ..SessionBase::clone(&session.base) });

        let mut types = session.types.in_default_style();
        types.timezone = TimeZone::UTC;
        Context::with_names(catalog.clone(), SessionView { base, types })
    }
}
