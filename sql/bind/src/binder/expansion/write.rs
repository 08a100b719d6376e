//! The statements of a routine. A written relation is pinned by its range entry; its columns and constraints by their IDs.

use sql_catalog::definition::{
    Body, ConflictClause, Constant, Cte, Insertion, NodeId, NodeKind, QueryId, RangeKind, SetClause, WhenClause, Write,
    WriteAction,
};
use sql_parser::{StatementKind, dml, syntax};
use sqlparser::ast::{self, Expr as Ast, SetExpr};

use super::{Expander, pin, quoted};

impl Expander<'_> {
    pub fn statement(&mut self, id: QueryId) -> StatementKind {
        let tree = self.tree;
        if !tree.queries.iter().any(|query| matches!(query.body, Body::Write(_))) {
            return StatementKind::Sql(ast::Statement::Query(self.query(id)));
        }

        let items = tree[id].with.iter().map(|cte| self.with_item(cte)).collect();
        let body = match &tree[id].body {
            Body::Write(write) => dml::Body::Write(self.write(write)),
            _ => dml::Body::Query(self.query_after(None, id)),
        };
        StatementKind::Dml(dml::Dml { with: dml::With { is_recursive: tree[id].is_recursive, items }, body })
    }

    fn with_item(&mut self, cte: &Cte) -> dml::WithItem {
        let Body::Write(write) = &self.tree[cte.query].body else {
            return dml::WithItem::Query(Box::new(self.cte(cte)));
        };
        let alias = syntax::alias(false, quoted(&cte.name), cte.column_aliases.iter().map(quoted).collect());
        dml::WithItem::Write {
            alias: Box::new(alias),
            with: self.with_clause(cte.query).map(Box::new),
            write: self.write(write),
        }
    }

    fn write(&mut self, stored: &Write) -> Box<dml::Write> {
        let command = match &stored.action {
            WriteAction::Insert(insertion) => dml::Command::Insert(self.insert(insertion)),
            WriteAction::Update(set) => dml::Command::Update(self.assignments(set), self.row_selection(stored)),
            WriteAction::Delete => dml::Command::Delete(self.row_selection(stored)),
            WriteAction::Merge(clauses) => dml::Command::Merge(Box::new(dml::Merge {
                source: self.factor(stored.from[0]),
                on: self.expression(stored.filter.expect("MERGE has an ON clause")),
                clauses: clauses.iter().map(|clause| self.when(clause)).collect(),
            })),
        };
        let item = |(name, value): &(String, NodeId)| ast::SelectItem::ExprWithAlias {
            expr: self.expression(*value),
            alias: quoted(name),
        };
        let returning = stored.returning.as_ref().map(|items| items.iter().map(item).collect());

        let name = pin(stored.target.0);
        let is_only = matches!(self.tree[stored.target].kind, RangeKind::Relation { is_only: true, .. });
        Box::new(dml::Write { table: vec![name.clone()].into(), is_only, alias: Some(name), command, returning })
    }

    fn row_selection(&mut self, stored: &Write) -> dml::RowSelection {
        dml::RowSelection {
            from: stored.from.iter().map(|range| self.joined(*range)).collect(),
            condition: stored.filter.map(|filter| Box::new(self.expression(filter))),
            cursor: None,
        }
    }

    /// The pin of a column node or of a `regclass` constant.
    fn id_of(&self, node: NodeId) -> Option<ast::Ident> {
        match self.tree[node].kind {
            NodeKind::Column(column) => Some(pin(column.column as usize)),
            NodeKind::Constant(Constant::Object(oid)) => Some(pin(oid as usize)),
            _ => None,
        }
    }

    fn target_columns(&self, columns: &[NodeId]) -> Vec<dml::TargetColumn> {
        let names = columns.iter().filter_map(|column| self.id_of(*column));
        names.map(|name| dml::TargetColumn { name, fields: Vec::new(), subscripts: Vec::new() }).collect()
    }

    fn assigned(&mut self, value: Option<NodeId>) -> Ast {
        value.map_or_else(|| Ast::Identifier("default".into()), |value| self.expression(value))
    }

    fn assignments(&mut self, clauses: &[SetClause]) -> Vec<dml::Assignment> {
        let expand = |clause: &SetClause| match clause {
            SetClause::Column(column, value) => dml::Assignment {
                targets: self.target_columns(&[*column]),
                is_row: false,
                value: self.assigned(*value),
            },
            SetClause::Row(columns, query) => dml::Assignment {
                targets: self.target_columns(columns),
                is_row: true,
                value: Ast::Subquery(self.query(*query)),
            },
        };
        clauses.iter().map(expand).collect()
    }

    fn insertion(&mut self, stored: &Insertion) -> (dml::InsertColumns, Vec<Vec<Ast>>) {
        let rows = stored.rows.iter().map(|row| row.iter().map(|value| self.assigned(*value)).collect()).collect();
        let targets = self.target_columns(&stored.columns);
        (
            dml::InsertColumns {
                targets,
                overrides_system_value: stored.overrides_system_value,
                overrides_user_value: false,
            },
            rows,
        )
    }

    fn insert(&mut self, stored: &Insertion) -> dml::Insert {
        let (columns, rows) = self.insertion(stored);
        let source = if rows.is_empty() {
            stored.query.map(|query| self.query(query))
        } else {
            let rows = rows.into_iter().map(ast::Parens::with_empty_span).collect();
            let values = ast::Values { explicit_row: false, value_keyword: false, rows };
            Some(syntax::query_of(None, Box::new(SetExpr::Values(values))))
        };
        dml::Insert {
            columns,
            source,
            on_conflict: stored.conflict.as_ref().map(|clause| Box::new(self.conflict(clause))),
        }
    }

    fn conflict(&mut self, stored: &ConflictClause) -> dml::OnConflict {
        let target = if stored.elements.is_empty() {
            stored.constraint.and_then(|index| self.id_of(index)).map(dml::ConflictTarget::Constraint)
        } else {
            let element = |id: &NodeId| self.id_of(*id).map_or_else(|| self.expression(*id), Ast::Identifier);
            let elements = stored.elements.iter().map(element).collect();
            Some(dml::ConflictTarget::Index {
                elements,
                predicate: stored.predicate.map(|id| Box::new(self.expression(id))),
            })
        };
        let update = (!stored.assignments.is_empty()).then(|| dml::ConflictUpdate {
            assignments: self.assignments(&stored.assignments),
            condition: stored.filter.map(|filter| self.expression(filter)),
        });
        dml::OnConflict { target, update }
    }

    fn when(&mut self, stored: &WhenClause) -> dml::MergeClause {
        let action = match &stored.action {
            Some(WriteAction::Insert(insertion)) => {
                let (columns, mut rows) = self.insertion(insertion);
                dml::MergeAction::Insert(columns, rows.pop().unwrap_or_default())
            }
            Some(WriteAction::Update(set)) => dml::MergeAction::Update(self.assignments(set)),
            Some(WriteAction::Delete) => dml::MergeAction::Delete,
            Some(WriteAction::Merge(_)) | None => dml::MergeAction::DoNothing,
        };
        dml::MergeClause {
            is_matched: stored.is_matched,
            condition: stored.condition.map(|id| self.expression(id)),
            action,
        }
    }
}
