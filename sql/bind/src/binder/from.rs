//! FROM: tables, subqueries, functions, and the joins between them.

use std::sync::Arc;

use sql_catalog::definition::{self as def, RangeId, RangeKind, Sample, Tree};
use sql_catalog::{Command, Table};
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_types::PgType;

use super::Binder;
use super::item::{Item, Lockable, visible};
use super::lock::LockMode;
use crate::errors::{Result, fail, missing};
use crate::expressions::columns::{Clause, Output};
use crate::tree::{ColumnId, Comparison, Expr, JoinKind, Node, Op, Rel, Scan};

impl Binder<'_> {
    /// Lowers a FROM list, and adds its items to the current scope.
    pub(crate) fn sources(&mut self, tree: &Tree, from: &[RangeId]) -> Result<Rel> {
        self.in_clause(Clause::Row("FROM"), |binder| {
            from.iter().try_fold(Rel::default(), |rel, next| {
                Ok(rel.join(JoinKind::Inner, binder.range(tree, *next)?, Vec::new()))
            })
        })
    }

    /// Makes a table known under its own name. Its columns get the next IDs, in their order.
    pub fn add_table(&mut self, table: &Arc<Table>) -> Result<Rel> {
        let (rel, mut item) = self.scan(table)?;
        self.inline_generated(table, &mut item)?;
        self.add_owner(table, &table.name, item);
        Ok(rel)
    }

    pub(super) fn scan(&mut self, table: &Arc<Table>) -> Result<(Rel, Item)> {
        let (first, columns) = (self.exprs.columns.len(), self.row_of(table));
        let mut item = self.item_of(table, &columns);
        self.tables.insert(table.id);
        self.scanned.insert(table.id);
        item.key = table.primary_positions.iter().map(|position| first + position).collect();
        item.lockable = Lockable::Table(table.clone());
        let virtual_columns = self.virtual_columns(table, &item)?;
        let generated_region = self.generated_region(table, &item, first)?.map(Arc::new);
        let statistics = self.context.catalog.statistics.of(table).filter(|statistics| statistics.rows > 0);
        let analyzed_expressions = self.expressions_with_statistics(table, &item, statistics.as_deref())?;
        let scan = Scan {
            table: table.clone(),
            first,
            statistics,
            analyzed_expressions,
            virtual_columns,
            generated_region,
            membership: None,
        };
        Ok((Rel::leaf(Node::Scan(Box::new(scan))), item))
    }

    /// A row of a table under these columns, which may end with a [locator](sql_catalog::Hierarchy).
    pub(super) fn item_of(&self, table: &Table, columns: &[ColumnId]) -> Item {
        let output = |at: &usize| Output { name: table.columns[*at].name.clone(), expr: self.column(columns[*at]) };
        Item {
            columns: table.visible_positions.iter().map(output).collect(),
            hidden: table.invisible_columns().map(|(at, _)| output(&at)).collect(),
            relation: Some(table.id),
            locator: columns.iter().skip(table.columns.len()).copied().collect(),
            ..Item::default()
        }
    }

    /// Reads a table or a view.
    pub(super) fn read(&mut self, table: &Arc<Table>, is_only: bool, lock: Option<LockMode>) -> Result<(Rel, Item)> {
        let earlier_reads = self.past_reads.len();
        let (rel, mut item) = match &table.view {
            Some(view) if table.is_plain_view() => self.expand_view(table, view, lock)?,
            _ => {
                let ((mut rel, mut item), commands) = (self.scan(table)?, [Command::Select, Command::Update]);
                let mut columns = Vec::from_iter(rel.defined());
                if !is_only && let Some(hierarchy) = self.hierarchy_of(table) {
                    item.locator = self.locator_of(&hierarchy);
                    columns.extend(&item.locator);
                    rel = self.scan_hierarchy(&hierarchy, rel, &columns)?;
                    item.lockable = Lockable::Hierarchy(hierarchy);
                }
                let rel = self.behind_policies(rel, table, &columns, &commands[..=usize::from(lock.is_some())])?;
                (rel.map(self.compute_generated(table, &mut item)?), item)
            }
        };
        self.restrict(table, &item, lock.is_some())?;
        self.record_past_read(table, is_only, &item, earlier_reads);
        item.columns.truncate(self.exprs.views.known_columns(table));
        (item.name, item.relation) = (Some(table.name.clone()), Some(table.id));
        Ok((rel, item))
    }

    /// A chain of joins may be long, so its left inputs are followed in a loop.
    fn joined(&mut self, tree: &Tree, mut id: RangeId) -> Result<Rel> {
        let (start, mut joins) = (self.scope().items.len(), Vec::new());
        while let RangeKind::Join(join) = &tree[id].kind {
            joins.push((id, join));
            id = join.left;
        }

        let first = self.range(tree, id)?;
        joins.into_iter().rev().try_fold(first, |left, (id, join)| self.join(tree, left, start, id, join))
    }

    /// Joins something to the items from `start` on.
    fn join(&mut self, tree: &Tree, mut left: Rel, start: usize, id: RangeId, join: &def::Join) -> Result<Rel> {
        sql_context::interrupt::check()?;
        let middle = self.scope().items.len();
        let mut right = self.range(tree, join.right)?;
        let end = self.scope().items.len();

        // Whether it preserves the unmatched rows of its left and of its right input.
        let keeps =
            [def::JoinKind::Left, def::JoinKind::Right].map(|side| [side, def::JoinKind::Full].contains(&join.kind));
        let mut on = self.conditions(tree, join.on, Clause::Row("JOIN/ON"))?;
        if !join.using.is_empty() {
            on.extend(self.merge(tree, start, id, join)?);
        }

        if keeps[0] {
            right = self.mark_present(right, middle..end);
        }
        if keeps[1] {
            let defined = left.defined();
            if right.outer().iter().any(|id| defined.contains(id)) {
                return fail(
                    code::INVALID_COLUMN_REFERENCE,
                    "the combining JOIN type must be INNER or LEFT for a LATERAL reference",
                );
            }
            left = self.mark_present(left, start..middle);
        }
        Ok(match keeps {
            [false, false] => left.join(JoinKind::Inner, right, on),
            [true, false] => left.join(JoinKind::Left, right, on),
            [false, true] => right.join(JoinKind::Left, left, on),
            [true, true] => left.join(JoinKind::Full, right, on),
        })
    }

    /// Adds a column by which a row of NULLs is told from one that an outer join has made up.
    fn mark_present(&mut self, rel: Rel, items: std::ops::Range<usize>) -> Rel {
        let id = self.new_column(PgType::Bool);
        self.scope().items[items].iter_mut().for_each(|item| item.is_present = item.is_present.or(Some(id)));
        rel.map(vec![(id, Expr::boolean(true))])
    }

    /// USING or NATURAL: each pair of columns becomes one. Returns the join conditions, unless the join has its own.
    fn merge(&mut self, tree: &Tree, start: usize, id: RangeId, join: &def::Join) -> Result<Vec<Expr>> {
        let mut item = Item { range: Some(id), column_ids: (1..).take(join.using.len()).collect(), ..Item::default() };
        let (mut on, mut inputs) = (Vec::new(), Vec::new());
        for (name, pair) in tree[id].columns.iter().zip(&join.using) {
            let [Some(left), Some(right)] = pair.map(|column| self.range_column(tree, column).cloned()) else {
                return Err(missing("column"));
            };
            self.use_columns(&left).and_then(|()| self.use_columns(&right))?;

            let (mut both, ty) = self.exprs.unify(vec![left.clone(), right.clone()], "JOIN/USING")?;
            if join.on.is_none() {
                on.push(self.exprs.compare(Comparison::Equal, left.clone(), right.clone())?);
            }
            let expr = match join.kind {
                def::JoinKind::Full => Expr::new(Op::Coalesce, both, ty),
                kind => both.remove(usize::from(kind == def::JoinKind::Right)),
            };
            item.columns.push(Output { name: name.clone(), expr });
            inputs.extend([left, right]);
        }

        let items = &mut self.scope().items;
        item.columns.extend(visible(&items[start..]).filter(|column| !inputs.contains(&column.expr)).cloned());
        items[start..].iter_mut().for_each(|item| item.is_merged = true);
        items.push(item);
        Ok(on)
    }

    fn range(&mut self, tree: &Tree, id: RangeId) -> Result<Rel> {
        let (start, lock) = (self.scope().items.len(), self.scope().locks.mode_of(Some(id)));
        let (rel, mut item) = match &tree[id].kind {
            RangeKind::Join(_) => return level(|| self.joined(tree, id)),
            RangeKind::Relation { id, is_only, sample } => {
                let table = self.context.catalog.table(*id).ok_or_else(|| missing("relation"))?;
                let (rel, item) = self.read(table, *is_only, lock)?;
                (sample.iter().try_fold(rel, |rel, sample| self.sampled(tree, rel, &item, sample))?, item)
            }
            RangeKind::Sequence(id) => self.sequence_row(*id)?,
            RangeKind::System { schema, name } => self.system_range(schema, name, &tree[id].columns)?,
            RangeKind::Cte(name) => self.read_named(name)?.ok_or_else(|| missing("WITH query"))?,
            RangeKind::Functions { .. } => self.function_range(tree, &tree[id])?,
            RangeKind::Subquery { query, .. } => {
                let (query, lockable) = self.query_in_from(tree, *query, lock)?;
                let (names, (rel, ids)) = (query.names(), self.materialize(query));
                (rel, Item { columns: self.named_columns(names, &ids), lockable, ..Item::default() })
            }
            RangeKind::AliasedJoin { join, .. } => {
                let rel = level(|| self.joined(tree, *join))?;
                let hidden = self.scope().items.split_off(start);
                (
                    rel,
                    Item {
                        columns: visible(&hidden).cloned().collect(),
                        lockable: Lockable::Join(hidden),
                        ..Item::default()
                    },
                )
            }
            RangeKind::Owner => return Err(SqlError::internal("a definition's own table is in FROM")),
        };

        self.mark_xmin_columns(&rel);
        self.match_range(tree, id, &mut item);
        self.scope().items.push(item);
        Ok(rel)
    }

    /// TABLESAMPLE. A table has no pages to choose among: by either method each row is chosen by itself.
    fn sampled(&mut self, tree: &Tree, mut rel: Rel, item: &Item, sample: &Sample) -> Result<Rel> {
        // PostgreSQL takes the percentage as a `real`.
        let percentage = self.expression(tree, sample.percentage)?;
        self.exprs.require_cast(percentage.ty.base, &PgType::Float4.into())?;
        let percentage = self.exprs.construct_argument(percentage, PgType::Float8, "TABLESAMPLE")?;

        let mut share = self.exprs.call(sql_functions::SAMPLE_SHARE, vec![percentage])?;
        if share.is_volatile() {
            let (once, column) = self.add_column(Rel::default(), share);
            (rel, share) = (rel.join(JoinKind::Inner, once, Vec::new()), column);
        }

        let drawn = match sample.seed {
            Some(seed) => {
                let seed = self.expression(tree, seed)?;
                let seed = self.exprs.construct_argument(seed, PgType::Float8, "REPEATABLE")?;
                let key = item.locator.get(1..).unwrap_or(&item.key).iter().map(|id| self.column(*id));
                let args = [seed].into_iter().chain(key).collect();
                self.exprs.call(sql_functions::SAMPLE_OF, args)?
            }
            None => self.exprs.call("random", Vec::new())?,
        };
        Ok(rel.filter(vec![self.exprs.compare(Comparison::Less, drawn, share)?]))
    }
}
