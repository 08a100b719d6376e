//! Walks syntax trees, including our own nodes.
//!
//! sqlparser's traversal is generic over its visitor, and each copy takes seconds to compile. All walks share one here.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Ident, ObjectName, Query, TableFactor, Visit, Visitor};

/// What a walk meets, in the order of the text.
pub enum Step<'a> {
    /// A query or a subquery.
    Query(&'a Query),
    /// An item of a FROM clause.
    TableFactor(&'a TableFactor),
    /// An expression.
    Expr(&'a Expr),
    /// The end of the innermost query, table factor or expression.
    Leave,
    /// The name of a relation, or of a WITH query.
    Relation(&'a ObjectName),
}

/// Calls `visit` for each step, until it breaks.
pub(crate) fn walk(tree: &impl Visit, visit: &mut dyn FnMut(Step<'_>) -> ControlFlow<()>) -> ControlFlow<()> {
    tree.visit(&mut Walker(visit))
}

/// Calls `visit` for each expression in a tree, outer ones first.
pub fn for_each_expression(tree: &impl Visit, mut visit: impl FnMut(&Expr)) {
    let _ = walk(tree, &mut |step| {
        if let Step::Expr(expr) = step {
            visit(expr);
        }
        ControlFlow::Continue(())
    });
}

/// How many references to relations in a tree have a name that matches.
pub fn count_relations(tree: &impl Visit, matches: impl Fn(&ObjectName) -> bool) -> usize {
    let mut count = 0;
    let _ = walk(tree, &mut |step| {
        count += usize::from(matches!(step, Step::Relation(name) if matches(name)));
        ControlFlow::Continue(())
    });
    count
}

/// Whether a tree reads a WITH query that is visible around it. `is_name` recognizes its name.
pub fn reads_with_query(tree: &impl Visit, is_name: impl Fn(&Ident) -> bool) -> bool {
    /// An enclosing query, table factor or expression.
    #[derive(Default)]
    struct Enclosing {
        query: Option<*const Query>,
        /// The query of its own WITH item of that name, which hides the outer one once it is visible.
        item: Option<*const Query>,
        hides: bool,
    }

    let (mut open, mut hidden) = (Vec::<Enclosing>::new(), 0);
    let found = walk(tree, &mut |step| {
        match step {
            Step::Query(query) => {
                let item = query.with.iter().flat_map(|with| &with.cte_tables).find(|item| is_name(&item.alias.name));
                let hides = item.is_some() && query.with.as_ref().is_some_and(|with| with.recursive);
                hidden += usize::from(hides);
                open.push(Enclosing { query: Some(query), item: item.map(|item| &raw const *item.query), hides });
            }
            Step::TableFactor(_) | Step::Expr(_) => open.push(Enclosing::default()),
            Step::Leave => {
                let left = open.pop().unwrap_or_default();
                hidden -= usize::from(left.hides);
                if let Some(outer) = open.last_mut().filter(|outer| outer.item.is_some() && outer.item == left.query) {
                    hidden += usize::from(!std::mem::replace(&mut outer.hides, true));
                }
            }
            Step::Relation(name)
                if hidden == 0 && matches!(&name.0[..], [only] if only.as_ident().is_some_and(&is_name)) =>
            {
                return ControlFlow::Break(());
            }
            Step::Relation(_) => {}
        }
        ControlFlow::Continue(())
    });
    found.is_break()
}

struct Walker<'a>(&'a mut dyn FnMut(Step<'_>) -> ControlFlow<()>);

impl Visitor for Walker<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.0(Step::Query(query))
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.0(Step::Leave)
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        self.0(Step::TableFactor(factor))
    }

    fn post_visit_table_factor(&mut self, _: &TableFactor) -> ControlFlow<()> {
        self.0(Step::Leave)
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.0(Step::Expr(expr))
    }

    fn post_visit_expr(&mut self, _: &Expr) -> ControlFlow<()> {
        self.0(Step::Leave)
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<()> {
        self.0(Step::Relation(name))
    }
}

/// Implements `Visit` for a struct by visiting the listed fields: all that can contain an expression or a query.
macro_rules! visit_fields {
    ($node:ty: $($field:ident),+) => {
        impl sqlparser::ast::Visit for $node {
            fn visit<V: sqlparser::ast::Visitor>(&self, visitor: &mut V) -> std::ops::ControlFlow<V::Break> {
                $(sqlparser::ast::Visit::visit(&self.$field, visitor)?;)+
                std::ops::ControlFlow::Continue(())
            }
        }
    };
}

pub(crate) use visit_fields;
