//! BEGIN ATOMIC and RETURN bodies. Each statement is a resolved definition, like the query of a view.

use std::sync::Arc;

use sql_catalog::definition::{Definition, RangeId, RangeKind, Root};
use sql_catalog::{RoutineDescriptor, Table, WritePath, pg_catalog};
use sql_error::stack::{Deep, with_room};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::plpgsql::NameConflict;
use sql_parser::{Statement, StatementKind};
use sql_types::Type;
use sqlparser::ast;

use super::builder::Builder;
use super::expansion::Expander;
use super::recording::unrecorded;
use super::scope::Item;
use super::variable::{Known, VariableName, Variables};
use super::view::check_levels;
use super::{Binder, Result, find_relation, name_parts};
use crate::tree::{Expr, Op, RoutineCall};

/// How a statement refers to the relation that it writes.
#[derive(Clone, Copy)]
pub(super) enum TargetOrigin {
    Name,
    /// By name, while it is being resolved. Indexes the recording's written relations.
    Recorded(usize),
    Pinned(RangeId),
}

/// The statements of a standard body; `None` for a quoted body. Each must be bound with its [`Variables::definition`].
pub fn expand_body(routine: &RoutineDescriptor) -> Option<Vec<Statement>> {
    let sql: Arc<str> = routine.body.as_str().into();
    let numbered = (u64::from(routine.id) << 32..).zip(&routine.standard_body.as_ref()?.statements);
    numbered
        .map(|(fingerprint, stored)| Some(Statement { sql: sql.clone(), fingerprint, ..expand(stored.resolved()?)? }))
        .collect()
}

fn expand(definition: &Definition) -> Option<Statement> {
    let Root::Query(root) = definition.root else { return None };
    let mut expander = Expander::new(definition);
    let kind = with_room(definition.levels, || expander.statement(root));
    Some(Statement {
        kind: Arc::new(Deep::new(definition.levels, kind)),
        annotations: Arc::new(expander.annotations),
        ..Statement::empty()
    })
}

/// The variables of a SQL routine whose inputs have these types.
pub(super) fn input_variables(routine: &RoutineDescriptor, types: Vec<Type>) -> Variables {
    Variables {
        names: VariableName::of_inputs(routine),
        types,
        conflict: NameConflict::UseColumn,
        hidden: Vec::new(),
        transition_tables: Vec::new(),
        definition: None,
        routine_id: Some(routine.id),
    }
}

impl Binder<'_> {
    /// Resolves a statement by binding it with `bind`, and then binds its stored form once.
    pub(crate) fn resolve_body_statement(
        context: FunctionContext<'_>,
        call: &RoutineCall,
        statement: &Statement,
        bind: fn(&mut Binder<'_>, &StatementKind) -> Result<()>,
    ) -> Result<Definition> {
        let inputs = call.routine.parameters.iter().zip(&call.types).filter(|(own, _)| own.mode.is_input());
        let variables = input_variables(&call.routine, inputs.map(|(_, ty)| ty.clone()).collect());
        let types = variables.types.iter().cloned().enumerate();
        let arguments = Vec::from_iter(types.map(|(number, ty)| Expr::new(Op::Param(number), Vec::new(), ty)));

        with_room(check_levels(statement.levels())?, || {
            let mut binder = Binder::of_statement(context, statement, &[]);
            binder.variables = Known::Arguments(&variables, &arguments, 0);
            binder.begin_resolving(None);
            let ((), mut recording) = binder.recorded(|binder| bind(binder, &statement.kind))?;
            recording.variables = Some(variables.clone());

            let mut builder = Builder::new(context, &statement.annotations, &recording);
            builder.tree.levels = statement.levels();
            builder.tree.root = Root::Query(builder.statement(&statement.kind)?);
            let definition = Definition::from(builder.tree);

            let stored = expand(&definition).ok_or_else(unrecorded)?;
            let pinned = Variables { definition: Some(definition.clone()), ..variables.clone() };
            let mut binder = Binder::of_statement(context, &stored, &[]).unchecked().with_variables(Some(&pinned));
            bind(&mut binder, &stored.kind).map(|()| definition)
        })
        .map_err(SqlError::without_position)
    }

    /// The relation that a statement writes.
    pub(crate) fn find_target(&self, name: &ast::ObjectName) -> Result<Arc<Table>> {
        let parts = name_parts(name)?;
        match self.pin(&parts[0]).map(|(tree, range)| &tree.ranges[range].kind) {
            Some(RangeKind::Relation { id, .. }) if let Some(table) = self.context.catalog.table(*id) => {
                Ok(table.clone())
            }
            Some(_) => Err(super::names::undefined_table(&parts[0])),
            None => find_relation(self.context.catalog, self.context.session, &parts).map_err(|error| {
                let schema = parts.iter().nth_back(1).map_or("pg_catalog", String::as_str);
                match parts.last().and_then(|last| pg_catalog::table(schema, last)) {
                    Some(table) if error.code == code::UNDEFINED_TABLE && !table.is_searched_last() => {
                        SqlError::unsupported(format!("writing to the system catalog \"{}\"", table.name))
                    }
                    _ if error.code == code::INVALID_SCHEMA_NAME => super::names::undefined_table(&parts.join(".")),
                    _ => error,
                }
            }),
        }
    }

    pub(super) fn target_origin(&self, name: &ast::ObjectName, path: &WritePath) -> TargetOrigin {
        if let Some((_, range)) = name.0[0].as_ident().and_then(|first| self.pin(&first.value)) {
            return TargetOrigin::Pinned(RangeId(range));
        }
        let Some(mut recording) = self.recorder() else { return TargetOrigin::Name };

        let index = recording.written.len();
        recording.written.push((path.clone(), Vec::new()));
        recording.written_names.insert(name, index);
        TargetOrigin::Recorded(index)
    }

    /// Ties the written relation's item, or that of `excluded`, to its range entry.
    pub(super) fn identify_target(&self, origin: TargetOrigin, item: &mut Item) {
        match origin {
            TargetOrigin::Name => {}
            TargetOrigin::Recorded(index) => {
                self.record_item(None, item);
                if let Some(mut recording) = self.recorder() {
                    recording.written[index].1.extend(item.range);
                }
            }
            TargetOrigin::Pinned(range) => {
                item.range = Some(RangeId(range.0 + usize::from(item.name.as_deref() == Some("excluded"))));
                item.column_ids = self.column_ids(item);
            }
        }
    }
}
