//! BEGIN ATOMIC and RETURN bodies. Each statement is a resolved definition, like the query of a view.

use std::sync::Arc;

use sql_catalog::RoutineDescriptor;
use sql_catalog::definition::{
    self as def, Body, Definition, NodeId, QueryId, Root, StoredDefinition, Tree, WriteAction,
};
use sql_error::SqlError;
use sql_error::stack::{Deep, with_room};
use sql_functions::FunctionContext;
use sql_parser::plpgsql::NameConflict;
use sql_parser::{Statement, StatementKind};
use sql_types::Type;

use super::Binder;
use super::view::check_levels;
use crate::errors::Result;
use crate::resolver::only_expression;
use crate::tree::{Expr, Op, RoutineCall};
use crate::variables::{Known, VariableName, Variables};

/// The statements of a standard body; `None` for a quoted body. Each must be bound with its [`Variables::definition`].
pub fn stored_statements(routine: &RoutineDescriptor) -> Option<Vec<Statement>> {
    let sql: Arc<str> = routine.body.as_str().into();
    let statement = |(fingerprint, stored): (u64, &StoredDefinition)| {
        let tree = stored.resolved()?;
        let kind = Arc::new(Deep::new(tree.levels, kind_of(tree)?));
        Some(Statement { sql: sql.clone(), fingerprint, kind, ..Statement::empty() })
    };
    (u64::from(routine.id) << 32..).zip(&routine.standard_body.as_ref()?.statements).map(statement).collect()
}

/// Whether a statement is `SELECT expression` and nothing else. `definition` is its tree, if it is a stored one.
pub fn is_expression(statement: &Statement, definition: Option<&Definition>) -> bool {
    match definition {
        Some(tree) => matches!(tree.root, Root::Query(root) if only_target(&tree[root]).is_some()),
        None => only_expression(statement).is_some(),
    }
}

/// The expression of such a query.
pub(super) fn only_target(query: &def::Query) -> Option<NodeId> {
    let Body::Select(select) = &query.body else { return None };
    let has_clauses = !(select.from.is_empty() && select.group_by.is_empty() && select.distinct_on.is_empty())
        || select.is_distinct
        || select.filter.or(select.having).is_some();

    match &select.targets[..] {
        [only] if !has_clauses && query.with.is_empty() && query.is_bare() => Some(only.value),
        _ => None,
    }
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

fn kind_of(tree: &Tree) -> Option<StatementKind> {
    let Root::Query(root) = tree.root else { return None };
    let command = match &tree[root].body {
        Body::Write(write) => match write.action {
            WriteAction::Insert(_) => "INSERT",
            WriteAction::Update(_) => "UPDATE",
            WriteAction::Delete => "DELETE",
            WriteAction::Merge(_) => "MERGE",
        },
        _ => "SELECT",
    };
    let modifies_rows = tree.queries.iter().any(|query| matches!(query.body, Body::Write(_)));
    Some(StatementKind::Stored { command, modifies_rows })
}

impl Binder<'_> {
    /// Resolves a statement of such a body, and checks it with `lower`.
    pub(crate) fn resolve_body_statement(
        context: FunctionContext<'_>,
        call: &RoutineCall,
        statement: &Statement,
        lower: fn(&mut Binder<'_>, &Tree, QueryId) -> Result<()>,
    ) -> Result<Definition> {
        let inputs = call.routine.parameters.iter().zip(&call.types).filter(|(own, _)| own.mode.is_input());
        let variables = input_variables(&call.routine, inputs.map(|(_, ty)| ty.clone()).collect());
        let types = variables.types.iter().cloned().enumerate();
        let arguments = Vec::from_iter(types.map(|(number, ty)| Expr::new(Op::Param(number), Vec::new(), ty)));

        with_room(check_levels(statement.levels())?, || {
            let mut binder = Binder::of_statement(context, statement, &[]);
            binder.exprs.variables = Known::Arguments(&variables, &arguments, 0);
            binder.begin_defining(None);
            binder.exprs.is_defining = true;

            let (resolved, root) = binder.resolve_statement(&statement.kind)?;
            let (tree, ()) =
                binder.finish_definition(resolved, Root::Query(root), |binder, tree| lower(binder, tree, root))?;
            let definition = Definition::from(Tree { levels: statement.levels(), ..tree });

            let mut binder =
                Binder::new(context, "", &[]).unchecked().checking_names().with_variables(Some(&variables));
            binder.with_stored_query(&definition, lower).map(|()| definition)
        })
        .map_err(SqlError::without_position)
    }
}
