//! The names that each query level makes visible.

use std::borrow::Cow;
use std::sync::Arc;

use sql_catalog::Table;
use sql_catalog::definition::{ColumnRef, Range, RangeId, RangeKind};
use sql_error::code;
use sql_types::{PgType, Type};
use sqlparser::ast;

use super::Resolver;
use super::subquery::KnownSubquery;
use super::window::NamedWindow;
use crate::errors::{Result, fail};
use crate::expressions::columns::Clause;
use crate::names::normalize;
use crate::tree::ColumnId;

/// What an expression can name outside a query.
pub(crate) enum Owner {
    /// A row of the table that has the expression, under a name.
    Row { table: Arc<Table>, name: Option<String>, schema: Option<String> },
    /// `VALUE` in a domain's constraint.
    DomainValue(Type),
}

/// One query level.
#[derive(Default)]
pub(super) struct Scope<'a> {
    pub items: Vec<Item<'a>>,
    /// Where the items of the current aliased join begin. They may have the names of earlier ones.
    pub namespace_start: usize,
    pub windows: Vec<NamedWindow<'a>>,
    pub is_in_window: bool,
    /// `None` within FROM, where equal text may refer to different columns.
    pub subqueries: Option<Vec<KnownSubquery<'a>>>,
    /// Set within RETURNING.
    pub returned: Option<Returned<'a>>,
}

/// The row that RETURNING describes.
#[derive(Clone, Copy)]
pub(super) struct Returned<'a> {
    pub table: &'a Table,
    /// The range entries of its old and its new version, once they are named.
    pub versions: [Option<RangeId>; 2],
    pub is_merge: bool,
}

/// An item of FROM, or the columns of a join with USING.
#[derive(Default)]
pub(super) struct Item<'a> {
    pub name: Option<Cow<'a, str>>,
    /// The schema that may qualify `name`. Only a relation without an alias has one.
    pub schema: Option<&'a str>,
    pub range: Option<RangeId>,
    pub columns: Vec<Column<'a>>,
    /// Its hidden region columns, or those of SEARCH and CYCLE in a recursive term. They are found only by name.
    pub hidden: Vec<Column<'a>>,
    /// Its columns are found by their qualified names only: a join has merged them.
    pub is_merged: bool,
    /// It is `old` or `new` in RETURNING, whose system columns need a qualifier too.
    pub is_row_version: bool,
    /// Its name stands for its one value, not for a row.
    pub is_scalar: bool,
    /// The OID of its table or view.
    pub relation: Option<u32>,
    pub system_columns: &'static [(&'static str, PgType)],
    /// The type of its whole row, if it is a function that returns a named row type.
    pub result_type: Option<Type>,
    /// The items that the alias of a join hides from all but locking clauses.
    pub inputs: Vec<Item<'a>>,
}

#[derive(Clone)]
pub(super) struct Column<'a> {
    pub name: Cow<'a, str>,
    pub origin: Origin,
    /// The column that stands for it while types are inferred.
    pub stand_in: Option<ColumnId>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Range(ColumnRef),
    /// A result column, in the ORDER BY of a query that is no SELECT.
    Output,
    DomainValue,
}

/// The columns that a table has beside its own. Only a table with a key has the last.
pub(super) const SYSTEM_COLUMNS: &[(&str, PgType)] =
    &[("tableoid", PgType::Oid), ("xmin", PgType::Xid), ("ctid", PgType::Tid)];

impl<'a> Resolver<'a> {
    pub(super) fn scope(&mut self) -> &mut Scope<'a> {
        self.scopes.last_mut().expect("there is always a scope")
    }

    /// Resolves something as a query within the current one.
    pub(super) fn nested<T>(&mut self, resolve: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let depth = self.exprs.clauses.len();
        self.scopes.push(Scope::default());
        self.exprs.clauses.extend(self.infers_types.then(Clause::default));
        let resolved = resolve(self);

        self.scopes.pop();
        self.exprs.clauses.truncate(depth);
        resolved
    }

    /// Resolves something that does not see the first items of FROM.
    pub(super) fn without_items<T>(&mut self, count: usize, resolve: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let hidden: Vec<Item<'a>> = self.scope().items.drain(..count).collect();
        let resolved = resolve(self);
        self.scope().items.splice(..0, hidden);
        resolved
    }

    pub(super) fn add_item(&mut self, item: Item<'a>) -> Result<()> {
        let start = self.scope().namespace_start;
        if let Some(name) = &item.name
            && self.scope().items.iter().skip(start).any(|known| known.conflicts_with(&item))
        {
            return fail(code::DUPLICATE_ALIAS, format!("table name \"{name}\" specified more than once"));
        }
        self.scope().items.push(item);
        Ok(())
    }

    pub(super) fn add_range(&mut self, range: Range) -> RangeId {
        self.tree.ranges.push(range);
        RangeId(self.tree.ranges.len() - 1)
    }

    /// The ID that the next range entry gets.
    pub(super) fn next_range(&self) -> RangeId {
        RangeId(self.tree.ranges.len())
    }

    pub(super) fn new_column(
        &mut self,
        name: impl Into<Cow<'a, str>>,
        origin: Origin,
        ty: impl FnOnce() -> Type,
    ) -> Column<'a> {
        Column { name: name.into(), origin, stand_in: self.infers_types.then(|| self.exprs.new_column(ty())) }
    }

    /// Columns of the next range entry, numbered from 1.
    pub(super) fn numbered_columns<N: Into<Cow<'a, str>>>(
        &mut self,
        columns: impl IntoIterator<Item = (N, Type)>,
    ) -> Vec<Column<'a>> {
        let range = self.next_range();
        let column = |(column, (name, ty))| self.new_column(name, Origin::Range(ColumnRef { range, column }), || ty);
        (1..).zip(columns).map(column).collect()
    }

    /// A table or a view under its own name, as the range entry with this ID.
    pub(super) fn table_item(&mut self, table: &'a Table, range: RangeId) -> Item<'a> {
        let visible = &table.visible_positions[..self.exprs.views.known_columns(table)];
        let mut column = |position: usize| {
            let column = &table.columns[position];
            self.new_column(&*column.name, Origin::Range(ColumnRef { range, column: column.id }), || column.full_type())
        };

        Item {
            columns: visible.iter().copied().map(&mut column).collect(),
            hidden: table.invisible_columns().map(|(position, _)| column(position)).collect(),
            name: Some(Cow::Borrowed(&table.name)),
            schema: self.schema_name(table.schema_id),
            range: Some(range),
            relation: Some(table.id),
            system_columns: if table.is_plain_view() { &[] } else { SYSTEM_COLUMNS },
            ..Item::default()
        }
    }

    pub(super) fn schema_name(&self, schema_id: u32) -> Option<&'a str> {
        self.context.catalog.schema_by_id(schema_id).map(|schema| schema.name.as_str())
    }

    pub(super) fn add_owners(&mut self) -> Result<()> {
        let owners = self.input.owners;
        for owner in owners {
            let item = match owner {
                Owner::Row { table, name, schema } => {
                    let alias = name.clone().filter(|name| owners.len() > 1 || *name != table.name);
                    let range = self.add_range(Range { alias, ..RangeKind::Owner.into() });
                    Item {
                        name: name.as_deref().map(Cow::from),
                        schema: schema.as_deref(),
                        ..self.table_item(table, range)
                    }
                }
                Owner::DomainValue(ty) => Item {
                    columns: vec![self.new_column("value", Origin::DomainValue, || ty.clone())],
                    ..Item::default()
                },
            };
            self.add_item(item)?;
        }
        Ok(())
    }
}

impl Column<'_> {
    /// Its reference, which every column of FROM has.
    pub fn reference(&self) -> Option<ColumnRef> {
        if let Origin::Range(reference) = self.origin { Some(reference) } else { None }
    }
}

/// The columns that `*` stands for.
pub(super) fn visible<'i, 'a>(items: &'i [Item<'a>]) -> impl Iterator<Item = &'i Column<'a>> {
    items.iter().filter(|item| !item.is_merged).flat_map(|item| &item.columns)
}

/// The one entry with this name.
pub(super) fn only<T>(mut found: impl Iterator<Item = T>, name: &str) -> Result<Option<T>> {
    match (found.next(), found.next()) {
        (first, None) => Ok(first),
        _ => fail(code::AMBIGUOUS_COLUMN, format!("column reference \"{name}\" is ambiguous")),
    }
}

/// The column aliases of something that has so many columns.
pub(super) fn column_aliases(alias: &ast::TableAlias, available: usize, what: &str) -> Result<Vec<String>> {
    let given = alias.columns.len();
    if given > available {
        let name = normalize(&alias.name);
        let message = format!("{what} \"{name}\" has {available} columns available but {given} columns specified");
        return fail(code::INVALID_COLUMN_REFERENCE, message);
    }
    Ok(alias.columns.iter().map(|column| normalize(&column.name)).collect())
}
