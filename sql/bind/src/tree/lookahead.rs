//! How far a window must read ahead before it can return a row.

use sql_parser::FrameExclusion;

use super::{Expr, FrameBound, FrameUnits, Window, WindowCall, WindowFunction};

/// The later rows that the results for a row depend on.
#[derive(Clone, Copy, Default)]
pub struct Lookahead {
    /// A number of following rows.
    pub rows: usize,
    /// Also all rows that sort equal to it.
    pub needs_peers: bool,
}

impl Window {
    /// `None` if the results may depend on the whole partition.
    pub fn lookahead(&self) -> Option<Lookahead> {
        let all = self.calls.iter().try_fold(Lookahead::default(), |all, (_, call)| {
            let own = of_call(call)?;
            Some(Lookahead { rows: all.rows.max(own.rows), needs_peers: all.needs_peers || own.needs_peers })
        });
        all.filter(|all| !all.needs_peers || !self.order.is_empty())
    }
}

fn of_call(call: &WindowCall) -> Option<Lookahead> {
    let constant = |offset: &Expr| offset.as_const()?.as_i64();
    let shift = || call.args.get(1).map_or(Some(1), constant);
    let counts_rows = call.frame.units == FrameUnits::Rows;

    let rows = match (&call.function, &call.frame.bounds[1]) {
        (WindowFunction::RowNumber | WindowFunction::Rank | WindowFunction::DenseRank, _) => 0,
        (WindowFunction::PercentRank | WindowFunction::CumeDist | WindowFunction::Ntile, _) => return None,
        (WindowFunction::Lag, _) => shift()?.checked_neg()?,
        (WindowFunction::Lead, _) => shift()?,
        _ if call.frame.exclusion != FrameExclusion::NoOthers => return None,
        (_, (FrameBound::Preceding | FrameBound::Current, _)) if counts_rows => 0,
        (_, (FrameBound::Following, Some(offset))) if counts_rows => constant(offset)?,
        (_, (FrameBound::Current, _)) if call.frame.bounds[0].1.is_none() => {
            return Some(Lookahead { rows: 1, needs_peers: true });
        }
        _ => return None,
    };
    Some(Lookahead { rows: rows.max(0) as usize, needs_peers: false })
}
