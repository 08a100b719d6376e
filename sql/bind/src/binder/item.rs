//! The items of FROM, and the references of a tree to their columns.
//!
//! A stored tree may be older than the relations that it reads, so its column numbers are matched with the current columns.

use std::sync::Arc;

use sql_catalog::definition::{self as def, ColumnRef, FieldRef, FunctionColumn, NodeKind, RangeId, RangeKind, Tree};
use sql_catalog::{Hierarchy, Table, pg_catalog};
use sql_error::{SqlError, code};
use sql_functions::{CTID_OF, XMIN_OF};
use sql_types::{Datum, PgType, Type};

use super::Binder;
use crate::errors::{Result, missing};
use crate::expressions::columns::{Clause, Output};
use crate::tree::{ColumnId, Expr, LockedTable, Op};

/// Stands in [`Item::column_ids`] for a column that was added after the definition.
const UNKNOWN_COLUMN: u32 = 0;

/// Something in FROM.
#[derive(Clone, Default)]
pub(super) struct Item {
    /// Its name in errors.
    pub name: Option<String>,

    pub columns: Vec<Output>,
    /// The names of `columns` before aliases, if its rows have a named type. Otherwise empty.
    pub field_names: Vec<String>,
    /// Its hidden region columns, or those of SEARCH and CYCLE in a recursive term. They are found only by name.
    pub hidden: Vec<Output>,
    /// `*` omits its columns, because a join has merged them.
    pub is_merged: bool,

    /// The columns of its primary key, if it is a table that has one.
    pub key: Vec<ColumnId>,
    /// The columns of its [locator](sql_catalog::Hierarchy), if it is a table with its descendants.
    pub locator: Vec<ColumnId>,
    /// What FOR UPDATE makes of it.
    pub lockable: Lockable,
    /// True unless an outer join has made its row up.
    pub is_present: Option<ColumnId>,
    /// The OID of the table or the view that it is.
    pub relation: Option<u32>,
    /// The type of its whole row, if it is a function that returns a named row type.
    pub result_type: Option<Type>,
    /// Its range entry. The rows of a definition's own table have none.
    pub range: Option<RangeId>,
    /// The numbers by which the tree refers to `columns`.
    pub column_ids: Vec<u32>,
    /// The same for `hidden`, if those are not plain columns.
    pub hidden_ids: Vec<u32>,
}

impl Item {
    fn column(&self, id: u32) -> Option<&Expr> {
        self.columns
            .iter()
            .zip(&self.column_ids)
            .chain(self.hidden.iter().zip(&self.hidden_ids))
            .find(|(_, own)| **own == id)
            .map(|(column, _)| &column.expr)
    }
}

impl Binder<'_> {
    /// The value of a node that refers to a column or a whole row.
    pub(super) fn reference(&mut self, tree: &Tree, kind: &NodeKind) -> Result<Expr> {
        let value = match kind {
            NodeKind::Column(column) => self.range_column(tree, *column).cloned(),
            // The alias after USING has only the merged columns.
            NodeKind::WholeRow(range) if let RangeKind::Join(join) = &tree[*range].kind => {
                self.range_item(tree, *range).map(|item| Output::row(item.columns[..join.using.len()].to_vec()))
            }
            NodeKind::WholeRow(range) => self.range_item(tree, *range).map(|item| self.whole_row(item)),
            NodeKind::SystemColumn(range, name) if name == "xmax" => {
                let value = self.xmax()?;
                return self
                    .range_item(tree, *range)
                    .map(|item| self.if_present(item, value))
                    .ok_or_else(|| missing("relation"));
            }
            NodeKind::SystemColumn(range, name) => {
                self.exprs.reads_xmin |= name == "xmin";
                let item = self.range_item(tree, *range).ok_or_else(|| missing("relation"))?;
                let absent = || match self.exprs.clause() {
                    Clause::Plain(place @ ("check constraint" | "column generation expression")) => SqlError::new(
                        code::INVALID_COLUMN_REFERENCE,
                        format!("cannot use system column \"{name}\" in {place}"),
                    ),
                    _ => SqlError::new(code::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist")),
                };
                let value = self.system_column(item, name).ok_or_else(absent)?;
                self.use_system_column(item, name).map(|()| Some(value))?
            }
            NodeKind::OutputColumn(name) => self.anonymous_column(name),
            _ => self.anonymous_column("value"),
        };

        let value = value.ok_or_else(|| missing("column"))?;
        self.use_columns(&value).map(|()| value)
    }

    fn visible_items(&self) -> impl Iterator<Item = &Item> {
        self.scopes.iter().rev().flat_map(|scope| &scope.items)
    }

    /// A column of an item that is no range entry.
    fn anonymous_column(&self, name: &str) -> Option<Expr> {
        let items = self.visible_items().filter(|item| item.range.is_none() && item.relation.is_none());
        items.flat_map(|item| &item.columns).find(|column| column.name == name).map(|column| column.expr.clone())
    }

    fn range_item(&self, tree: &Tree, range: RangeId) -> Option<&Item> {
        match tree[range].kind {
            RangeKind::Owner => self.scopes[self.tree.owner_depth].items.get(range.0),
            _ => self.visible_items().find(|item| item.range == Some(range)),
        }
    }

    pub(super) fn range_column(&self, tree: &Tree, column: ColumnRef) -> Option<&Expr> {
        let item = self.range_item(tree, column.range)?;
        let unnumbered = item.columns.iter().filter(|_| item.column_ids.is_empty()).chain(&item.hidden);
        item.column(column.column).or_else(|| {
            unnumbered.map(|output| &output.expr).find(|value| self.table_column_id(value) == Some(column.column))
        })
    }

    pub(super) fn table_column_id(&self, value: &Expr) -> Option<u32> {
        let (table, position) = self.exprs.columns[value.as_column()?].origin.as_ref()?;
        Some(table.columns[*position].id)
    }

    /// The IDs of a relation's columns; the positions from 1 in any other item.
    pub(super) fn column_ids(&self, item: &Item) -> Vec<u32> {
        let id = |(position, output): (u32, &Output)| {
            item.relation.and_then(|_| self.table_column_id(&output.expr)).unwrap_or(position)
        };
        (1..).zip(&item.columns).map(id).collect()
    }

    /// `tableoid`, `ctid` or `xmin`, which every table has beside its own columns.
    fn system_column(&self, item: &Item, name: &str) -> Option<Expr> {
        let computed = |function: &str, args: Vec<Expr>| {
            let function =
                sql_functions::resolve(function, &Vec::from_iter(args.iter().map(|arg| arg.ty.clone()))).ok()?;
            let ty = function.result.clone();
            Some(Expr::new(Op::Call(Arc::new(function)), args, ty))
        };
        let oid = item.relation?;
        let value = match name {
            "tableoid" if let Some(member) = item.locator.first() => self.column(*member),
            "ctid" if !item.locator.is_empty() => {
                self.by_member_key(oid, &item.locator, PgType::Tid, |key| computed(CTID_OF, key))?
            }
            "tableoid" => Expr::constant(Datum::Oid(oid), PgType::Oid),
            "ctid" if !item.key.is_empty() => computed(CTID_OF, item.key.iter().map(|id| self.column(*id)).collect())?,
            // A system table without OIDs begins with its key: at most 7 columns of a fixed width. Later ones may be NULL.
            "ctid" if pg_catalog::table_by_oid(oid).is_some() => {
                let values = item.columns.iter().take(7).map(|column| column.expr.clone());
                computed(CTID_OF, values.take_while(|value| value.ty.base.typlen() > 0).collect())?
            }
            "xmin" => computed(XMIN_OF, item.columns.iter().map(|column| column.expr.clone()).collect())?,
            _ => return None,
        };
        let is_view = self.context.catalog.table(oid).is_some_and(|table| table.is_plain_view())
            || pg_catalog::table_by_oid(oid).is_some_and(|table| table.kind == 'v');
        // What a table computes and demands of its rows is of their own columns.
        let is_allowed =
            name == "tableoid" || self.exprs.clauses.iter().any(|clause| !matches!(clause, Clause::Plain(_)));

        (!is_view && is_allowed).then(|| self.if_present(item, value))
    }

    fn whole_row(&self, item: &Item) -> Expr {
        let row = self.exprs.whole_row(item.columns.clone(), item.relation, item.result_type.as_ref());
        self.if_present(item, row.with_declared_names(&item.field_names))
    }

    /// A value of an item's row, or NULL where an outer join has made that up.
    fn if_present(&self, item: &Item, value: Expr) -> Expr {
        let Some(is_present) = item.is_present else { return value };
        let ty = value.ty.clone();
        Expr::new(Op::Case, vec![self.column(is_present), value, Expr::constant(Datum::Null, ty.clone())], ty)
    }

    /// Matches an item of FROM with the range entry that it was made from, and applies its aliases.
    pub(super) fn match_range(&self, tree: &Tree, id: RangeId, item: &mut Item) {
        let range = &tree[id];
        if range.keeps_field_names {
            item.field_names = item.columns.iter().map(|column| column.name.clone()).collect();
        }
        if range.alias.is_some() {
            item.name.clone_from(&range.alias);
        }

        item.range = Some(id);
        item.column_ids = match (&range.kind, &item.lockable) {
            (RangeKind::System { .. }, _) => {
                item.columns.iter().map(|column| number(&range.columns, |name| *name == column.name)).collect()
            }
            (RangeKind::AliasedJoin { inputs, .. }, Lockable::Join(hidden)) => {
                let value = |input: &ColumnRef| {
                    hidden.iter().find(|item| item.range == Some(input.range))?.column(input.column)
                };
                let values: Vec<_> = inputs.iter().map(value).collect();
                item.columns.iter().map(|column| number(&values, |value| *value == Some(&column.expr))).collect()
            }
            (RangeKind::Functions { calls, outputs, with_ordinality, .. }, _) => {
                let ids =
                    calls.iter().enumerate().flat_map(|(call, id)| self.call_column_ids(call, &tree[*id], outputs));
                ids.chain(with_ordinality.then_some(outputs.len() as u32 + 1)).collect()
            }
            _ => self.column_ids(item),
        };

        // The names are visible in the whole row. Those that the catalog does not declare are fixed at creation.
        let stored_name = |index: usize| match &range.kind {
            RangeKind::Functions { outputs, .. } if outputs.get(index).is_some_and(|output| output.field.is_some()) => {
                None
            }
            _ => range.columns.get(index),
        };
        for (column, id) in item.columns.iter_mut().zip(&item.column_ids) {
            let alias = range.column_aliases.iter().find(|(own, _)| own == id).map(|(_, name)| name);
            if let Some(name) = alias.or_else(|| stored_name(id.checked_sub(1)? as usize)) {
                column.name.clone_from(name);
            }
        }
    }

    /// The stored number of each column that one call in FROM returns now.
    fn call_column_ids(&self, call: usize, node: &def::Node, outputs: &[FunctionColumn]) -> Vec<u32> {
        let catalog = self.context.catalog;
        let owner = match outputs.iter().find(|output| output.call == call) {
            Some(FunctionColumn { field: Some(FieldRef::Declared(owner, _)), .. }) => Some(*owner),
            Some(_) => None,
            None => catalog.field_owner(node.ty.base),
        };
        let Some(owner) = owner else {
            return (1..).zip(outputs).filter(|(_, output)| output.call == call).map(|(id, _)| id).collect();
        };

        let stored = |(id, _): (u32, &str)| {
            number(outputs, |output| output.call == call && output.field == Some(FieldRef::Declared(owner, id)))
        };
        catalog.declared_fields(owner).into_iter().map(stored).collect()
    }
}

/// The columns that `*` stands for.
pub(super) fn visible(items: &[Item]) -> impl Iterator<Item = &Output> {
    items.iter().filter(|item| !item.is_merged).flat_map(|item| &item.columns)
}

/// The position, from 1, of the stored column that matches.
fn number<T>(stored: &[T], matches: impl Fn(&T) -> bool) -> u32 {
    stored.iter().position(matches).map_or(UNKNOWN_COLUMN, |index| index as u32 + 1)
}

/// What something in FROM is, as far as locks care.
#[derive(Clone, Default)]
pub(super) enum Lockable {
    /// Its rows are stored nowhere: a function, a WITH query.
    #[default]
    Nothing,
    Table(Arc<Table>),
    /// A table with its descendants.
    Hierarchy(Arc<Hierarchy>),
    /// A view, too.
    Subquery(SubqueryLocks),
    /// A join with an alias, which hides these from all but the locking clauses.
    Join(Vec<Item>),
}

/// What has become of a clause that was pushed down into a view or a subquery.
#[derive(Clone, Default)]
pub(super) struct SubqueryLocks {
    /// It has met a table, at whatever depth.
    pub has_tables: bool,
    /// The tables whose rows are left for the query around it to lock.
    pub pulled_up: Vec<LockedTable>,
}
