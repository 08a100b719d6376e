//! Lets sqlparser's visitors walk our own nodes.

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
