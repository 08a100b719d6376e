//! FROM.

use sql_catalog::definition::{ColumnRef, FunctionColumn, Join, JoinKind, NodeId, Range, RangeId, RangeKind, Sample};
use sql_catalog::pg_catalog;
use sql_error::stack::level;
use sql_parser::syntax::{call_and_definitions, is_only};
use sqlparser::ast::{self, JoinConstraint, TableFactor};

use super::Builder;
use crate::binder::call::positional;
use crate::binder::from::{argument_lists, is_rows_from, join_parts, plain_arguments};
use crate::binder::recording::{FromItem, Value, unrecorded};
use crate::binder::{Result, name_parts, normalize};

impl<'a> Builder<'a> {
    pub(super) fn joined(&mut self, syntax: &'a ast::TableWithJoins) -> Result<RangeId> {
        level(|| {
            let first = self.factor(&syntax.relation)?;
            syntax.joins.iter().try_fold(first, |left, join| self.join(left, join))
        })
    }

    fn join(&mut self, left: RangeId, syntax: &'a ast::Join) -> Result<RangeId> {
        let (preserved, constraint) = join_parts(syntax)?;
        let kind = match preserved {
            [false, false] => JoinKind::Inner,
            [true, false] => JoinKind::Left,
            [false, true] => JoinKind::Right,
            [true, true] => JoinKind::Full,
        };
        let mut join = Join { kind, left, right: self.factor(&syntax.relation)?, on: None, using: Vec::new() };

        match constraint {
            JoinConstraint::None => {}
            JoinConstraint::On(condition) => join.on = Some(self.expression(condition)?),
            JoinConstraint::Using(_) | JoinConstraint::Natural => {
                let recorded = *self.recording.ranges.get(constraint)?;
                let item = &self.recording.items[recorded.0];
                join.using = self.inputs(item)?.as_chunks::<2>().0.to_vec();

                let range = self.add_range(Range { columns: item.names.clone(), ..RangeKind::Join(join).into() });
                self.ranges.insert(recorded, range);
                return Ok(range);
            }
        }
        Ok(self.add_range(RangeKind::Join(join).into()))
    }

    fn inputs(&self, item: &FromItem) -> Result<Vec<ColumnRef>> {
        item.inputs.iter().map(|input| self.column_ref(*input)).collect()
    }

    pub(super) fn factor(&mut self, syntax: &'a TableFactor) -> Result<RangeId> {
        if let TableFactor::NestedJoin { table_with_joins, alias: None } = syntax {
            return self.joined(table_with_joins);
        }
        let recorded = *self.recording.ranges.get(syntax)?;
        let item = &self.recording.items[recorded.0];

        let (kind, alias) = match syntax {
            TableFactor::Table { name, alias, sample, .. } => {
                (self.relation(name, is_only(syntax), item, sample.as_ref())?, alias)
            }
            TableFactor::Function { lateral, name, args, with_ordinality, alias } => {
                let calls = self.table_calls(name, args)?;
                let written =
                    alias.iter().flat_map(|alias| &alias.columns).filter_map(|column| column.data_type.as_ref());
                let entries = args.iter().filter_map(|arg| positional(arg).ok());
                let written = written
                    .chain(entries.flat_map(|entry| call_and_definitions(entry).1).map(|column| &column.data_type));
                let kind = RangeKind::Functions {
                    calls: calls.iter().map(|(call, _)| *call).collect(),
                    outputs: self.function_columns(&calls),
                    column_types: written.map(|ty| self.recording.types.get(ty).cloned()).collect::<Result<_>>()?,
                    with_ordinality: *with_ordinality,
                    is_lateral: *lateral,
                };
                (kind, alias)
            }
            TableFactor::Derived { lateral, subquery, alias, .. } => {
                (RangeKind::Subquery { query: self.query(subquery)?, is_lateral: *lateral }, alias)
            }
            TableFactor::NestedJoin { table_with_joins, alias } => {
                (RangeKind::AliasedJoin { join: self.joined(table_with_joins)?, inputs: self.inputs(item)? }, alias)
            }
            _ => return Err(unrecorded()),
        };

        let column_aliases = alias.iter().flat_map(|alias| &alias.columns).map(|column| normalize(&column.name));
        let column_aliases = Vec::from_iter(item.column_ids.iter().copied().zip(column_aliases));
        let range = self.add_range(Range {
            alias: alias.as_ref().map(|alias| normalize(&alias.name)),
            columns: if matches!(kind, RangeKind::Relation { .. }) { Vec::new() } else { item.names.clone() },
            keeps_field_names: item.has_field_names && !column_aliases.is_empty(),
            column_aliases,
            kind,
        });
        self.ranges.insert(recorded, range);
        Ok(range)
    }

    fn relation(
        &mut self,
        name: &ast::ObjectName,
        is_only: bool,
        item: &FromItem,
        sample: Option<&'a ast::TableSampleKind>,
    ) -> Result<RangeKind> {
        let Some(id) = item.relation else { return Ok(RangeKind::Cte(name_parts(name)?.pop().unwrap_or_default())) };

        Ok(match pg_catalog::table_by_oid(id) {
            Some(table) => RangeKind::System { schema: table.schema.to_owned(), name: table.name.to_owned() },
            None => RangeKind::Relation { id, is_only, sample: sample.map(|sample| self.sample(sample)).transpose()? },
        })
    }

    fn sample(&mut self, syntax: &'a ast::TableSampleKind) -> Result<Sample> {
        let (ast::TableSampleKind::AfterTableAlias(sample) | ast::TableSampleKind::BeforeTableAlias(sample)) = syntax;

        Ok(Sample {
            is_bernoulli: sample.name == Some(ast::TableSampleMethod::Bernoulli),
            percentage: self.expression(&sample.quantity.as_ref().ok_or_else(unrecorded)?.value)?,
            seed: self.optional(sample.offset.as_ref())?,
        })
    }

    fn table_calls(
        &mut self,
        name: &ast::ObjectName,
        args: &'a [ast::FunctionArg],
    ) -> Result<Vec<(NodeId, &'a Value)>> {
        if !is_rows_from(name) {
            return argument_lists(name, args)?.into_iter().map(|args| self.plain_call(name, args)).collect();
        }

        let mut calls = Vec::new();
        for call in args {
            let (call, _) = call_and_definitions(positional(call)?);
            match plain_arguments(call) {
                Some((name, args)) => calls.extend(self.table_calls(name, args)?),
                None => calls.push((self.expression(call)?, self.recording.value(call)?)),
            }
        }
        Ok(calls)
    }

    fn function_columns(&self, calls: &[(NodeId, &Value)]) -> Vec<FunctionColumn> {
        let mut columns = Vec::new();
        for (call, (_, value)) in calls.iter().enumerate() {
            if value.ty.base.is_row() {
                let fields = self.fields(&value.ty).into_iter();
                columns.extend(fields.map(|(field, _)| FunctionColumn {
                    call,
                    field: Some(field),
                    is_defined: value.is_defined,
                }));
            } else {
                columns.push(FunctionColumn { call, field: None, is_defined: false });
            }
        }
        columns
    }
}
