use futures::executor::block_on;

use super::outcome::{Answer, Failure, Outcome};
use super::*;

fn expand(grammar: &str) -> Result<Vec<Step>> {
    generate(&Grammar::parse(grammar)?, 1, RowOrder::Specified)
}

fn text(grammar: &str) -> String {
    step::script(&expand(grammar).unwrap())
}

fn rows(lines: &[&str]) -> Answer {
    Ok(lines.iter().map(ToString::to_string).collect())
}

fn failure(state: &str) -> Answer {
    Err(Failure { state: state.to_owned(), message: String::new() })
}

#[test]
fn a_seed_determines_its_program() {
    assert_eq!(script(7).unwrap(), script(7).unwrap());
    assert_ne!(script(7).unwrap(), script(9).unwrap());
}

#[test]
fn the_grammar_reaches_every_feature() {
    let grammar = load_grammar().unwrap();
    let all: String = (0..100).map(|seed| step::script(&generate(&grammar, seed, row_order(seed)).unwrap())).collect();

    let features = "MERGE,ON CONFLICT,CREATE POLICY,SECURITY DEFINER,ON DELETE CASCADE,FOR EACH ROW,ROLLBACK TO,setval";
    for feature in features.split(',') {
        assert!(all.contains(feature), "no program has {feature}");
    }
}

#[test]
fn a_variable_reaches_nested_rules_and_ends_with_its_template() {
    assert_eq!(text("program\n  1: {x=a}{inner} {x}\ninner\n  1: {x}{x=b}{x}"), "ab a;\n");
}

#[test]
fn templates_quote_repeat_and_continue() {
    assert_eq!(text("program\n  1: {2*{quote:it's || {3..3}};;}\n    end"), "'it''s || 3';\n'it''s || 3';\nend;\n");
}

#[test]
fn guards_and_distinct_bindings_restrict_choices() {
    assert_eq!(text("program\n  99 !ordered: a\n  99 unbound: b\n  1 ordered: c"), "c;\n");
    assert_eq!(text("program\n  1: {x=a}{8*{y!={a|b}}{y}}"), "bbbbbbbb;\n");
}

#[test]
fn grammar_mistakes_are_reported() {
    for (template, message) in [
        ("{a", "unmatched opening"),
        ("a}", "unmatched closing"),
        ("{a b}", "unknown form"),
        ("{missing}", "no rule or variable missing"),
        ("{program}", "must not be recursive"),
        ("a\nprogram", "defined twice"),
    ] {
        let error = format!("{:#}", expand(&format!("program\n  1: {template}")).unwrap_err());
        assert!(error.contains(message), "{template}: {error}");
    }
}

#[test]
fn row_errors_are_interchangeable_only_without_a_row_order() {
    let outcome = |result| Outcome { result, tables: rows(&[]) };
    let differs = |actual, order| Difference::between(outcome(failure("23505")), outcome(actual), order).is_some();

    assert!(!differs(failure("23514"), RowOrder::Unspecified));
    assert!(differs(failure("23514"), RowOrder::Specified));
    assert!(differs(failure("XX000"), RowOrder::Unspecified));
    assert!(differs(rows(&[]), RowOrder::Unspecified));
}

#[test]
fn a_duplicate_row_in_a_table_is_a_difference() {
    let outcome = |lines: &[&str]| Outcome { result: rows(&[]), tables: rows(lines) };
    let difference = Difference::between(outcome(&["a", "b"]), outcome(&["a", "a", "b"]), RowOrder::Unspecified);
    assert_eq!(difference.unwrap().to_string(), "-- tables, only on Meridian: a\n");
}

#[test]
fn unreadable_tables_do_not_pass() {
    assert!(Outcome { result: rows(&[]), tables: failure("42501") }.ensure_usable().is_err());
    assert!(Outcome { result: failure("23505"), tables: failure("25P02") }.ensure_usable().is_ok());
}

#[test]
fn shrinking_removes_steps_and_simplifies_the_rest() {
    let grammar = "program\n  1: {20*noise;;}cause;;{20*noise;;}{call}+{call}+{call}\n\
                   call\n  0: x\n  1: f({word})\nword\n  0: y\n  1: long";
    let mut steps = expand(grammar).unwrap();

    let still_differs =
        async |steps: &[Step]| Ok(["cause", "+f("].iter().all(|part| step::script(steps).contains(part)));
    block_on(shrink(&mut steps, 100, still_differs)).unwrap();
    assert_eq!(step::script(&steps), "cause;\nx+f(y)+x;\n");
}

#[test]
fn shrinking_stops_at_its_budget() {
    let mut steps = expand("program\n  1: {50*needed;;}").unwrap();
    let mut replays = 0;

    let still_differs = async |_: &[Step]| {
        replays += 1;
        Ok(false)
    };
    block_on(shrink(&mut steps, 5, still_differs)).unwrap();
    assert_eq!((replays, steps.len()), (5, 50));
}
