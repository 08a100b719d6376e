//! Records the binder's decisions while it binds a new definition, by the syntax node that each belongs to.
//!
//! The bound tree cannot be stored: it is constant-folded and has lost the shape that users expect to see printed. So
//! the builder walks the syntax tree afterwards and looks up here what each name, literal and call turned out to be.
//! A bound expression carries a [`Tag`], by which a later coercion finds the node that it applies to.
//!
//! Every method does nothing unless a definition is being resolved.

use std::any::TypeId;
use std::borrow::Cow;
use std::cell::RefMut;
use std::collections::{BTreeMap, BTreeSet};

use sql_catalog::WritePath;
use sql_catalog::definition::{ColumnRef, NodeKind, RangeId};
use sql_error::SqlError;
use sql_types::{Datum, PgType, Type};
use sqlparser::ast;

use super::scope::Item;
use super::variable::Variables;
use super::{Binder, Output, Result};
use crate::tree::{Expr, Tag};

/// The decisions made for one definition.
#[derive(Default)]
pub(super) struct Recording {
    /// By tag.
    pub values: Vec<Value>,
    pub tags: BySyntax<usize>,
    pub types: BySyntax<Type>,
    /// The OIDs of user-defined aggregates, operators and computed fields.
    pub routines: BySyntax<u32>,
    /// The built-in name of each aggregate that is called by the schema of an extension.
    pub extension_aggregates: BySyntax<String>,
    /// The columns of each `*`.
    pub stars: BySyntax<Vec<Output>>,
    /// The result column that a key of ORDER BY, GROUP BY or DISTINCT ON names.
    pub keys: BySyntax<Option<usize>>,
    /// By [`RangeId`]. The builder numbers them again.
    pub items: Vec<FromItem>,
    pub ranges: BySyntax<RangeId>,
    /// The entry after each OF among the locking clauses of a SELECT.
    pub locked: BySyntax<Vec<Option<RangeId>>>,
    /// Copies that were bound in place of the original syntax.
    pub windows: BySyntax<(ast::WindowSpec, sql_parser::FrameExclusion)>,
    pub value_lists: BySyntax<ast::Values>,
    /// The types of whole rows, each with its relation's OID. Column aliases make such a type an anonymous record.
    pub row_types: Vec<(Type, u32)>,
    pub grouped_tables: BTreeSet<u32>,
    /// The relations that a routine's statement writes, each with its range entries: itself, and then `excluded`.
    pub written: Vec<(WritePath, Vec<RangeId>)>,
    /// Indexes of `written`, by the relation's name.
    pub written_names: BySyntax<usize>,
    /// The inputs of that routine.
    pub variables: Option<Variables>,
    /// The target of the call that is being finished.
    target: CallTarget,
}

/// The decisions made for one expression.
pub(super) struct Value {
    pub ty: Type,
    /// The column or row that a name refers to.
    pub reference: Option<NodeKind>,
    /// The value of a literal.
    pub literal: Option<Datum>,
    pub target: CallTarget,
    /// It is a call whose type comes from a column definition list.
    pub is_defined: bool,
    /// Each type that it was coerced to, with the value of an untyped literal in that type.
    pub coercions: Vec<(PgType, Option<Datum>)>,
}

/// The meaning of a function name.
#[derive(Clone, Copy, Default)]
pub(super) enum CallTarget {
    #[default]
    BuiltIn,
    /// The routine or the extension with this OID.
    Object(u32),
    /// A type.
    Cast,
}

/// An item of FROM, or the merged columns of a join.
pub(super) struct FromItem {
    pub relation: Option<u32>,
    /// See [`Item::field_names`].
    pub has_field_names: bool,
    pub names: Vec<String>,
    pub column_ids: Vec<u32>,
    /// The columns under a join's alias, or the left and right column of each merged pair.
    pub inputs: Vec<ColumnRef>,
}

/// A map keyed by the identity of a syntax node. The tree must not move while the map is in use.
pub(super) struct BySyntax<V>(BTreeMap<(usize, TypeId), V>);

impl<V> Default for BySyntax<V> {
    fn default() -> Self {
        BySyntax(BTreeMap::new())
    }
}

impl<V> BySyntax<V> {
    pub fn find<S: 'static>(&self, syntax: &S) -> Option<&V> {
        self.0.get(&identity(syntax))
    }

    pub fn get<S: 'static>(&self, syntax: &S) -> Result<&V> {
        self.find(syntax).ok_or_else(unrecorded)
    }

    pub fn insert<S: 'static>(&mut self, syntax: &S, value: V) {
        self.0.insert(identity(syntax), value);
    }
}

/// A node and its first field may have the same address, but not the same type.
fn identity<S: 'static>(syntax: &S) -> (usize, TypeId) {
    (std::ptr::from_ref(syntax).addr(), TypeId::of::<S>())
}

pub(super) fn unrecorded() -> SqlError {
    SqlError::internal("a part of the definition was not resolved")
}

impl Recording {
    pub fn value<S: 'static>(&self, syntax: &S) -> Result<&Value> {
        self.tags.get(syntax).map(|tag| &self.values[*tag])
    }

    pub fn reference(&self, expr: &Expr) -> Option<&NodeKind> {
        self.values[expr.tag.index()?].reference.as_ref()
    }

    fn tag(&mut self, expr: &mut Expr, reference: Option<NodeKind>) -> usize {
        let index = self.values.len();
        let ty = expr.ty.clone();

        self.values.push(Value {
            ty,
            reference,
            literal: None,
            target: CallTarget::BuiltIn,
            is_defined: false,
            coercions: Vec::new(),
        });
        expr.tag = Tag::new(index);
        index
    }

    fn add<S: 'static>(&mut self, syntax: &S, expr: &mut Expr) -> &mut Value {
        let index = self.tag(expr, self.reference(expr).cloned());
        self.tags.insert(syntax, index);
        &mut self.values[index]
    }

    fn add_item(&mut self, item: &mut Item, inputs: &[Expr]) -> RangeId {
        let range = RangeId(self.items.len());
        let inputs = inputs.iter().filter_map(|input| match self.reference(input) {
            Some(NodeKind::Column(column)) => Some(*column),
            _ => None,
        });
        let inputs = inputs.collect();

        let mut names = Vec::new();
        for (output, &column) in item.columns.iter_mut().zip(&item.column_ids) {
            self.tag(&mut output.expr, Some(NodeKind::Column(ColumnRef { range, column })));
            names.push(output.name.clone());
        }

        self.items.push(FromItem {
            relation: item.relation,
            has_field_names: !item.field_names.is_empty(),
            names,
            column_ids: item.column_ids.clone(),
            inputs,
        });
        item.range = Some(range);
        range
    }
}

impl Binder<'_> {
    pub(super) fn recorder(&self) -> Option<RefMut<'_, Recording>> {
        self.recording.as_ref().map(|recording| recording.borrow_mut())
    }

    pub(super) fn is_resolving_expression(&self) -> bool {
        self.recording.is_some() && !self.is_defining_view()
    }

    /// Records the result of binding any piece of syntax.
    pub(super) fn record<S: 'static>(&self, syntax: &S, mut bound: Expr) -> Expr {
        if let Some(mut recording) = self.recorder() {
            recording.add(syntax, &mut bound);
        }
        bound
    }

    /// The same for an expression. Coercions pass through parentheses and COLLATE.
    pub(super) fn record_expression(&self, syntax: &ast::Expr, bound: &mut Expr) {
        let Some(mut recording) = self.recorder() else { return };

        match (syntax, bound.tag.index()) {
            (ast::Expr::Nested(_) | ast::Expr::Collate { .. } | ast::Expr::Value(_), Some(inner)) => {
                recording.tags.insert(syntax, inner);
            }
            _ => {
                let is_literal =
                    matches!(syntax, ast::Expr::Interval(_)) || super::literal::signed_number(syntax).is_some();
                let literal = bound.as_const().filter(|_| is_literal).cloned();
                recording.add(syntax, bound).literal = literal;
            }
        }
    }

    /// Binds and records a literal.
    pub(super) fn recorded_literal(&mut self, syntax: &ast::ValueWithSpan) -> Result<Expr> {
        let mut bound = self.literal(&syntax.value)?;
        if let Some(mut recording) = self.recorder() {
            let literal = bound.as_const().cloned();
            recording.add(syntax, &mut bound).literal = literal;
        }
        Ok(bound)
    }

    /// Records that an expression is stored as this constant, as the name of a sequence is.
    pub(super) fn record_replacement(&self, written: &Expr, constant: &Expr) {
        if let (Some(mut recording), Some(index)) = (self.recorder(), written.tag.index()) {
            recording.values[index].ty = constant.ty.clone();
            recording.values[index].literal = constant.as_const().cloned();
        }
    }

    /// Records that the expression with this tag is coerced. An untyped literal has been parsed into `value` by now.
    pub(super) fn record_coercion(&self, tag: Tag, value: &mut Expr, to: PgType) {
        let (Some(mut recording), Some(index)) = (self.recorder(), tag.index()) else { return };
        let recorded = &mut recording.values[index];

        let parsed = value.as_const().filter(|_| recorded.ty.base == PgType::Unknown).cloned();
        recorded.coercions.push((to, parsed));
        if recorded.ty.base != to {
            value.tag = Tag::default();
        }
    }

    /// Records the routine or extension of the current call. Its arguments must be bound already.
    pub(super) fn record_callee(&self, id: u32) {
        if let Some(mut recording) = self.recorder() {
            recording.target = CallTarget::Object(id);
        }
    }

    /// Records the user-defined aggregate or operator that a piece of syntax means.
    pub(super) fn record_routine<S: 'static>(&self, syntax: &S, id: u32) {
        if let Some(mut recording) = self.recorder() {
            recording.routines.insert(syntax, id);
        }
    }

    pub(super) fn record_extension_aggregate(&self, syntax: &ast::Function, name: &str) {
        if let Some(mut recording) = self.recorder() {
            recording.extension_aggregates.insert(syntax, name.to_owned());
        }
    }

    /// Records that the current call is a cast.
    pub(super) fn record_cast_call(&self) {
        if let Some(mut recording) = self.recorder() {
            recording.target = CallTarget::Cast;
        }
    }

    /// Records a finished call. It is identified by its first argument, because `unnest(a, b)` is several calls.
    pub(super) fn record_call(&self, name: &ast::ObjectName, args: &[ast::FunctionArg], mut bound: Expr) -> Expr {
        let Some(mut recording) = self.recorder() else { return bound };

        let target = std::mem::take(&mut recording.target);
        match args.first() {
            Some(first) => recording.add(first, &mut bound).target = target,
            None => recording.add(name, &mut bound).target = target,
        }
        bound
    }

    /// Marks a value as the target of a name that is not an ordinary column.
    pub(super) fn record_reference(&self, value: &mut Expr, reference: impl FnOnce() -> Option<NodeKind>) {
        let Some(mut recording) = self.recorder() else { return };
        let reference = reference();

        if let Some(NodeKind::WholeRow(range)) = reference
            && let Some(table) = recording.items[range.0].relation.and_then(|id| self.context.catalog.table(id))
        {
            recording.row_types.push((value.ty.clone(), table.id));
        }
        recording.tag(value, reference);
    }

    pub(super) fn record_star<S: 'static>(&self, syntax: &S, columns: Vec<Output>) -> Vec<Output> {
        if let Some(mut recording) = self.recorder() {
            recording.stars.insert(syntax, columns.clone());
        }
        columns
    }

    pub(super) fn record_value_list(&self, syntax: &ast::Values, bound: Cow<'_, ast::Values>) {
        if let (Some(mut recording), Cow::Owned(copy)) = (self.recorder(), bound) {
            recording.value_lists.insert(syntax, copy);
        }
    }

    /// Records an item of FROM before its alias is applied, or a row of the definition's own table.
    pub(super) fn record_item(&self, syntax: Option<&ast::TableFactor>, item: &mut Item) {
        let Some(mut recording) = self.recorder() else { return };

        item.column_ids = self.column_ids(item);
        let inputs: Vec<Expr> = item.columns.iter().map(|column| column.expr.clone()).collect();
        let range = recording.add_item(item, &inputs);
        if let Some(syntax) = syntax {
            recording.ranges.insert(syntax, range);
        }
    }

    /// Records the merged columns of a join, given the left and right column of each.
    pub(super) fn record_merged(&self, syntax: &ast::JoinConstraint, item: &mut Item, inputs: &[Expr]) {
        let Some(mut recording) = self.recorder() else { return };

        item.column_ids = self.column_ids(item);
        let range = recording.add_item(item, inputs);
        recording.ranges.insert(syntax, range);
    }
}
