//! Prints a function's name and argument list, in the SQL standard's notation where it was written so.

use sql_catalog::definition::{Call, CallSyntax, Callee, Constant, Node, NodeKind};
use sql_catalog::pg_catalog::{Context, Precedence};
use sql_catalog::released_names::VERSION_5;
use sql_catalog::{PG_CATALOG_OID, RoutineDescriptor};
use sql_context::names::quote_identifier;
use sql_types::PgType;

use super::constant::quoted;
use super::layout::{comma_separated, parenthesize, when};
use super::names::MISSING;
use super::overloads::{Parameter, choose};
use super::precedence::needs_parentheses;
use super::qualifier;
use super::scope::Scope;
use super::sql_xml;

/// Constructs that are written like calls, but whose names are keywords.
const KEYWORD_CALLS: [&str; 9] = [
    "coalesce",
    "current_time",
    "current_timestamp",
    "greatest",
    "grouping",
    "least",
    "localtime",
    "localtimestamp",
    "nullif",
];

/// A call up to its closing parenthesis. `args` and the aggregate's `order_by` clause are already printed.
pub(super) fn invocation(scope: Scope<'_>, node: &Node, call: &Call, args: &[String], order_by: &str) -> String {
    if let Some(text) = standard_notation(scope, node, call, args).or_else(|| string_notation(scope, node, call, args))
    {
        return text;
    }

    if let Some(text) = operator_notation(scope, node, call, args).or_else(|| sql_xml::notation(scope, node, args)) {
        return text;
    }

    let name = function_name(scope, node, call);
    let argument = |(position, value): (usize, &String)| {
        let variadic = when(call.is_variadic && position + 1 == args.len(), "VARIADIC ");
        match call.argument_names.get(position) {
            Some(Some(name)) => format!("{variadic}{} => {value}", quote_identifier(name)),
            _ => format!("{variadic}{value}"),
        }
    };

    match call.syntax {
        CallSyntax::Keyword if args.is_empty() => name,
        CallSyntax::Star => format!("{name}(*)"),
        _ => {
            let args = comma_separated(args.iter().enumerate().map(argument));
            format!("{name}({}{args}{order_by})", when(call.is_distinct, "DISTINCT "))
        }
    }
}

pub(super) fn is_keyword(call: &Call) -> bool {
    call.syntax == CallSyntax::Keyword
        || matches!(&call.callee, Callee::BuiltIn(name) if KEYWORD_CALLS.contains(&name.as_str()))
}

/// The schema of the extension that provides a call with a built-in name, unless it is on the search path.
fn overload_qualifier(scope: Scope<'_>, name: &str, node: &Node) -> Option<String> {
    // Meridian needs no schema, and resolving one would add a dependency on the extension.
    if scope.is_source() && node.args.is_empty() {
        return None;
    }
    qualifier::of_overload(scope.context, name, &scope.base_types(&node.args))
}

fn function_name(scope: Scope<'_>, node: &Node, call: &Call) -> String {
    let context = scope.context;
    let given = Vec::from_iter(node.args.iter().map(|arg| scope.tree[*arg].ty.base));
    let is_hidden = |name: &str| {
        let is_older_aggregate = sql_functions::is_aggregate(name) && VERSION_5.has_call(name, &given);
        !is_older_aggregate && context.may_hide_built_in(name, &given)
    };
    match &call.callee {
        Callee::BuiltIn(name) if is_keyword(call) => name.to_uppercase(),
        Callee::BuiltIn(name) if let Some(schema) = overload_qualifier(scope, name, node) => format!("{schema}.{name}"),
        Callee::BuiltIn(name) if is_hidden(name) => context.name_in_schema(PG_CATALOG_OID, name),
        Callee::Extension(id, name)
            if is_hidden(name)
                && let Some(extension) = context.extensions().find(|extension| extension.id == *id) =>
        {
            let is_shared = context.may_hide_in_schema(extension.schema_id, name, &given);
            context.name_in_schema(if is_shared { PG_CATALOG_OID } else { extension.schema_id }, name)
        }
        Callee::BuiltIn(name) => Vec::from_iter(name.split('.').map(quote_identifier)).join("."),
        Callee::Extension(id, name) => match qualifier::of_extension(context, *id) {
            Some(schema) => format!("{schema}.{}", quote_identifier(name)),
            None => quote_identifier(name),
        },
        Callee::Constructor(_) => context.type_name(node.ty.base, -1),
        Callee::Routine(id) => match context.catalog.routine(*id) {
            Some(routine) if matches_built_in(scope, routine, node) => {
                context.name_in_schema(routine.schema_id, &routine.name)
            }
            Some(routine) => context.routine_display_name(routine),
            None => MISSING.to_owned(),
        },
    }
}

/// Whether a built-in function takes exactly these arguments, and so hides a user's function.
fn matches_built_in(scope: Scope<'_>, routine: &RoutineDescriptor, node: &Node) -> bool {
    let name = &*routine.name;
    let given = Vec::from_iter(node.args.iter().map(|arg| scope.tree[*arg].ty.base));
    if !VERSION_5.has_call(name, &given) && sql_functions::exists(name) {
        return scope.context.precedence(routine, &given, None) == Precedence::Later;
    }
    sql_functions::AggregateFunction::resolve(name, &Vec::from_iter(given.iter().map(|ty| (*ty).into()))).is_ok()
        || (sql_functions::is_aggregate(name) && routine.aggregate.is_none())
        || choose(name, &given).is_some_and(|overload| {
            given.iter().zip(overload.parameters()).all(|(ty, parameter)| parameter == Parameter::Exact(*ty))
        })
}

/// The user-defined operator that a call stands for.
pub(super) fn user_operator<'c>(context: &'c Context, call: &Call) -> Option<&'c RoutineDescriptor> {
    let Callee::Routine(id) = call.callee else { return None };
    context.catalog.routine(id).map(|routine| &**routine).filter(|routine| routine.operator.is_some())
}

/// Its symbol, with its schema if the search path needs that.
pub(super) fn user_operator_name(context: &Context, call: &Call) -> Option<String> {
    let operator = user_operator(context, call)?;
    let name = context.routine_display_name(operator);
    Some(if name == operator.name { name } else { format!("OPERATOR({name})") })
}

/// A user-defined operator. It keeps its parentheses in every style, because it is stored as a call.
fn operator_notation(scope: Scope<'_>, node: &Node, call: &Call, args: &[String]) -> Option<String> {
    let name = user_operator_name(scope.context, call)?;

    let operand = |(position, text): (usize, &String)| {
        parenthesize(scope.is_pretty() && needs_parentheses(scope.tree, node, position), text.clone())
    };
    let mut words = Vec::from_iter(args.iter().enumerate().map(operand));
    words.insert(args.len() - 1, name);
    Some(format!("({})", words.join(" ")))
}

fn standard_notation(scope: Scope<'_>, node: &Node, call: &Call, args: &[String]) -> Option<String> {
    let (Callee::BuiltIn(name), CallSyntax::Standard) = (&call.callee, call.syntax) else { return None };
    let argument = |position: usize| &scope.tree[node.args[position]];
    let operand = |position: usize| {
        parenthesize(scope.is_pretty() && needs_parentheses(scope.tree, node, position), args[position].clone())
    };
    let trim = |side: &str| match args {
        [text] => Some(format!("TRIM({side} FROM {text})")),
        [text, characters] => Some(format!("TRIM({side} {characters} FROM {text})")),
        _ => None,
    };

    Some(match (name.as_str(), args) {
        ("timezone", [_, _]) => format!("({} AT TIME ZONE {})", operand(1), operand(0)),
        ("extract", [_, value]) => {
            let NodeKind::Constant(Constant::Text(field)) = &argument(0).kind else { return None };
            let field = if quote_identifier(field) == *field { field.clone() } else { quoted(field) };
            format!("EXTRACT({field} FROM {value})")
        }
        ("position", [text, part]) => format!("POSITION(({part}) IN ({text}))"),
        ("substring", [_, _, ..]) if argument(1).ty.base == PgType::Text => return None,
        ("substring", [text, start]) => format!("SUBSTRING({text} FROM {start})"),
        ("substring", [text, start, count]) => format!("SUBSTRING({text} FROM {start} FOR {count})"),
        ("overlay", [text, new, start]) => format!("OVERLAY({text} PLACING {new} FROM {start})"),
        ("overlay", [text, new, start, count]) => format!("OVERLAY({text} PLACING {new} FROM {start} FOR {count})"),
        ("btrim", _) => trim("BOTH")?,
        ("ltrim", _) => trim("LEADING")?,
        ("rtrim", _) => trim("TRAILING")?,
        _ => return None,
    })
}

/// The parser turns these notations into plain calls, which are rarely written by hand.
fn string_notation(scope: Scope<'_>, node: &Node, call: &Call, args: &[String]) -> Option<String> {
    let Callee::BuiltIn(name) = &call.callee else { return None };
    let second = node.args.get(1).map(|id| &scope.tree[*id]);
    let form = || match &second?.kind {
        NodeKind::Constant(Constant::Text(form)) if matches!(form.as_str(), "NFC" | "NFD" | "NFKC" | "NFKD") => {
            Some(form)
        }
        _ => None,
    };
    let operand =
        |text: &String| parenthesize(scope.is_pretty() && needs_parentheses(scope.tree, node, 0), text.clone());

    Some(match (name.as_str(), args) {
        ("pg_collation_for", [value]) => format!("COLLATION FOR ({value})"),
        ("normalize", [text]) => format!("NORMALIZE({text})"),
        ("normalize", [text, _]) => format!("NORMALIZE({text}, {})", form()?),
        ("is_normalized", [text]) => format!("({} IS NORMALIZED)", operand(text)),
        ("is_normalized", [text, _]) => format!("({} IS {} NORMALIZED)", operand(text), form()?),
        ("substring", [text, pattern, escape]) if second?.ty.base == PgType::Text => {
            format!("SUBSTRING({text} SIMILAR {pattern} ESCAPE {escape})")
        }
        _ => return None,
    })
}
