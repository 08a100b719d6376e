//! The operators that compute window functions.

use sql_catalog::definition::{self as def, Call, Tree};
use sql_error::code;
use sql_types::PgType;

use super::Binder;
use super::order::Computed;
use crate::errors::{Result, fail};
use crate::expressions::columns::Clause;
use crate::expressions::window::{BoundWindow, WindowOperands, frame_clause};
use crate::tree::{ColumnId, Expr, Node, Rel, SortKey, Window};

impl Binder<'_> {
    pub(super) fn window_call(
        &mut self,
        tree: &Tree,
        node: &def::Node,
        call: &Call,
        window: &def::Window,
    ) -> Result<Expr> {
        let clause = self.exprs.clause();
        if clause != Clause::Output {
            return fail(code::WINDOWING_ERROR, format!("window functions are not allowed in {}", clause.name()));
        }

        // Unlike the arguments, these may call set-returning functions.
        let partition = self.expressions(tree, &window.partition_by)?;
        let order = self.sort_values(tree, &window.order_by)?;

        self.in_clause(Clause::Grouped("window function calls"), |binder| {
            let mut offsets = [None, None];
            if let Some(frame) = window.frame {
                for (offset, id) in offsets.iter_mut().zip(frame.offsets()) {
                    let ty = (frame.units != def::FrameUnits::Range).then_some(PgType::Int8);
                    let lower = |binder: &mut Self| Ok(binder.settled(tree, id.as_slice(), ty)?.pop());
                    *offset = binder.in_clause(Clause::Row(frame_clause(frame.units)), lower)?;
                }
            }

            let operands = binder.call_operands(tree, node, call)?;
            let (bound, computed, ty) =
                binder.exprs.typed_window(call, operands, window, WindowOperands { partition, order, offsets })?;
            let is_volatile = bound.call.args.iter().any(Expr::is_volatile);
            let value = binder.intern(binder.depth(), |scope| &mut scope.windows, bound, computed, is_volatile);
            binder.exprs.uncollated(value, &ty)
        })
    }

    /// The operators that compute window functions: one for each window.
    pub(super) fn windows(&mut self, rel: Rel, calls: Vec<(ColumnId, BoundWindow)>) -> Rel {
        let (mut keys, mut windows) = (Computed::default(), Vec::<Window>::new());
        for (id, BoundWindow { call, partition, order }) in calls {
            let partition: Vec<_> = partition.into_iter().map(|expr| self.compute(&mut keys, expr)).collect();
            let order: Vec<_> =
                order.into_iter().map(|(expr, key)| SortKey { column: self.compute(&mut keys, expr), ..key }).collect();
            match windows.iter_mut().find(|window| window.partition == partition && window.order == order) {
                Some(window) => window.calls.push((id, call)),
                None => windows.push(Window { partition, order, calls: vec![(id, call)] }),
            }
        }
        // One without an order comes last, and sees the rows in the order of the others.
        windows.sort_by_key(|window| window.partition.is_empty() && window.order.is_empty());
        windows.into_iter().fold(keys.over(rel), |rel, window| {
            let keys = window.partition.iter().copied().map(SortKey::ascending).chain(window.order.iter().copied());
            rel.sort(keys.collect()).then(Node::Window(Box::new(window)))
        })
    }
}
