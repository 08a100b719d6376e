//! WITH, and WITH RECURSIVE, whose columns have the names and types that its first term gives them.

use sql_catalog::definition::{Cte, Cycle, QueryId, Search};
use sql_error::{SqlError, code};
use sql_parser::Traversal;
use sql_types::Type;
use sqlparser::ast::{self, SetExpr};

use super::query::is_bare;
use super::scope::column_aliases;
use super::subquery::Annotated;
use super::{Resolver, Rows};
use crate::errors::{Result, fail, misplaced_recursion, refuse_any};
use crate::expressions::columns::Output;
use crate::names::normalize;

/// A WITH item that FROM can name.
pub(super) struct WithItem {
    name: String,
    columns: Columns,
}

pub(super) type NamedTypes = Vec<(String, Type)>;

enum Columns {
    Known(NamedTypes),
    /// Those of the last round, and the number of its own. The others, from SEARCH and CYCLE, are found only by name.
    Recurring(NamedTypes, usize),
    /// The item is being resolved, and must not name itself here.
    Pending,
    /// A write without RETURNING.
    NotReturned,
}

impl<'a> Resolver<'a> {
    /// Resolves a query or a write that may name the queries of this WITH clause.
    pub(super) fn with(
        &mut self,
        with: Option<&'a ast::With>,
        resolve: impl FnOnce(&mut Self) -> Result<Rows>,
    ) -> Result<Rows> {
        let Some(with) = with else { return resolve(self) };
        let cte = |resolver: &mut Self, cte| resolver.cte(cte, with.recursive);
        self.with_items(&with.cte_tables, with.recursive, |cte| &cte.alias, cte, resolve)
    }

    /// The same for any kind of item. `resolve_item` must make its item visible.
    pub(super) fn with_items<T: ast::Visit>(
        &mut self,
        items: &'a [T],
        is_recursive: bool,
        alias: fn(&T) -> &ast::TableAlias,
        resolve_item: impl Fn(&mut Self, &'a T) -> Result<Cte>,
        resolve: impl FnOnce(&mut Self) -> Result<Rows>,
    ) -> Result<Rows> {
        let names = Vec::from_iter(items.iter().map(|item| normalize(&alias(item).name)));
        if let Some((_, name)) = names.iter().enumerate().find(|(index, name)| names[..*index].contains(name)) {
            return fail(code::DUPLICATE_ALIAS, format!("WITH query name \"{name}\" specified more than once"));
        }

        let (before, mut ctes) = (self.with_items.len(), vec![None; items.len()]);
        for index in binding_order(items.len(), |one, other| is_recursive && mentions(&items[one], &names[other]))? {
            ctes[index] = Some(resolve_item(self, &items[index])?);
        }
        let rows = resolve(self)?;
        self.with_items.truncate(before);

        let query = &mut self.tree.queries[rows.id.0];
        (query.with, query.is_recursive) = (ctes.into_iter().flatten().collect(), is_recursive);
        Ok(rows)
    }

    /// Resolves a WITH query, and makes it visible.
    pub(super) fn cte(&mut self, syntax: &'a ast::Cte, is_recursive: bool) -> Result<Cte> {
        let (own, name) = (self.with_items.len(), normalize(&syntax.alias.name));
        self.with_items.extend(is_recursive.then(|| WithItem { name: name.clone(), columns: Columns::Pending }));

        let mut query = &*syntax.query;
        while let (SetExpr::Query(inner), None, true) = (&*query.body, &query.with, is_bare(query)) {
            query = inner;
        }
        let rows = match &*query.body {
            SetExpr::SetOperation { left, op: ast::SetOperator::Union, set_quantifier, right }
                if is_recursive
                    && mentions(&**right, &name)
                    && query
                        .with
                        .iter()
                        .flat_map(|with| &with.cte_tables)
                        .all(|own| normalize(&own.alias.name) != name) =>
            {
                refuse_any(&[(!is_bare(query), "ORDER BY, LIMIT or a lock in a recursive query")])?;
                let terms =
                    |resolver: &mut Self| resolver.recursive_union(own, &syntax.alias, [left, right], *set_quantifier);
                self.with(query.with.as_ref(), terms)?
            }
            _ => self.refuse_traversal(&syntax.alias).and_then(|()| self.typed_query(&syntax.query))?,
        };
        self.with_items.truncate(own);

        let is_materialized =
            syntax.materialized.as_ref().map(|written| *written == ast::CteAsMaterialized::Materialized);
        Ok(Cte { is_materialized, ..self.name_with_item(&syntax.alias, rows, true)? })
    }

    /// Whether the second term of a recursive query is being resolved.
    pub(super) fn is_in_recursive_term(&self) -> bool {
        self.with_items.iter().any(|item| matches!(item.columns, Columns::Recurring(..)))
    }

    fn recursive_union(
        &mut self,
        own: usize,
        alias: &ast::TableAlias,
        [first, step]: [&'a SetExpr; 2],
        quantifier: ast::SetQuantifier,
    ) -> Result<Rows> {
        let first = self.set_operand(first).and_then(|first| self.with_typed_outputs(first))?;
        let mut outputs = first.outputs.clone();
        rename(&mut outputs, alias)?;

        let listed = outputs.len();
        if let Some(traversal) = self.input.annotations.traversal(&alias.name) {
            self.traversal(traversal, &mut new_cte(alias, first.id), &mut outputs)?;
        }
        self.with_items[own].columns = Columns::Recurring(columns_of(outputs), listed);

        let step = self.set_operand(step)?;
        let (query, outputs) = self.set_operation(ast::SetOperator::Union, quantifier, [first, step])?;
        Ok(self.add_query(query, outputs))
    }

    /// Makes a resolved item visible, with the columns of SEARCH and CYCLE.
    pub(super) fn name_with_item(
        &mut self,
        alias: &ast::TableAlias,
        mut rows: Rows,
        returns_rows: bool,
    ) -> Result<Cte> {
        let column_aliases = rename(&mut rows.outputs, alias)?;
        let mut cte = Cte { column_aliases, ..new_cte(alias, rows.id) };

        let traversal = self.input.annotations.traversal(&alias.name);
        self.annotated.push(Annotated::Traversal(traversal));
        if let Some(traversal) = traversal {
            self.traversal(traversal, &mut cte, &mut rows.outputs)?;
        }

        let columns = if returns_rows { Columns::Known(columns_of(rows.outputs)) } else { Columns::NotReturned };
        self.with_items.push(WithItem { name: cte.name.clone(), columns });
        Ok(cte)
    }

    fn traversal(&mut self, syntax: &'a Traversal, cte: &mut Cte, outputs: &mut Vec<Output>) -> Result<()> {
        self.require_types()?;
        let names = |names: &[ast::Ident]| names.iter().map(normalize).collect();
        cte.search = syntax.search.as_ref().map(|search| Search {
            is_depth_first: search.is_depth_first,
            by: names(&search.by),
            sequence: normalize(&search.sequence),
        });

        let mut marks = None;
        if let Some(cycle) = &syntax.cycle {
            let mut values = None;
            if let Some([marked, unmarked]) = &cycle.values {
                let (marked, unmarked) = (self.expression(marked)?, self.expression(unmarked)?);
                (values, marks) = (Some([marked.node, unmarked.node]), Some([marked.expr, unmarked.expr]));
            }
            cte.cycle = Some(Cycle {
                by: names(&cycle.by),
                mark: normalize(&cycle.mark),
                values,
                path: normalize(&cycle.path),
            });
        }
        self.exprs.traverse(outputs, cte, marks, &[]).map(drop)
    }

    /// Refuses SEARCH and CYCLE after an item that is not recursive.
    pub(super) fn refuse_traversal(&self, alias: &ast::TableAlias) -> Result<()> {
        let traversal = self.input.annotations.traversal(&alias.name);
        traversal.map_or(Ok(()), |_| fail(code::SYNTAX_ERROR, "WITH query is not recursive"))
    }

    /// The columns of the WITH item or the transition table of this name, if there is one, and how many `*` stands for.
    pub(super) fn with_item_columns(&self, name: &str) -> Result<Option<(NamedTypes, usize)>> {
        let Some(item) = self.with_items.iter().rfind(|item| item.name == name) else {
            let Some(table) = self.exprs.variables.transition_table(name) else { return Ok(None) };
            let columns = table.fields.iter().map(|field| (field.name.clone(), field.ty.clone()));
            return Ok(Some((columns.collect(), table.fields.len())));
        };

        match &item.columns {
            Columns::Known(columns) => Ok(Some((columns.clone(), columns.len()))),
            Columns::Recurring(columns, listed) => Ok(Some((columns.clone(), *listed))),
            Columns::Pending => Err(misplaced_recursion(name, "outside the second term of its UNION")),
            Columns::NotReturned => {
                fail(code::FEATURE_NOT_SUPPORTED, format!("WITH query \"{name}\" does not have a RETURNING clause"))
            }
        }
    }
}

/// The order in which to bind WITH items. Under RECURSIVE an item may read a later one, which then comes first.
pub(crate) fn binding_order(count: usize, reads: impl Fn(usize, usize) -> bool) -> Result<Vec<usize>> {
    let (mut pending, mut ordered) = (Vec::from_iter(0..count), Vec::new());
    while !pending.is_empty() {
        let ready = pending.iter().position(|one| !pending.iter().any(|other| other != one && reads(*one, *other)));
        ordered
            .push(pending.remove(ready.ok_or_else(|| SqlError::unsupported("mutual recursion between WITH items"))?));
    }
    Ok(ordered)
}

/// Whether syntax reads the WITH query of this name.
fn mentions(syntax: &impl ast::Visit, name: &str) -> bool {
    sql_parser::reads_with_query(syntax, |own| normalize(own) == name)
}

fn new_cte(alias: &ast::TableAlias, query: QueryId) -> Cte {
    let name = normalize(&alias.name);
    Cte { name, column_aliases: Vec::new(), is_materialized: None, query, search: None, cycle: None }
}

fn columns_of(outputs: Vec<Output>) -> NamedTypes {
    outputs.into_iter().map(|output| (output.name, output.expr.ty)).collect()
}

/// Applies the column list of an item, and returns it.
fn rename(outputs: &mut [Output], alias: &ast::TableAlias) -> Result<Vec<String>> {
    refuse_any(&[(alias.columns.iter().any(|column| column.data_type.is_some()), "a column definition list")])?;
    let aliases = column_aliases(alias, outputs.len(), "WITH query")?;
    outputs.iter_mut().zip(&aliases).for_each(|(output, alias)| output.name.clone_from(alias));
    Ok(aliases)
}
