//! Enumerates what the sweep calls, from the function registry and the rules for casts and arithmetic.

use std::collections::BTreeMap;

use sql::types::{self, BinaryOperator, PgType};

use super::samples::{ENUM, cast};

/// The types that stand in for polymorphic arguments.
const POLYMORPHIC: [PgType; 6] =
    [PgType::Text, PgType::TextArray, PgType::Int4, PgType::Numeric, PgType::Jsonb, PgType::Record];

/// An expression with the placeholder `§` for each argument.
pub struct Call {
    /// The function or operator, or `cast`.
    pub name: &'static str,
    pub template: String,
    pub arguments: Vec<PgType>,
}

/// All calls, each once, by a label that shows the argument types.
pub fn all() -> BTreeMap<String, Call> {
    let calls = functions().into_iter().chain(crosstabs()).chain(aggregates()).chain(operators_and_casts());
    calls.map(|call| (format!("{} {:?}", call.template, call.arguments), call)).collect()
}

fn functions() -> Vec<Call> {
    let mut calls = Vec::new();
    for (name, mut arguments, is_variadic) in POLYMORPHIC.into_iter().flat_map(|any| sql::signatures(any, ENUM)) {
        // An operator is a function that is named by its symbol.
        let quoted = name.replace('.', "\".\"");
        let last = arguments.last().copied().filter(|_| is_variadic);
        if let Some(array) = last.and_then(PgType::array) {
            let fixed = &arguments[..arguments.len() - 1];
            let template = format!("\"{quoted}\"({}VARIADIC §)", "§, ".repeat(fixed.len()));
            calls.push(Call { name, template, arguments: fixed.iter().copied().chain([array]).collect() });
        }
        arguments.extend(last);
        calls.push(Call {
            name,
            template: format!("\"{quoted}\"({})", vec!["§"; arguments.len()].join(", ")),
            arguments,
        });
    }
    calls
}

/// `crosstab` takes its values from constant queries, and needs a column definition list.
fn crosstabs() -> [Call; 2] {
    const SOURCE: &str = "$query$SELECT n / 2, n % 2, § FROM generate_series(1, 500) n$query$";
    ["", ", 'VALUES (0), (1)'"].map(|categories| Call {
        name: "crosstab",
        template: format!("(SELECT count(*) FROM crosstab({SOURCE}{categories}) AS pivot (n int, a text, b text))"),
        arguments: vec![PgType::Text],
    })
}

/// Tries every form of call. Those that an aggregate does not have fail quickly.
fn aggregates() -> Vec<Call> {
    const FORMS: [&str; 5] = [
        "(v)",
        "(v) OVER ()",
        "(v, v)",
        "() WITHIN GROUP (ORDER BY v)",
        "(array_fill(0.5::float8, ARRAY[20000])) WITHIN GROUP (ORDER BY v)",
    ];
    let others = [PgType::Bool, PgType::Bytea, PgType::Interval, PgType::NumMultirange, PgType::Xml];
    let mut calls = Vec::new();
    for name in sql::aggregate_names() {
        for ty in POLYMORPHIC.into_iter().chain(others) {
            calls.extend(FORMS.map(|form| {
                let template = format!("(SELECT {name}{form} FROM (SELECT § AS v FROM generate_series(1, 500)) input)");
                Call { name, template, arguments: vec![ty] }
            }));
        }
    }
    calls
}

fn operators_and_casts() -> Vec<Call> {
    use BinaryOperator::{Add, Divide, Modulo, Multiply, Power, Subtract};

    // Arrays are cast element by element, so a few array types suffice.
    let is_swept = |ty: &PgType| match ty.element() {
        Some(element) => ty.is_vector() || POLYMORPHIC.contains(&element),
        None => !ty.has_no_values() && !matches!(ty, PgType::Void | PgType::Unknown | PgType::Collated),
    };
    let swept: Vec<PgType> = PgType::ALL.iter().copied().filter(is_swept).collect();
    let mut calls = Vec::new();
    let mut add = |name: &'static str, template: String, arguments: &[PgType]| {
        calls.push(Call { name, template, arguments: arguments.to_vec() })
    };
    for &left in &swept {
        add("<", "§ < §".to_owned(), &[left, left]);
        add("count", "count(DISTINCT §)".to_owned(), &[left]);
        add("cast", cast("§::text", left), &[left]);
        for &right in &swept {
            if types::cast_context(left, right).is_some() {
                add("cast", cast("§", right), &[left]);
            }
            for operator in [Add, Subtract, Multiply, Divide, Modulo, Power] {
                if types::result_type(operator, left, right).is_some() {
                    add(operator.symbol(), format!("§ {} §", operator.symbol()), &[left, right]);
                }
            }
        }
    }
    for padded in ["char(10485760)", "bit(83886080)", "numeric(1000, 990)"] {
        add("cast", format!("§::{padded}"), &[PgType::Int4]);
        add("cast", format!("§::{padded}[]"), &[PgType::Int4Array]);
    }
    calls
}
