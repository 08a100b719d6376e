use futures::executor::block_on;

use super::outcome::{Answer, Failure, Outcome};
use super::sequences::Position;
use super::turn::{Batch, Request, Turn, Waiting};
use super::*;

fn expand(grammar: &str) -> Result<Vec<Step>> {
    generate(&Grammar::parse(grammar)?, 1, RowOrder::Specified, Version::Postgres15, false)
}

fn text(grammar: &str) -> String {
    step::script(&expand(grammar).unwrap())
}

fn many_programs(version: Version) -> String {
    let grammar = load_grammar(None).unwrap();
    (0..100).map(|seed| step::script(&generate(&grammar, seed, row_order(seed), version, false).unwrap())).collect()
}

fn rows(lines: &[&str]) -> Answer {
    Ok(lines.iter().map(ToString::to_string).collect())
}

fn failure(state: &str) -> Answer {
    Err(Failure { state: state.to_owned(), message: String::new() })
}

#[test]
fn a_seed_determines_its_program() {
    let program = |seed| script(None, seed, Version::Postgres15, false).unwrap();
    assert_eq!(program(7), program(7));
    assert_ne!(program(7), program(9));
}

#[test]
fn the_grammar_reaches_every_feature() {
    let all = many_programs(Version::Postgres15);

    let features = "MERGE,ON CONFLICT,CREATE POLICY,SECURITY DEFINER,ON DELETE CASCADE,FOR EACH ROW,ROLLBACK TO,setval";
    for feature in features.split(',') {
        assert!(all.contains(feature), "no program has {feature}");
    }
}

#[test]
fn only_programs_for_version_18_use_its_sql() {
    let older = many_programs(Version::Postgres15);
    let newer = many_programs(Version::Postgres18);

    for feature in
        "BY SOURCE,merge_action,VIRTUAL,WITHOUT OVERLAPS,NOT ENFORCED,JSON_TABLE,MAINTAIN,ON_ERROR,hnsw,BATCH,ttl_"
            .split(',')
    {
        assert!(newer.contains(feature), "no program has {feature}");
        assert!(!older.contains(feature), "a program for version 15 has {feature}");
    }
}

#[test]
fn no_published_write_can_pass_a_change_of_columns() {
    let grammar = load_grammar(None).unwrap();
    let is_passed = |step: &Step| {
        let turns = turn::split(&step.sql);
        let changes_columns = |turn: &&str| {
            let is_single =
                |action: &str| turn.contains(action) && turn.matches(',').count() == action.matches(',').count();
            turn.contains("? ALTER TABLE accounts")
                && ["ALTER n TYPE", "extra, ADD extra int DEFAULT"].into_iter().any(is_single)
        };
        turns.iter().position(changes_columns).is_some_and(|index| turns.len() > index + 2)
    };
    let has_passed_change = |is_published| {
        let program = |seed| generate(&grammar, seed, row_order(seed), Version::Postgres15, is_published).unwrap();
        (0..200).flat_map(program).any(|step| is_passed(&step))
    };

    assert!(has_passed_change(false));
    assert!(!has_passed_change(true));
}

#[test]
fn a_sequence_may_only_be_further_ahead_on_meridian() {
    let extra_draws = |options: &str, states: [&str; 3]| {
        let [start, expected, actual] = states.map(|state| Position::parse(&format!("{state} {options} s")).unwrap().1);
        start.extra_draws(expected, actual)
    };

    let plain = "1 1 100000 false";
    assert_eq!(extra_draws(plain, ["1 false", "1 false", "1 true"]), Some(1));
    assert_eq!(extra_draws(plain, ["4 true", "5 true", "7 true"]), Some(2));
    assert_eq!(extra_draws(plain, ["4 true", "5 true", "4 true"]), None);
    assert_eq!(extra_draws(plain, ["4 true", "5 true", "5000 true"]), None);

    let cycle = "3 1 40 true";
    assert_eq!(extra_draws(cycle, ["34 true", "37 true", "4 true"]), Some(3));
    assert_eq!(extra_draws(cycle, ["37 true", "1 true", "40 true"]), None);
    assert_eq!(extra_draws(cycle, ["4 true", "7 true", "8 true"]), None);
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
    let outcome = |result| Outcome { results: vec![(String::new(), result)], tables: rows(&[]) };
    let differs = |actual, order| Difference::between(outcome(failure("23505")), outcome(actual), order).is_some();

    assert!(!differs(failure("23514"), RowOrder::Unspecified));
    assert!(differs(failure("23514"), RowOrder::Specified));
    assert!(differs(failure("XX000"), RowOrder::Unspecified));
    assert!(differs(rows(&[]), RowOrder::Unspecified));
}

#[test]
fn a_duplicate_row_in_a_table_is_a_difference() {
    let outcome = |lines: &[&str]| Outcome { results: Vec::new(), tables: rows(lines) };
    let difference = Difference::between(outcome(&["a", "b"]), outcome(&["a", "a", "b"]), RowOrder::Unspecified);
    assert_eq!(difference.unwrap().to_string(), "-- tables, only on Meridian: a\n");
}

#[test]
fn unreadable_tables_do_not_pass() {
    assert!(Outcome { results: Vec::new(), tables: failure("42501") }.ensure_usable().is_err());
    assert!(Outcome { results: Vec::new(), tables: failure("25P02") }.ensure_usable().is_ok());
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

#[test]
fn a_step_splits_into_turns_and_pipelines() {
    let turns: Vec<_> =
        turn::split(r"a @> b @2& c @3? d \bind 1 2 \bind 3 4 \then e \bind").into_iter().map(Turn::parse).collect();
    let batches = vec![
        Batch { sql: "d", executions: vec![vec!["1", "2"], vec!["3", "4"]] },
        Batch { sql: "e", executions: vec![vec![]] },
    ];
    let expected = [
        Turn { session: 0, waiting: Waiting::Never, request: Request::Query("a @> b") },
        Turn { session: 1, waiting: Waiting::Compared, request: Request::Query("c") },
        Turn { session: 2, waiting: Waiting::Unspecified, request: Request::Pipeline(batches) },
    ];
    assert_eq!(turns, expected);
}

#[test]
fn a_server_sees_only_its_own_clauses() {
    let step = "a/*meridian b*//*postgresql c*/";
    assert_eq!(Dialect::Meridian.apply(step), "a b/*postgresql c*/");
    assert_eq!(Dialect::Postgres.apply(step), "a/*meridian b*/ c");
}

#[test]
fn a_printed_script_can_be_read_again() {
    let printed = text("program\n  1: a; b;; @2 c @3& d;; e");
    let steps = step::parse_script(&format!("-- a heading\n{printed}-- a difference\n"));
    assert_eq!((steps.len(), step::script(&steps)), (3, printed));
}

#[test]
fn an_answer_that_one_server_lacks_is_a_difference() {
    let outcome = |count: usize| Outcome {
        results: (0..count).map(|index| (index.to_string(), rows(&[]))).collect(),
        tables: rows(&[]),
    };
    assert!(Difference::between(outcome(1), outcome(2), RowOrder::Specified).is_some());
    assert!(Difference::between(outcome(2), outcome(1), RowOrder::Specified).is_some());
}

#[test]
fn a_call_may_have_the_rights_of_its_author_or_of_the_same_call_on_postgresql() {
    let call = |row: &str| roles::Call::parse(row).unwrap();
    let expected = [call("check|ann|bob"), call("view|ann|postgres")];

    for allowed in ["index|ann|ann", "check|ann|bob", "view|ann|bob"] {
        assert!(!call(allowed).exceeds(&expected), "{allowed}");
    }
    for excess in ["index|ann|bob", "check|ann|postgres"] {
        assert!(call(excess).exceeds(&expected), "{excess}");
    }
}
