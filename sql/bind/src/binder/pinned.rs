//! Resolves the pins of an expanded definition: see `expansion`.
//!
//! The binder asks here before each lookup by name. Outside a definition every answer is `None`, so a client cannot
//! forge a pin.

use std::sync::Arc;

use sql_catalog::definition::{
    Callee, ColumnRef, Definition, FieldRef, FunctionColumn, Node, NodeKind, RangeId, RangeKind, Tree,
};
use sql_catalog::{RoutineDescriptor, pg_catalog};
use sql_error::{SqlError, code};
use sql_types::Type;
use sqlparser::ast;

use super::expansion::pin_index;
use super::lock::Lockable;
use super::scope::Item;
use super::{Binder, Output, Result};
use crate::tree::{Expr, Op, Rel};

/// Stands in [`Item::column_ids`] for a column that was added after the definition.
const UNKNOWN_COLUMN: u32 = 0;

/// The definition that is being bound.
pub(super) struct Pinned {
    definition: Definition,
    /// The scope whose first items are the rows of the definition's own table.
    depth: usize,
    /// The last field node that was bound, with its row.
    last_field: Option<(usize, Expr)>,
}

impl Pinned {
    /// Distinguishes its subqueries from those of other definitions, whose expansions may look the same.
    pub fn identity(&self) -> *const Tree {
        &raw const *self.definition
    }
}

impl Binder<'_> {
    /// Binds the expansion of a definition.
    pub(super) fn with_pins<T>(&mut self, definition: &Definition, bind: impl FnOnce(&mut Self) -> T) -> T {
        let outer =
            self.pinned.replace(Pinned { definition: definition.clone(), depth: self.depth(), last_field: None });
        let bound = bind(self);

        self.pinned = outer;
        bound
    }

    /// For a whole statement that may be the expansion of a definition.
    pub(super) fn pinned_to(self, definition: Option<&Definition>) -> Self {
        let pinned = definition.cloned().map(|definition| Pinned { definition, depth: 0, last_field: None });
        Binder { pinned, ..self }
    }

    /// The definition and the index that a pin refers to.
    pub(super) fn pin(&self, pin: &str) -> Option<(&Tree, usize)> {
        Some((&self.pinned.as_ref()?.definition, pin_index(pin)?))
    }

    pub(super) fn pinned_node(&self, name: &ast::ObjectName) -> Option<&Node> {
        let (tree, index) = self.pin(&name.0.first()?.as_ident()?.value)?;
        tree.nodes.get(index)
    }

    /// A constant, a column or a whole row.
    pub(super) fn pinned_value(&mut self, pin: &str) -> Result<Expr> {
        let (tree, index) = self.pin(pin).ok_or_else(|| missing("value"))?;
        let node = &tree.nodes[index];

        let value = match &node.kind {
            NodeKind::Constant(constant) => {
                let ty = node.ty.clone();
                let folding = self.context.session.types.folding;
                let value =
                    Expr::constant(self.context.catalog.constant_value(constant, ty.base, folding)?, ty.clone());
                // The fields of a composite constant may have domains.
                return if ty.base.user_oid().is_some() { self.constrained(value, &ty) } else { Ok(value) };
            }
            NodeKind::Column(column) => self.pinned_column(*column).cloned(),
            NodeKind::WholeRow(range) => self.pinned_item(*range).map(|item| self.whole_row(item)),
            NodeKind::SystemColumn(range, name) => {
                self.pinned_item(*range).and_then(|item| self.system_column(item, name)).map(|column| column.expr)
            }
            NodeKind::OutputColumn(name) => self.anonymous_column(name),
            &NodeKind::Parameter(input) => {
                return self.or_variable(&[format!("${}", input + 1)], Err(missing("parameter")));
            }
            NodeKind::DomainValue => self.anonymous_column("value"),
            _ => None,
        };

        let value = value.ok_or_else(|| missing("column"))?;
        self.use_columns(&value).map(|()| value)
    }

    fn visible_items(&self) -> impl Iterator<Item = &Item> {
        self.scopes.iter().rev().flat_map(|scope| &scope.items)
    }

    /// A column of an item that is no range entry.
    fn anonymous_column(&self, name: &str) -> Option<Expr> {
        let items = self.visible_items().filter(|item| item.range.is_none() && item.name.is_none());
        items.flat_map(|item| &item.columns).find(|column| column.name == name).map(|column| column.expr.clone())
    }

    fn pinned_item(&self, range: RangeId) -> Option<&Item> {
        let pinned = self.pinned.as_ref()?;
        match pinned.definition[range].kind {
            RangeKind::Owner => self.scopes[pinned.depth].items.get(range.0),
            _ => self.visible_items().find(|item| item.range == Some(range)),
        }
    }

    fn pinned_column(&self, column: ColumnRef) -> Option<&Expr> {
        let item = self.pinned_item(column.range)?;
        let unnumbered = item.columns.iter().filter(|_| item.column_ids.is_empty()).chain(&item.hidden);
        column_of(item, column.column).or_else(|| {
            unnumbered.map(|output| &output.expr).find(|value| self.table_column_id(value) == Some(column.column))
        })
    }

    pub(super) fn table_column_id(&self, value: &Expr) -> Option<u32> {
        let (table, position) = self.columns[value.as_column()?].origin.as_ref()?;
        Some(table.columns[*position].id)
    }

    /// The IDs of a relation's columns; the positions from 1 in any other item.
    pub(super) fn column_ids(&self, item: &Item) -> Vec<u32> {
        let id = |(position, output): (u32, &Output)| {
            item.relation.and_then(|_| self.table_column_id(&output.expr)).unwrap_or(position)
        };
        (1..).zip(&item.columns).map(id).collect()
    }

    pub(super) fn pinned_type(&self, name: &ast::DataType) -> Option<Type> {
        let ast::DataType::Custom(name, _) = name else { return None };
        let [range, column] = &name.0[..] else { return self.pinned_node(name).map(|node| node.ty.clone()) };

        let (tree, range) = self.pin(&range.as_ident()?.value)?;
        let RangeKind::Functions { column_types, .. } = &tree.ranges[range].kind else { return None };
        column_types.get(pin_index(&column.as_ident()?.value)?).cloned()
    }

    pub(super) fn is_pinned_coercion(&self, name: &ast::DataType) -> bool {
        let ast::DataType::Custom(name, _) = name else { return false };
        self.pinned_node(name).is_some_and(|node| node.kind == NodeKind::ImplicitCast)
    }

    /// The range type whose constructor a stored definition calls.
    pub(super) fn pinned_constructor(&self, name: &ast::ObjectName) -> Option<sql_types::PgType> {
        let node = self.pinned_node(name)?;
        matches!(&node.kind, NodeKind::Call(call) if matches!(call.callee, Callee::Constructor(_)))
            .then_some(node.ty.base)
    }

    pub(super) fn pinned_routine(&self, name: &ast::ObjectName) -> Result<Option<Arc<RoutineDescriptor>>> {
        let Some(Node { kind: NodeKind::Call(call), .. }) = self.pinned_node(name) else { return Ok(None) };
        let Callee::Routine(id) = call.callee else { return Ok(None) };

        let message = || format!("function with OID {id} does not exist");
        self.context
            .catalog
            .routine(id)
            .cloned()
            .map(Some)
            .ok_or_else(|| SqlError::new(code::UNDEFINED_FUNCTION, message()))
    }

    /// The row that a field is taken from. `(f()).*` is stored as consecutive fields of one node, which is bound
    /// once, so that all columns come from the same call of a set-returning function.
    fn pinned_row(&mut self, syntax: &ast::Expr, pin: &str) -> Result<Expr> {
        let last = self.pinned.as_mut().and_then(|pinned| pinned.last_field.take());
        let (tree, index) = self.pin(pin).ok_or_else(|| missing("field"))?;

        let row = match last.filter(|(last, _)| last + 1 == index && tree.nodes[*last].args == tree.nodes[index].args) {
            Some((_, row)) => row,
            None => self.bind(syntax)?,
        };
        if let Some(pinned) = &mut self.pinned {
            pinned.last_field = Some((index, row.clone()));
        }
        Ok(row)
    }

    pub(super) fn pinned_field(&mut self, row: &ast::Expr, pin: &str) -> Result<Expr> {
        let row = self.pinned_row(row, pin)?;
        let fields = self.with_fields(&row.ty).fields.unwrap_or_default();

        let index = match self.pin(pin).map(|(tree, index)| &tree.nodes[index].kind) {
            Some(NodeKind::Field(FieldRef::Declared(owner, id))) => {
                self.context.catalog.declared_fields(*owner).iter().position(|(own, _)| own == id)
            }
            Some(NodeKind::Field(FieldRef::Anonymous(index, name))) => match fields.get(*index) {
                Some(field) if field.name == *name => Some(*index),
                // The row of a join gains and loses columns with its tables.
                _ => fields.iter().position(|field| field.name == *name),
            },
            _ => None,
        };

        let index = index.filter(|index| *index < fields.len()).ok_or_else(|| missing("field"))?;
        Ok(Expr::new(Op::Field(index), vec![row], fields[index].ty.clone()))
    }

    /// Reads the user's or system relation that an alias pins.
    pub(super) fn pinned_relation(&mut self, alias: Option<&ast::TableAlias>) -> Result<Option<(Rel, Item)>> {
        let Some((tree, index)) = alias.and_then(|alias| self.pin(&alias.name.value)) else { return Ok(None) };

        match &tree.ranges[index].kind {
            RangeKind::Relation { id, is_only, .. } => {
                let table = self.context.catalog.table(*id).ok_or_else(|| missing("relation"))?;
                let is_only = *is_only;
                let lock = self.lock_mode(None, alias);
                self.read(table, is_only, lock).map(Some)
            }
            RangeKind::System { schema, name } => {
                let table = pg_catalog::stored_table(schema, name, &tree.ranges[index].columns)
                    .ok_or_else(|| missing("relation"))?;
                self.system_scan(table).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// The join that a USING list pins, and the name and the two inputs of each column that it merges.
    pub(super) fn pinned_using(&self, pin: &str) -> Result<(RangeId, Vec<(String, [Expr; 2])>)> {
        let (tree, index) = self.pin(pin).ok_or_else(|| missing("join"))?;
        let RangeKind::Join(join) = &tree.ranges[index].kind else { return Err(missing("join")) };

        let input = |column: ColumnRef| self.pinned_column(column).cloned().ok_or_else(|| missing("column"));
        let pairs = tree.ranges[index].columns.iter().zip(&join.using);
        let pairs = pairs.map(|(name, [left, right])| Ok((name.clone(), [input(*left)?, input(*right)?])));
        Ok((RangeId(index), pairs.collect::<Result<_>>()?))
    }

    /// Matches an item of FROM with the range entry that its alias pins. Its columns may have changed since.
    pub(super) fn pin_item(&self, item: &mut Item, alias: Option<&ast::TableAlias>) {
        let Some((tree, index)) = alias.and_then(|alias| self.pin(&alias.name.value)) else { return };
        let range = &tree.ranges[index];

        item.range = Some(RangeId(index));
        item.column_ids = match (&range.kind, &item.lockable) {
            (RangeKind::System { .. }, _) => {
                item.columns.iter().map(|column| number(&range.columns, |name| *name == column.name)).collect()
            }
            (RangeKind::AliasedJoin { inputs, .. }, Lockable::Join(hidden)) => {
                let value = |input: &ColumnRef| {
                    column_of(hidden.iter().find(|item| item.range == Some(input.range))?, input.column)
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

    /// Whether an alias renames columns, but not the fields in the values of the whole row.
    pub(super) fn keeps_field_names(&self, alias: &ast::TableAlias) -> bool {
        match self.pin(&alias.name.value) {
            Some((tree, index)) => tree.ranges[index].keeps_field_names,
            None => !alias.columns.is_empty() && !self.is_stored_text,
        }
    }

    /// The stored number of each column that one call in FROM returns now.
    fn call_column_ids(&self, call: usize, node: &Node, outputs: &[FunctionColumn]) -> Vec<u32> {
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

fn column_of(item: &Item, id: u32) -> Option<&Expr> {
    item.columns.iter().zip(&item.column_ids).find(|(_, own)| **own == id).map(|(column, _)| &column.expr)
}

/// The position, from 1, of the stored column that matches.
fn number<T>(stored: &[T], matches: impl Fn(&T) -> bool) -> u32 {
    stored.iter().position(matches).map_or(UNKNOWN_COLUMN, |index| index as u32 + 1)
}

fn missing(kind: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("a stored definition refers to a {kind} that does not exist"))
}
