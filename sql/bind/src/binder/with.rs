//! WITH, and WITH RECURSIVE, whose columns have the types that its first term gives them.

use std::sync::Arc;

use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_types::{Field, PgType, Type};
use sqlparser::ast::{self, SetExpr};

use super::scope::rename;
use super::{Binder, Output, Query, Result, fail, is_bare, name_parts, normalize, refuse_any};
use crate::tree::{ColumnId, Cte, CteBody, JoinKind, Node, Op, Rel, SetKind, Traits};

/// A query that FROM can name.
pub(super) struct Named {
    name: String,
    columns: Vec<(String, Type)>,
    rows: Rows,
}

enum Rows {
    Bound(Arc<Cte>),
    /// A shared item that nothing has read so far.
    Unread(Arc<Cte>),
    /// A write without RETURNING, by its position among the shared items.
    NotReturned(usize),
    /// It is being bound, and may name itself once here. The column counts its rounds. So many of its columns can be named: those of
    /// SEARCH and CYCLE cannot yet.
    WorkTable(ColumnId, usize),
    /// It is being bound, and must not name itself here: in what way, in words.
    Forbidden(&'static str),
    /// Reading it fails with this error.
    Denied(SqlError),
}

impl Binder<'_> {
    /// Binds something that may name the queries of a WITH.
    pub fn with<T>(&mut self, query: &ast::Query, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let Some(with) = &query.with else { return bind(self) };
        self.scoped_with(|binder| binder.name_queries(with, query).and_then(|()| bind(binder)))
    }

    /// Forgets the WITH items that `bind` names when it returns.
    pub(crate) fn scoped_with<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let before = self.named.len();
        let bound = bind(self);
        self.named.truncate(before);
        bound
    }

    fn name_queries(&mut self, with: &ast::With, whole: &ast::Query) -> Result<()> {
        for cte in binding_order(&with.cte_tables, with.recursive, |cte| &cte.alias)? {
            let depth = self.scopes.len();
            let query = match self.cte_query(cte, with.recursive) {
                // A query that nothing reads needs no privileges.
                Err(error)
                    if error.code == code::INSUFFICIENT_PRIVILEGE
                        && self.rights.is_checked
                        && !mentions(whole, &normalize(&cte.alias.name)) =>
                {
                    self.scopes.truncate(depth);
                    self.without_checks(|binder| binder.cte_query(cte, with.recursive))?;
                    self.named.push(Named {
                        name: normalize(&cte.alias.name),
                        columns: Vec::new(),
                        rows: Rows::Denied(error),
                    });
                    continue;
                }
                bound => bound?,
            };
            self.name_query(cte, query, self.has_steps && self.locks_rows.is_some())?;
        }
        Ok(())
    }

    /// Binds the query of one WITH item.
    pub(crate) fn cte_query(&mut self, cte: &ast::Cte, is_recursive: bool) -> Result<Query> {
        if is_recursive {
            return self.recursive(cte, &normalize(&cte.alias.name));
        }
        self.refuse_traversal(&cte.alias)?;
        self.resolved_query(&cte.query)
    }

    /// Makes a bound WITH query visible to FROM clauses. The planner never inlines a fenced query.
    pub(crate) fn name_query(&mut self, cte: &ast::Cte, query: Query, is_fenced: bool) -> Result<()> {
        let name = normalize(&cte.alias.name);
        let columns = columns_of(&query, cte)?;
        let (rel, ids) = self.materialize(query);

        let (id, outer, traits) = (self.next_subplan(), rel.outer(), rel.traits());
        let is_fenced = is_fenced || cte.materialized == Some(ast::CteAsMaterialized::Materialized);
        let cte = Cte { id, name: name.clone(), body: CteBody::Query(rel), columns: ids, outer, traits, is_fenced };
        self.named.push(Named { name, columns, rows: Rows::Bound(Arc::new(cte)) });
        Ok(())
    }

    /// The highest ID of the visible WITH queries.
    pub(super) fn newest_cte(&self) -> Option<usize> {
        self.named.iter().filter_map(|named| if let Rows::Bound(cte) = &named.rows { Some(cte.id) } else { None }).max()
    }

    /// Makes a [shared](CteBody::Shared) WITH item visible to FROM clauses. `fields` is `None` if it lacks RETURNING.
    pub(crate) fn name_shared(
        &mut self,
        alias: &ast::TableAlias,
        position: usize,
        fields: Option<Vec<Field>>,
    ) -> Result<()> {
        let cte = Cte {
            id: self.next_subplan(),
            name: normalize(&alias.name),
            body: CteBody::Shared(position),
            columns: Vec::new(),
            outer: Vec::new(),
            traits: Traits::default(),
            is_fenced: true,
        };
        let rows = if fields.is_some() { Rows::Unread(Arc::new(cte)) } else { Rows::NotReturned(position) };
        let columns = fields.into_iter().flatten().map(|Field { name, ty }| (name, ty)).collect();
        self.named.push(Named { name: normalize(&alias.name), columns: renamed(columns, alias)?, rows });
        Ok(())
    }

    /// Ends the scope of a statement's top-level WITH. Returns the positions of the shared items that nothing reads.
    pub(crate) fn finish_shared(&mut self) -> Vec<usize> {
        let unread = |named: Named| match named.rows {
            Rows::Unread(cte) if let CteBody::Shared(position) = cte.body => Some(position),
            Rows::NotReturned(position) => Some(position),
            _ => None,
        };
        self.named.drain(..).filter_map(unread).collect()
    }

    /// Whether a query uses the name of a visible WITH item.
    pub(crate) fn mentions_with_item(&self, query: &ast::Query) -> bool {
        self.named.iter().any(|named| mentions(query, &named.name))
    }

    /// Reads the WITH query or the transition table of this name, if there is one.
    pub(super) fn read_named(&mut self, name: &str) -> Result<Option<(Rel, Vec<Output>)>> {
        let Some(place) = self.named.iter().rposition(|named| named.name == name) else {
            return Ok(self.read_transition_table(name));
        };
        let (names, ids): (_, Vec<_>) =
            self.named[place].columns.clone().into_iter().map(|(name, ty)| (name, self.new_column(ty))).unzip();
        let mut columns = self.named_columns(names, &ids);
        let node = match &self.named[place].rows {
            Rows::Bound(cte) => Node::Cte(cte.clone(), ids),
            Rows::Unread(cte) => {
                let cte = cte.clone();
                self.named[place].rows = Rows::Bound(cte.clone());
                Node::Cte(cte, ids)
            }
            Rows::NotReturned(_) => {
                let message = format!("WITH query \"{name}\" does not have a RETURNING clause");
                return fail(code::FEATURE_NOT_SUPPORTED, message);
            }
            Rows::Denied(error) => return Err(error.clone()),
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
                self.with(query, |binder| binder.nested(terms))
            }
            _ => self.refuse_traversal(&cte.alias).and_then(|()| self.resolved_query(query)),
        };
        self.named.truncate(own);
        bound
    }

    /// Refuses SEARCH and CYCLE behind a query that is not recursive.
    pub(crate) fn refuse_traversal(&self, alias: &ast::TableAlias) -> Result<()> {
        self.annotations
            .traversal(&alias.name)
            .map_or(Ok(()), |_| fail(code::SYNTAX_ERROR, "WITH query is not recursive"))
    }

    fn recursive_union(
        &mut self,
        cte: &ast::Cte,
        own: usize,
        terms: [&SetExpr; 2],
        quantifier: ast::SetQuantifier,
    ) -> Result<Query> {
        let Query { rel, outputs } = self.with_members(|binder| binder.body(terms[0]), |term| &mut term.rel)?;
        let mut first = Query { rel, outputs: self.resolve_outputs(outputs)? };
        let (round, traversal) = (self.new_column(PgType::Int8), self.annotations.traversal(&cte.alias.name));
        let names: Vec<String> = columns_of(&first, cte)?.into_iter().map(|(name, _)| name).collect();
        if let Some(traversal) = traversal {
            first = self.traversing(first, &names, traversal, &[])?;
        }
        (self.named[own].columns, self.named[own].rows) =
            (columns_of(&first, cte)?, Rows::WorkTable(round, names.len()));
        let mut step = self.with_members(|binder| binder.body(terms[1]), |term| &mut term.rel)?;
        if matches!(self.named[own].rows, Rows::WorkTable(..)) {
            // The name was another's.
            return self
                .refuse_traversal(&cte.alias)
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
            let is_same = first.base == overall.base || (first.fields.is_some() && first.fields == overall.fields);
            if !is_same || (first.fields.is_some() && overall.fields.is_none()) {
                let (first, overall) = (first.base, overall.base);
                let message = format!(
                    "recursive query \"{name}\" column {number} has type {first} in non-recursive term but type {overall} overall"
                );
                let hint = "Cast the output of the non-recursive term to the correct type.";
                return Err(SqlError::new(code::DATATYPE_MISMATCH, message).hint(hint));
            }
            // Earlier releases let a term with the default collation recur over catalog names, which have "C".
            let is_lenient =
                first.collation.is_default() && !matches!(overall.collation, sql_types::Collation::Other(_));
            if first.effective_collation() != overall.effective_collation() && !is_lenient {
                let message =
                    format!("recursive query \"{name}\" column {number} changes its collation in the recursive term");
                let hint = "Use the COLLATE clause to set the collation of the non-recursive term.";
                return Err(SqlError::new(super::collation::COLLATION_MISMATCH, message).hint(hint));
            }
        }
        Ok(query)
    }
}

fn columns_of(query: &Query, cte: &ast::Cte) -> Result<Vec<(String, Type)>> {
    renamed(query.outputs.iter().map(|output| (output.name.clone(), output.expr.ty.clone())).collect(), &cte.alias)
}

fn renamed(mut columns: Vec<(String, Type)>, alias: &ast::TableAlias) -> Result<Vec<(String, Type)>> {
    rename(columns.iter_mut().map(|(name, _)| name), alias, "WITH query")?;
    Ok(columns)
}

/// Whether a syntax tree names this relation without a schema.
pub(crate) fn mentions(tree: &impl ast::Visit, name: &str) -> bool {
    sql_parser::count_relations(tree, |relation| name_parts(relation).is_ok_and(|parts| parts == [name])) > 0
}

/// The order in which to bind WITH items. Under RECURSIVE an item may name a later one, which is then bound first.
pub(crate) fn binding_order<T: ast::Visit>(
    items: &[T],
    is_recursive: bool,
    alias: fn(&T) -> &ast::TableAlias,
) -> Result<Vec<&T>> {
    let mut todo: Vec<(String, &T)> = Vec::new();
    for item in items {
        let name = normalize(&alias(item).name);
        if todo.iter().any(|(known, _)| *known == name) {
            return fail(code::DUPLICATE_ALIAS, format!("WITH query name \"{name}\" specified more than once"));
        }
        todo.push((name, item));
    }

    let mut ordered = Vec::new();
    while !todo.is_empty() {
        let waits = |(own, item): &(String, &T)| todo.iter().any(|(other, _)| other != own && mentions(*item, other));
        let ready = todo.iter().position(|item| !is_recursive || !waits(item));
        let ready = ready.ok_or_else(|| SqlError::unsupported("mutual recursion between WITH items"))?;
        ordered.push(todo.remove(ready).1);
    }
    Ok(ordered)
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
