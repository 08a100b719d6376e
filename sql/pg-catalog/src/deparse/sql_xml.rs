//! Prints the calls that the parser makes of SQL/XML constructs in their own syntax again.

use sql_catalog::definition::{Callee, Constant, Node, NodeKind};
use sql_context::names::quote_identifier;
use sql_types::special::xml::unescape_name;

use super::layout::{comma_separated, parenthesize, when};
use super::precedence::without_implicit_casts;
use super::scope::Scope;

/// The name of the built-in function that a node calls, if it is one for XML.
pub(super) fn function_of(node: &Node) -> Option<&str> {
    let NodeKind::Call(call) = &node.kind else { return None };
    let Callee::BuiltIn(name) = &call.callee else { return None };
    (name.starts_with("xml") && !call.is_variadic).then_some(name.as_str())
}

/// `args` are the printed arguments. `None` if the node is no such construct.
pub(super) fn notation(scope: Scope<'_>, node: &Node, args: &[String]) -> Option<String> {
    let function = function_of(node)?;
    let word = |position: usize| word(scope, node, position);
    let name = |escaped: &str| quote_identifier(&unescape_name(escaped));
    let named = |names: &str, values: &[String]| {
        Vec::from_iter(names.split_terminator(' ').zip(values).map(|(own, value)| format!("{value} AS {}", name(own))))
    };

    let inner = match (function, args) {
        ("xml_is_document", [value]) => return Some(format!("(({value}) IS DOCUMENT)")),
        ("xmlconcat", [_, ..]) => args.join(", "),
        ("xmlelement", [_, _, values @ ..]) => {
            let attributes = named(word(1)?, values);
            let list = (!attributes.is_empty()).then(|| format!("XMLATTRIBUTES({})", attributes.join(", ")));
            let content = values[attributes.len()..].iter().cloned();
            comma_separated([format!("NAME {}", name(word(0)?))].into_iter().chain(list).chain(content))
        }
        ("xmlexists", [path, document]) => format!("({path}) PASSING ({document})"),
        ("xmlforest", [_, values @ ..]) => named(word(0)?, values).join(", "),
        ("xmlparse", [_, value, _]) => format!("{} {value} {} WHITESPACE", word(0)?, word(2)?),
        ("xmlpi", [_]) => format!("NAME {}", name(word(0)?)),
        ("xmlpi", [_, content]) => format!("NAME {}, {content}", name(word(0)?)),
        ("xmlroot", [value, version, _]) => {
            let is_null = scope.tree[node.args[1]].kind == NodeKind::Constant(Constant::Null);
            let (version, standalone) = (if is_null { "NO VALUE" } else { version.as_str() }, word(2)?);
            format!("{value}, VERSION {version}{}{standalone}", when(!standalone.is_empty(), ", STANDALONE "))
        }
        ("xmlserialize", [_, value, _]) => {
            format!("{} {value} AS {}", word(0)?, scope.type_name(&scope.tree[node.args[2]].ty))
        }
        ("xmltable", [_, _, ..]) => table(scope, node, args)?,
        _ => return None,
    };
    Some(format!("{}({inner})", function.to_ascii_uppercase()))
}

fn table(scope: Scope<'_>, node: &Node, args: &[String]) -> Option<String> {
    let (mut namespaces, mut columns) = (Vec::new(), Vec::<String>::new());
    for position in (3..args.len()).step_by(2) {
        let (clause, name) = word(scope, node, position - 1)?.split_once(':')?;
        let (name, operand) = (quote_identifier(name), &args[position]);
        let value = &scope.tree[node.args[position]];

        match clause {
            "namespace" => {
                let is_simple = matches!(value.kind, NodeKind::Constant(_) | NodeKind::Column(_));
                namespaces.push(format!("{} AS {name}", parenthesize(!is_simple, operand.clone())));
            }
            "ordinality" => columns.push(format!("{name} FOR ORDINALITY")),
            "column" => columns.push(format!("{name} {}", scope.type_name(&value.ty))),
            "required" => columns.last_mut()?.push_str(" NOT NULL"),
            _ => columns.last_mut()?.push_str(&format!(" {} ({operand})", clause.to_ascii_uppercase())),
        }
    }

    let namespaces = (!namespaces.is_empty()).then(|| format!("XMLNAMESPACES ({}), ", namespaces.join(", ")));
    let (document, path) = (&args[0], &args[1]);
    Some(format!("{}({path}) PASSING ({document}) COLUMNS {}", namespaces.unwrap_or_default(), columns.join(", ")))
}

/// The argument at a position, if it is a string constant.
fn word<'a>(scope: Scope<'a>, node: &Node, position: usize) -> Option<&'a str> {
    let tree = scope.tree;
    match &tree[without_implicit_casts(tree, node.args[position])].kind {
        NodeKind::Constant(Constant::Text(text)) => Some(text),
        _ => None,
    }
}
