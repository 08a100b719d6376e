//! Prints SQL/JSON constructs. Where it can, a construct gets a clause, so that no user's function of its name takes it.

use sql_catalog::definition::Node;
use sql_context::names::quote_identifier;
use sql_types::sql_json::{Behavior, Construct, Form, Level, Operand, Output, PathFunction, Shape, Wrapper};

use super::constant::quoted;
use super::layout::{comma_separated, parenthesize, when};
use super::precedence::needs_parentheses;
use super::scope::Scope;

struct Printer<'a, 's> {
    scope: Scope<'s>,
    node: &'a Node,
    args: &'a [String],
}

/// `args` are the printed operands.
pub(super) fn construct(scope: Scope<'_>, node: &Node, construct: &Construct, args: &[String]) -> String {
    let printer = Printer { scope, node, args };
    let Construct { form, output, .. } = construct;
    let inputs = Vec::from_iter(construct.inputs.iter().map(|input| printer.input(*input)));

    let unique = when(construct.has_unique_keys, " WITH UNIQUE KEYS");
    let variable =
        |(name, value): &(String, Operand)| format!("{} AS {}", printer.input(*value), quote_identifier(name));
    let passing = when(!construct.passing.is_empty(), " PASSING ").to_owned()
        + &comma_separated(construct.passing.iter().map(variable));
    let returning = output.returning.map_or_else(|| scope.type_name(&node.ty), |operand| printer.output_type(operand));
    let (list, clauses) = (inputs.join(", "), printer.clauses(output));

    let inner = match form {
        Form::Is(shape) => {
            let shape = match shape {
                Shape::Value => "",
                Shape::Scalar => " SCALAR",
                Shape::Array => " ARRAY",
                Shape::Object => " OBJECT",
            };
            let value = parenthesize(scope.is_pretty() && needs_parentheses(scope.tree, node, 0), list);
            return format!("({value} IS JSON{shape}{unique})");
        }
        Form::Parse | Form::Scalar => format!("{list}{unique}"),
        Form::Object | Form::ObjectAggregate => {
            let members = comma_separated(inputs.chunks(2).map(|pair| pair.join(" : ")));
            format!("{members}{}{unique} RETURNING {returning}", when(construct.skips_nulls, " ABSENT ON NULL"))
        }
        Form::Array | Form::ArrayAggregate | Form::ArrayOfQuery => {
            format!("{list}{} RETURNING {returning}", when(!construct.skips_nulls, " NULL ON NULL"))
        }
        Form::Path(PathFunction::Exists) => {
            let is_ambiguous = output.on_error.is_none() && scope.context.catalog.has_routine_named(form.name());
            format!("{list}{passing}{clauses}{}", when(is_ambiguous, " FALSE ON ERROR"))
        }
        Form::Serialize | Form::Path(_) => format!("{list}{passing} RETURNING {returning}{clauses}"),
        Form::Table(level) => format!("{list}, {}{clauses}", printer.level(level, &passing)),
    };
    format!("{}({})", form.name().to_ascii_uppercase(), inner.trim_start())
}

impl Printer<'_, '_> {
    fn input(&self, operand: Operand) -> String {
        format!("{}{}", self.args[operand.index], format_clause(operand))
    }

    fn output_type(&self, operand: Operand) -> String {
        self.scope.type_name(&self.scope.tree[self.node.args[operand.index]].ty) + format_clause(operand)
    }

    /// The clauses after the type.
    fn clauses(&self, output: &Output) -> String {
        let wrapper = output.wrapper.map_or("", |wrapper| match wrapper {
            Wrapper::Without => " WITHOUT WRAPPER",
            Wrapper::Conditional => " WITH CONDITIONAL WRAPPER",
            Wrapper::Unconditional => " WITH UNCONDITIONAL WRAPPER",
        });
        let quotes = output.omits_quotes.map_or("", |omits| if omits { " OMIT QUOTES" } else { " KEEP QUOTES" });
        let on = |behavior: Option<Behavior>, event: &str| match behavior {
            Some(Behavior::Default(index)) => format!(" DEFAULT {} ON {event}", self.args[index]),
            Some(other) => format!(" {} ON {event}", other.words()),
            None => String::new(),
        };
        format!("{wrapper}{quotes}{}{}", on(output.on_empty, "EMPTY"), on(output.on_error, "ERROR"))
    }

    fn level(&self, level: &Level, passing: &str) -> String {
        let columns = level.columns.iter().map(|column| {
            let name = quote_identifier(&column.name);
            let (Some((function, path)), Some(ty)) = (&column.source, column.output.returning) else {
                return format!("{name} FOR ORDINALITY");
            };
            let exists = when(*function == PathFunction::Exists, " EXISTS");
            format!("{name} {}{exists} PATH {}{}", self.output_type(ty), quoted(path), self.clauses(&column.output))
        });
        let nested = level.nested.iter().map(|inner| format!("NESTED PATH {}", self.level(inner, "")));

        let name = level.name.as_ref().map(|name| format!(" AS {}", quote_identifier(name))).unwrap_or_default();
        format!("{}{name}{passing} COLUMNS ({})", quoted(&level.path), comma_separated(columns.chain(nested)))
    }
}

fn format_clause(operand: Operand) -> &'static str {
    if operand.has_encoding { " FORMAT JSON ENCODING UTF8" } else { when(operand.is_json, " FORMAT JSON") }
}
