//! The statements of a routine: queries, INSERT, UPDATE, DELETE and MERGE.

use sql_catalog::WritePath;
use sql_catalog::definition::{
    Body, ColumnRef, ConflictClause, Cte, Insertion, NodeId, NodeKind, Query, QueryId, Range, RangeId, RangeKind,
    SetClause, WhenClause, Write, WriteAction,
};
use sql_error::SqlError;
use sql_parser::{StatementKind, dml};
use sql_types::{Datum, PgType};
use sqlparser::ast::{self, Expr as Ast, SetExpr};

use super::{Builder, star_of_parameter};
use crate::binder::recording::unrecorded;
use crate::binder::{Result, is_bare, is_default, normalize, row_fields};

/// The written relation.
#[derive(Clone, Copy)]
struct Target<'a> {
    path: &'a WritePath,
    range: RangeId,
}

impl<'a> Builder<'a> {
    pub fn statement(&mut self, syntax: &'a StatementKind) -> Result<QueryId> {
        let dml::Dml { with, body } = match syntax {
            StatementKind::Sql(ast::Statement::Query(query)) => return self.query(query),
            StatementKind::Dml(dml) => dml,
            _ => return Err(unrecorded()),
        };

        let items = with.items.iter().map(|item| self.with_item(item)).collect::<Result<_>>()?;
        let id = match body {
            dml::Body::Query(query) if query.with.is_none() => self.query(query)?,
            dml::Body::Query(query) => self.add_query(|builder| Ok(Body::Nested(builder.query(query)?).into()))?,
            dml::Body::Write(write) => self.add_query(|builder| builder.write(write))?,
        };
        self.tree.queries[id.0].with = items;
        self.tree.queries[id.0].is_recursive = with.is_recursive;
        Ok(id)
    }

    fn with_item(&mut self, syntax: &'a dml::WithItem) -> Result<Cte> {
        let (alias, with, write) = match syntax {
            dml::WithItem::Query(cte) => return self.cte(cte),
            dml::WithItem::Write { alias, with, write } => (alias, with, write),
        };

        let ctes = with.iter().flat_map(|with| &with.cte_tables).map(|cte| self.cte(cte)).collect::<Result<_>>()?;
        let is_recursive = with.as_ref().is_some_and(|with| with.recursive);
        Ok(Cte {
            name: normalize(&alias.name),
            column_aliases: alias.columns.iter().map(|column| normalize(&column.name)).collect(),
            is_materialized: None,
            query: self.add_query(|builder| Ok(Query { with: ctes, is_recursive, ..builder.write(write)? }))?,
            search: None,
            cycle: None,
        })
    }

    fn write(&mut self, syntax: &'a dml::Write) -> Result<Query> {
        let target = self.written_relation(syntax)?;
        let (from, filter) = match &syntax.command {
            dml::Command::Insert(_) => (Vec::new(), None),
            dml::Command::Update(_, rows) | dml::Command::Delete(rows) => {
                if rows.cursor.is_some() {
                    return Err(unsupported("WHERE CURRENT OF"));
                }
                (rows.from.iter().map(|item| self.joined(item)).collect::<Result<_>>()?, rows.condition.as_deref())
            }
            dml::Command::Merge(merge) => (vec![self.factor(&merge.source)?], Some(&merge.on)),
        };
        let action = match &syntax.command {
            dml::Command::Insert(insert) => WriteAction::Insert(self.insert(insert, target)?),
            dml::Command::Update(set, _) => WriteAction::Update(self.assignments(set, target)?),
            dml::Command::Delete(_) => WriteAction::Delete,
            dml::Command::Merge(merge) => {
                WriteAction::Merge(merge.clauses.iter().map(|clause| self.when(clause, target)).collect::<Result<_>>()?)
            }
        };

        let mut write = Write { target: target.range, from, filter: self.optional(filter)?, action, returning: None };
        for item in syntax.returning.iter().flatten() {
            let columns = self.targets(item)?.into_iter().map(|column| (column.name, column.value));
            write.returning.get_or_insert_default().extend(columns);
        }
        Ok(Body::Write(Box::new(write)).into())
    }

    fn written_relation(&mut self, syntax: &dml::Write) -> Result<Target<'a>> {
        let (path, recorded) = &self.recording.written[*self.recording.written_names.get(&syntax.table)?];
        let kind = RangeKind::Relation { id: path.relations()[0].id, is_only: syntax.is_only, sample: None };
        let range = self.add_range(Range { alias: syntax.alias.as_ref().map(normalize), ..kind.clone().into() });
        if recorded.len() > 1 {
            self.add_range(Range { alias: Some("excluded".to_owned()), ..kind.into() });
        }
        self.ranges.extend(recorded.iter().copied().zip((range.0..).map(RangeId)));
        Ok(Target { path, range })
    }

    fn column_at(&mut self, position: usize, target: Target<'_>) -> NodeId {
        let column = &target.path.relations()[0].columns[position];
        self.tree.add(
            NodeKind::Column(ColumnRef { range: target.range, column: column.id }),
            Vec::new(),
            column.full_type(),
        )
    }

    fn column_named(&mut self, name: &ast::Ident, target: Target<'_>) -> Result<NodeId> {
        let position = target.path.relations()[0].position(&normalize(name)).ok_or_else(unrecorded)?;
        Ok(self.column_at(position, target))
    }

    fn target_columns(&mut self, columns: &[dml::TargetColumn], target: Target<'_>) -> Result<Vec<NodeId>> {
        if columns.iter().any(|column| !column.fields.is_empty() || !column.subscripts.is_empty()) {
            return Err(unsupported("assignment to an element or a field"));
        }
        columns.iter().map(|column| self.column_named(&column.name, target)).collect()
    }

    fn assigned(&mut self, value: &'a Ast) -> Result<Option<NodeId>> {
        if is_default(value) { Ok(None) } else { self.expression(value).map(Some) }
    }

    fn assignments(&mut self, list: &'a [dml::Assignment], target: Target<'_>) -> Result<Vec<SetClause>> {
        let mut clauses = Vec::new();
        for dml::Assignment { targets, is_row, value } in list {
            let columns = self.target_columns(targets, target)?;
            if let (true, Ast::Subquery(query)) = (is_row, value) {
                clauses.push(SetClause::Row(columns, self.query(query)?));
                continue;
            }

            let values = if *is_row { row_fields(value).ok_or_else(unrecorded)? } else { vec![value] };
            for (column, value) in columns.into_iter().zip(values) {
                clauses.push(SetClause::Column(column, self.assigned(value)?));
            }
        }
        Ok(clauses)
    }

    fn insert(&mut self, syntax: &'a dml::Insert, target: Target<'_>) -> Result<Insertion> {
        let (rows, query) = match syntax.source.as_deref() {
            Some(query)
                if let SetExpr::Values(values) = &*query.body
                    && query.with.is_none()
                    && is_bare(query) =>
            {
                (values.rows.iter().map(|row| &row[..]).collect(), None)
            }
            source => (Vec::new(), source.map(|query| self.query(query)).transpose()?),
        };
        let conflict = syntax.on_conflict.as_deref().map(|clause| self.conflict(clause, target)).transpose()?;
        Ok(Insertion { conflict, ..self.insertion(&syntax.columns, &rows, query, target)? })
    }

    fn insertion(
        &mut self,
        names: &dml::InsertColumns,
        rows: &[&'a [Ast]],
        query: Option<QueryId>,
        target: Target<'_>,
    ) -> Result<Insertion> {
        if rows.iter().copied().flatten().any(|value| matches!(value, Ast::QualifiedWildcard(..))) {
            return Err(star_of_parameter());
        }
        let mut columns = self.target_columns(&names.targets, target)?;
        if columns.is_empty() {
            let width = query.map(|query| self.width(query)).or(rows.first().map(|row| row.len())).unwrap_or(0);
            let positions = target.path.relations()[0].visible_positions.iter().take(width);
            columns = positions.map(|position| self.column_at(*position, target)).collect();
        }

        let rows =
            rows.iter().map(|row| row.iter().map(|value| self.assigned(value)).collect()).collect::<Result<_>>()?;
        crate::binder::refuse_any(&[(names.overrides_user_value, "OVERRIDING USER VALUE in a BEGIN ATOMIC body")])?;
        Ok(Insertion { columns, overrides_system_value: names.overrides_system_value, rows, query, conflict: None })
    }

    /// The number of a query's columns.
    fn width(&self, mut query: QueryId) -> usize {
        loop {
            query = match &self.tree[query].body {
                Body::Select(select) => return select.targets.len(),
                Body::Values(rows) => return rows[0].len(),
                Body::Write(write) => return write.returning.as_ref().map_or(0, Vec::len),
                Body::SetOperation { left: inner, .. } | Body::Nested(inner) => *inner,
            };
        }
    }

    fn conflict(&mut self, syntax: &'a dml::OnConflict, target: Target<'_>) -> Result<ConflictClause> {
        let update = syntax.update.as_ref();
        let mut clause = ConflictClause {
            constraint: None,
            elements: Vec::new(),
            predicate: None,
            assignments: self.assignments(update.map_or(&[], |update| &update.assignments), target)?,
            filter: self.optional(update.and_then(|update| update.condition.as_ref()))?,
        };

        match &syntax.target {
            Some(dml::ConflictTarget::Constraint(name)) => {
                let index = target.path.end().all_indexes().find(|index| index.name == normalize(name));
                clause.constraint =
                    Some(self.constant(&Datum::Oid(index.ok_or_else(unrecorded)?.id), PgType::Regclass)?);
            }
            Some(dml::ConflictTarget::Index { elements, predicate }) => {
                clause.predicate = self.optional(predicate.as_deref())?;
                for element in elements {
                    clause.elements.push(match element {
                        Ast::Identifier(name) => self.column_named(name, target)?,
                        other => self.expression(other)?,
                    });
                }
            }
            None => {}
        }
        Ok(clause)
    }

    fn when(&mut self, syntax: &'a dml::MergeClause, target: Target<'_>) -> Result<WhenClause> {
        let action = match &syntax.action {
            dml::MergeAction::DoNothing => None,
            dml::MergeAction::Update(set) => Some(WriteAction::Update(self.assignments(set, target)?)),
            dml::MergeAction::Delete => Some(WriteAction::Delete),
            dml::MergeAction::Insert(names, values) => {
                let row = (!values.is_empty()).then_some(&values[..]);
                Some(WriteAction::Insert(self.insertion(names, row.as_slice(), None, target)?))
            }
        };
        Ok(WhenClause { is_matched: syntax.is_matched, condition: self.optional(syntax.condition.as_ref())?, action })
    }
}

fn unsupported(what: &str) -> SqlError {
    SqlError::unsupported(format!("{what} in an unquoted SQL function body"))
}
