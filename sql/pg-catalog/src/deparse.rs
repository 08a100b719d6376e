//! The deparser: prints a resolved definition as SQL.
//!
//! ```text
//!   stored tree ─▶ normalize ─▶ print ─▶ layout::finish ─▶ text
//!                  │            ├ names       unambiguous table and column aliases
//!                  │            └ precedence  the parentheses that pretty output keeps
//!                  └ overloads  the casts that PostgreSQL's operators and functions need
//! ```
//!
//! Invariant: under the search path and settings that it was printed for, the text resolves to a definition with the same
//! meaning, here and in PostgreSQL.
//!
//! Source: the output of PostgreSQL 15's `pg_get_expr` and `pg_get_viewdef`.

mod call;
mod column_types;
mod constant;
mod expression;
mod from;
mod implied_operators;
mod layout;
mod merged_columns;
mod names;
mod normalize;
mod overloads;
mod precedence;
mod qualifier;
mod query;
mod scope;
mod sql_json;
mod sql_xml;
mod using_joins;
mod write;

use sql_catalog::definition::{Body, Constant, NodeKind, Root, Tree};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{RoutineDescriptor, TableDescriptor};
use sql_types::PgType;
use sql_types::sql_json::Form;

pub(crate) use expression::sort_order;
use names::Namespace;
pub(crate) use qualifier::operator_name;
use query::ColumnNames;
use scope::Scope;
pub(crate) use scope::Style;

/// Prints an expression of the table `owner`, or the query of the view `owner`.
pub(crate) fn definition(context: &Context, tree: &Tree, owner: Option<&TableDescriptor>, style: Style) -> String {
    print(context, tree, owner, style, |scope| match tree.root {
        Root::Expression(root) => expression::uncast(scope, root),
        Root::Query(root) => {
            let columns = owner.iter().flat_map(|view| &view.columns).filter(|column| !column.hidden);
            let names: Vec<&str> = columns.map(|column| column.name.as_str()).collect();
            query::query(scope, root, ColumnNames { of_view: &names, are_visible: true })
        }
    })
}

/// Prints a statement of a routine's standard body.
pub(crate) fn statement(context: &Context, tree: &Tree, routine: &RoutineDescriptor, is_return: bool) -> String {
    let Root::Query(root) = tree.root else { return String::new() };
    let indent = usize::from(routine.standard_body.as_ref().is_some_and(|body| body.is_atomic));
    let text = print(context, tree, None, Style::Plain, |scope| {
        let scope = Scope { routine: Some(routine), indent, ..scope };
        match &scope.tree[root].body {
            Body::Select(select) if is_return && select.targets.len() == 1 => {
                let value = format!("RETURN {}", expression::uncast(scope, select.targets[0].value));
                if indent == 0 { layout::finish(&value, false) } else { value }
            }
            _ => query::subquery(scope, root, false),
        }
    });
    text.trim_start().to_owned()
}

/// Prints an expression as a key of CREATE INDEX. Returns the key and its COLLATE clause, which may be empty.
pub(crate) fn index_key(context: &Context, tree: &Tree, table: &TableDescriptor, style: Style) -> (String, String) {
    let Root::Expression(mut root) = tree.root else { return Default::default() };

    let mut collate = String::new();
    if let NodeKind::Collate(collation) = tree[root].kind {
        collate = context.collate_clause(collation);
        root = tree[root].args[0];
    }

    let key = print(context, tree, Some(table), style, |scope| {
        let is_bare = match &scope.tree[root].kind {
            NodeKind::Call(function) => call::user_operator(context, function).is_none(),
            NodeKind::SqlJson(construct) => matches!(construct.form, Form::Path(_)),
            kind => matches!(kind, NodeKind::Column(_)),
        };
        layout::parenthesize(!is_bare, expression::uncast(scope, root))
    });
    (key, collate)
}

/// Prints a constant. With `is_typed` it gets a cast, unless its spelling implies its type.
pub(crate) fn value(context: &Context, value: &Constant, ty: PgType, is_typed: bool) -> String {
    let mut tree = Tree::default();
    tree.root = Root::Expression(tree.add(NodeKind::Constant(value.clone()), Vec::new(), ty));
    print(context, &tree, None, Style::Plain, |scope| match is_typed {
        true => constant::typed(scope, value, &ty.into()),
        false => constant::literal(scope, value, ty),
    })
}

fn print(
    context: &Context,
    tree: &Tree,
    owner: Option<&TableDescriptor>,
    style: Style,
    text: impl FnOnce(Scope<'_>) -> String,
) -> String {
    let mut tree = tree.clone();
    merged_columns::replace_with_inputs(&mut tree, &context.catalog);
    if style != Style::Source {
        using_joins::convert(&mut tree, context);
        normalize::normalize(&mut tree, &context.catalog);
        normalize::rewrite(&mut tree, |tree, node| implied_operators::wrap_operands(tree, node, context));
    }

    let names = Namespace::outermost(&tree, owner);
    let scope = Scope {
        context,
        tree: &tree,
        names: &names,
        style,
        indent: 0,
        routine: None,
        omits_table: false,
        print_query: query::subquery,
    };
    layout::finish(&text(scope), style != Style::Source)
}
