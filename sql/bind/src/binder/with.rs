//! WITH, and WITH RECURSIVE, whose columns have the types that its first term gives them.

use std::ops::ControlFlow;
use std::sync::Arc;

use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_types::{Field, PgType, Type};
use sqlparser::ast::{self, SetExpr};

use super::scope::rename;
use super::{Binder, Output, Query, Result, fail, is_bare, name_parts, normalize, refuse_any};
use crate::tree::{ColumnId, Cte, JoinKind, Node, Op, Rel, SetKind, Traits};

/// A query that FROM can name.
pub(super) struct Named {
    name: String,
    columns: Vec<(String, Type)>,
    rows: Rows,
}

enum Rows {
    Bound(Arc<Cte>),
    /// Those of the step at this place.
    Step(usize),
    /// It is the change at this place among the steps, and nothing has read it so far.
    Unread {
        place: usize,
        is_returning: bool,
    },
    /// It is being bound, and may name itself once here. The column counts its rounds. So many of its columns can be named: those of
    /// SEARCH and CYCLE cannot yet.
    WorkTable(ColumnId, usize),
    /// It is being bound, and must not name itself here: in what way, in words.
    Forbidden(&'static str),
}

/// The WITH queries that are executed apart from their statement, each once and to its end: those that change rows, and those
/// beside them that must give the same to all who read them.
pub trait Steps {
    /// Adds an INSERT, an UPDATE or a DELETE. Answers its place, and the columns that it returns if it has RETURNING.
    fn add_change(
        &mut self,
        name: &str,
        change: &ast::Statement,
        binder: &mut Binder<'_>,
    ) -> Result<(usize, Option<Vec<Field>>)>;

    /// Adds a query. Answers its place.
    fn add_query(&mut self, name: &str, query: Query, binder: &Binder<'_>) -> usize;

    /// Nothing reads the rows of the change at this place.
    fn leave_unread(&mut self, place: usize);
}

impl Binder<'_> {
    /// Binds something that may name the queries of a WITH.
    pub fn with<T>(&mut self, with: Option<&ast::With>, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.with_any(with, None, bind)
    }

    /// The same for the WITH that a statement begins with, which may change rows.
    pub fn with_steps<T>(
        &mut self,
        with: Option<&ast::With>,
        steps: &mut dyn Steps,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.has_steps = with.iter().flat_map(|with| &with.cte_tables).any(|cte| change_of(&cte.query).is_some());
        self.with_any(with, self.has_steps.then_some(steps), bind)
    }

    fn with_any<T>(
        &mut self,
        with: Option<&ast::With>,
        mut steps: Option<&mut dyn Steps>,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let Some(with) = with else { return bind(self) };
        let before = self.named.len();
        let bound = self.name_queries(with, &mut steps).and_then(|()| bind(self));
        for named in self.named.drain(before..) {
            if let (Rows::Unread { place, .. }, Some(steps)) = (named.rows, &mut steps) {
                steps.leave_unread(place);
            }
        }
        bound
    }

    fn name_queries(&mut self, with: &ast::With, steps: &mut Option<&mut dyn Steps>) -> Result<()> {
        let before = self.named.len();
        let mut todo: Vec<&ast::Cte> = with.cte_tables.iter().collect();
        while !todo.is_empty() {
            let cte = todo.remove(if with.recursive { first_ready(&todo)? } else { 0 });
            let name = normalize(&cte.alias.name);
            if self.named[before..].iter().any(|known| known.name == name) {
                return fail(code::DUPLICATE_ALIAS, format!("WITH query name \"{name}\" specified more than once"));
            }
            if !with.recursive || change_of(&cte.query).is_some() {
                self.refuse_traversal(cte)?;
            }
            if let (Some(change), Some(steps)) = (change_of(&cte.query), &mut *steps) {
                let add = |binder: &mut Self| binder.nested(|binder| steps.add_change(&name, change, binder));
                let (place, returned) = self.with(cte.query.with.as_ref(), add)?;
                let rows = Rows::Unread { place, is_returning: returned.is_some() };
                let columns = returned.into_iter().flatten().map(|Field { name, ty }| (name, ty)).collect();
                self.named.push(Named { name, columns: renamed(columns, cte)?, rows });
                continue;
            }
            let query = if with.recursive { self.recursive(cte, &name)? } else { self.resolved_query(&cte.query)? };
            if let Some(steps) = steps
                && (query.rel.traits().has(Traits::VOLATILE) || query.outputs.iter().any(|out| out.expr.is_volatile()))
            {
                let (columns, rows) = (columns_of(&query, cte)?, Rows::Step(steps.add_query(&name, query, self)));
                self.named.push(Named { name, columns, rows });
                continue;
            }
            let (columns, (rel, ids)) = (columns_of(&query, cte)?, self.materialize(query));
            let (id, outer, traits) = (self.next_subplan(), rel.outer(), rel.traits());
            let is_fenced = cte.materialized == Some(ast::CteAsMaterialized::Materialized);
            let cte = Cte { id, name: name.clone(), rel, columns: ids, outer, traits, is_fenced };
            self.named.push(Named { name, columns, rows: Rows::Bound(Arc::new(cte)) });
        }
        Ok(())
    }

    /// Reads the WITH query of this name, if there is one.
    pub(super) fn read_named(&mut self, name: &str) -> Result<Option<(Rel, Vec<Output>)>> {
        let Some(place) = self.named.iter().rposition(|named| named.name == name) else { return Ok(None) };
        let (names, ids): (_, Vec<_>) =
            self.named[place].columns.clone().into_iter().map(|(name, ty)| (name, self.new_column(ty))).unzip();
        let mut columns = self.named_columns(names, &ids);
        let node = match &self.named[place].rows {
            Rows::Bound(cte) => Node::Cte(cte.clone(), ids),
            Rows::Step(place) => Node::Step(*place, name.to_owned(), ids),
            &Rows::Unread { place: step, is_returning: true } => {
                self.named[place].rows = Rows::Step(step);
                Node::Step(step, name.to_owned(), ids)
            }
            Rows::Unread { .. } => {
                let message = format!("WITH query \"{name}\" does not have a RETURNING clause");
                return fail(code::FEATURE_NOT_SUPPORTED, message);
            }
            Rows::Forbidden(how) => return Err(misplaced(name, how)),
            &Rows::WorkTable(round, named) => {
                columns.truncate(named);
                self.named[place].rows = Rows::Forbidden("more than once");
                Node::WorkTable(round, ids)
            }
        };
        Ok(Some((Rel::leaf(node), columns)))
    }

    fn recursive(&mut self, cte: &ast::Cte, name: &str) -> Result<Query> {
        let (own, mut query) = (self.named.len(), &*cte.query);
        while let (SetExpr::Query(inner), None, true) = (&*query.body, &query.with, is_bare(query)) {
            query = inner;
        }
        let rows = Rows::Forbidden("outside the second term of its UNION");
        self.named.push(Named { name: name.to_owned(), columns: Vec::new(), rows });
        let bound = match &*query.body {
            SetExpr::SetOperation { left, op: ast::SetOperator::Union, set_quantifier, right }
                if mentions(&**right, name) =>
            {
                refuse_any(&[(!is_bare(query), "ORDER BY, LIMIT or a lock in a recursive query")])?;
                let terms = |binder: &mut Self| binder.recursive_union(cte, own, [left, right], *set_quantifier);
                self.with(query.with.as_ref(), |binder| binder.nested(terms))
            }
            _ => self.refuse_traversal(cte).and_then(|()| self.resolved_query(query)),
        };
        self.named.truncate(own);
        bound
    }

    /// Refuses SEARCH and CYCLE behind a query that is not recursive.
    fn refuse_traversal(&self, cte: &ast::Cte) -> Result<()> {
        self.annotations
            .traversal(&cte.alias.name)
            .map_or(Ok(()), |_| fail(code::SYNTAX_ERROR, "WITH query is not recursive"))
    }

    fn recursive_union(
        &mut self,
        cte: &ast::Cte,
        own: usize,
        terms: [&SetExpr; 2],
        quantifier: ast::SetQuantifier,
    ) -> Result<Query> {
        let Query { rel, outputs } = self.body(terms[0])?;
        let mut first = Query { rel, outputs: self.resolve_outputs(outputs)? };
        let (round, traversal) = (self.new_column(PgType::Int8), self.annotations.traversal(&cte.alias.name));
        let names: Vec<String> = columns_of(&first, cte)?.into_iter().map(|(name, _)| name).collect();
        if let Some(traversal) = traversal {
            first = self.traversing(first, &names, traversal, &[])?;
        }
        (self.named[own].columns, self.named[own].rows) =
            (columns_of(&first, cte)?, Rows::WorkTable(round, names.len()));
        let mut step = self.body(terms[1])?;
        if matches!(self.named[own].rows, Rows::WorkTable(..)) {
            // The name was another's.
            return self
                .refuse_traversal(cte)
                .and_then(|()| self.set_operation(SetKind::Union, quantifier, [first, step]));
        }
        if let Some(traversal) = traversal.filter(|_| step.outputs.len() == names.len()) {
            // The further columns are made of values of the types that the first term has.
            for (output, model) in step.outputs.iter_mut().zip(&first.outputs) {
                output.expr = self.unify(vec![model.expr.clone(), output.expr.clone()], "UNION")?.0.remove(1);
            }
            let before = self.last_round(&step.rel, round)?;
            step = self.traversing(step, &names, traversal, &before[names.len()..])?;
        }
        let query = self.set_operation(SetKind::Recursive(round), quantifier, [first, step])?;
        let Named { name, columns, .. } = &self.named[own];
        reads_work_table(&query.rel.inputs[1], round).map_err(|how| misplaced(name, how))?;
        for (number, ((_, first), overall)) in (1..).zip(columns.iter().zip(&query.outputs)) {
            let overall = &overall.expr.ty;
            if first.base != overall.base || (first.fields.is_some() && overall.fields.is_none()) {
                let (first, overall) = (first.base, overall.base);
                let message = format!(
                    "recursive query \"{name}\" column {number} has type {first} in non-recursive term but type {overall} overall"
                );
                let hint = "Cast the output of the non-recursive term to the correct type.";
                return Err(SqlError::new(code::DATATYPE_MISMATCH, message).hint(hint));
            }
        }
        Ok(query)
    }
}

fn columns_of(query: &Query, cte: &ast::Cte) -> Result<Vec<(String, Type)>> {
    renamed(query.outputs.iter().map(|output| (output.name.clone(), output.expr.ty.clone())).collect(), cte)
}

/// The INSERT, UPDATE or DELETE that stands in the place of a query.
fn change_of(query: &ast::Query) -> Option<&ast::Statement> {
    match &*query.body {
        SetExpr::Insert(change) | SetExpr::Update(change) | SetExpr::Delete(change) => Some(change),
        _ => None,
    }
}

fn renamed(mut columns: Vec<(String, Type)>, cte: &ast::Cte) -> Result<Vec<(String, Type)>> {
    rename(columns.iter_mut().map(|(name, _)| name), &cte.alias, "WITH query")?;
    Ok(columns)
}

fn mentions(tree: &impl ast::Visit, name: &str) -> bool {
    let is_it = |relation: &ast::ObjectName| name_parts(relation).is_ok_and(|parts| parts == [name]);
    ast::visit_relations(
        tree,
        |relation| if is_it(relation) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) },
    )
    .is_break()
}

/// Under RECURSIVE a query may name a later one, which is then bound before it.
fn first_ready(todo: &[&ast::Cte]) -> Result<usize> {
    let waits = |at: usize| {
        (0..todo.len()).any(|other| other != at && mentions(&todo[at].query, &normalize(&todo[other].alias.name)))
    };
    (0..todo.len()).find(|at| !waits(*at)).ok_or_else(|| SqlError::unsupported("mutual recursion between WITH items"))
}

fn misplaced(name: &str, how: &str) -> SqlError {
    SqlError::new(code::INVALID_RECURSION, format!("recursive reference to query \"{name}\" must not appear {how}"))
}

/// Whether an operator reads the rows of the last round; where, in words, if more of them could make for fewer results there.
fn reads_work_table(rel: &Rel, round: ColumnId) -> Result<bool, &'static str> {
    let reads =
        rel.inputs.iter().map(|input| level(|| reads_work_table(input, round))).collect::<Result<Vec<_>, _>>()?;
    let mut in_subquery = false;
    rel.node.for_each_expr(|expr| {
        expr.walk(&mut |part| {
            if let Op::Subquery(subquery) = &part.op {
                in_subquery |= subquery.outer.contains(&round) && reads_work_table(&subquery.rel, round) != Ok(false);
            }
        });
    });
    match (&rel.node, &reads[..]) {
        _ if in_subquery => Err("within a subquery"),
        (Node::WorkTable(own, _), _) => Ok(*own == round),
        (Node::Join(JoinKind::Left | JoinKind::Full, _), [_, true]) | (Node::Join(JoinKind::Full, _), [true, _]) => {
            Err("within an outer join")
        }
        (Node::SetOperation(set), [_, true]) if set.kind == SetKind::Except => Err("within EXCEPT"),
        (Node::Aggregate(aggregate), [true]) if !aggregate.calls.is_empty() => Err("below an aggregate function"),
        _ => Ok(reads.contains(&true)),
    }
}
