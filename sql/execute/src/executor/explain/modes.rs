//! How an operator runs: its planned mode, and after execution what became of that.

use sql_plan::physical::{PhysicalNode, PhysicalPlan};

use super::Printer;
use crate::executor::Demand;
use crate::executor::modes::Mode;
use crate::executor::start::Start;
use crate::report::{PlanNode, Property};

impl Printer<'_, '_> {
    /// Whether DataFusion runs an operator.
    pub(super) fn is_vectorized(&self, rel: &PhysicalPlan, is_within_batches: bool) -> bool {
        // An overflow takes along the inputs that had not started.
        let has_overflowed = match self.statistics(rel) {
            Some(statistics) => statistics.overflowed_after.is_some(),
            None => is_within_batches && self.run.statistics.is_some(),
        };
        (has_overflowed || self.run.modes.of(rel) != Mode::Rows) && rel.modes.form.is_operator()
    }

    /// Describes `rel`, together with the filters and computed columns from `top` down to it.
    pub(super) fn describe_mode(
        &self,
        node: &mut PlanNode,
        top: &PhysicalPlan,
        rel: &PhysicalPlan,
        is_vectorized: bool,
    ) {
        let run = self.run;
        let statistics = self.statistics(rel).unwrap_or_default();
        if matches!(rel.node, PhysicalNode::Scan(_))
            && let Some(placement) = run.modes.placement_of_scan(rel)
        {
            node.detail("Pushed Down", placement.pushed_down.to_owned());
            if run.statistics.is_some() {
                node.details.push(number("Remote Fragments", statistics.remote_flows));
                node.details.push(number("Bytes Received", statistics.bytes_received));
            }
        }

        let merged = std::iter::successors(Some(top), |above| above.inputs.first().filter(|_| above.id != rel.id));
        for operator in merged {
            let Some(placement) = run.modes.placement(operator) else { continue };
            let counted = self.statistics(operator).unwrap_or_default();
            node.detail("Distributed", placement.exchange_name().to_owned());
            node.details.push(number("Nodes Planned", placement.spec.node_count()));
            // A scan has its own counters.
            if counted.nodes > 1 && !matches!(rel.node, PhysicalNode::Scan(_)) {
                node.details.push(number("Nodes", counted.nodes));
                node.details.push(number("Bytes Exchanged", counted.bytes_exchanged));
            }
            if let Some(why) = run.flow_failures.get(&operator.id) {
                node.detail("Run Again Locally", why.clone());
            }
        }

        if is_vectorized {
            node.detail("Engine", "DataFusion".to_owned());
            node.details.extend(statistics.overflowed_after.map(|rows| number("Rows Before Overflow", rows)));
        } else if matches!(Start::of(run.plan, run.running, Demand::All, false), Start::Point(_)) {
            node.is_point_read = true;
        }
    }
}

fn number(label: &'static str, value: impl ToString) -> (&'static str, Property) {
    (label, Property::Number(value.to_string()))
}
