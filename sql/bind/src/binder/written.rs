//! The relation that a statement writes: a table, or a view through which the rows go to one.
//!
//! ```text
//!   the table's columns ─▶ the inner view's WHERE, its columns ─▶ the outer view's WHERE, its columns ─▶ what the statement names
//! ```
//!
//! A view's select list and its WHERE are bound over a row of the table. That row may be one that a scan finds, one that is returned,
//! or one that WITH CHECK OPTION is asked about. Below each view, the privileges that count are those of its owner.
//!
//! Source: PostgreSQL 15 manual, CREATE VIEW (updatable views).

use std::sync::Arc;

use sql_catalog::definition::{self as def, Body, NodeKind, QueryId, RangeId, RangeKind, Select, Tree};
use sql_catalog::{
    BaseRelation, Catalog, ColumnDescriptor, Command, EnabledRoles, Hierarchy, Privileges, Table, Updatability,
    WritePath,
};
use sql_error::{SqlError, code};

use super::Binder;
use super::item::Item;
use crate::errors::{Result, fail, missing};
use crate::expressions::columns::{Clause, Output};
use crate::expressions::rights::Rights;
use crate::names::find_column;
use crate::tree::{ColumnId, Columns, Expr, Node, Op, Rel};

/// What a statement names to write to, and where its rows go.
#[derive(Clone)]
pub struct Written {
    path: WritePath,
    /// The relation whose column IDs the statement uses. A dump's rows for a partition may go to its root instead.
    pub(crate) listed: Arc<Table>,
    /// As whom each relation of the path is used.
    rights: Vec<Rights>,
    /// Set if the statement may write descendants of the table.
    pub(crate) hierarchy: Option<Arc<Hierarchy>>,
}

/// A row of the table that is written, and what the views make of it.
pub struct WrittenRow {
    /// One for each of the table's, followed by the locator if the statement writes a [`Hierarchy`].
    pub columns: Vec<ColumnId>,
    /// The innermost first. A table with VIRTUAL generated columns comes before them, with only those columns.
    views: Vec<ViewRow>,
}

struct ViewRow {
    view: Arc<Table>,
    conditions: Vec<Expr>,
    columns: Vec<(ColumnId, Expr)>,
}

impl Written {
    /// The relation that the statement names.
    pub fn named(&self) -> &Arc<Table> {
        &self.path.relations()[0]
    }

    /// The table that gets the rows, or the view whose INSTEAD OF triggers do.
    pub fn table(&self) -> &Arc<Table> {
        self.path.end()
    }

    /// The position in the named relation of the column with this ID in the statement.
    pub(crate) fn named_position(&self, id: u32) -> Result<usize> {
        find_column(self.named(), &self.listed.column_by_id(id).ok_or_else(|| missing("column"))?.name)
    }

    /// Whose privileges on that count.
    pub fn writer(&self) -> EnabledRoles {
        self.rights[self.rights.len() - 1].counted()
    }

    /// The position in the table of a column of the named relation, for which the views on the way must grant a privilege.
    ///
    /// # Errors
    /// 0A000 if a view computes it; 42501.
    pub fn position(&self, named: usize, privilege: Privileges) -> Result<usize> {
        let column = &self.named().columns[named];
        if column.hidden && self.hierarchy.is_some() {
            // Each member has row IDs of its own.
            return fail(code::UNDEFINED_COLUMN, format!("column \"{}\" does not exist", column.name));
        }

        let positions = self.path.positions(named)?;
        for ((view, rights), position) in self.views().zip(&positions) {
            rights.counted().require_on_columns(view, &[*position], privilege)?;
        }
        Ok(positions[positions.len() - 1])
    }

    /// Refuses unless the named relation's columns in these positions may be read, and all that the views read below it.
    ///
    /// # Errors
    /// 42501.
    pub fn require_reading(&self, positions: &[usize]) -> Result<()> {
        let (relations, mut read) = (self.path.relations(), positions.to_vec());
        for (level, (relation, rights)) in relations.iter().zip(&self.rights).enumerate() {
            rights.counted().require_on_columns(relation, &read, Privileges::SELECT)?;
            if let Some((view, base)) = relation.view.as_ref().zip(relations.get(level + 1)) {
                read = if view.query.resolved().is_some_and(|tree| reads_all_columns(tree, base.id)) {
                    base.visible_positions.to_vec()
                } else {
                    base.positions_of_ids(view.dependency_on(base.id).map_or(&[], |used| &used.columns))
                };
            }
        }
        Ok(())
    }

    /// The view columns whose defaults an INSERT uses for the table's columns that `is_omitted` selects, each with its
    /// position in the table. An outer view's default overrides an inner one's.
    pub(crate) fn view_defaults(
        &self,
        catalog: &Catalog,
        is_omitted: impl Fn(usize) -> bool,
    ) -> Result<Vec<(usize, &ColumnDescriptor)>> {
        let mut defaults = Vec::new();
        for (level, (view, _)) in self.views().enumerate() {
            for (own, column) in view.columns.iter().enumerate().filter(|(_, column)| column.default.is_some()) {
                let path = WritePath::of(catalog, view, Command::Insert, true)?;
                let positions = path.positions(own)?;
                let target = positions[positions.len() - 1];
                if !is_omitted(target) || defaults.iter().any(|(known, _)| *known == target) {
                    continue;
                }

                // For the relations below the view, its default is a given value.
                for ((relation, rights), position) in
                    path.relations().iter().zip(&self.rights[level..]).zip(positions).skip(1)
                {
                    rights.counted().require_on_columns(relation, &[position], Privileges::INSERT)?;
                }
                defaults.push((target, column));
            }
        }
        Ok(defaults)
    }

    /// The named relation's column that has a default and stands for this column of the table.
    pub(crate) fn named_default(&self, position: usize) -> Option<&ColumnDescriptor> {
        let leads_there = |own: usize| self.path.positions(own).is_ok_and(|all| all.last() == Some(&position));
        let mut columns = self.named().columns.iter().enumerate();
        columns.find(|(own, column)| column.default.is_some() && leads_there(*own)).map(|(_, column)| column)
    }

    /// Those that the rows pass through, the outermost first.
    fn views(&self) -> impl Iterator<Item = (&Arc<Table>, &Rights)> {
        self.path.relations().iter().zip(&self.rights).take(self.rights.len() - 1)
    }
}

impl WrittenRow {
    /// The columns of the relation that the statement names.
    pub fn named_columns(&self) -> Vec<ColumnId> {
        let Some(ViewRow { view, columns, .. }) = self.views.last() else { return self.columns.clone() };
        let mut computed = columns.iter().map(|(id, _)| *id);
        if view.is_plain_view() {
            return computed.collect();
        }

        let is_computed = |at: usize| view.columns.get(at).is_some_and(|column| column.is_computed_on_read);
        let named = |(at, id): (usize, &ColumnId)| is_computed(at).then(|| computed.next()).flatten().unwrap_or(*id);
        self.columns.iter().enumerate().map(named).collect()
    }

    /// Those of the table's rows that the views show, with the view columns in `used`. Others are not computed, even
    /// if they are volatile.
    pub fn shown(&self, rows: Rel, mut used: Columns) -> Rel {
        used.extend(self.views.iter().flat_map(|view| &view.conditions).flat_map(Expr::columns));
        let needed: Columns = self.computed_for(used).into_iter().map(|(id, _)| id).collect();

        self.views.iter().fold(rows, |rows, ViewRow { view, conditions, columns }| {
            let rows = rows.filter(conditions.clone());
            let columns = columns.iter().filter(|(id, _)| needed.contains(id)).cloned().collect();
            if view.has_option("security_barrier") { rows.then(Node::Barrier) } else { rows }.map(columns)
        })
    }

    /// The columns of the views that these need, themselves included, in the order in which they are computed.
    pub fn computed_for(&self, mut used: Columns) -> Vec<(ColumnId, Expr)> {
        let mut computed = Vec::new();
        for (id, value) in self.views.iter().rev().flat_map(|view| &view.columns) {
            if used.contains(id) {
                used.extend(value.columns());
                computed.push((*id, value.clone()));
            }
        }
        computed.reverse();
        computed
    }

    /// Rewrites an expression without subqueries over the table's columns, instead of those of the views.
    pub(crate) fn inline_views(&self, expr: &mut Expr) {
        for (id, value) in self.computed_for(expr.columns()).into_iter().rev() {
            expr.walk_mut(&mut |part| {
                if part.as_column() == Some(id) {
                    part.clone_from(&value);
                }
                part.derive_traits();
            });
        }
    }

    /// The views that must show a new row, by name, the innermost first, each with the condition for that.
    pub fn check_options(&self) -> Vec<(&str, Expr)> {
        let (mut checks, mut cascades) = (Vec::new(), false);
        for ViewRow { view, conditions, .. } in self.views.iter().rev() {
            if (cascades || view.check_option().is_some()) && !conditions.is_empty() {
                checks.insert(0, (&*view.name, Expr::connect(Op::And, conditions.clone())));
            }
            cascades |= view.check_option() == Some("cascaded");
        }
        checks
    }
}

impl Binder<'_> {
    /// Where the rows go that a command writes to a relation.
    ///
    /// # Errors
    /// As [`WritePath::of`]; 42501 if a view does not grant the command.
    pub fn written(&mut self, named: &Arc<Table>, command: Command) -> Result<Written> {
        let path = WritePath::of(self.context.catalog, named, command, true)?;
        self.tables.extend(path.relations().iter().map(|relation| relation.id));
        let below = path.relations().iter().map(|view| self.rights_within(view.id));
        let rights = std::iter::once(self.exprs.rights.clone()).chain(below).take(path.relations().len()).collect();
        let written = Written { listed: named.clone(), path, rights, hierarchy: None };
        for (view, rights) in written.views() {
            match command {
                Command::Delete => rights.counted().require(view.securable(), Privileges::DELETE)?,
                Command::Insert => rights.counted().require_on_columns(view, &[], Privileges::INSERT)?,
                _ => rights.counted().require_on_columns(view, &[], Privileges::UPDATE)?,
            }
        }
        Ok(written)
    }

    /// The target of a MERGE without actions, which only reads it.
    pub(crate) fn unwritten(&mut self, named: &Arc<Table>) -> Result<Written> {
        if !named.is_plain_view() {
            return self.written(named, Command::Update);
        }

        let (path, rights) = (WritePath::ending_at(named), vec![self.exprs.rights.clone()]);
        Ok(Written { listed: named.clone(), path, rights, hierarchy: None })
    }

    /// Whether the statement is, or is becoming, a part of a routine's stored body.
    pub(crate) fn is_in_definition(&self) -> bool {
        self.exprs.is_defining || self.exprs.is_stored
    }

    /// Whether a written table's descendants are excluded by ONLY. The innermost view decides that, if there is one.
    pub(crate) fn writes_only(&mut self, written: &Written, in_statement: bool) -> Result<bool> {
        match written.views().last().and_then(|(view, _)| Some((view.id, view.view.as_ref()?))) {
            Some((id, definition)) => self.within_view(id, definition, |_, tree, root| {
                let (select, _) = simple_select(tree, root).map_err(|_| not_updatable())?;
                Ok(matches!(tree[select.from[0]].kind, RangeKind::Relation { is_only: true, .. }))
            }),
            None => Ok(in_statement),
        }
    }

    /// Binds the policies of the table as whoever writes to it.
    pub fn as_writer<T>(&mut self, written: &Written, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let own = std::mem::replace(&mut self.exprs.rights, written.rights[written.rights.len() - 1].clone());
        let bound = bind(self);
        self.exprs.rights = own;
        bound
    }

    /// Makes the written relation the item of a range entry. Returns all rows of the table: see [`WrittenRow::shown`].
    pub fn add_written(&mut self, written: &Written, range: RangeId) -> Result<(Rel, WrittenRow)> {
        let table = written.table();
        let (rel, item, columns) = match &table.view {
            Some(definition) => {
                let (rel, item) = self.expand_view(table, definition, None)?;
                let columns = item.columns.iter().filter_map(|column| column.expr.as_column()).collect();
                (rel, item, columns)
            }
            None => {
                let (rel, mut item) = self.scan(table)?;
                item.locator = written.hierarchy.as_ref().map_or_else(Vec::new, |hierarchy| self.locator_of(hierarchy));
                let columns = rel.defined().into_iter().chain(item.locator.iter().copied()).collect();
                (rel, item, columns)
            }
        };
        let (views, mut item) = self.through(written.path.relations(), item)?;
        let listed_id = |column: &Output| written.listed.column(&column.name).map_or(0, |own| own.id);
        item.column_ids = match written.listed.id == written.named().id {
            true => self.column_ids(&item),
            false => item.columns.iter().map(listed_id).collect(),
        };
        item.range = Some(range);
        self.scope().items.push(item);
        Ok((rel, WrittenRow { columns, views }))
    }

    /// A new row of the table that no name leads to; none unless a view on the way is WITH CHECK OPTION.
    pub fn checked_row(&mut self, written: &Written) -> Result<Option<WrittenRow>> {
        if written.views().all(|(view, _)| view.check_option().is_none()) {
            return Ok(None);
        }
        let columns = self.row_with_locator(written.table(), written.hierarchy.as_deref());
        let (views, _) = self.through(written.path.relations(), self.item_of(written.table(), &columns))?;
        Ok(Some(WrittenRow { columns, views }))
    }

    /// What the first of these relations makes of a row of the last.
    fn through(&mut self, relations: &[Arc<Table>], mut row: Item) -> Result<(Vec<ViewRow>, Item)> {
        let ([view, base, ..], Some(definition)) = (relations, &relations[0].view) else {
            let columns = self.compute_generated(&relations[0], &mut row)?;
            let own = ViewRow { view: relations[0].clone(), conditions: Vec::new(), columns };
            return Ok((Vec::from_iter(Some(own).filter(|own| !own.columns.is_empty())), row));
        };
        let (mut views, conditions, outputs) = self.within_view(view.id, definition, |inner, tree, root| {
            let (select, _) = simple_select(tree, root).map_err(|_| not_updatable())?;
            let (views, mut item) = inner.through(&relations[1..], row)?;
            item.columns.truncate(inner.exprs.views.known_columns(base));
            inner.match_range(tree, select.from[0], &mut item);
            inner.scope().items.push(item);
            let outputs = inner.in_clause(Clause::Row("SELECT"), |inner| inner.outputs(tree, &select.targets))?;
            let conditions = inner.conditions(tree, select.filter, Clause::Row("WHERE"))?;
            Ok((views, conditions, inner.exprs.resolve_outputs(outputs)?))
        })?;
        let (columns, item) = self.columns_of_view(view, outputs)?;
        views.push(ViewRow { view: view.clone(), conditions, columns });
        Ok((views, item))
    }

    /// Whether a view that has this query is automatically updatable.
    pub(super) fn updatability(&mut self, tree: &Tree, root: QueryId) -> Result<Updatability> {
        let refused = |such: &str| Ok(Updatability::Refused(such.to_owned()));
        let (select, query) = match simple_select(tree, root) {
            Ok(parts) => parts,
            Err(such) => return refused(such),
        };
        self.nested(|binder| {
            binder.sources(tree, &select.from)?;
            binder.exprs.set_clause(Clause::Output);
            let mut outputs = binder.outputs(tree, &select.targets)?;
            binder.ordering(tree, query, &mut outputs)?;
            let (catalog, scope) = (binder.context.catalog, binder.scope());
            let base = scope.items[0].relation.and_then(|id| catalog.table(id));
            let base = match base.filter(|base| !base.is_materialized_view()) {
                _ if !scope.aggregates.is_empty() => return refused("that return aggregate functions"),
                _ if !scope.windows.is_empty() => return refused("that return window functions"),
                _ if !scope.set_functions.is_empty() => return refused("that return set-returning functions"),
                None => return refused(OF_SEVERAL),
                Some(base) => base,
            };
            let column_id = |output: &Output| {
                let (of, position) = binder.exprs.columns[output.expr.as_column()?].origin.as_ref()?;
                (of.id == base.id).then(|| base.columns[*position].id)
            };
            Ok(Updatability::Through(BaseRelation {
                table: base.id,
                column_ids: outputs.iter().map(column_id).collect(),
            }))
        })
    }
}

const OF_SEVERAL: &str = "that do not select from a single table or view";

/// A query's one SELECT from one relation, with the query around it; or else the views that have such a query.
fn simple_select(tree: &Tree, mut id: QueryId) -> Result<(&Select, &def::Query), &'static str> {
    let select = loop {
        let query = &tree[id];
        match &query.body {
            _ if !query.with.is_empty() => return Err("containing WITH"),
            _ if query.limit.or(query.offset).is_some() => return Err("containing LIMIT or OFFSET"),
            Body::Nested(inner) => id = *inner,
            Body::Select(select) => break select,
            Body::SetOperation { .. } => return Err("containing UNION, INTERSECT, or EXCEPT"),
            _ => return Err(OF_SEVERAL),
        }
    };

    match select.from[..] {
        _ if select.is_distinct || !select.distinct_on.is_empty() => Err("containing DISTINCT"),
        _ if !select.group_by.is_empty() => Err("containing GROUP BY"),
        _ if select.having.is_some() => Err("containing HAVING"),
        [only] => match tree[only].kind {
            RangeKind::Relation { sample: Some(_), .. } => Err("containing TABLESAMPLE"),
            RangeKind::Relation { .. } | RangeKind::System { .. } => Ok((select, &tree[id])),
            _ => Err(OF_SEVERAL),
        },
        _ => Err(OF_SEVERAL),
    }
}

fn not_updatable() -> SqlError {
    SqlError::internal("an updatable view keeps a query that is not simple")
}

/// Whether a view uses a relation's whole row, or a system column that is computed from the row.
fn reads_all_columns(view: &Tree, relation: u32) -> bool {
    view.nodes.iter().any(|node| match &node.kind {
        NodeKind::SystemColumn(_, name) if name == "tableoid" => false,
        NodeKind::WholeRow(range) | NodeKind::SystemColumn(range, _) => {
            matches!(view[*range].kind, RangeKind::Relation { id, .. } if id == relation)
        }
        _ => false,
    })
}
