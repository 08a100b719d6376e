//! The queries that enforce a foreign key.
//!
//! They see all rows of one table, regardless of privileges, policies, inheritance and user-defined operators.

use std::sync::Arc;

use sql_catalog::{ForeignKeyDescriptor, KeyComparison, Table};
use sql_error::SqlError;
use sql_functions::{FunctionContext, SORT_KEY, StringOrder};
use sql_types::{CastContext, Collator, Datum, PgType, Type};

use super::bound::BoundQuery;
use crate::binder::Binder;
use crate::tree::{Comparison, Expr, JoinKind, Node, Op, Rel, Supplier};

type Result<T> = std::result::Result<T, SqlError>;

/// Binds the queries of one foreign key.
pub struct ForeignKeyQueries<'a> {
    /// The catalog and session in which index expressions are bound.
    pub context: FunctionContext<'a>,
    /// The constraint.
    pub descriptor: &'a ForeignKeyDescriptor,
    /// The referencing table.
    pub table: &'a Arc<Table>,
    /// The referenced table.
    pub referenced: &'a Arc<Table>,
    /// For each column, the referenced key's collator if that is nondeterministic. Empty if none is.
    pub collators: &'a [Option<Collator>],
}

impl ForeignKeyQueries<'_> {
    /// `SELECT key, primary key FROM child WHERE key = ($1, …)`, comparing only the key's columns at `places`.
    ///
    /// A parameter has its column's type if that [is searchable](KeyComparison::is_searchable), and else the common type.
    ///
    /// # Errors
    /// Those of binding the table's index expressions.
    pub fn children_of_one(&self, places: &[usize], uses_statistics: bool) -> Result<BoundQuery> {
        let mut binder = Binder::new(self.context, "", &[]);
        let (children, outputs) = self.children(&mut binder, uses_statistics)?;

        let mut conditions = Vec::new();
        for (number, place) in places.iter().enumerate() {
            let own = self.searched(*place, &outputs[*place]);
            let value = Expr::new(Op::Param(number), Vec::new(), Type { typmod: -1, ..own.ty.clone() });
            conditions.push(self.equality(&binder, *place, [own, value])?);
        }
        conditions.extend(self.has_key(&outputs));
        Ok(BoundQuery { rel: children.filter(conditions), outputs, columns: binder.exprs.columns })
    }

    /// The same for many lists of parameters, which form the old transition table: `keys LEFT JOIN child`.
    ///
    /// # Errors
    /// As [`Self::children_of_one`].
    pub fn children_of_many(&self, places: &[usize]) -> Result<BoundQuery> {
        let mut binder = Binder::new(self.context, "", &[]);
        let (children, outputs) = self.children(&mut binder, false)?;

        let (mut ids, mut on) = (Vec::new(), Vec::new());
        for place in places {
            let own = self.searched(*place, &outputs[*place]);
            let id = binder.new_column(Type { typmod: -1, ..own.ty.clone() });
            on.push(self.equality(&binder, *place, [own, binder.column(id)])?);
            ids.push(id);
        }

        let keys = Rel::leaf(Node::Supplied(Supplier::OldRows, "keys".to_owned(), ids));
        let rel = keys.join(JoinKind::Left, children.filter(self.has_key(&outputs)), on);
        Ok(BoundQuery { rel, outputs, columns: binder.exprs.columns })
    }

    /// `SELECT FROM parent WHERE key = ($1, …)`.
    ///
    /// # Errors
    /// As [`Self::children_of_one`].
    pub fn parent(&self) -> Result<BoundQuery> {
        let mut binder = Binder::new(self.context, "", &[]);
        let (parents, keys) = scan(&mut binder, self.referenced, &self.descriptor.referenced_columns, false)?;

        let mut conditions = Vec::new();
        for (place, key) in keys.into_iter().enumerate() {
            let value = Expr::new(Op::Param(place), Vec::new(), key.ty.clone());
            conditions.push(self.equality(&binder, place, [key, value])?);
        }
        Ok(BoundQuery { rel: parents.filter(conditions), outputs: Vec::new(), columns: binder.exprs.columns })
    }

    /// `SELECT key, parent.key FROM child LEFT JOIN parent`, or `SELECT key, NULL FROM child` unless it `joins`.
    ///
    /// # Errors
    /// As [`Self::children_of_one`].
    pub fn validation(&self, joins: bool) -> Result<BoundQuery> {
        let mut binder = Binder::new(self.context, "", &[]);
        let (mut rel, mut outputs) = scan(&mut binder, self.table, &self.descriptor.columns, true)?;
        let mut parent = Expr::constant(Datum::Null, PgType::Bool);

        if joins {
            let (parents, keys) = scan(&mut binder, self.referenced, &self.descriptor.referenced_columns, true)?;
            let mut on = Vec::new();
            for (place, (own, key)) in outputs.iter().zip(&keys).enumerate() {
                let widens = own.ty.base != key.ty.base && own.ty.base.is_integer() && key.ty.base.is_integer();
                let common = if widens { PgType::Int8 } else { key.ty.base };
                on.push(self.equality(&binder, place, [cast(key, common), cast(own, common)])?);
            }
            rel = rel.join(JoinKind::Left, parents, on);
            parent = keys[0].clone();
        }

        outputs.push(parent);
        Ok(BoundQuery { rel, outputs, columns: binder.exprs.columns })
    }

    /// Whether all referencing values convert to the referenced types without loss, as the join of a validation needs.
    pub fn converts_exactly(&self) -> bool {
        (0..self.descriptor.columns.len()).all(|place| {
            self.comparison(place).is_some_and(|(comparison, referenced)| {
                comparison.is_searchable() && comparison.common_type().is_none_or(|common| common == referenced)
            })
        })
    }

    /// The referencing table, with the columns of its foreign key and its primary key.
    fn children(&self, binder: &mut Binder<'_>, uses_statistics: bool) -> Result<(Rel, Vec<Expr>)> {
        let primary = self.table.primary_positions.iter().map(|at| self.table.columns[*at].id);
        let ids = Vec::from_iter(self.descriptor.columns.iter().copied().chain(primary));
        scan(binder, self.table, &ids, uses_statistics)
    }

    /// Conditions that every child meets, and that the predicate of an index may require.
    fn has_key(&self, outputs: &[Expr]) -> Vec<Expr> {
        outputs[..self.descriptor.columns.len()].iter().map(is_not_null).collect()
    }

    /// The comparison of one pair of columns, and the referenced type.
    fn comparison(&self, place: usize) -> Option<(KeyComparison, PgType)> {
        let own = self.table.column_by_id(self.descriptor.columns[place])?.ty;
        let referenced = self.referenced.column_by_id(self.descriptor.referenced_columns[place])?.ty;
        Some((KeyComparison::new(own, referenced)?, referenced))
    }

    /// A referencing column, in the type of the values that are searched for.
    fn searched(&self, place: usize, column: &Expr) -> Expr {
        let lossy = self.comparison(place).filter(|(comparison, _)| !comparison.is_searchable());
        cast(column, lossy.and_then(|(comparison, _)| comparison.common_type()).unwrap_or(column.ty.base))
    }

    fn equality(&self, binder: &Binder<'_>, place: usize, operands: [Expr; 2]) -> Result<Expr> {
        let order = self.collators.get(place).copied().flatten().map(StringOrder::Strings);
        let keys = operands.into_iter().map(|operand| binder.exprs.key_call(SORT_KEY, operand, order.clone()));
        Ok(Expr::test(Op::Compare(Comparison::Equal), keys.collect::<Result<_>>()?))
    }
}

/// A table's own rows, and its columns with these IDs.
fn scan(binder: &mut Binder<'_>, table: &Arc<Table>, ids: &[u32], uses_statistics: bool) -> Result<(Rel, Vec<Expr>)> {
    let first = binder.exprs.columns.len();
    let mut scan = binder.plain_scan(table)?;
    scan.statistics.take_if(|_| !uses_statistics);

    // Sessions share these plans, but an index on a user's function suits only those with its settings.
    let is_built_in = |id: u32| table.column_by_id(id).is_some_and(|column| column.function_settings.is_empty());
    scan.virtual_columns = scan.virtual_columns.iter().filter(|(id, _)| is_built_in(*id)).cloned().collect();

    let rel = Rel::leaf(Node::Scan(Box::new(scan)));
    Ok((rel, table.positions_of_ids(ids).into_iter().map(|position| binder.column(first + position)).collect()))
}

fn cast(value: &Expr, to: PgType) -> Expr {
    if value.ty.base == to {
        return value.clone();
    }
    Expr::new(Op::Cast(CastContext::Explicit), vec![value.clone()], to)
}

fn is_not_null(value: &Expr) -> Expr {
    Expr::test(Op::Not, vec![Expr::test(Op::IsNull, vec![value.clone()])])
}
