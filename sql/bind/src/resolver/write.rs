//! INSERT, UPDATE, DELETE and MERGE.

use std::sync::Arc;

use sql_catalog::definition::{
    Body, ColumnRef, ConflictClause, Cte, Insertion, NodeId, NodeKind, Range, RangeId, RangeKind, SetClause,
    WhenClause, Write, WriteAction,
};
use sql_catalog::{Command, Table, WritePath};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::dml;
use sql_types::{Datum, PgType, Type};
use sqlparser::ast::{self, AccessExpr, Expr as Ast, SetExpr};

use super::assigned_value::{is_default, is_star, row_fields};
use super::query::is_bare;
use super::scope::Item;
use super::{Resolver, Rows, Value, opaque};
use crate::errors::{Result, fail, missing, missing_constraint, refuse_any};
use crate::expressions::columns::Output;
use crate::names::{find_column, find_target, name_parts, normalize};
use crate::tree::Expr;

/// The relation that a statement names to write to.
#[derive(Clone, Copy)]
struct Target<'a> {
    table: &'a Arc<Table>,
    range: RangeId,
}

/// A column or a part of one that is assigned to.
struct Assigned {
    node: NodeId,
    ty: Type,
}

impl<'a> Resolver<'a> {
    /// Resolves a statement that modifies rows.
    pub fn statement(&mut self, dml::Dml { with, body }: &'a dml::Dml) -> Result<Rows> {
        let item = |resolver: &mut Self, item: &'a dml::WithItem| match item {
            dml::WithItem::Query(cte) => resolver.cte(cte, with.is_recursive),
            dml::WithItem::Write { alias, with, write } => resolver.write_item(alias, with.as_deref(), write),
        };

        self.with_items(&with.items, with.is_recursive, dml::WithItem::alias, item, |resolver| match body {
            dml::Body::Write(write) => resolver.write(write),
            dml::Body::Query(query) if query.with.is_none() => resolver.typed_query(query),
            dml::Body::Query(query) => {
                let Rows { id, outputs } = resolver.typed_query(query)?;
                Ok(resolver.add_query(Body::Nested(id).into(), outputs))
            }
        })
    }

    fn write_item(
        &mut self,
        alias: &ast::TableAlias,
        with: Option<&'a ast::With>,
        write: &'a dml::Write,
    ) -> Result<Cte> {
        self.refuse_traversal(alias)?;

        let rows = self.with(with, |resolver| resolver.write(write))?;
        self.name_with_item(alias, rows, write.returning.is_some())
    }

    fn write(&mut self, syntax: &'a dml::Write) -> Result<Rows> {
        let target = self.written_relation(syntax)?;
        let action = WriteAction::Delete;
        let mut write = Write {
            target: target.range,
            from: Vec::new(),
            filter: None,
            cursor: None,
            action,
            returning: None,
            old: None,
            new: None,
        };

        let outputs = self.nested(|resolver| {
            match &syntax.command {
                dml::Command::Insert(insert) => return resolver.insert(syntax, insert, target, &mut write),
                dml::Command::Update(set, rows) => {
                    resolver.row_selection(rows, target, &mut write)?;
                    write.action = WriteAction::Update(resolver.assignments(set, target)?);
                }
                dml::Command::Delete(rows) => resolver.row_selection(rows, target, &mut write)?,
                dml::Command::Merge(merge) => resolver.merge_into(merge, target, &mut write)?,
            }
            resolver.returning(syntax, target.table, &mut write)
        })?;
        Ok(self.add_query(Body::Write(Box::new(write)).into(), outputs))
    }

    fn written_relation(&mut self, syntax: &dml::Write) -> Result<Target<'a>> {
        if let [name] = &name_parts(&syntax.table)?[..]
            && self.exprs.variables.transition_table(name).is_some()
        {
            let message = format!("relation \"{name}\" cannot be the target of a modifying statement");
            return fail(code::FEATURE_NOT_SUPPORTED, message);
        }

        let FunctionContext { catalog, session } = self.context;
        let id = find_target(catalog, session, &syntax.table)?.id;
        let table = catalog.table(id).ok_or_else(|| missing("relation"))?;

        let kind = RangeKind::Relation { id, is_only: syntax.is_only, sample: None };
        let range = self.add_range(Range { alias: syntax.alias.as_ref().map(normalize), ..kind.clone().into() });
        if let dml::Command::Insert(insert) = &syntax.command
            && insert.on_conflict.as_ref().is_some_and(|clause| clause.update.is_some())
        {
            self.add_range(Range { alias: Some("excluded".to_owned()), ..kind.into() });
        }
        Ok(Target { table, range })
    }

    /// Makes the written relation visible. As in PostgreSQL, a name that is already taken is an error only where it is used.
    fn add_target(&mut self, Target { table, range }: Target<'a>) {
        let mut item = self.table_item(table, range);
        if let Some(alias) = &self.tree[range].alias {
            item = Item { name: Some(alias.clone().into()), schema: None, ..item };
        }
        self.scope().items.push(item);
    }

    /// FROM or USING, whose items cannot refer to the target, and WHERE.
    fn row_selection(&mut self, syntax: &'a dml::RowSelection, target: Target<'a>, write: &mut Write) -> Result<()> {
        write.from = self.from(&syntax.from)?;
        let others = std::mem::take(&mut self.scope().items);
        self.add_target(target);
        others.into_iter().try_for_each(|item| self.add_item(item))?;

        write.filter = self.condition(syntax.condition.as_deref())?;
        write.cursor = syntax.cursor.as_ref().map(normalize);
        Ok(())
    }

    fn insert(
        &mut self,
        statement: &'a dml::Write,
        syntax: &'a dml::Insert,
        target: Target<'a>,
        write: &mut Write,
    ) -> Result<Vec<Output>> {
        let mut insertion = match (syntax.source.as_deref(), self.input.source_width) {
            (None, _) => self.insertion(&syntax.columns, &[], target)?,
            (Some(_), Some(width)) => self.insert_columns(&syntax.columns, width, target)?.0,
            (Some(query), None)
                if let SetExpr::Values(values) = &*query.body
                    && query.with.is_none()
                    && is_bare(query) =>
            {
                self.insertion(&syntax.columns, &Vec::from_iter(values.rows.iter().map(|row| &row[..])), target)?
            }
            (Some(query), None) => {
                let Rows { id, outputs } = self.query(query)?;
                let (insertion, types) = self.insert_columns(&syntax.columns, outputs.len(), target)?;
                outputs.into_iter().zip(&types).try_for_each(|(output, ty)| self.read_as(output.expr, ty))?;
                Insertion { query: Some(id), ..insertion }
            }
        };

        let mut outputs = Vec::new();
        if statement.returning.is_some() || syntax.on_conflict.is_some() {
            self.add_target(target);
            outputs = self.returning(statement, target.table, write)?;
            insertion.conflict =
                syntax.on_conflict.as_deref().map(|clause| self.conflict(clause, target)).transpose()?;
        }
        write.action = WriteAction::Insert(insertion);
        Ok(outputs)
    }

    /// An insertion without rows, into the listed columns or else the first `width`, and the type of each.
    fn insert_columns(
        &mut self,
        syntax: &'a dml::InsertColumns,
        width: usize,
        target: Target<'a>,
    ) -> Result<(Insertion, Vec<Type>)> {
        let assigned: Vec<Assigned> = match &syntax.targets[..] {
            [] => target.table.visible_positions.iter().take(width).map(|at| self.column_at(*at, target)).collect(),
            names => names.iter().map(|name| self.assigned_part(name, target)).collect::<Result<_>>()?,
        };
        if syntax.targets.is_empty() && assigned.len() < width {
            return Err(SqlError::syntax("INSERT has more expressions than target columns"));
        }

        let (columns, types) = assigned.into_iter().map(|Assigned { node, ty }| (node, ty)).unzip();
        let insertion = Insertion {
            columns,
            overrides_system_value: syntax.overrides_system_value,
            overrides_user_value: syntax.overrides_user_value,
            rows: Vec::new(),
            query: None,
            conflict: None,
        };
        Ok((insertion, types))
    }

    /// An insertion of the rows of VALUES.
    fn insertion(
        &mut self,
        columns: &'a dml::InsertColumns,
        rows: &[&'a [Ast]],
        target: Target<'a>,
    ) -> Result<Insertion> {
        let (mut insertion, mut types) = (None, Vec::new());
        if !columns.targets.is_empty() {
            let (listed, of_columns) = self.insert_columns(columns, 0, target)?;
            (insertion, types) = (Some(listed), of_columns);
        } else if self.infers_types {
            types.extend(target.table.visible_positions.iter().map(|at| target.table.columns[*at].full_type()));
        }

        let mut resolved: Vec<Vec<Option<NodeId>>> = Vec::with_capacity(rows.len());
        for row in rows {
            let mut values = Vec::with_capacity(row.len());
            for value in *row {
                match value {
                    _ if let Some(fields) = self.expanded(value)? => values.extend(fields.into_iter().map(Some)),
                    _ if is_default(value) => values.push(None),
                    _ => {
                        let value = self.expression(value)?;
                        types.get(values.len()).into_iter().for_each(|ty| self.exprs.settle(&value.expr, ty.base));
                        values.push(Some(value));
                    }
                }
            }

            if resolved.first().is_some_and(|first| first.len() != values.len()) {
                return Err(SqlError::syntax("VALUES lists must all be the same length"));
            }
            if insertion.is_none() {
                let (first, of_columns) = self.insert_columns(columns, values.len(), target)?;
                (insertion, types) = (Some(first), of_columns);
            }

            resolved.push(values.iter().map(|value| Some(value.as_ref()?.node)).collect());
            for (value, ty) in values.into_iter().zip(&types) {
                value.into_iter().try_for_each(|value| self.read_as(value.expr, ty))?;
            }
        }

        let insertion =
            insertion.map_or_else(|| self.insert_columns(columns, 0, target).map(|(empty, _)| empty), Ok)?;
        Ok(Insertion { rows: resolved, ..insertion })
    }

    fn column_at(&mut self, position: usize, target: Target<'_>) -> Assigned {
        let column = &target.table.columns[position];
        let kind = NodeKind::Column(ColumnRef { range: target.range, column: column.id });
        Assigned { node: self.tree.add(kind, Vec::new(), column.full_type()), ty: column.full_type() }
    }

    /// A target column, with its subscripts or fields.
    fn assigned_part(&mut self, syntax: &'a dml::TargetColumn, target: Target<'_>) -> Result<Assigned> {
        let mut name = normalize(&syntax.name);
        let Assigned { node, ty } = self.column_at(find_column(target.table, &name)?, target);
        let mut part = Value { node, expr: opaque(0, Vec::new(), ty) };

        let is_subscript = |access: &AccessExpr| matches!(access, AccessExpr::Subscript(_));
        for accesses in syntax.path.chunk_by(|one, next| is_subscript(one) && is_subscript(next)) {
            let AccessExpr::Dot(Ast::Identifier(field)) = &accesses[0] else {
                part = self.subscripted(part, accesses)?;
                continue;
            };

            self.require_types()?;
            let field = normalize(field);
            let (start, of) =
                (format!("cannot assign to field \"{field}\" of column \"{name}\" because"), part.expr.ty.declared());
            part = self.field(&part, &field).or_else(|error| match error.code {
                code::UNDEFINED_COLUMN => {
                    fail(error.code, format!("{start} there is no such column in data type {of}"))
                }
                _ => fail(code::DATATYPE_MISMATCH, format!("{start} its type {of} is not a composite type")),
            })?;
            name = field;
        }
        Ok(Assigned { node: part.node, ty: part.expr.ty })
    }

    fn assignments(&mut self, list: &'a [dml::Assignment], target: Target<'_>) -> Result<Vec<SetClause>> {
        let mismatch = || SqlError::syntax("number of columns does not match number of values");

        let mut clauses = Vec::new();
        for dml::Assignment { targets, is_row, value } in list {
            let parts = targets.iter().map(|part| self.assigned_part(part, target)).collect::<Result<Vec<_>>>()?;
            match (if *is_row { row_fields(value) } else { Some(vec![value]) }, value) {
                (Some(values), _)
                    if values.len() == parts.len() && !(*is_row && values.iter().any(|value| is_star(value))) =>
                {
                    for (Assigned { node, ty }, value) in parts.into_iter().zip(values) {
                        let value = (!is_default(value)).then(|| self.expression_as(value, ty)).transpose()?;
                        clauses.push(SetClause::Column(node, value));
                    }
                }
                (Some(values), _) if !values.iter().any(|value| is_star(value)) => return Err(mismatch()),
                (None, Ast::Subquery(query)) => {
                    let Rows { id, outputs } = self.typed_query(query)?;
                    if outputs.len() != parts.len() {
                        return Err(mismatch());
                    }
                    outputs
                        .into_iter()
                        .zip(&parts)
                        .try_for_each(|(output, part)| self.read_as(output.expr, &part.ty))?;
                    clauses.push(SetClause::Row(parts.iter().map(|part| part.node).collect(), id));
                }
                _ => {
                    let row = self.expression(value)?.node;
                    let is_other = self.tree[row].kind != NodeKind::Row;
                    refuse_any(&[(is_other, "a source for several columns that is no subquery and no ROW()")])?;

                    let values = self.tree[row].args.clone();
                    if values.len() != parts.len() {
                        return Err(mismatch());
                    }
                    clauses.extend(
                        parts.iter().zip(values).map(|(part, value)| SetClause::Column(part.node, Some(value))),
                    );
                }
            }
        }
        Ok(clauses)
    }

    fn conflict(&mut self, syntax: &'a dml::OnConflict, target: Target<'a>) -> Result<ConflictClause> {
        let mut clause = ConflictClause {
            constraint: None,
            elements: Vec::new(),
            predicate: None,
            assignments: Vec::new(),
            filter: None,
        };

        match &syntax.target {
            Some(dml::ConflictTarget::Constraint(name)) => {
                let (path, name) =
                    (WritePath::of(self.context.catalog, target.table, Command::Insert, true)?, normalize(name));
                let index = path.end().all_indexes().find(|index| index.name == name);
                let id = index.ok_or_else(|| missing_constraint(&name, path.end()))?.id;
                clause.constraint = Some(self.constant(Expr::constant(Datum::Oid(id), PgType::Regclass))?.node);
            }
            Some(dml::ConflictTarget::Index { elements, predicate }) => {
                for element in elements {
                    clause.elements.push(match element {
                        Ast::Identifier(name) => {
                            self.column_at(find_column(target.table, &normalize(name))?, target).node
                        }
                        other => self.typed_expression(other)?.node,
                    });
                }
                clause.predicate = self.condition(predicate.as_deref())?;
            }
            None => {}
        }

        if let Some(update) = &syntax.update {
            self.add_target(Target { range: RangeId(target.range.0 + 1), ..target });
            clause.assignments = self.assignments(&update.assignments, target)?;
            clause.filter = self.condition(update.condition.as_ref())?;
        }
        Ok(clause)
    }

    fn merge_into(&mut self, syntax: &'a dml::Merge, target: Target<'a>, write: &mut Write) -> Result<()> {
        write.from = vec![self.factor(&syntax.source)?];
        refuse_same_name(self.tree[target.range].alias.as_ref().unwrap_or(&target.table.name), &syntax.source)?;

        // NOT MATCHED clauses cannot see the target, so they are resolved before it enters the scope.
        let mut clauses = vec![None; syntax.clauses.len()];
        let source_items = self.scope().items.len();
        for has_target in [false, true] {
            if has_target {
                self.add_target(target);
                write.filter = self.condition(Some(&syntax.on))?;
            }
            for (clause, resolved) in
                syntax.clauses.iter().zip(&mut clauses).filter(|(own, _)| own.has_target == has_target)
            {
                let hidden = if clause.has_source { 0 } else { source_items };
                *resolved = Some(self.without_items(hidden, |resolver| resolver.when(clause, target))?);
            }
        }
        write.action = WriteAction::Merge(clauses.into_iter().flatten().collect());
        Ok(())
    }

    fn when(&mut self, syntax: &'a dml::MergeClause, target: Target<'a>) -> Result<WhenClause> {
        let condition = self.condition(syntax.condition.as_ref())?;
        let action = match &syntax.action {
            dml::MergeAction::DoNothing => None,
            dml::MergeAction::Update(set) => Some(WriteAction::Update(self.assignments(set, target)?)),
            dml::MergeAction::Delete => Some(WriteAction::Delete),
            dml::MergeAction::Insert(columns, values) => {
                let row = (!values.is_empty()).then_some(&values[..]);
                Some(WriteAction::Insert(self.insertion(columns, row.as_slice(), target)?))
            }
        };
        Ok(WhenClause { has_target: syntax.has_target, lacks_source: !syntax.has_source, condition, action })
    }
}

/// Unlike a FROM list, MERGE needs different names for its target and its source even if their schemas differ.
fn refuse_same_name(target: &str, source: &ast::TableFactor) -> Result<(), SqlError> {
    use ast::TableFactor::{Derived, Function, NestedJoin, Table};

    let name = match source {
        Table { alias: Some(alias), .. }
        | Function { alias: Some(alias), .. }
        | Derived { alias: Some(alias), .. }
        | NestedJoin { alias: Some(alias), .. } => Some(&alias.name),
        Table { name, .. } | Function { name, .. } => name.0.last().and_then(|part| part.as_ident()),
        _ => None,
    };

    if name.is_some_and(|name| normalize(name) == target) {
        return Err(SqlError::new(code::DUPLICATE_ALIAS, format!("name \"{target}\" specified more than once"))
            .detail("The name is used both as MERGE target table and data source."));
    }
    Ok(())
}
