//! FROM: its items, their aliases, and the joins between them.

use std::borrow::Cow;

use sql_catalog::definition::{ColumnRef, Join, JoinKind, NodeId, NodeKind, Range, RangeId, RangeKind};
use sql_context::names::is_named;
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sqlparser::ast::{self, JoinConstraint, TableFactor};

use super::Resolver;
use super::scope::{Column, Item, Origin, column_aliases, only, visible};
use super::subquery::Annotated;
use crate::errors::{Result, fail, refuse_any};
use crate::names::{name_parts, normalize};
use crate::tree::ColumnId;

impl<'a> Resolver<'a> {
    /// Resolves a FROM list, and makes its items visible in the current scope.
    pub(super) fn from(&mut self, list: &'a [ast::TableWithJoins]) -> Result<Vec<RangeId>> {
        list.iter().map(|item| self.joined(item)).collect()
    }

    fn joined(&mut self, syntax: &'a ast::TableWithJoins) -> Result<RangeId> {
        let start = self.scope().items.len();
        let first = level(|| self.factor(&syntax.relation))?;
        syntax.joins.iter().try_fold(first, |left, join| self.join(left, start, join))
    }

    /// Joins something to the items from `start` on.
    fn join(&mut self, left: RangeId, start: usize, syntax: &'a ast::Join) -> Result<RangeId> {
        use sqlparser::ast::JoinOperator as Written;
        sql_context::interrupt::check()?;

        let (kind, constraint) = match &syntax.join_operator {
            Written::Join(on) | Written::Inner(on) | Written::CrossJoin(on) => (JoinKind::Inner, on),
            Written::Left(on) | Written::LeftOuter(on) => (JoinKind::Left, on),
            Written::Right(on) | Written::RightOuter(on) => (JoinKind::Right, on),
            Written::FullOuter(on) => (JoinKind::Full, on),
            _ => return Err(SqlError::unsupported(syntax)),
        };
        let middle = self.scope().items.len();
        let mut join =
            Join { kind, left, right: level(|| self.factor(&syntax.relation))?, on: None, using: Vec::new() };

        let annotations = self.input.annotations;
        let alias = if let JoinConstraint::Using(names) = constraint { annotations.using_alias(names) } else { None };
        self.annotated.push(Annotated::UsingAlias(alias));

        let (alias, mut columns) = (alias.map(normalize), Vec::new());
        match constraint {
            JoinConstraint::None => {}
            JoinConstraint::On(on) => join.on = self.without_items(start, |resolver| resolver.condition(Some(on)))?,
            JoinConstraint::Using(_) | JoinConstraint::Natural => {
                columns = self.merge(&mut join, [start, middle], constraint, alias.clone())?
            }
        }
        Ok(self.add_range(Range { alias, columns, ..RangeKind::Join(join).into() }))
    }

    /// USING or NATURAL: each pair of columns becomes one column of the next range entry. Returns their names.
    fn merge(
        &mut self,
        join: &mut Join,
        [start, middle]: [usize; 2],
        constraint: &JoinConstraint,
        alias: Option<String>,
    ) -> Result<Vec<String>> {
        let items = &mut self.scope().items;
        let [left, right] =
            [&items[start..middle], &items[middle..]].map(|side| Vec::from_iter(visible(side).cloned()));
        items[start..].iter_mut().for_each(|item| item.is_merged = true);

        let names: Vec<String> = match constraint {
            JoinConstraint::Using(names) => {
                names.iter().map(|name| Ok(name_parts(name)?.join("."))).collect::<Result<_>>()?
            }
            _ => {
                let common = left.iter().filter(|column| right.iter().any(|other| other.name == column.name));
                common.map(|column| column.name.to_string()).collect()
            }
        };
        let pairs = using_pairs(&names, &left, &right)?;
        join.using = pairs.iter().filter_map(|[one, other]| Some([one.reference()?, other.reference()?])).collect();
        join.on = self.user_equalities(&pairs)?;

        let (range, mut columns) = (self.next_range(), Vec::new());
        for ((column, name), pair) in (1..).zip(&names).zip(&pairs) {
            let stand_in = self.merged_stand_in(pair, join.kind)?;
            columns.push(Column {
                name: name.clone().into(),
                origin: Origin::Range(ColumnRef { range, column }),
                stand_in,
            });
        }

        if let Some(alias) = alias {
            let (name, columns) = (Some(alias.into()), columns.clone());
            self.add_item(Item { name, range: Some(range), columns, is_merged: true, ..Item::default() })?;
        }

        let is_merged = |column: &Column<'_>| pairs.iter().flatten().any(|input| input.origin == column.origin);
        columns.extend(left.iter().chain(&right).filter(|column| !is_merged(column)).cloned());
        self.add_item(Item { range: Some(range), columns, ..Item::default() })?;
        Ok(names)
    }

    /// A merged column is one of its inputs, unless it needs a cast or the join is a full one.
    fn merged_stand_in(&mut self, pair: &[&Column<'_>; 2], kind: JoinKind) -> Result<Option<ColumnId>> {
        let [Some(one), Some(other)] = pair.map(|column| column.stand_in) else { return Ok(None) };
        let (both, ty) = self.exprs.unify(vec![self.exprs.column(one), self.exprs.column(other)], "JOIN/USING")?;

        let kept = &both[usize::from(kind == JoinKind::Right)];
        Ok(Some(match kept.as_column() {
            _ if kind == JoinKind::Full => self.exprs.new_column(ty),
            Some(id) => id,
            None => self.exprs.new_column(kept.ty.clone()),
        }))
    }

    /// The condition of such a join, if a user-defined `=` applies to any pair.
    fn user_equalities(&mut self, pairs: &[[&Column<'_>; 2]]) -> Result<Option<NodeId>> {
        let mut found = None;
        for [one, other] in pairs.iter().filter_map(|[one, other]| Some([one.stand_in?, other.stand_in?])) {
            let types = [&self.exprs.columns[one].ty, &self.exprs.columns[other].ty];
            found = found.or(self.quantified_operator(&[], "=", &types)?);
        }
        if found.is_none() {
            return Ok(None);
        }

        // USING has no place for the operator's schema, so a dump would lose it.
        refuse_any(&[(self.exprs.is_defining, "USING with a user-defined operator in a stored definition")])?;
        let test = |pair: &[&Column<'_>; 2]| {
            let operands = pair.map(|column| self.column_value(column));
            self.operator(&[], "=", operands.into())
        };
        let tests = pairs.iter().map(test).collect::<Result<_>>()?;
        Ok(Some(self.connective(NodeKind::And, tests)?.node))
    }

    pub(super) fn factor(&mut self, syntax: &'a TableFactor) -> Result<RangeId> {
        let start = self.scope().items.len();
        let ((kind, item), alias) = match syntax {
            TableFactor::Table { name, alias, sample, .. } => {
                (self.named_range(name, sql_parser::syntax::is_only(syntax), sample.as_ref())?, alias)
            }
            TableFactor::Function { name, alias, args, with_ordinality, lateral } => {
                (self.function_range(name, args, alias.as_ref(), *with_ordinality, *lateral)?, alias)
            }
            TableFactor::Derived { lateral, subquery, alias, .. } => {
                let rows =
                    self.without_items(if *lateral { 0 } else { start }, |resolver| resolver.typed_query(subquery))?;
                let columns =
                    self.numbered_columns(rows.outputs.into_iter().map(|output| (output.name, output.expr.ty)));
                (
                    (RangeKind::Subquery { query: rows.id, is_lateral: *lateral }, Item { columns, ..Item::default() }),
                    alias,
                )
            }
            TableFactor::NestedJoin { table_with_joins, alias: None } => return self.joined(table_with_joins),
            TableFactor::NestedJoin { table_with_joins, alias } => {
                let outer_start = std::mem::replace(&mut self.scope().namespace_start, start);
                let join = self.joined(table_with_joins)?;
                self.scope().namespace_start = outer_start;
                (self.aliased_join(join, start), alias)
            }
            other => return Err(SqlError::unsupported(format!("{other} in FROM"))),
        };
        self.add_aliased(kind, item, alias.as_ref())
    }

    /// Hides the items of a join, which begin at `start`.
    fn aliased_join(&mut self, join: RangeId, start: usize) -> (RangeKind, Item<'a>) {
        let (range, inputs) = (self.next_range(), self.scope().items.split_off(start));
        let own = |(column, input): (u32, &Column<'a>)| Column {
            origin: Origin::Range(ColumnRef { range, column }),
            ..input.clone()
        };

        let columns = (1..).zip(visible(&inputs)).map(own).collect();
        let kind = RangeKind::AliasedJoin { join, inputs: visible(&inputs).filter_map(Column::reference).collect() };
        (kind, Item { columns, inputs, ..Item::default() })
    }

    /// Adds a range entry, and makes its item visible under its alias.
    fn add_aliased(&mut self, kind: RangeKind, mut item: Item<'a>, alias: Option<&ast::TableAlias>) -> Result<RangeId> {
        let mut range = Range::from(kind);
        if !matches!(range.kind, RangeKind::Relation { .. }) {
            range.columns = item.columns.iter().map(|column| column.name.to_string()).collect();
        }

        if let Some(alias) = alias {
            let has_types = alias.columns.iter().any(|column| column.data_type.is_some());
            refuse_any(&[(
                has_types && !matches!(range.kind, RangeKind::Functions { .. }),
                "a column definition list",
            )])?;

            let aliases = column_aliases(alias, item.columns.len(), "table")?;
            for (column, alias) in item.columns.iter_mut().zip(aliases) {
                range.column_aliases.extend(column.reference().map(|reference| (reference.column, alias.clone())));
                column.name = alias.into();
            }

            let has_named_type = item.relation.is_some() || item.result_type.is_some();
            range.keeps_field_names = has_named_type && !alias.columns.is_empty() && !self.exprs.is_stored_text;
            range.alias = Some(normalize(&alias.name));
            (item.name, item.schema) = (range.alias.clone().map(Cow::from), None);
        }

        let id = self.add_range(range);
        self.add_item(Item { range: Some(id), ..item }).map(|()| id)
    }
}

/// The left and right column for each name of a USING list.
fn using_pairs<'c, 'a>(
    names: &[String],
    left: &'c [Column<'a>],
    right: &'c [Column<'a>],
) -> Result<Vec<[&'c Column<'a>; 2]>> {
    let pair = |(index, name): (usize, &String)| {
        if names[..index].contains(name) {
            return fail(
                code::DUPLICATE_COLUMN,
                format!("column name \"{name}\" appears more than once in USING clause"),
            );
        }

        let find = |columns: &'c [Column<'a>], side: &str| {
            let message = || format!("column \"{name}\" specified in USING clause does not exist in {side} table");
            let found = only(columns.iter().filter(|column| is_named(&column.name, name)), name)?;
            found.ok_or_else(|| SqlError::new(code::UNDEFINED_COLUMN, message()))
        };
        Ok([find(left, "left")?, find(right, "right")?])
    };
    names.iter().enumerate().map(pair).collect()
}
