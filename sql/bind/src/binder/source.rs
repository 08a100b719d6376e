//! The source query of INSERT or CREATE TABLE AS, which may run separately because it reads another catalog.

use sql_types::{PgType, Type};
use sqlparser::ast;

use super::Binder;
use super::query::Query;
use crate::errors::Result;
use crate::expressions::columns::Output;
use crate::tree::{Node, Rel, Supplier};

/// Where the rows of a statement's source query come from.
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    /// The query is part of the statement.
    Inline,
    /// It will run separately, and its columns are not known yet. The bound statement must not be executed.
    Pending,
    /// It has these outputs, and its rows are the statement's only step.
    Separate(&'a [Output]),
}

impl Binder<'_> {
    /// Binds the source query, or a scan of its rows if it is [separate](Source::Separate).
    pub fn source_query(&mut self, query: &ast::Query) -> Result<Query> {
        match self.source {
            Source::Separate(supplied) => self.supplied_query(supplied),
            _ => self.query(query),
        }
    }

    /// A scan of the rows of a separate source query that has these outputs.
    pub(crate) fn supplied_query(&mut self, supplied: &[Output]) -> Result<Query> {
        let mut ids = Vec::new();
        let mut outputs = Vec::new();
        for Output { name, expr } in supplied {
            let id = self.new_column(Type { base: expr.ty.base.or_text(), domain: None, ..expr.ty.clone() });
            let expr = if expr.ty.base == PgType::Unknown && expr.as_const().is_some() {
                // A literal takes the type of its target column.
                expr.clone()
            } else if expr.ty.domain.is_some() {
                self.exprs.assign_to(self.column(id), &expr.ty, || format!("column \"{name}\""))?
            } else {
                self.column(id)
            };
            ids.push(id);
            outputs.push(Output { name: name.clone(), expr });
        }
        Ok(Query { rel: Rel::leaf(Node::Supplied(Supplier::Source, "source".to_owned(), ids)), outputs })
    }
}
