//! Functions in FROM.

use std::sync::Arc;

use sql_catalog::definition::{Callee, NodeId, NodeKind, Range, RangeKind, Tree};
use sql_error::SqlError;
use sql_types::{Field, PgType};

use super::Binder;
use super::item::Item;
use crate::errors::Result;
use crate::expressions::aggregate::CallKind;
use crate::expressions::columns::Output;
use crate::expressions::json_record::reads_json_records;
use crate::tree::{Expr, Node, Rel};

impl Binder<'_> {
    /// The rows of a range entry's calls. A row that one returns is taken apart into columns.
    pub(super) fn function_range(&mut self, tree: &Tree, range: &Range) -> Result<(Rel, Item)> {
        let RangeKind::Functions { calls: nodes, with_ordinality, .. } = &range.kind else {
            return Err(SqlError::internal("the range entry has no functions"));
        };
        let called_routines = self.exprs.calls_routines;

        let mut calls = Vec::new();
        for (index, node) in nodes.iter().enumerate() {
            let call = self.table_call(tree, *node, definitions(range, index))?;
            let id = self.new_column(call.ty.clone());
            self.exprs.columns[id].is_called_once = call.is_volatile() && !call.uses(|_| true);
            calls.push((id, call));
        }

        // The range entry has the names of the columns that are no fields.
        let (mut columns, mut fields) = (Vec::new(), Vec::new());
        for (id, call) in &calls {
            if !call.ty.base.is_row() {
                columns.push(Output { name: String::new(), expr: self.column(*id) });
                continue;
            }
            for Output { name, expr } in self.exprs.result_fields(call, &self.column(*id))? {
                let id = self.new_column(expr.ty.clone());
                fields.push((id, expr));
                columns.push(Output { name, expr: self.column(id) });
            }
        }

        let (mut result_type, mut body) = (None, None);
        if let ([(_, only)], false) = (&calls[..], with_ordinality) {
            result_type = only.ty.base.is_row().then(|| self.exprs.function_row_type(&columns, only.ty.base)).flatten();
            body =
                self.inlined_query(only, &Vec::from_iter(columns.iter().filter_map(|column| column.expr.as_column())));
        }
        if body.is_some() {
            self.exprs.calls_routines = called_routines;
        }

        let number = with_ordinality.then(|| self.new_column(PgType::Int8));
        columns.extend(number.map(|id| Output { name: String::new(), expr: self.column(id) }));
        let name = match &tree[nodes[0]].kind {
            NodeKind::Call(call) => self.exprs.callee_name(call).ok().map(str::to_owned),
            _ => None,
        };

        let rel = body.unwrap_or_else(|| Rel::leaf(Node::Functions(calls, number)).map(fields));
        Ok((rel, Item { name, columns, result_type, ..Item::default() }))
    }

    fn table_call(&mut self, tree: &Tree, id: NodeId, fields: Option<Arc<[Field]>>) -> Result<Expr> {
        let node = &tree[id];
        let call = match &node.kind {
            NodeKind::Call(call)
                if let Callee::BuiltIn(name) = &call.callee
                    && reads_json_records(name, fields.is_some()) =>
            {
                let args = self.arguments(tree, &node.args)?;
                return self.exprs.json_records(name, args, fields);
            }
            NodeKind::Call(call) if call.over.is_none() && self.exprs.call_kind(call) == CallKind::Plain => {
                self.plain_call(tree, node, call)?
            }
            _ => self.typed_expression(tree, id)?,
        };

        match fields {
            Some(fields) => self.exprs.define_result(call, fields),
            None => Ok(call),
        }
    }
}

/// The column definition list of one call, if it has one.
fn definitions(range: &Range, call: usize) -> Option<Arc<[Field]>> {
    let RangeKind::Functions { outputs, column_types, .. } = &range.kind else { return None };

    // The list after the alias of a built-in function has no marks.
    let columns = match outputs.iter().any(|output| output.is_defined) {
        true => range.defined_columns(call),
        false => range.columns.iter().map(String::as_str).zip(0..column_types.len()).collect(),
    };
    let field = |(name, ty): &(&str, usize)| Field { name: (*name).to_owned(), ty: column_types[*ty].clone() };
    (!columns.is_empty()).then(|| columns.iter().map(field).collect())
}
