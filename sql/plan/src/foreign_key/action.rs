//! Plans the write of a referential action.

use sql_bind::Binder;
use sql_bind::dml::{Assignments, BoundChange, ForeignKeyQueries, default_of};
use sql_bind::tree::Expr;
use sql_catalog::ReferentialAction;
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use crate::physical::{ChangePlan, Projection};

/// The UPDATE or DELETE of the rows that a search has found.
pub struct ActionPlan {
    /// The write, with the rules of the referencing table.
    pub change: ChangePlan,
    /// Computes the assigned values from a parent's new key. `None` for a DELETE.
    pub values: Option<Projection>,
}

impl ActionPlan {
    /// Plans an action that assigns the columns at the positions in `set`, or else deletes.
    ///
    /// # Errors
    /// Those of binding the table's rules and defaults.
    pub fn new(
        key: &ForeignKeyQueries<'_>,
        action: ReferentialAction,
        set: Option<&[usize]>,
    ) -> Result<Self, SqlError> {
        let mut assignments = set.map(Assignments::of_columns);
        let renewed = assignments.as_mut().map(|own| own.renew(key.table, key.context)).transpose()?.flatten();
        let values = set.map(|set| new_values(key, action, set, renewed)).transpose()?;
        let change = BoundChange::bind(key.table, assignments, key.context)?;
        Ok(ActionPlan { change: ChangePlan::new(change), values })
    }
}

fn new_values(
    key: &ForeignKeyQueries<'_>,
    action: ReferentialAction,
    set: &[usize],
    renewed: Option<Expr>,
) -> Result<Projection, SqlError> {
    let mut binder = Binder::new(key.context, "", &[]);
    binder.add_table(key.referenced)?;
    let value = |(position, referenced): (usize, &usize)| {
        let column = &key.table.columns[position];
        match action {
            ReferentialAction::SetDefault => default_of(column, key.context.catalog, key.context.session),
            ReferentialAction::SetNull => binder.exprs.assign(Expr::constant(Datum::Null, PgType::Unknown), column),
            _ => binder.exprs.assign(binder.column(*referenced), column),
        }
    };

    let referenced = key.referenced.positions_of_ids(&key.descriptor.referenced_columns);
    let pairs = key.table.positions_of_ids(&key.descriptor.columns).into_iter().zip(&referenced);
    let values =
        pairs.filter(|(own, _)| set.contains(own)).map(value).chain(renewed.map(Ok)).collect::<Result<_, _>>()?;
    Ok(Projection::new(referenced, values, &binder.exprs.columns))
}
