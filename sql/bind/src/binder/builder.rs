//! Builds a definition from a syntax tree and the [`Recording`] of its binding. It resolves no name itself.

mod call;
mod expression;
mod query;
mod range;
mod wrapped_operands;
mod write;

use std::collections::BTreeMap;

use sql_catalog::definition::{
    ColumnRef, FieldOwner, FieldRef, NodeId, NodeKind, QueryId, Range, RangeId, RangeKind, Tree, WindowId,
};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::Annotations;
use sql_types::{Datum, Field, Type};
use sqlparser::ast;

use super::recording::{Recording, unrecorded};
use super::variable::VariableName;
use super::{Output, Result};

/// The state of one definition under construction.
pub(super) struct Builder<'a> {
    context: FunctionContext<'a>,
    annotations: &'a Annotations,
    recording: &'a Recording,
    pub tree: Tree,
    /// The tree's ID for each recorded range entry.
    ranges: BTreeMap<RangeId, RangeId>,
    scope: QueryScope<'a>,
}

/// The parts that the expressions of one SELECT share.
#[derive(Default)]
struct QueryScope<'a> {
    /// `None` within FROM, where equal text may refer to different columns.
    subqueries: Option<Vec<(&'a ast::Query, QueryId)>>,
    named_windows: Vec<WindowId>,
}

impl<'a> Builder<'a> {
    pub fn new(context: FunctionContext<'a>, annotations: &'a Annotations, recording: &'a Recording) -> Self {
        let tree = Tree { grouped_tables: recording.grouped_tables.iter().copied().collect(), ..Tree::default() };

        Builder { context, annotations, recording, tree, ranges: BTreeMap::new(), scope: QueryScope::default() }
    }

    /// Adds the next row of the definition's own table. These are recorded before any other range entry.
    pub fn add_owner(&mut self, alias: Option<&str>) {
        let range = self.add_range(Range { alias: alias.map(str::to_owned), ..RangeKind::Owner.into() });
        self.ranges.insert(range, range);
    }

    fn add_range(&mut self, range: Range) -> RangeId {
        self.tree.ranges.push(range);
        RangeId(self.tree.ranges.len() - 1)
    }

    fn range_id(&self, recorded: RangeId) -> Result<RangeId> {
        self.ranges.get(&recorded).copied().ok_or_else(unrecorded)
    }

    fn column_ref(&self, recorded: ColumnRef) -> Result<ColumnRef> {
        Ok(ColumnRef { range: self.range_id(recorded.range)?, ..recorded })
    }

    fn reference(&mut self, recorded: Option<&NodeKind>, ty: &Type) -> Result<NodeId> {
        let kind = match recorded.ok_or_else(unrecorded)? {
            NodeKind::Column(column) => NodeKind::Column(self.column_ref(*column)?),
            NodeKind::WholeRow(range) => NodeKind::WholeRow(self.range_id(*range)?),
            NodeKind::SystemColumn(range, name) => NodeKind::SystemColumn(self.range_id(*range)?, name.clone()),
            other => other.clone(),
        };
        Ok(self.tree.add(kind, Vec::new(), ty.clone()))
    }

    /// One of the columns of a `*`.
    fn star_column(&mut self, column: &Output) -> Result<NodeId> {
        match self.recording.reference(&column.expr) {
            None if self.recording.variables.is_some() => Err(star_of_parameter()),
            recorded => self.reference(recorded, &column.expr.ty),
        }
    }

    /// An input of a routine, or a field within one, by its qualified name.
    fn parameter(&mut self, parts: &[String]) -> Result<NodeId> {
        let variables = self.recording.variables.as_ref().ok_or_else(unrecorded)?;
        let (input, path) = VariableName::find(&variables.names, parts).ok_or_else(unrecorded)?;

        let mut ty = variables.types[input].clone();
        let mut node = self.tree.add(NodeKind::Parameter(input), Vec::new(), ty.clone());
        for name in path {
            let (stored, field) =
                self.fields(&ty).into_iter().find(|(_, field)| field.name == *name).ok_or_else(unrecorded)?;
            ty = field.ty;
            node = self.tree.add(NodeKind::Field(stored), vec![node], ty.clone());
        }
        Ok(node)
    }

    fn constant(&mut self, value: &Datum, ty: impl Into<Type>) -> Result<NodeId> {
        let ty: Type = ty.into();
        let constant = self.context.catalog.constant(value, ty.base)?;
        Ok(self.tree.add(NodeKind::Constant(constant), Vec::new(), ty))
    }

    /// The fields of a row type, each with its stored form.
    fn fields(&self, ty: &Type) -> Vec<(FieldRef, Field)> {
        let catalog = self.context.catalog;
        let fields = catalog.user_types().fields(ty.base).or(ty.fields.as_ref()).cloned().unwrap_or_default();

        // Two tables may have equal columns, so the shared allocation identifies the row type.
        let is_same = |other: &Type| other.fields.as_ref().is_some_and(|other| std::sync::Arc::ptr_eq(other, &fields));
        let relation = self.recording.row_types.iter().find(|(row, _)| is_same(row));
        let owner = catalog.field_owner(ty.base).or(relation.map(|(_, id)| FieldOwner::Relation(*id)));
        let declared = owner.map(|owner| catalog.declared_fields(owner)).unwrap_or_default();

        let stored = |(index, field): (usize, &Field)| match owner.zip(declared.get(index)) {
            Some((owner, (id, _))) => (FieldRef::Declared(owner, *id), field.clone()),
            None => (FieldRef::Anonymous(index, field.name.clone()), field.clone()),
        };
        fields.iter().enumerate().map(stored).collect()
    }
}

fn star_of_parameter() -> SqlError {
    SqlError::unsupported("parameter.* in an unquoted SQL function body").hint("Write SELECT (parameter).* instead.")
}
