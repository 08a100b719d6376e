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

use sql_catalog::definition as def;
use sql_error::code;
use sql_types::{Datum, PgType};

use super::ExprBuilder;
use super::columns::Output;
use crate::errors::{Result, fail};
use crate::tree::{Comparison, Expr, Op};

impl ExprBuilder<'_> {
    /// Appends the further columns to the outputs of a term. `marks` are the values after TO and DEFAULT. `before` has the
    /// further columns of the last round's row, unless the term is the first. Returns the conditions for that row.
    pub(crate) fn traverse(
        &mut self,
        outputs: &mut Vec<Output>,
        cte: &def::Cte,
        marks: Option<[Expr; 2]>,
        before: &[Expr],
    ) -> Result<Vec<Expr>> {
        let mut before = before.iter().cloned();
        let (mut added, mut conditions) = (Vec::new(), Vec::new());

        if let Some(def::Search { is_depth_first, by, sequence }) = &cte.search {
            let mut key = chosen(outputs, by, "search")?;
            let value = if *is_depth_first {
                self.path(before.next(), Output::row(key))?
            } else {
                let number = |number| Expr::constant(Datum::Int8(number), PgType::Int8);
                let depth = match before.next() {
                    None => number(0),
                    Some(last) => self.operator("+", self.fields_of(&last)?.remove(0).expr, number(1))?,
                };
                key.insert(0, Output { name: "*DEPTH*".to_owned(), expr: depth });
                Output::row(key)
            };
            added.push((sequence, value));
        }

        if let Some(def::Cycle { by, mark, path, .. }) = &cte.cycle {
            let key = Output::row(chosen(outputs, by, "cycle")?);
            let (mut values, ty) = self.unify(marks.unwrap_or([true, false].map(Expr::boolean)).into(), "CYCLE")?;
            let (last_mark, last_path) = (before.next(), before.next());
            let value = match last_mark.zip(last_path.clone()) {
                None => values.remove(1),
                Some((last_mark, last_path)) => {
                    conditions.push(self.compare(Comparison::NotEqual, last_mark, values[0].clone())?);
                    values.insert(0, self.in_array(key.clone(), last_path)?);
                    Expr::new(Op::Case, values, ty)
                }
            };
            added.extend([(mark, value), (path, self.path(last_path, key)?)]);
        }

        for (name, expr) in added {
            if outputs.iter().any(|output| output.name == *name) {
                let message = format!("column name \"{name}\" already used in WITH query column list");
                return fail(code::SYNTAX_ERROR, message);
            }
            outputs.push(Output { name: name.clone(), expr });
        }
        Ok(conditions)
    }

    fn path(&mut self, before: Option<Expr>, key: Expr) -> Result<Expr> {
        let ty = key.ty.array()?;
        let last = Expr::new(Op::Array, vec![key], ty);
        before.into_iter().try_fold(last, |last, before| self.call("array_cat", vec![before, last]))
    }
}

/// The columns that a clause names.
fn chosen(outputs: &[Output], names: &[String], clause: &str) -> Result<Vec<Output>> {
    let mut found = Vec::<Output>::new();
    for name in names {
        if found.iter().any(|output| output.name == *name) {
            return fail(code::DUPLICATE_COLUMN, format!("{clause} column \"{name}\" specified more than once"));
        }
        let Some(output) = outputs.iter().find(|output| output.name == *name) else {
            return fail(code::SYNTAX_ERROR, format!("{clause} column \"{name}\" not in WITH query column list"));
        };
        found.push(output.clone());
    }
    Ok(found)
}
