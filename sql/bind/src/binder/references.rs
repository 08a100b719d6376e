//! Where the text of a view names relations and their columns, so that it can be made to follow one that gets another name.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use sql_catalog::{Table, ViewDefinition};
use sql_error::SqlError;
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_functions::FunctionContext;
use sql_parser::{KeptQuery, parse_view};
use sqlparser::ast::{self, Ident};

use super::view::SELECT;
use super::{Binder, Clause, Result, normalize};
use crate::tree::{ColumnId, Expr, LockedTable};

/// A place in a query that names a relation, or a column of one in a FROM around it.
#[derive(Clone, Debug)]
pub struct Reference {
    /// Its bytes, with those of its qualifiers.
    pub bytes: Range<usize>,
    /// The OID of the relation.
    pub table: u32,
    /// The column's ID, and the SQL text of a qualifier that refers to its relation there.
    pub column: Option<(u32, String)>,
    /// The query knows something by that name: it is all of an item of FROM or of a select list, without an alias.
    pub gives_name: bool,
}

/// The qualifier of a column or a `*`, where it refers to a relation without an alias.
#[derive(Clone, Debug)]
pub struct Qualifier {
    /// Its bytes, without the final dot.
    pub bytes: Range<usize>,
    /// The OID of the relation.
    pub table: u32,
    /// Whether it includes the schema.
    pub has_schema: bool,
}

/// What is noted while a view's query is examined.
#[derive(Default)]
pub(super) struct References {
    /// By where each begins.
    places: BTreeMap<usize, Reference>,
    qualifiers: BTreeMap<usize, Qualifier>,
    used: Vec<ColumnId>,
    /// The number of bytes that precede the definition in the statement's text.
    offset: usize,
}

/// The query of a view, examined.
pub struct Examined {
    /// What would be kept of it.
    pub definition: ViewDefinition,
    /// In the order of the text.
    pub references: Vec<Reference>,
    /// In the order of the text.
    pub qualifiers: Vec<Qualifier>,
    /// The columns that its names lead to, one after the other. Two texts that differ only in names mean the same if these are equal.
    pub meaning: Vec<ColumnId>,
    /// See [`Binder::has_same_named_tables`].
    pub has_same_named_tables: bool,
}

impl Binder<'_> {
    /// Binds a text as the query of the view of this OID.
    pub fn examine_view(context: FunctionContext<'_>, id: u32, text: &str) -> Result<Examined> {
        let statement = parse_view(text)?;
        let Some(ast::Statement::Query(tree)) = statement.ast() else {
            return Err(SqlError::internal("a view keeps something else than a query"));
        };
        with_room(KEPT_LEVELS_MAX, || {
            let mut binder = Binder::of_statement(context, &statement, &[]).for_stored_text();
            binder.references = Some(Default::default());
            let (_, definition) =
                binder.define_view(id, &KeptQuery { tree: tree.clone(), text: text.to_owned(), offset: 0 })?;
            Ok(binder.into_examined(definition))
        })
    }

    /// Binds a text as the condition of a policy on this table.
    pub fn examine_policy(context: FunctionContext<'_>, table: &Arc<Table>, text: &str) -> Result<Examined> {
        let statement = parse_view(&format!("{SELECT}{text}"))?;
        let mut binder = Binder::of_statement(context, &statement, &[]).for_stored_text();
        binder.references = Some(References { offset: SELECT.len(), ..References::default() }.into());

        let definition =
            binder.define_parsed_condition(table, &statement, text, &[&table.name], Clause::Row("POLICY"))?;
        Ok(binder.into_examined(definition))
    }

    fn into_examined(self, definition: ViewDefinition) -> Examined {
        let References { places, qualifiers, used, .. } = self.references.unwrap_or_default().into_inner();
        Examined {
            definition,
            references: places.into_values().collect(),
            qualifiers: qualifiers.into_values().collect(),
            meaning: used,
            has_same_named_tables: self.has_same_named_tables.get(),
        }
    }

    /// A name in FROM has led to the relation of this OID.
    pub(super) fn refer_to_relation(&self, name: &ast::ObjectName, table: u32, has_alias: bool) {
        let parts = name.0.iter().filter_map(|part| part.as_ident());
        self.refer(parts, |bytes| Some(Reference { bytes, table, column: None, gives_name: !has_alias }));
    }

    /// A name has led to a value.
    pub(super) fn refer_to_column(&self, parts: &[Ident], value: &Expr) {
        self.refer(parts.iter(), |bytes| {
            let (table, position) = self.columns[value.as_column()?].origin.as_ref()?;
            let (column, mut items) = (&table.columns[*position], self.scopes.iter().flat_map(|scope| &scope.items));
            let item = items
                .find(|item| item.relation == Some(table.id) && item.columns.iter().any(|own| own.expr == *value))?;
            let column = (normalize(parts.last()?) == column.name).then_some((column.id, self.qualifier_of(item)?))?;
            Some(Reference { bytes, table: table.id, column: Some(column), gives_name: false })
        });
    }

    /// Records the qualifier of a column or a `*`.
    pub(super) fn refer_to_qualifier<'i>(&self, parts: impl Iterator<Item = &'i Ident> + Clone) {
        let Some(references) = &self.references else { return };
        let names: Vec<String> = parts.clone().map(normalize).collect();

        if let Some(bytes) = self.bytes_of(parts)
            && let Ok(item) = self.item(&names)
            && let (Some(table), Some(_)) = (item.relation, &item.schema)
        {
            let qualifier = Qualifier { bytes, table, has_schema: names.len() > 1 };
            references.borrow_mut().qualifiers.insert(qualifier.bytes.start, qualifier);
        }
    }

    /// Records which tables a query locks, so that a rename cannot redirect `FOR UPDATE OF` unnoticed.
    pub(super) fn refer_to_locked(&self, tables: &[LockedTable]) {
        if let Some(references) = &self.references {
            references.borrow_mut().used.extend(tables.iter().flat_map(|table| &table.key));
        }
    }

    /// An expression is an item of a select list, without an alias.
    pub(super) fn refer_in_list(&self, expr: &ast::Expr) {
        let first = match expr {
            ast::Expr::Identifier(only) => only,
            ast::Expr::CompoundIdentifier(parts) => &parts[0],
            _ => return,
        };
        if let Some(references) = &self.references
            && let Some(Range { start, .. }) = self.bytes_of(std::iter::once(first))
        {
            references.borrow_mut().places.entry(start).and_modify(|reference| reference.gives_name = true);
        }
    }

    /// The columns of an expression are named.
    pub(super) fn refer_to_all(&self, expr: &Expr) {
        self.references.iter().for_each(|references| references.borrow_mut().used.extend(expr.columns()));
    }

    fn refer<'i>(
        &self,
        parts: impl Iterator<Item = &'i Ident> + Clone,
        make: impl FnOnce(Range<usize>) -> Option<Reference>,
    ) {
        let Some(references) = &self.references else { return };
        if let Some(reference) = self.bytes_of(parts).and_then(make) {
            references.borrow_mut().places.insert(reference.bytes.start, reference);
        }
    }

    /// The position of a dotted name in the examined definition.
    fn bytes_of<'i>(&self, parts: impl Iterator<Item = &'i Ident> + Clone) -> Option<Range<usize>> {
        let offset = self.references.as_ref()?.borrow().offset;
        let start = self.offset_of(parts.clone().next()?.span.start)?;
        let end = self.offset_of(parts.last()?.span.end)?;
        Some(start - offset..end - offset)
    }
}
