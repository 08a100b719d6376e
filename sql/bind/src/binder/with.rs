//! WITH, and WITH RECURSIVE, whose columns have the types that its first term gives them.

use std::sync::Arc;

use sql_catalog::definition::{self as def, Body, Part, QueryId, SetOperator, Tree};
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_types::{Field, PgType, Type};

use super::Binder;
use super::item::Item;
use super::query::Query;
use crate::errors::{Result, misplaced_recursion};
use crate::expressions::collation::COLLATION_MISMATCH;
use crate::resolver::binding_order;
use crate::tree::{ColumnId, Cte, CteBody, Expr, JoinKind, Node, Op, Rel, SetKind, Traits};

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
    /// Lowers something that may read the WITH items of a query.
    pub(super) fn with<T>(
        &mut self,
        tree: &Tree,
        id: QueryId,
        lower: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        if tree[id].with.is_empty() {
            return lower(self);
        }
        self.scoped_with(|binder| binder.name_queries(tree, id).and_then(|()| lower(binder)))
    }

    /// Forgets the WITH items that `bind` names when it returns.
    pub(crate) fn scoped_with<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let before = self.named.len();
        let bound = bind(self);
        self.named.truncate(before);
        bound
    }

    fn name_queries(&mut self, tree: &Tree, id: QueryId) -> Result<()> {
        let whole = &tree[id];
        for cte in in_binding_order(tree, whole)? {
            let query = match self.cte_query(tree, cte, whole.is_recursive) {
                // A query that nothing reads needs no privileges.
                Err(error)
                    if error.code == code::INSUFFICIENT_PRIVILEGE
                        && self.exprs.rights.is_checked
                        && !tree.reads_cte(tree.parts_of(Part::Query(id)), &cte.name)
                        && whole.with.iter().all(|other| !tree.reads_cte([Part::Query(other.query)], &cte.name)) =>
                {
                    self.without_checks(|binder| binder.cte_query(tree, cte, whole.is_recursive))?;
                    self.named.push(Named { name: cte.name.clone(), columns: Vec::new(), rows: Rows::Denied(error) });
                    continue;
                }
                bound => bound?,
            };
            self.name_query(cte, query, self.has_steps && self.locks_rows.is_some());
        }
        Ok(())
    }

    /// Lowers the query of one WITH item.
    pub(crate) fn cte_query(&mut self, tree: &Tree, cte: &def::Cte, is_recursive: bool) -> Result<Query> {
        let mut id = cte.query;
        while let (Body::Nested(inner), true) = (&tree[id].body, tree[id].with.is_empty() && tree[id].is_bare()) {
            id = *inner;
        }

        match tree[id].body {
            Body::SetOperation { operator: SetOperator::Union, is_all, left, right }
                if is_recursive
                    && tree.reads_cte([Part::Query(right)], &cte.name)
                    && tree[id].with.iter().all(|own| own.name != cte.name) =>
            {
                self.scoped_with(|binder| {
                    let own = binder.named.len();
                    let rows = Rows::Forbidden("outside the second term of its UNION");
                    binder.named.push(Named { name: cte.name.clone(), columns: Vec::new(), rows });

                    let terms = |binder: &mut Self| binder.recursive_union(tree, cte, own, [left, right], is_all);
                    binder.with(tree, id, |binder| binder.nested(terms))
                })
            }
            _ => self.typed_query(tree, cte.query),
        }
    }

    /// Makes a bound WITH query visible to FROM clauses. The planner never inlines a fenced query.
    pub(crate) fn name_query(&mut self, cte: &def::Cte, query: Query, is_fenced: bool) {
        let name = cte.name.clone();
        let columns = columns_of(&query, cte);
        let (rel, ids) = self.materialize(query);

        let (id, outer, traits) = (self.next_subplan(), rel.outer(), rel.traits());
        let is_fenced = is_fenced || cte.is_materialized == Some(true);
        let cte = Cte { id, name: name.clone(), body: CteBody::Query(rel), columns: ids, outer, traits, is_fenced };
        self.named.push(Named { name, columns, rows: Rows::Bound(Arc::new(cte)) });
    }

    /// The highest ID of the visible WITH queries.
    pub(super) fn newest_cte(&self) -> Option<usize> {
        self.named.iter().filter_map(|named| if let Rows::Bound(cte) = &named.rows { Some(cte.id) } else { None }).max()
    }

    /// Makes a [shared](CteBody::Shared) WITH item visible to FROM clauses. `fields` is `None` if it lacks RETURNING.
    pub(crate) fn name_shared(&mut self, item: &def::Cte, position: usize, fields: Option<Vec<Field>>) {
        let cte = Cte {
            id: self.next_subplan(),
            name: item.name.clone(),
            body: CteBody::Shared(position),
            columns: Vec::new(),
            outer: Vec::new(),
            traits: Traits::default(),
            is_fenced: true,
        };
        let rows = if fields.is_some() { Rows::Unread(Arc::new(cte)) } else { Rows::NotReturned(position) };
        let columns = fields.into_iter().flatten().map(|Field { name, ty }| (name, ty)).collect();
        self.named.push(Named { name: item.name.clone(), columns: renamed(columns, item), rows });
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
    pub(crate) fn mentions_with_item(&self, tree: &Tree, id: QueryId) -> bool {
        self.named.iter().any(|named| tree.reads_cte([Part::Query(id)], &named.name))
    }

    /// Reads the WITH query or the transition table of this name, if there is one.
    pub(super) fn read_named(&mut self, name: &str) -> Result<Option<(Rel, Item)>> {
        let item_of = |columns| Item { name: Some(name.to_owned()), columns, ..Item::default() };
        let Some(place) = self.named.iter().rposition(|named| named.name == name) else {
            return Ok(self.read_transition_table(name).map(|(rel, columns)| (rel, item_of(columns))));
        };
        let (names, ids): (_, Vec<_>) =
            self.named[place].columns.clone().into_iter().map(|(name, ty)| (name, self.new_column(ty))).unzip();
        let mut item = item_of(self.named_columns(names, &ids));
        let node = match &self.named[place].rows {
            Rows::Bound(cte) => Node::Cte(cte.clone(), ids),
            Rows::Unread(cte) => {
                let cte = cte.clone();
                self.named[place].rows = Rows::Bound(cte.clone());
                Node::Cte(cte, ids)
            }
            Rows::NotReturned(_) => return Ok(None),
            Rows::Denied(error) => return Err(error.clone()),
            Rows::Forbidden(how) => return Err(misplaced_recursion(name, how)),
            &Rows::WorkTable(round, listed) => {
                item.hidden = item.columns.split_off(listed);
                item.hidden_ids = (1..).skip(listed).take(item.hidden.len()).collect();
                self.named[place].rows = Rows::Forbidden("more than once");
                Node::WorkTable(round, ids)
            }
        };
        Ok(Some((Rel::leaf(node), item)))
    }

    fn recursive_union(
        &mut self,
        tree: &Tree,
        cte: &def::Cte,
        own: usize,
        terms: [QueryId; 2],
        is_all: bool,
    ) -> Result<Query> {
        let Query { rel, outputs } =
            self.with_members(|binder| binder.set_operand(tree, terms[0]), |term| &mut term.rel)?;
        let mut first = Query { rel, outputs: self.exprs.resolve_outputs(outputs)? };
        let names: Vec<String> = columns_of(&first, cte).into_iter().map(|(name, _)| name).collect();

        let (round, traverses) = (self.new_column(PgType::Int8), cte.search.is_some() || cte.cycle.is_some());
        if traverses {
            first = self.traversing(tree, first, &names, cte, &[])?;
        }
        (self.named[own].columns, self.named[own].rows) =
            (columns_of(&first, cte), Rows::WorkTable(round, names.len()));

        let mut step = self.with_members(|binder| binder.set_operand(tree, terms[1]), |term| &mut term.rel)?;
        if traverses && step.outputs.len() == names.len() {
            // The further columns are made of values of the types that the first term has.
            for (output, model) in step.outputs.iter_mut().zip(&first.outputs) {
                output.expr = self.exprs.unify(vec![model.expr.clone(), output.expr.clone()], "UNION")?.0.remove(1);
            }
            let before = self.last_round(&step.rel, round)?;
            step = self.traversing(tree, step, &names, cte, &before[names.len()..])?;
        }

        let query = self.set_operation(SetKind::Recursive(round), is_all, [first, step])?;
        let Named { name, columns, .. } = &self.named[own];
        reads_work_table(&query.rel.inputs[1], round).map_err(|how| misplaced_recursion(name, how))?;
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
                return Err(SqlError::new(COLLATION_MISMATCH, message).hint(hint));
            }
        }
        Ok(query)
    }

    /// A term with the columns of SEARCH and CYCLE. `names` are those of its own. See
    /// [`crate::ExprBuilder::traverse`].
    fn traversing(
        &mut self,
        tree: &Tree,
        term: Query,
        names: &[String],
        cte: &def::Cte,
        before: &[Expr],
    ) -> Result<Query> {
        let outputs = self.exprs.resolve_outputs(term.outputs)?;
        let (rel, ids) = self.materialize(Query { rel: term.rel, outputs });
        let mut outputs = self.named_columns(names.to_vec(), &ids);

        let marks = match cte.cycle.as_ref().and_then(|cycle| cycle.values) {
            Some([marked, unmarked]) => Some([self.expression(tree, marked)?, self.expression(tree, unmarked)?]),
            None => None,
        };
        let conditions = self.exprs.traverse(&mut outputs, cte, marks, before)?;
        Ok(Query { rel: rel.filter(conditions), outputs })
    }

    /// The columns of the last round's row in a recursive term, which must come through to its own rows.
    fn last_round(&self, term: &Rel, round: ColumnId) -> Result<Vec<Expr>> {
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

/// The WITH items of a query, each after those that it reads.
pub(crate) fn in_binding_order<'t>(tree: &Tree, query: &'t def::Query) -> Result<Vec<&'t def::Cte>> {
    let items = &query.with;
    let reads = |one: usize, other: usize| {
        query.is_recursive && tree.reads_cte([Part::Query(items[one].query)], &items[other].name)
    };
    Ok(binding_order(items.len(), reads)?.into_iter().map(|index| &items[index]).collect())
}

fn columns_of(query: &Query, cte: &def::Cte) -> Vec<(String, Type)> {
    renamed(query.outputs.iter().map(|output| (output.name.clone(), output.expr.ty.clone())).collect(), cte)
}

fn renamed(mut columns: Vec<(String, Type)>, cte: &def::Cte) -> Vec<(String, Type)> {
    columns.iter_mut().zip(&cte.column_aliases).for_each(|((name, _), alias)| name.clone_from(alias));
    columns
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
