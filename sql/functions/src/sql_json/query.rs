//! `JSON_EXISTS`, `JSON_VALUE` and `JSON_QUERY`, which also compute the columns of `JSON_TABLE`.

use std::borrow::Cow;
use std::rc::Rc;

use sql_error::{SqlError, code};
use sql_types::json_path::Path;
use sql_types::sql_json::{Behavior, Construct, Output, PathFunction, Wrapper};
use sql_types::{Datum, JsonKind, Jsonb, JsonbBuilder, JsonbRef, PgType, Special, Type, parse_text, to_text};

use super::{Operands, Result};
use crate::json_path::{Evaluator, Goal, Item, is_suppressible, parsed};
use crate::{json_records, jsonb};

/// What all paths of one call share.
pub(super) struct Context<'a> {
    operands: Operands<'a>,
    variables: Vec<(&'a str, Item<'a>)>,
}

/// One application of a path.
pub(super) struct Request<'a> {
    pub function: PathFunction,
    pub path: &'a Path,
    pub output: &'a Output,
    pub ty: &'a Type,
    /// The column's name, in `JSON_TABLE`.
    pub column: Option<&'a str>,
}

pub(super) fn value(operands: Operands<'_>, construct: &Construct, function: PathFunction, ty: &Type) -> Result<Datum> {
    let [_, path] = construct.inputs[..] else { return Err(Construct::invalid()) };
    let (Some(document), Some(Special::JsonPath(path))) =
        (document(operands, construct)?, operands.get(path.index)?.0.as_special())
    else {
        return Ok(Datum::Null);
    };

    let path = parsed(path)?;
    let request = Request { function, path: &path, output: &construct.output, ty, column: None };
    Context::new(operands, construct)?.apply(&request, document.root())
}

/// The first input, unless it is NULL.
pub(super) fn document<'a>(operands: Operands<'a>, construct: &Construct) -> Result<Option<Cow<'a, Jsonb>>> {
    let input = *construct.inputs.first().ok_or_else(Construct::invalid)?;
    match operands.get(input.index)?.0 {
        Datum::Jsonb(document) => Ok(Some(Cow::Borrowed(document))),
        _ => operands.text(input)?.map(|text| text.parse::<Jsonb>().map(Cow::Owned)).transpose(),
    }
}

impl<'a> Context<'a> {
    pub fn new(operands: Operands<'a>, construct: &'a Construct) -> Result<Self> {
        let mut variables = Vec::new();
        for (name, operand) in &construct.passing {
            let (value, ty) = operands.get(operand.index)?;
            let json: Jsonb = match if operand.is_json { operands.text(*operand)? } else { None } {
                Some(text) => text.parse()?,
                None => JsonbBuilder::build(|out| jsonb::build::add(out, value, ty, operands.call.settings()))?,
            };
            let item = match ty.category() {
                'D' if !value.is_null() => Item::DateTime(Rc::new((value.clone(), json))),
                _ => Item::Computed(json),
            };
            variables.push((name.as_str(), item));
        }
        Ok(Context { operands, variables })
    }

    /// The items that a path finds before an error, and that error.
    pub fn find<'v>(&'v self, path: &'v Path, root: JsonbRef<'v>, goal: Goal) -> (Vec<Item<'v>>, Option<SqlError>) {
        let evaluator = Evaluator {
            root,
            variables: Some(JsonbRef::NULL),
            passed: &self.variables,
            is_lax: path.is_lax,
            letters: self.operands.call.context.database_letters(),
            zone: Some(self.operands.call.settings()),
            objects: Default::default(),
        };
        evaluator.run(&path.expression, goal)
    }

    pub fn apply(&self, request: &Request<'_>, root: JsonbRef<'_>) -> Result<Datum> {
        let Request { function, path, output, .. } = *request;
        let is_test = function == PathFunction::Exists;

        let outcome = match self.find(path, root, if is_test { Goal::Existence } else { Goal::Items }) {
            // A lax test ends at the first item.
            (items, Some(error)) if !is_test || !path.is_lax || items.is_empty() => Err(error),
            (items, _) if is_test => self.truth(!items.is_empty(), request),
            (items, _) if items.is_empty() => {
                return self.fallback(output.on_empty.unwrap_or(Behavior::Null), "EMPTY", request);
            }
            (items, _) if function == PathFunction::Value => self.scalar(&items, request),
            (items, _) => self.fragment(&items, request),
        };

        let on_error = output.on_error.unwrap_or(if is_test { Behavior::False } else { Behavior::Null });
        match outcome {
            Err(error) if on_error != Behavior::Error && is_suppressible(&error) => {
                self.fallback(on_error, "ERROR", request)
            }
            outcome => outcome,
        }
    }

    fn truth(&self, holds: bool, request: &Request<'_>) -> Result<Datum> {
        match request.ty.base {
            PgType::Bool => Ok(Datum::Bool(holds)),
            PgType::Int4 => Ok(Datum::Int4(holds.into())),
            _ => self.convert(JsonbRef::boolean(holds), request),
        }
    }

    /// The result of `JSON_VALUE`.
    fn scalar(&self, items: &[Item<'_>], request: &Request<'_>) -> Result<Datum> {
        let item = match items {
            [only] if only.value().is_scalar() => only,
            _ => {
                let message = format!("{} must return single scalar item", request.subject("JSON_VALUE"));
                return Err(SqlError::new(if items.len() > 1 { "22034" } else { "2203F" }, message));
            }
        };

        let (value, settings) = (item.value(), self.operands.call.settings());
        let text = match (value.as_str(), value.as_bool()) {
            _ if value.kind() == JsonKind::Null => return Ok(Datum::Null),
            _ if matches!(request.ty.base, PgType::Json | PgType::Jsonb) => value.to_text(),
            _ if let Some((moment, ty)) = item.typed_datetime() => to_text(moment, ty, -1, settings),
            (Some(text), _) => text.to_owned(),
            (_, Some(holds)) => if holds { "t" } else { "f" }.to_owned(),
            _ => value.to_text(),
        };
        parse_text(&text, request.ty.base, request.ty.typmod, settings)
    }

    /// The result of `JSON_QUERY`.
    fn fragment(&self, items: &[Item<'_>], request: &Request<'_>) -> Result<Datum> {
        match (items, request.output.wrapper.unwrap_or(Wrapper::Without)) {
            ([only], Wrapper::Without | Wrapper::Conditional) => self.convert(only.value(), request),
            (_, Wrapper::Without) => {
                let subject = request.subject("JSON_QUERY");
                Err(SqlError::new("22034", format!("{subject} must return single item when no wrapper is requested"))
                    .hint("Use the WITH WRAPPER clause to wrap SQL/JSON items into an array."))
            }
            _ => {
                let mut array = JsonbBuilder::default();
                array.begin_array();
                items.iter().for_each(|item| array.value(item.value()));
                self.convert(array.finish()?.root(), request)
            }
        }
    }

    /// Converts JSON to the result type. Arrays and rows are filled by structure; other types read its text.
    fn convert(&self, value: JsonbRef<'_>, request: &Request<'_>) -> Result<Datum> {
        let (ty, settings) = (request.ty, self.operands.call.settings());
        let omits_quotes = request.output.omits_quotes == Some(true);

        match value.as_str() {
            Some(text) if omits_quotes => parse_text(text, ty.base, ty.typmod, settings),
            _ if ty.base == PgType::Jsonb => Ok(Datum::Jsonb(value.into())),
            _ if omits_quotes || !(ty.base.is_array() || ty.base.is_row()) => {
                parse_text(&value.to_text(), ty.base, ty.typmod, settings)
            }
            _ if !value.is_scalar() => json_records::value(&value.to_text(), ty, &Datum::Null, settings),
            _ if ty.base.is_array() => Err(SqlError::new(code::INVALID_TEXT_REPRESENTATION, "expected JSON array")),
            _ => Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "cannot call populate_composite on a scalar")),
        }
    }

    /// The result of an ON EMPTY or ON ERROR clause.
    fn fallback(&self, behavior: Behavior, event: &str, request: &Request<'_>) -> Result<Datum> {
        let converted = match behavior {
            Behavior::Null | Behavior::Unknown => return Ok(Datum::Null),
            Behavior::Error => {
                let column = request.column.map(|name| format!(" of column \"{name}\"")).unwrap_or_default();
                return Err(SqlError::new("22035", format!("no SQL/JSON item found for specified path{column}")));
            }
            Behavior::True | Behavior::False => self.truth(behavior == Behavior::True, request),
            Behavior::EmptyArray => self.convert("[]".parse::<Jsonb>()?.root(), request),
            Behavior::EmptyObject => self.convert("{}".parse::<Jsonb>()?.root(), request),
            Behavior::Default(index) => match self.operands.get(index)? {
                (value, ty) if ty == request.ty.base || value.is_null() => Ok(value.clone()),
                (Datum::Jsonb(value), _) => match value.root().as_str() {
                    Some(text) if request.function == PathFunction::Value && request.ty.base != PgType::Json => {
                        parse_text(text, request.ty.base, request.ty.typmod, self.operands.call.settings())
                    }
                    _ => self.convert(value.root(), request),
                },
                _ => return Err(Construct::invalid()),
            },
        };

        converted.map_err(|error| {
            if !is_suppressible(&error) {
                return error;
            }
            let message =
                format!("could not coerce ON {event} expression ({}) to the RETURNING type", behavior.words());
            SqlError::new(code::DATATYPE_MISMATCH, message).detail(error.message.clone())
        })
    }
}

impl Request<'_> {
    /// How an error names the path.
    fn subject(&self, function: &str) -> String {
        match self.column {
            Some(name) => format!("JSON path expression for column \"{name}\""),
            None => format!("JSON path expression in {function}"),
        }
    }
}
