//! RETURNING. It is evaluated apart from the statement's source, on the written row and on values that travel with it.

use sql_catalog::Privileges;
use sql_catalog::definition::{RangeId, Tree, Write, WriteAction};
use sql_types::{Datum, Field, PgType};

use super::bound::{BoundReturning, Other};
use super::row_exprs::RowExprs;
use super::target::Target;
use crate::binder::{Binder, WrittenRow, null_unless};
use crate::errors::Result;
use crate::expressions::columns::{Clause, Output};
use crate::tree::{ColumnId, Columns, Expr, Op};

/// What a write has done to a row, beyond the values that it has left.
struct Outcome {
    /// The column of [`Other::Command`].
    command: ColumnId,
    /// The columns that tell whether there is an old and a new row.
    flags: Vec<(ColumnId, Expr)>,
    old: Option<Target>,
}

impl Outcome {
    /// Makes `old`, `new` and `merge_action()` available.
    fn add(write: &Write, target: &Target, binder: &mut Binder<'_>) -> Result<Outcome> {
        let command = binder.exprs.new_column(PgType::Text);
        let (mut outcome, command) = (Outcome { command, flags: Vec::new(), old: None }, binder.column(command));

        if let Some(range) = write.old {
            outcome.old = Some(Target::add(&target.written, range, binder)?);
            outcome.make_optional(range, has_old_row(&command), binder)?;
        }
        if let Some(range) = write.new {
            binder.repeat_item(write.target, range)?;
            let has_new_row = Expr::test(Op::Distinct, vec![command.clone(), command_name("DELETE")]);
            outcome.make_optional(range, has_new_row, binder)?;
        }
        if matches!(write.action, WriteAction::Merge(_)) {
            let arms = vec![has_old_row(&command), command, command_name("INSERT")];
            binder.set_merge_action(Expr::new(Op::Case, arms, PgType::Text));
        }
        Ok(outcome)
    }

    fn make_optional(&mut self, range: RangeId, is_present: Expr, binder: &mut Binder<'_>) -> Result<()> {
        let flag = binder.exprs.new_column(PgType::Bool);
        self.flags.push((flag, is_present));
        binder.make_optional(range, flag)
    }

    fn other(&self, id: ColumnId) -> Other {
        let position = self.old.as_ref().and_then(|old| old.row.columns.iter().position(|own| *own == id));
        position.map_or(if id == self.command { Other::Command } else { Other::Column(id) }, Other::Old)
    }
}

impl BoundReturning {
    pub(super) fn bind(tree: &Tree, write: &Write, target: &Target, binder: &mut Binder<'_>) -> Result<Option<Self>> {
        let Some(items) = &write.returning else { return Ok(None) };
        let outcome = Outcome::add(write, target, binder)?;
        let outputs = binder.in_clause(Clause::Row("RETURNING"), |binder| {
            items
                .iter()
                .map(|(name, value)| Ok(Output { name: name.clone(), expr: binder.expression(tree, *value)? }))
                .collect()
        })?;
        let outputs = binder.exprs.resolve_outputs(outputs)?;
        let fields =
            outputs.iter().map(|output| Field { name: output.name.clone(), ty: output.expr.ty.clone() }).collect();
        let columns = binder.describe(&outputs);

        let exprs = Vec::from_iter(outputs.into_iter().map(|output| output.expr));
        let used: Columns = exprs.iter().flat_map(Expr::columns).collect();
        let mut computed = Vec::from_iter(outcome.flags.iter().filter(|(id, _)| used.contains(id)).cloned());
        computed.extend(target.row.computed_for(used.clone()));

        let (table, mut reads_old_row) = (target.written.table(), false);
        if let Some(old) = &outcome.old {
            reads_old_row = old.require_reading(&used)?;
            let is_present = has_old_row(&binder.column(outcome.command));
            let of_views = old.row.computed_for(used.clone()).into_iter();
            computed.extend(of_views.map(|(id, value)| (id, null_unless(&is_present, value))));
        }
        if binder.has_xmax() {
            let is_available = matches!(write.action, WriteAction::Insert(_)) && !table.is_plain_view();
            let is_updated = is_available.then(|| has_old_row(&binder.column(outcome.command)));
            computed.extend(binder.take_xmax(&exprs, is_updated)?);
            binder.roles().require(table.securable(), Privileges::SELECT)?;
        }

        let own = &target.row.columns[..];
        let is_other = |id: &ColumnId| !own.contains(id) && computed.iter().all(|(known, _)| known != id);
        let read = used.iter().copied().chain(computed.iter().flat_map(|(_, value)| value.columns()));
        let others: Columns = read.filter(is_other).collect();

        let inputs = own.iter().chain(&others).copied().collect();
        let others = others.into_iter().map(|id| outcome.other(id)).collect();
        let values = RowExprs { computed, ..RowExprs::new(inputs, exprs, binder) };
        Ok(Some(BoundReturning { columns, values, fields, others, used, reads_old_row }))
    }

    /// The values that must travel with a row that `command` is about to change.
    pub(super) fn other_values(&self, row: &WrittenRow, command: &dyn Fn() -> Expr, binder: &Binder<'_>) -> Vec<Expr> {
        let value = |other: &Other| match *other {
            Other::Column(id) => binder.column(id),
            Other::Old(position) => binder.column(row.columns[position]),
            Other::Command => command(),
        };
        self.others.iter().map(value).collect()
    }
}

/// A value of [`Other::Command`].
pub(super) fn command_name(name: &str) -> Expr {
    Expr::constant(Datum::Text(name.into()), PgType::Text)
}

fn has_old_row(command: &Expr) -> Expr {
    Expr::test(Op::Not, vec![Expr::test(Op::IsNull, vec![command.clone()])])
}
