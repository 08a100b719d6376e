//! A JSON path applied to a document.
//!
//! A lax path takes an array for its elements where it wants something else, anything else for an array of itself, and what is missing
//! for nothing. Within a predicate, what goes wrong makes it unknown.

use std::cell::Cell;
use std::cmp::Ordering;

use sql_context::interrupt;
use sql_error::{SqlError, checkpoint, code};
use sql_types::json_path::{Expression, Predicate, Step, regexp_flags};
use sql_types::{Datum, JsonKind, JsonbBuilder, JsonbRef, Numeric, TypeSettings, arithmetic};

use super::item::Item;
use super::{datetime, methods};
use crate::letters::Letters;

/// Separates the IDs of computed objects from offsets in the document.
const GENERATED_ID_STEP: i64 = 10_000_000_000;

/// Unknown is none.
type Truth = Option<bool>;

/// Whether an error comes from the data, so that a predicate or a silent query passes over it.
pub fn is_suppressible(error: &SqlError) -> bool {
    error.code.starts_with("22") && error.code != code::INVALID_REGULAR_EXPRESSION
}

pub struct Evaluator<'a> {
    pub root: JsonbRef<'a>,
    /// None where there is no way to give any, and each is null.
    pub variables: Option<JsonbRef<'a>>,
    /// The variables of a PASSING clause, which may be dates or times.
    pub passed: &'a [(&'a str, Item<'a>)],
    pub is_lax: bool,
    pub letters: Letters,
    /// The session's settings, if its time zone may be used.
    pub zone: Option<&'a TypeSettings>,
    /// The number of objects outside the document that `keyvalue()` has taken apart.
    pub objects: Cell<i64>,
}

/// What the caller wants to know about a path's items.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    Items,
    /// Only whether there are any.
    Existence,
}

/// Where in a path an expression stands.
#[derive(Clone, Copy)]
struct Place<'a, 'b> {
    current: &'b Item<'a>,
    /// The last subscript of the innermost array.
    last: i64,
    /// Whether what has not the structure that a step expects gives nothing, rather than an error.
    is_lenient: bool,
}

fn number_of(item: &Item<'_>) -> Option<Numeric> {
    item.value().as_number()
}

/// The elements or the members' values.
fn children<'a>(item: &Item<'a>) -> Vec<Item<'a>> {
    checkpoint::allocate(item.value().count() * size_of::<Item<'_>>());
    item.parts(|whole| whole.elements().chain(whole.members().map(|(_, value)| value)).collect())
}

impl<'a> Evaluator<'a> {
    /// The items that are found before an error, and that error.
    pub fn run(&self, expression: &'a Expression, goal: Goal) -> (Vec<Item<'a>>, Option<SqlError>) {
        let (mut items, root) = (Vec::new(), Item::Part(self.root));
        let place = Place { current: &root, last: 0, is_lenient: self.is_lax };
        let outcome = match goal {
            Goal::Items => self.collect(expression, place, &mut items),
            Goal::Existence => self.probe(expression, place, &mut items),
        };
        (items, outcome.err())
    }

    /// Collects items for a test of existence. In a lax path, a final sign skips operands that are not numbers.
    fn probe(&self, expression: &'a Expression, place: Place<'a, '_>, out: &mut Vec<Item<'a>>) -> Result<(), SqlError> {
        match expression {
            Expression::Signed(_, operand) if self.is_lax => {
                out.extend(self.operands(operand, place)?.into_iter().find(|item| number_of(item).is_some()));
                Ok(())
            }
            _ => self.collect(expression, place, out),
        }
    }

    fn collect(
        &self,
        expression: &'a Expression,
        place: Place<'a, '_>,
        out: &mut Vec<Item<'a>>,
    ) -> Result<(), SqlError> {
        interrupt::check()?;
        let only = match expression {
            Expression::Literal(value) => Item::Part(value.root()),
            Expression::Root => Item::Part(self.root),
            Expression::Current => place.current.clone(),
            Expression::Last => Item::number(&place.last.into()),
            Expression::Variable(name) if let Some((_, item)) = self.passed.iter().find(|(own, _)| own == name) => {
                item.clone()
            }
            Expression::Variable(name) => match self.variables.map(|variables| variables.member(name)) {
                Some(Some(value)) => Item::Part(value),
                Some(None) => {
                    return Err(SqlError::new(
                        code::UNDEFINED_OBJECT,
                        format!("could not find jsonpath variable \"{name}\""),
                    ));
                }
                None => Item::Part(JsonbRef::NULL),
            },
            Expression::Predicate(predicate) => {
                Item::Part(self.test(predicate, place)?.map_or(JsonbRef::NULL, JsonbRef::boolean))
            }
            Expression::Steps(start, steps) => return self.follow(start, steps, place, out),
            Expression::Signed(is_minus, operand) => {
                for item in self.operands(operand, place)? {
                    let message = format!(
                        "operand of unary jsonpath operator {} is not a numeric value",
                        if *is_minus { '-' } else { '+' }
                    );
                    let number = number_of(&item).ok_or_else(|| SqlError::new("2203B", message))?;
                    out.push(Item::number(&if *is_minus { number.negate() } else { number }));
                }
                return Ok(());
            }
            Expression::Arithmetic(operator, both) => {
                let (left, right) = (self.operands(&both[0], place)?, self.operands(&both[1], place)?);
                let single = |items: &[Item<'_>], side: &str| {
                    let message = || {
                        format!(
                            "{side} operand of jsonpath operator {} is not a single numeric value",
                            operator.symbol()
                        )
                    };
                    let number = items.first().filter(|_| items.len() == 1).and_then(number_of);
                    number.map(Datum::Numeric).ok_or_else(|| SqlError::new("22038", message()))
                };
                match arithmetic(*operator, &single(&left, "left")?, &single(&right, "right")?)? {
                    Datum::Numeric(number) => Item::number(&number),
                    _ => return Err(SqlError::internal("arithmetic on numerics gives another type")),
                }
            }
        };
        out.push(only);
        Ok(())
    }

    /// An item, or its elements if it is an array and the path is lax.
    fn unwrapped(&self, item: Item<'a>) -> Vec<Item<'a>> {
        if self.is_lax && item.is_array() { children(&item) } else { vec![item] }
    }

    fn operands(&self, expression: &'a Expression, place: Place<'a, '_>) -> Result<Vec<Item<'a>>, SqlError> {
        let mut items = Vec::new();
        self.collect(expression, place, &mut items)?;
        Ok(items.into_iter().flat_map(|item| self.unwrapped(item)).collect())
    }

    /// Each step is taken by all items before the next one is. Those before an error go on, and an error that they meet comes first.
    fn follow(
        &self,
        start: &'a Expression,
        steps: &'a [Step],
        mut place: Place<'a, '_>,
        out: &mut Vec<Item<'a>>,
    ) -> Result<(), SqlError> {
        let mut items = Vec::new();
        let mut outcome = self.collect(start, place, &mut items);
        for step in steps {
            let unwraps = !matches!(
                step,
                Step::AllElements | Step::Elements(_) | Step::Descendants(..) | Step::Method("type" | "size", _)
            );
            let before = std::mem::take(&mut items).into_iter();
            let mut before = before.flat_map(|item| if unwraps { self.unwrapped(item) } else { vec![item] });
            outcome = before.try_for_each(|item| self.step(step, item, place, &mut items)).and(outcome);
            place.is_lenient |= matches!(step, Step::Descendants(..));
        }
        out.append(&mut items);
        outcome
    }

    fn step(
        &self,
        step: &'a Step,
        item: Item<'a>,
        place: Place<'a, '_>,
        out: &mut Vec<Item<'a>>,
    ) -> Result<(), SqlError> {
        interrupt::check()?;
        let misfit = |code, message: String| if place.is_lenient { Ok(()) } else { Err(SqlError::new(code, message)) };
        let only_for =
            |code, what: &str, kind: &str| misfit(code, format!("jsonpath {what} can only be applied to an {kind}"));
        let is_array = item.is_array() || self.is_lax;
        match (step, &item) {
            (Step::Member(key), _) if item.is_object() => match item.member(key) {
                Some(value) => out.push(value),
                None => return misfit("2203A", format!("JSON object does not contain key \"{key}\"")),
            },
            (Step::Member(_), _) => return only_for("2203A", "member accessor", "object"),
            (Step::AllMembers, _) if !item.is_object() => {
                return only_for("2203C", "wildcard member accessor", "object");
            }
            (Step::AllElements, _) if !is_array => return only_for("22039", "wildcard array accessor", "array"),
            (Step::Elements(_), _) if !is_array => return only_for("22039", "array accessor", "array"),
            (Step::Method("size", _), _) if !is_array => return only_for("22039", "item method .size()", "array"),
            (Step::AllElements, _) if !item.is_array() => out.push(item),
            (Step::AllMembers | Step::AllElements, _) => out.extend(children(&item)),
            (Step::Elements(subscripts), _) => {
                let element = |at| item.is_array().then(|| item.element(at)).flatten().unwrap_or_else(|| item.clone());
                let place = Place { last: if item.is_array() { item.value().count() as i64 - 1 } else { 0 }, ..place };
                for (from, to) in subscripts {
                    let from = self.subscript(from, place)?;
                    let to = to.as_ref().map_or(Ok(from), |to| self.subscript(to, place))?;
                    if from < 0 || from > to || to > place.last {
                        misfit("22033", "jsonpath array subscript is out of bounds".into())?;
                    }
                    out.extend(checkpoint::each(from.max(0)..=to.min(place.last)).map(element));
                }
            }
            (&Step::Descendants(first, last), _) => {
                let mut pending = vec![(item, 0)];
                while let Some((item, level)) = pending.pop() {
                    pending.extend(
                        children(&item).into_iter().rev().filter(|_| level < last).map(|child| (child, level + 1)),
                    );
                    let is_leaf = level > 0 && !item.is_array() && !item.is_object();
                    out.extend((level >= first || (first == u32::MAX && last == first && is_leaf)).then_some(item));
                }
            }
            (Step::Filter(condition), _) => {
                out.extend((self.test(condition, Place { current: &item, ..place })? == Some(true)).then_some(item));
            }
            (Step::DateTime(template), _) => {
                out.push(datetime::apply("datetime", template.as_deref(), None, &item, self.zone)?);
            }
            (Step::Method(name, precision), _) if datetime::result_type(name).is_some() => {
                out.push(datetime::apply(name, None, precision.first().copied(), &item, self.zone)?);
            }
            (Step::Method("keyvalue", _), _) => self.key_values(&item, out)?,
            (Step::Method(name, arguments), _) => out.push(methods::apply(name, arguments, &item)?),
        }
        Ok(())
    }

    /// An object for each member. The `id` tells their objects apart: it is their offset in the document.
    fn key_values(&self, item: &Item<'a>, out: &mut Vec<Item<'a>>) -> Result<(), SqlError> {
        if !item.is_object() {
            return Err(SqlError::new("2203C", "jsonpath item method .keyvalue() can only be applied to an object"));
        }

        let id = match item {
            Item::Part(part) if let Some(offset) = part.offset_in(self.root) => offset as i64,
            _ => (self.objects.replace(self.objects.get() + 1) + 1) * GENERATED_ID_STEP,
        };
        for (key, value) in item.value().members() {
            let mut pair = JsonbBuilder::default();
            pair.begin_object();
            pair.string("id");
            pair.integer(id);
            pair.string("key");
            pair.string(key);
            pair.member("value", value);
            out.push(Item::Computed(pair.finish()?));
        }
        Ok(())
    }

    fn subscript(&self, expression: &'a Expression, place: Place<'a, '_>) -> Result<i64, SqlError> {
        let (mut items, wrong) =
            (Vec::new(), |what: &str| SqlError::new("22033", format!("jsonpath array subscript is {what}")));
        self.collect(expression, place, &mut items)?;
        let number = items.first().filter(|_| items.len() == 1).and_then(number_of);
        let whole = number.ok_or_else(|| wrong("not a single numeric value"))?.trunc(0).to_i64();
        whole.filter(|whole| i32::try_from(*whole).is_ok()).ok_or_else(|| wrong("out of integer range"))
    }

    fn test(&self, predicate: &'a Predicate, place: Place<'a, '_>) -> Result<Truth, SqlError> {
        match self.try_test(predicate, place) {
            Err(error) if is_suppressible(&error) => Ok(None),
            outcome => outcome,
        }
    }

    fn try_test(&self, predicate: &'a Predicate, place: Place<'a, '_>) -> Result<Truth, SqlError> {
        let mut items = Vec::new();
        match predicate {
            Predicate::Not(inner) => Ok(self.test(inner, place)?.map(|truth| !truth)),
            Predicate::IsUnknown(inner) => Ok(Some(self.test(inner, place)?.is_none())),
            Predicate::And(all) | Predicate::Or(all) => {
                let decisive = matches!(predicate, Predicate::Or(_));
                all.iter().try_fold(Some(!decisive), |so_far, next| {
                    let next = if so_far == Some(decisive) { so_far } else { self.test(next, place)? };
                    Ok(if next == Some(!decisive) { so_far } else { next })
                })
            }
            Predicate::Exists(path) => match self.probe(path, place, &mut items) {
                Err(error) if !self.is_lax || items.is_empty() => Err(error),
                _ => Ok(Some(!items.is_empty())),
            },
            Predicate::Compare(orders, left, right) => {
                let (left, right) = (self.operands(left, place)?, self.operands(right, place)?);
                self.any(left.iter().flat_map(|left| {
                    right.iter().map(move |right| match (left.as_datetime(), right.as_datetime()) {
                        (Some(left), Some(right)) => {
                            Ok(datetime::order(left, right, self.zone)?.map(|order| orders.contains(&order)))
                        }
                        (Some(_), None) if right.as_str().is_some() => Ok(None),
                        (None, Some(_)) if left.as_str().is_some() => Ok(None),
                        _ => Ok(compare(orders, left.value(), right.value())),
                    })
                }))
            }
            Predicate::StartsWith(whole, start) => {
                let wholes = self.operands(whole, place)?;
                self.collect(start, place, &mut items)?;
                self.any(wholes.iter().map(|whole| {
                    Ok(whole.as_str().zip(items[0].as_str()).map(|(whole, start)| whole.starts_with(start)))
                }))
            }
            Predicate::Like(text, pattern, flags) => {
                let (texts, flags) = (self.operands(text, place)?, &regexp_flags(flags)?);
                self.any(texts.iter().map(|text| {
                    text.as_str().map(|text| crate::regexp::is_match(self.letters, text, pattern, flags)).transpose()
                }))
            }
        }
    }

    /// Whether one is true. For a strict path, one that is unknown makes all unknown.
    fn any(&self, truths: impl Iterator<Item = Result<Truth, SqlError>>) -> Result<Truth, SqlError> {
        let (mut has_true, mut has_unknown) = (false, false);
        for (count, truth) in truths.enumerate() {
            let truth = interrupt::check_at(count).and(truth)?;
            (has_true, has_unknown) = (has_true || truth == Some(true), has_unknown || truth.is_none());
        }
        Ok((!has_unknown || (has_true && self.is_lax)).then_some(has_true))
    }
}

/// Scalars of one kind compare; null is unequal to all else, and neither less nor greater.
fn compare(orders: &[Ordering], left: JsonbRef<'_>, right: JsonbRef<'_>) -> Truth {
    match (left.kind(), right.kind()) {
        (one, other) if one == other => left.is_scalar().then(|| orders.contains(&left.compare(right))),
        (JsonKind::Null, _) | (_, JsonKind::Null) => Some(orders == [Ordering::Less, Ordering::Greater]),
        _ => None,
    }
}
