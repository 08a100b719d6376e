//! Prints SQL/JSON constructs as PostgreSQL 18 does. Nearly all get a clause, so no user's function takes the call.

use sql_catalog::definition::{Call, CallSyntax, Callee, Node, NodeId, NodeKind, Tree};
use sql_context::names::quote_identifier;
use sql_types::sql_json::{Behavior, Column, Construct, Form, Level, Operand, Output, PathFunction, Shape, Wrapper};
use sql_types::{PgType, Type, json_path};

use super::constant::{literal, quoted};
use super::layout::{comma_separated, parenthesize, when};
use super::precedence::needs_parentheses;
use super::scope::Scope;

/// The indentation of each level of `JSON_TABLE`.
const INDENT: usize = 4;

/// Prints an operand.
type Print = fn(Scope<'_>, NodeId) -> String;

struct Printer<'a, 's> {
    scope: Scope<'s>,
    node: &'a Node,
    print: Print,
}

/// A construct other than an aggregate.
pub(super) fn construct(scope: Scope<'_>, node: &Node, construct: &Construct, print: Print) -> String {
    let printer = Printer { scope, node, print };
    let Construct { form, inputs, output, .. } = construct;
    let list = || comma_separated(inputs.iter().map(|input| printer.input(*input)));
    let unique = when(construct.has_unique_keys, " WITH UNIQUE KEYS");
    let returning = || match output.returning {
        Some(operand) => returning(scope, printer.ty(operand), operand.is_json),
        None => returning(scope, &node.ty, false),
    };

    let inner = match form {
        Form::Is(shape) => {
            let shape = match shape {
                Shape::Value => "",
                Shape::Scalar => " SCALAR",
                Shape::Array => " ARRAY",
                Shape::Object => " OBJECT",
            };
            let value = parenthesize(scope.is_pretty() && needs_parentheses(scope.tree, node, 0), list());
            return scope.group(format!("{value} IS JSON{shape}{unique}"));
        }
        Form::Parse | Form::Scalar => list() + unique,
        Form::Serialize => list() + &returning(),
        Form::Object | Form::ObjectAggregate => {
            let member = |pair: &[Operand]| {
                format!("{} : {}", untyped(scope, node.args[pair[0].index], print), printer.input(pair[1]))
            };
            let members = comma_separated(inputs.chunks_exact(2).map(member));
            format!("{members}{}{unique}{}", when(construct.skips_nulls, " ABSENT ON NULL"), returning())
        }
        Form::Array | Form::ArrayAggregate | Form::ArrayOfQuery => {
            format!("{}{}{}", list(), when(!construct.skips_nulls, " NULL ON NULL"), returning())
        }
        Form::Path(function) => {
            let path = untyped(scope, node.args[inputs[1].index], print);
            let variables = comma_separated(printer.variables(construct));
            let passing = when(!variables.is_empty(), " PASSING ");
            let clauses = match (function, printer.clauses(*function, output)) {
                (PathFunction::Exists, none) if none.is_empty() => {
                    when(scope.context.catalog.has_routine_named(form.name()), " FALSE ON ERROR").to_owned()
                }
                (PathFunction::Exists, clauses) => clauses,
                (_, clauses) => returning() + &clauses,
            };
            format!("{}, {path}{passing}{variables}{clauses}", printer.input(inputs[0]))
        }
        Form::Table(level) => printer.table(construct, level),
    };
    format!("{}({inner})", form.name().to_ascii_uppercase())
}

/// The name of the ordinary aggregate behind a call that was written as `JSON_ARRAYAGG` or `JSON_OBJECTAGG`.
pub(super) fn aggregate_name(call: &Call) -> Option<&str> {
    match &call.callee {
        Callee::BuiltIn(name) if call.syntax == CallSyntax::Standard && name.starts_with("json") => Some(name),
        _ => None,
    }
}

/// The aggregate under a `JSON_SERIALIZE`. The resolver stores an aggregate that returns a string in this form.
pub(super) fn serialized_aggregate<'t>(tree: &'t Tree, node: &Node) -> Option<(&'t Node, &'t Call)> {
    let NodeKind::SqlJson(construct) = &node.kind else { return None };
    let operand = &tree[*node.args.first().filter(|_| construct.form == Form::Serialize)?];
    let NodeKind::Call(call) = &operand.kind else { return None };
    (aggregate_name(call).is_some() && operand.ty.base == PgType::Json).then_some((operand, &**call))
}

/// An aggregate up to its closing parenthesis. `name` is its [`aggregate_name`], and `order_by` is already printed.
pub(super) fn aggregate(scope: Scope<'_>, node: &Node, name: &str, order_by: &str, ty: &Type, print: Print) -> String {
    let value = |id: NodeId| match &scope.tree[id].kind {
        NodeKind::SqlJson(inner) if inner.form == Form::Parse && inner.inputs[0].is_json && !inner.has_unique_keys => {
            Printer { scope, node: &scope.tree[id], print }.input(inner.inputs[0])
        }
        _ => print(scope, id),
    };
    let (skips_nulls, returning) = (name.ends_with("_strict"), returning(scope, ty, false));

    if let [key, member] = node.args[..] {
        let (absent, unique) =
            (when(skips_nulls, " ABSENT ON NULL"), when(name.contains("_unique"), " WITH UNIQUE KEYS"));
        return format!(
            "JSON_OBJECTAGG({} : {}{absent}{unique}{returning})",
            untyped(scope, key, print),
            value(member)
        );
    }
    format!("JSON_ARRAYAGG({}{order_by}{}{returning})", value(node.args[0]), when(!skips_nulls, " NULL ON NULL"))
}

/// The form of a node that is a construct.
pub(super) fn form_of(node: &Node) -> Option<&Form> {
    if let NodeKind::SqlJson(construct) = &node.kind { Some(&construct.form) } else { None }
}

impl Printer<'_, '_> {
    fn input(&self, operand: Operand) -> String {
        let format =
            if operand.has_encoding { " FORMAT JSON ENCODING UTF8" } else { when(operand.is_json, " FORMAT JSON") };
        (self.print)(self.scope, self.node.args[operand.index]) + format
    }

    fn ty(&self, operand: Operand) -> &Type {
        &self.scope.tree[self.node.args[operand.index]].ty
    }

    fn variables(&self, construct: &Construct) -> Vec<String> {
        let variables = construct.passing.iter();
        variables.map(|(name, value)| format!("{} AS {}", self.input(*value), quote_identifier(name))).collect()
    }

    /// The clauses after the type. Default behaviors are omitted.
    fn clauses(&self, function: PathFunction, output: &Output) -> String {
        let mut text = String::new();
        if function == PathFunction::Query {
            text += match output.wrapper {
                None | Some(Wrapper::Without) => " WITHOUT WRAPPER",
                Some(Wrapper::Conditional) => " WITH CONDITIONAL WRAPPER",
                Some(Wrapper::Unconditional) => " WITH UNCONDITIONAL WRAPPER",
            };
            text += if output.omits_quotes == Some(true) { " OMIT QUOTES" } else { " KEEP QUOTES" };
        }

        for (behavior, event) in [(output.on_empty, "EMPTY"), (output.on_error, "ERROR")] {
            text += &match behavior {
                None | Some(Behavior::Null | Behavior::False) => continue,
                Some(Behavior::Default(index)) => format!(" DEFAULT {} ON {event}", self.input(Operand::at(index))),
                Some(other) => format!(" {} ON {event}", other.words()),
            };
        }
        text
    }

    /// The text between the parentheses of `JSON_TABLE`.
    fn table(&self, construct: &Construct, root: &Level) -> String {
        let inner = self.scope.indented(INDENT);
        let mut passing = self.variables(construct).join(&format!(",{}", inner.line(INDENT)));
        if !passing.is_empty() {
            passing = format!("{}PASSING{}{passing}", inner.line(0), inner.line(INDENT));
        }

        let levels = root.all();
        let is_taken = |name: &String| {
            let mut columns = levels.iter().flat_map(|level| &level.columns);
            columns.any(|column| column.name == *name) || levels.iter().any(|level| level.name.as_ref() == Some(name))
        };
        let mut names = (0_usize..).map(|number| format!("json_table_path_{number}")).filter(|name| !is_taken(name));

        let (document, level) = (self.input(construct.inputs[0]), self.level(inner, root, &passing, &mut names));
        let on_error = when(construct.output.on_error == Some(Behavior::Error), " ERROR ON ERROR");
        format!("{}{document}, {level}{on_error}{}", inner.line(0), self.scope.line(0))
    }

    /// A path and its columns. An unnamed path takes the next of `names`.
    fn level(&self, scope: Scope<'_>, level: &Level, passing: &str, names: &mut dyn Iterator<Item = String>) -> String {
        let name = quote_identifier(&level.name.clone().or_else(|| names.next()).unwrap_or_default());
        let inner = scope.indented(INDENT);

        let mut entries = Vec::from_iter(level.columns.iter().map(|column| inner.line(0) + &self.column(column)));
        for nested in &level.nested {
            entries.push(format!("{}NESTED PATH {}", inner.line(0), self.level(inner, nested, "", names)));
        }
        let line = scope.line(0);
        format!("{} AS {name}{passing}{line}COLUMNS ({}{line})", path(&level.path), entries.join(","))
    }

    fn column(&self, column: &Column) -> String {
        let name = quote_identifier(&column.name);
        let (Some((function, source)), Some(operand)) = (&column.source, column.output.returning) else {
            return format!("{name} FOR ORDINALITY");
        };

        let ty = self.ty(operand);
        let function = function.for_column(ty.base);
        let kind = match function {
            PathFunction::Exists => " EXISTS",
            PathFunction::Query if ty.base.category() == 'S' => " FORMAT JSON",
            _ => "",
        };
        let clauses = self.clauses(function, &column.output);
        format!("{name} {}{kind} PATH {}{clauses}", self.scope.type_name(ty), path(source))
    }
}

/// The RETURNING clause. `FORMAT JSON` is the default for all types but `jsonb`.
fn returning(scope: Scope<'_>, ty: &Type, is_json: bool) -> String {
    format!(" RETURNING {}{}", scope.type_name(ty), when(is_json && ty.declared() == PgType::Jsonb, " FORMAT JSON"))
}

/// A key or a path. As a string literal it has no cast.
fn untyped(scope: Scope<'_>, id: NodeId, print: Print) -> String {
    let node = &scope.tree[id];
    match &node.kind {
        NodeKind::Constant(value) if matches!(node.ty.declared(), PgType::Text | PgType::JsonPath) => {
            literal(scope, value, node.ty.base)
        }
        _ => print(scope, id),
    }
}

/// A path of `JSON_TABLE`, in its canonical spelling.
fn path(text: &str) -> String {
    quoted(&json_path::parse(text).map_or_else(|_| text.to_owned(), |path| path.to_string()))
}
