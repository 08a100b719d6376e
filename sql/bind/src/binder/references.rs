//! Where the text of a view names relations and their columns, so that it can be made to follow one that gets another name.

use std::collections::BTreeMap;
use std::ops::Range;

use sql_catalog::ViewDefinition;
use sql_error::SqlError;
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_functions::FunctionContext;
use sql_parser::{KeptQuery, parse_view};
use sqlparser::ast::{self, Ident};

use super::{Binder, Result, normalize};
use crate::tree::{ColumnId, Expr};

/// A place in a query that names a relation, or a column of one in a FROM around it.
#[derive(Clone, Debug)]
pub struct Reference {
    /// Its bytes, with those of its qualifiers.
    pub bytes: Range<usize>,
    /// The OID of the relation.
    pub table: u32,
    /// The column's ID, and what its relation is called there.
    pub column: Option<(u32, String)>,
    /// The query knows something by that name: it is all of an item of FROM or of a select list, without an alias.
    pub gives_name: bool,
}

/// What is noted while a view's query is examined.
#[derive(Default)]
pub(super) struct References {
    /// By where each begins.
    places: BTreeMap<usize, Reference>,
    used: Vec<ColumnId>,
}

/// The query of a view, examined.
pub struct Examined {
    /// What would be kept of it.
    pub definition: ViewDefinition,
    /// In the order of the text.
    pub references: Vec<Reference>,
    /// The columns that its names lead to, one after the other. Two texts that differ only in names mean the same if these are equal.
    pub meaning: Vec<ColumnId>,
}

impl Binder<'_> {
    /// Binds a text as the query of the view of this OID.
    pub fn examine_view(context: FunctionContext<'_>, id: u32, text: &str) -> Result<Examined> {
        let statement = parse_view(text)?;
        let Some(ast::Statement::Query(tree)) = statement.ast() else {
            return Err(SqlError::internal("a view keeps something else than a query"));
        };
        with_room(KEPT_LEVELS_MAX, || {
            let mut binder = Binder::of_statement(context, &statement, &[]);
            binder.references = Some(Default::default());
            let (_, definition) =
                binder.define_view(id, &KeptQuery { tree: tree.clone(), text: text.to_owned(), offset: 0 })?;
            let References { places, used } = binder.references.take().unwrap_or_default().into_inner();
            Ok(Examined { definition, references: places.into_values().collect(), meaning: used })
        })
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
            let column = (normalize(parts.last()?) == column.name).then_some((column.id, item.name.clone()?))?;
            Some(Reference { bytes, table: table.id, column: Some(column), gives_name: false })
        });
    }

    /// An expression is an item of a select list, without an alias.
    pub(super) fn refer_in_list(&self, expr: &ast::Expr) {
        let first = match expr {
            ast::Expr::Identifier(only) => only,
            ast::Expr::CompoundIdentifier(parts) => &parts[0],
            _ => return,
        };
        if let Some(references) = &self.references
            && let Some(start) = self.offset_of(first.span.start)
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
        let bytes =
            || Some(self.offset_of(parts.clone().next()?.span.start)?..self.offset_of(parts.clone().last()?.span.end)?);
        references
            .borrow_mut()
            .places
            .extend(bytes().and_then(make).map(|reference| (reference.bytes.start, reference)));
    }
}
