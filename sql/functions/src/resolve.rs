//! How a call finds its function among those of its name.
//!
//! Of the candidates that implicit casts reach, those are kept with the most exact matches; then with the most preferred types; then
//! those that take a string, or else one category, for each unknown; then the one that fits if unknowns are like the other arguments.
//!
//! Source: PostgreSQL 15 manual, 10.2 (operators) and 10.3 (functions).

use sql_error::{SqlError, code};
use sql_types::{CastContext, PgType, Type, cast_context, common_type, unicode};

use super::builtin::TABLE;
use super::polymorphic::Polymorphism;
use super::registry::{Arg, Overload, Resolved, Ret, fields_of};

/// What PostgreSQL has and the table has not: a name a line.
const ABSENT: &str = include_str!("absent.txt");

/// An overload that fits, and what it casts the arguments to.
type Candidate<'o> = (&'o Overload, Vec<PgType>);

/// Whether there is a function or an operator of this name.
pub fn exists(name: &str) -> bool {
    TABLE.0.contains_key(name)
}

/// Whether PostgreSQL has a function of this name that is not, or not wholly, here.
pub fn is_absent(name: &str) -> bool {
    ABSENT.lines().any(|absent| absent == name)
}

/// Finds the function for arguments of these types.
///
/// # Errors
/// 42883 when there is none, 0A000 when PostgreSQL may have one, 42725 when there is no best one.
pub fn resolve(name: &str, args: &[Type]) -> Result<Resolved, SqlError> {
    let given: Vec<PgType> = args.iter().map(|ty| ty.base).collect();
    let (name, overloads) = TABLE.0.get_key_value(name).ok_or_else(|| no_function(name, &given))?;
    let mut candidates: Vec<Candidate<'_>> =
        overloads.iter().filter_map(|overload| Some((overload, fit(overload, &given)?))).collect();
    narrow(&mut candidates, &given, is_operator(name));
    // Where all types are known, the narrowest overload comes first and stands for one that PostgreSQL has of these very types.
    if candidates.len() > 1 && given.contains(&PgType::Unknown) {
        return Err(not_unique(name, &given));
    }
    let (overload, types) = candidates.into_iter().next().ok_or_else(|| no_function(name, &given))?;
    let typmods: Vec<i32> =
        args.iter().zip(&types).map(|(arg, ty)| if arg.base == *ty { arg.typmod } else { -1 }).collect();
    let fields =
        |place: usize| args[place].fields.clone().filter(|_| args.iter().all(|arg| arg.has_fields_like(&args[place])));
    let keeps_vector =
        matches!(*name, "array_reverse" | "array_sample" | "array_shuffle" | "array_sort" | "trim_array");
    let result = match overload.result {
        Ret::Is(ty) | Ret::Columns(&[(_, ty)]) => ty.into(),
        // A function that PostgreSQL declares with `anycompatiblearray` turns a vector into a plain array.
        Ret::Same(place) if declared(overload, place) == Arg::AnyArray && types[place].is_vector() && !keeps_vector => {
            Type::from(types[place].element().unwrap_or(PgType::Int2)).array()?
        }
        Ret::ArrayOf(place) => Type { fields: fields(place), ..Type::new(types[place], typmods[place]) }.array()?,
        Ret::Same(place) => Type { fields: fields(place), ..types[place].or_text().into() },
        Ret::ElementOf(place) => {
            let base = types[place].element().unwrap_or(PgType::Text);
            Type { fields: fields(place), domain: args[place].domain, ..Type::new(base, typmods[place]) }
        }
        Ret::RangeOf(place) => types[place].range().unwrap_or(PgType::Text).into(),
        Ret::MultirangeOf(place) => types[place].multirange().unwrap_or(PgType::Text).into(),
        Ret::BoundOf(place) => types[place].subtype().unwrap_or(PgType::Text).into(),
        Ret::Columns(columns) => Type::record(fields_of(columns)),
    };
    let (letters, prepared) = Default::default();
    Ok(Resolved {
        name,
        overload,
        types,
        typmods,
        spreads: false,
        result,
        letters,
        order: None,
        prepared,
        reads_large_objects: false,
    })
}

/// The same where the last argument stands behind VARIADIC.
///
/// # Errors
/// As [`resolve`]; 42804 unless that is an array.
pub fn resolve_variadic(name: &str, args: &[Type]) -> Result<Resolved, SqlError> {
    let (last, given) = (args.len() - 1, args.iter().map(|ty| ty.base).collect::<Vec<_>>());
    let element = given[last].element().or((given[last] == PgType::Unknown).then_some(PgType::Text));
    let element =
        element.ok_or_else(|| SqlError::new(code::DATATYPE_MISMATCH, "VARIADIC argument must be an array"))?;
    // Twice, so that only what repeats fits.
    let element = Type { base: element, ..args[last].clone() };
    let mut found = resolve(name, &[&args[..last], &[element.clone(), element]].concat())?;
    if !found.overload.is_variadic || found.returns_set() {
        return Err(no_function(name, &given));
    }
    found.types.pop();
    found.types[last] = Type::from(found.types[last]).array()?.base;
    Ok(Resolved { spreads: true, ..found })
}

/// Chooses among routines that take these types, and the built-in functions of the name if `with_built_in`. Answers the place of the
/// routine; `None` where a built-in function fits best, or nothing fits.
///
/// # Errors
/// 42725 when there is no best one.
pub fn choose_routine(
    name: &str,
    given: &[PgType],
    signatures: &[Vec<PgType>],
    with_built_in: bool,
) -> Result<Option<usize>, SqlError> {
    let arg = |ty: &PgType| match ty {
        PgType::AnyElement => Arg::Element,
        PgType::AnyArray => Arg::AnyArray,
        ty if ty.has_no_values() => Arg::Any,
        ty => Arg::Is(*ty),
    };
    let routines: Vec<Overload> =
        signatures.iter().map(|types| Overload::taking(types.iter().map(arg).collect())).collect();
    let built_in = TABLE.0.get(name).filter(|_| with_built_in).into_iter().flatten();
    let mut candidates: Vec<Candidate<'_>> =
        built_in.filter_map(|overload| Some((overload, fit(overload, given)?))).collect();
    let fitting = routines.iter().zip(signatures).filter(|(_, declared)| Polymorphism::fits(declared, given));
    candidates.extend(fitting.map(|(routine, _)| (routine, Vec::new())));
    narrow(&mut candidates, given, is_operator(name));
    let place = |candidate: &Candidate<'_>| routines.iter().position(|routine| std::ptr::eq(routine, candidate.0));
    match &candidates[..] {
        [first, _, ..] if place(first).is_some() => Err(not_unique(name, given)),
        best => Ok(best.first().and_then(place)),
    }
}

fn declared(overload: &Overload, place: usize) -> Arg {
    overload.args[place.min(overload.args.len() - 1)]
}

fn fit(overload: &Overload, given: &[PgType]) -> Option<Vec<PgType>> {
    if overload.origin.as_ref().is_some_and(|origin| !origin.applies_to(given)) {
        return None;
    }
    if given.len() != overload.args.len() && !(overload.is_variadic && given.len() + 1 >= overload.args.len()) {
        return None;
    }
    let args = given.iter().enumerate().map(|(place, ty)| (declared(overload, place), *ty));
    let elements = args.clone().filter_map(|(arg, ty)| {
        if arg == Arg::AnyArray { ty.element() } else { matches!(arg, Arg::Element | Arg::Enum).then_some(ty) }
    });
    let element = common_type(elements).ok()?;
    let range = args.clone().find_map(|(arg, ty)| matches!(arg, Arg::Range | Arg::Multirange).then(|| ty.range())?);
    let wanted = |(arg, ty): (Arg, PgType)| {
        let wanted = match arg {
            Arg::Is(wanted) => wanted,
            Arg::NotArray if ty.is_array() => return None,
            Arg::Loose(Some(wanted)) if ty == PgType::Unknown => wanted,
            Arg::Loose(_) if ty == PgType::Bpchar => PgType::Text,
            Arg::Any | Arg::Loose(_) | Arg::NotArray => ty,
            Arg::AnyArray if ty.element() == Some(element) => ty,
            Arg::AnyArray => element.array()?,
            Arg::Element => element,
            Arg::Range => range?,
            Arg::Multirange => range?.multirange()?,
            Arg::Bound => range?.subtype().filter(|subtype| ty == *subtype || ty == PgType::Unknown)?,
            Arg::Enum => (element.category() == 'E').then_some(element)?,
        };
        (cast_context(ty, wanted) == Some(CastContext::Implicit)).then_some(wanted)
    };
    args.map(wanted).collect()
}

fn narrow(candidates: &mut Vec<Candidate<'_>>, given: &[PgType], is_operator: bool) {
    let wanted = |overload: &Overload, place| if let Arg::Is(ty) = declared(overload, place) { Some(ty) } else { None };
    let count = |overload: &Overload, is_good: &dyn Fn(PgType, PgType) -> bool| {
        (0..given.len()).filter(|place| wanted(overload, *place).is_some_and(|ty| is_good(given[*place], ty))).count()
    };
    let mut known = given.iter().copied().filter(|ty| *ty != PgType::Unknown);
    let only = known.next().filter(|first| known.all(|ty| ty == *first));
    if is_operator {
        keep_best(candidates, |overload| count(overload, &|_, ty| Some(ty) == only) == 2);
    }
    keep_best(candidates, |overload| count(overload, &|from, to| from == to));
    keep_best(candidates, |overload| {
        count(overload, &|from, to| from == to || (to.is_preferred() && to.category() == from.category()))
    });
    for place in (0..given.len()).filter(|place| given[*place] == PgType::Unknown) {
        let category = |overload: &Overload| wanted(overload, place).map(PgType::category);
        keep_best(candidates, |overload| category(overload) == Some('S'));
        if candidates.windows(2).all(|pair| category(pair[0].0) == category(pair[1].0)) {
            keep_best(candidates, |overload| wanted(overload, place).is_some_and(PgType::is_preferred));
        }
    }
    if let Some(only) = only {
        keep_best(candidates, |overload| fit(overload, &vec![only; given.len()]).is_some());
    }
}

fn keep_best<T: Ord>(candidates: &mut Vec<Candidate<'_>>, score: impl Fn(&Overload) -> T) {
    if candidates.len() > 1 {
        let best = candidates.iter().map(|(overload, _)| score(overload)).max();
        candidates.retain(|(overload, _)| Some(score(overload)) == best);
    }
}

fn is_operator(name: &str) -> bool {
    !name.starts_with(|c: char| unicode::is_letter(c) || c == '_')
}

/// The error for a call that nothing fits.
pub fn no_function(name: &str, types: &[PgType]) -> SqlError {
    if is_absent(name) {
        return SqlError::unsupported(format!(
            "the function {name}{}",
            if exists(name) { " of these arguments" } else { "" }
        ));
    }
    let (kind, error) = about(code::UNDEFINED_FUNCTION, name, types, "does not exist");
    error.hint(format!(
        "No {kind} matches the given name and argument types. You might need to add explicit type casts."
    ))
}

/// The error for a call that several fit equally well.
pub fn not_unique(name: &str, types: &[PgType]) -> SqlError {
    let (kind, error) = about(code::AMBIGUOUS_FUNCTION, name, types, "is not unique");
    error.hint(format!("Could not choose a best candidate {kind}. You might need to add explicit type casts."))
}

fn about(code: &'static str, name: &str, types: &[PgType], what: &str) -> (&'static str, SqlError) {
    let mut words: Vec<String> = types.iter().map(PgType::to_string).collect();
    if !is_operator(name) {
        return ("function", SqlError::new(code, format!("function {name}({}) {what}", words.join(", "))));
    }
    words.insert(words.len().saturating_sub(1), name.to_owned());
    ("operator", SqlError::new(code, format!("operator {what}: {}", words.join(" "))))
}

/// The constructor of a user-defined range or multirange type, if it takes these arguments. With `spreads`, the last
/// one follows VARIADIC.
pub fn range_constructor(ty: PgType, given: &[PgType], spreads: bool) -> Option<Resolved> {
    // The built-in constructors work for any type.
    let (model, types) = match (ty.is_multirange(), spreads, given.len()) {
        (true, true, 1) => (PgType::NumMultirange, vec![ty.range()?.array()?]),
        (true, false, count) => (PgType::NumMultirange, vec![ty.range()?; count]),
        (false, false, count @ (2 | 3)) => {
            (PgType::NumRange, [ty.subtype()?, ty.subtype()?, PgType::Text][..count].to_vec())
        }
        _ => return None,
    };
    let mut overloads = TABLE.0.get(model.typname())?.iter();
    let overload = overloads.find(|overload| overload.is_variadic || overload.args.len() == given.len())?;

    let fits = given.iter().zip(&types).all(|(from, to)| cast_context(*from, *to) == Some(CastContext::Implicit));
    let (name, typmods) = ("range_constructor", vec![-1; types.len()]);
    fits.then(|| Resolved {
        name,
        overload,
        types,
        typmods,
        spreads,
        result: ty.into(),
        letters: Default::default(),
        order: None,
        prepared: Default::default(),
        reads_large_objects: false,
    })
}
