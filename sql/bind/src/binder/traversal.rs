//! SEARCH and CYCLE: columns that a recursive query hands from each row to those which come of it.
//!
//! | clause | in the first term | in the recursive one |
//! |---|---|---|
//! | `SEARCH DEPTH FIRST BY k` | `ARRAY[ROW(k)]` | the last round's, with `ROW(k)` behind it |
//! | `SEARCH BREADTH FIRST BY k` | `ROW(0, k)` | `ROW(` the last round's depth `+ 1, k)` |
//! | `CYCLE k`: the mark | its default | whether `ROW(k)` is on the last round's path; a row so marked leads to no others |
//! | `CYCLE k`: the path | `ARRAY[ROW(k)]` | the last round's, with `ROW(k)` behind it |
//!
//! Source: PostgreSQL 15 manual, 7.8.2.1 and 7.8.2.2.

use sql_error::{SqlError, code};
use sql_parser::{Cycle, Search, Traversal};
use sql_types::{Datum, PgType};
use sqlparser::ast::Ident;

use super::expression::fields_of;
use super::{Binder, Output, Query, Result, fail, normalize};
use crate::tree::{ColumnId, Comparison, Expr, JoinKind, Node, Op, Rel};

impl Binder<'_> {
    /// A term of a recursive query with the further columns. `names` are those of its own. `before` has the further columns of the
    /// last round's row, unless the term is the first.
    pub(super) fn traversing(
        &mut self,
        term: Query,
        names: &[String],
        Traversal { search, cycle }: &Traversal,
        before: &[Expr],
    ) -> Result<Query> {
        let (mut before, outputs) = (before.iter().cloned(), self.resolve_outputs(term.outputs)?);
        let (mut rel, ids) = self.materialize(Query { rel: term.rel, outputs });
        let mut outputs = self.named_columns(names.to_vec(), &ids);
        let mut added = Vec::new();
        if let Some(Search { is_depth_first, by, sequence }) = search {
            let mut key = chosen(&outputs, by, "search")?;
            let value = if *is_depth_first {
                self.path(before.next(), Output::row(key))?
            } else {
                let one = |number| Expr::constant(Datum::Int8(number), PgType::Int8);
                let depth = match before.next() {
                    None => one(0),
                    Some(last) => {
                        fields_of(self, &last).and_then(|mut last| self.operator("+", last.remove(0).expr, one(1)))?
                    }
                };
                key.insert(0, Output { name: "*DEPTH*".to_owned(), expr: depth });
                Output::row(key)
            };
            added.push((sequence, value));
        }
        if let Some(Cycle { by, mark, values, path }) = cycle {
            let key = Output::row(chosen(&outputs, by, "cycle")?);
            let values = match values {
                Some([marked, unmarked]) => self.bind_all([marked, unmarked])?,
                None => vec![Expr::boolean(true), Expr::boolean(false)],
            };
            let (mut values, ty) = self.unify(values, "CYCLE")?;
            let (last_mark, last_path) = (before.next(), before.next());
            let value = match last_mark.zip(last_path.clone()) {
                None => values.remove(1),
                Some((last_mark, last_path)) => {
                    rel = rel.filter(vec![self.compare(Comparison::NotEqual, last_mark, values[0].clone())?]);
                    values.insert(0, self.in_array(key.clone(), last_path)?);
                    Expr::new(Op::Case, values, ty)
                }
            };
            added.extend([(mark, value), (path, self.path(last_path, key)?)]);
        }
        for (name, expr) in added {
            let name = normalize(name);
            if outputs.iter().any(|output| output.name == name) {
                return fail(
                    code::SYNTAX_ERROR,
                    format!("column name \"{name}\" already used in WITH query column list"),
                );
            }
            outputs.push(Output { name, expr });
        }
        Ok(Query { rel, outputs })
    }

    fn path(&mut self, before: Option<Expr>, key: Expr) -> Result<Expr> {
        let ty = key.ty.array()?;
        let last = Expr::new(Op::Array, vec![key], ty);
        before.into_iter().try_fold(last, |last, before| self.call("array_cat", vec![before, last]))
    }

    /// The columns of the last round's row in a recursive term, which must come through to its own rows.
    pub(super) fn last_round(&self, term: &Rel, round: ColumnId) -> Result<Vec<Expr>> {
        let mut pending = vec![term];
        while let Some(rel) = pending.pop() {
            match &rel.node {
                Node::WorkTable(own, ids) if *own == round => {
                    return Ok(ids.iter().map(|id| self.column(*id)).collect());
                }
                Node::Join(JoinKind::Inner | JoinKind::Left | JoinKind::Expand, _)
                | Node::Filter(_)
                | Node::Map(_)
                | Node::Window(_) => {
                    pending.extend(&rel.inputs);
                }
                _ => {}
            }
        }
        Err(SqlError::unsupported("SEARCH or CYCLE where the recursive reference is not at the top of its SELECT"))
    }
}

/// The columns that a clause names.
fn chosen(outputs: &[Output], names: &[Ident], clause: &str) -> Result<Vec<Output>> {
    let mut found = Vec::<Output>::new();
    for name in names.iter().map(normalize) {
        if found.iter().any(|output| output.name == name) {
            return fail(code::DUPLICATE_COLUMN, format!("{clause} column \"{name}\" specified more than once"));
        }
        let Some(output) = outputs.iter().find(|output| output.name == name) else {
            return fail(code::SYNTAX_ERROR, format!("{clause} column \"{name}\" not in WITH query column list"));
        };
        found.push(output.clone());
    }
    Ok(found)
}
