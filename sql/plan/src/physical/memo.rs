//! The nodes of a logical plan with their decoded expressions and logical properties.
//!
//! The search may plan a node for several requests. It never changes the nodes, so each property is derived at most once.

use std::cell::{Cell, OnceCell};
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::logical_expr::LogicalPlan;
use sql_bind::tree::{Columns, Expr, Rel, Scan, Traits};
use sql_error::stack::level;

use super::facts::Facts;
use crate::logical::{Context, LogicalNode};

/// A logical operator, which stands for all physical plans that return its rows.
pub(crate) struct Group {
    pub node: LogicalNode,
    pub inputs: Vec<Group>,
    /// The traits of all expressions in its subtree.
    pub traits: Traits,
    /// How often the search has planned it.
    pub requests: Cell<usize>,
    defined: OnceCell<Columns>,
    outer: OnceCell<Columns>,
    facts: OnceCell<Facts>,
}

impl Group {
    /// The memo of an optimized plan.
    pub fn of_plan(context: &Arc<Context>, plan: LogicalPlan) -> Result<Group> {
        let (node, inputs) = context.open(plan)?;
        let inputs = inputs.into_iter().map(|input| level(|| Group::of_plan(context, input)));
        Ok(Group::new(node, inputs.collect::<Result<_>>()?))
    }

    /// The memo of a statement that bypasses the optimizer.
    pub fn of_simple(Rel { node, inputs, .. }: Rel) -> Group {
        Group::new(node.into(), inputs.into_iter().map(|input| level(|| Group::of_simple(input))).collect())
    }

    fn new(node: LogicalNode, inputs: Vec<Group>) -> Group {
        let mut traits = match &node {
            LogicalNode::Cte { cte, .. } => cte.traits,
            LogicalNode::System { .. } => Traits::SYSTEM,
            _ => inputs.iter().fold(Traits::default(), |all, input| all | input.traits),
        };
        node.for_each_expr(|expr| traits = traits | expr.traits);
        Group {
            node,
            inputs,
            traits,
            requests: Cell::new(0),
            defined: OnceCell::new(),
            outer: OnceCell::new(),
            facts: OnceCell::new(),
        }
    }

    /// The columns that its subtree defines.
    pub fn defined(&self) -> &Columns {
        self.defined.get_or_init(|| {
            let mut defined = Vec::new();
            self.walk(&mut |group| group.node.add_defined(&mut defined));
            Columns::from_iter(defined)
        })
    }

    /// The columns that its subtree reads and does not define.
    pub fn outer(&self) -> &Columns {
        self.outer.get_or_init(|| &self.used() - self.defined())
    }

    /// What is known of all its rows.
    pub fn facts(&self) -> &Facts {
        self.facts.get_or_init(|| match self.traits.has(Traits::VOLATILE) {
            true => Facts::default(),
            false => Facts::of(&self.node, &Vec::from_iter(self.inputs.iter().map(|input| level(|| input.facts())))),
        })
    }

    /// The columns that its subtree reads.
    pub fn used(&self) -> Columns {
        let mut used = Columns::new();
        self.walk(&mut |group| group.node.add_used(&mut used));
        used
    }

    /// Whether an expression uses a column that its subtree does not define.
    pub fn is_correlated(&self, expr: &Expr) -> bool {
        match &self.node {
            LogicalNode::Scan(scan) => expr.uses(|id| scan.position(id).is_none()),
            _ => expr.uses(|id| !self.defined().contains(&id)),
        }
    }

    /// Visits its subtree, but not subqueries and WITH queries.
    pub fn walk<'a>(&'a self, visit: &mut impl FnMut(&'a Group)) {
        visit(self);
        for input in &self.inputs {
            level(|| input.walk(visit));
        }
    }

    /// Whether its subtree has such an expression.
    pub fn any_expr(&self, is_such: impl Fn(&Expr) -> bool) -> bool {
        let mut found = false;
        self.walk(&mut |group| group.node.for_each_expr(|expr| found = found || is_such(expr)));
        found
    }

    /// Whether the query prescribes the order of its rows.
    pub fn is_sorted(&self) -> bool {
        use LogicalNode::{Barrier, Filter, Limit, Map, Sort, Unique, Window};
        let mut group = self;
        while matches!(group.node, Filter { .. } | Barrier | Map { .. } | Limit { .. } | Unique { .. } | Window(_)) {
            group = &group.inputs[0];
        }
        matches!(group.node, Sort { .. })
    }

    /// The table that it reads, if it only filters that and computes columns.
    pub fn scan_below(&self) -> Option<&Scan> {
        let mut group = self;
        while matches!(group.node, LogicalNode::Filter { .. } | LogicalNode::Barrier | LogicalNode::Map { .. }) {
            group = &group.inputs[0];
        }
        if let LogicalNode::Scan(scan) = &group.node { Some(scan) } else { None }
    }
}
