//! What only the trees show: how operators group, what is kept beside them, and that they print as they were meant. What PostgreSQL
//! answers is in the corpus of `sql`.

use std::fmt::Write;

use sql_error::stack::LEVELS_MAX;
use sqlparser::ast::{Expr, VisitMut, VisitorMut};

use super::*;

/// An expression with parentheses around each operator and its operands.
fn grouped(text: &str) -> String {
    struct Grouper;
    impl VisitorMut for Grouper {
        type Break = ();
        fn post_visit_expr(&mut self, expr: &mut Expr) -> std::ops::ControlFlow<()> {
            if !matches!(expr, Expr::Identifier(_) | Expr::Value(_) | Expr::Nested(_)) {
                *expr = Expr::Nested(Box::new(expr.clone()));
            }
            std::ops::ControlFlow::Continue(())
        }
    }
    let mut expr = parse_expression(text).expect(text);
    let _ = expr.visit(&mut Grouper);
    expr.to_string()
}

fn only(text: &str) -> Statement {
    parse(text).expect(text).remove(0)
}

/// The code, the message and the position of a text's error.
fn error_of(text: &str) -> String {
    let error = parse(text).expect_err(text);
    let mut told = format!("{} {}", error.code, error.message);
    error.position.iter().for_each(|position| write!(told, " @{position}").expect("a string takes it"));
    told
}

#[test]
fn operators_group_as_in_postgresql() {
    for (text, groups) in [
        ("a is distinct from b and c", "((a IS DISTINCT FROM b) AND c)"),
        ("not a = b is null", "(NOT ((a = b) IS NULL))"),
        ("a or b and not c or d", "((a OR (b AND (NOT c))) OR d)"),
        ("a = b like c || d", "(a = (b LIKE (c || d)))"),
        ("a ~ b || c", "((a ~ b) || c)"),
        ("a | b & c # d << 1 + 2", "((((a | b) & c) # d) << (1 + 2))"),
        ("-a ^ 2 ^ 3 * 4", "((((-a) ^ 2) ^ 3) * 4)"),
        ("-a::int", "(-(a::INT))"),
        ("~a + 1 & b", "((~(a + 1)) & b)"),
        ("a + b at time zone c collate d", "(a + (b AT TIME ZONE (c COLLATE d)))"),
        ("a between b and c and d", "((a BETWEEN b AND c) AND d)"),
        ("a between b and c = d", "((a BETWEEN b AND c) = d)"),
        ("a isnull notnull", "((a IS NULL) IS NOT NULL)"),
        ("a>-1", "(a > (-1))"),
        ("a operator(pg_catalog.*) b + c", "(a OPERATOR(pg_catalog.*) (b + c))"),
    ] {
        assert_eq!(grouped(text), groups, "{text}");
    }
}

#[test]
fn kept_expressions_are_read_as_they_were_printed() {
    for text in [
        "- -1 + ~ -a",
        r"a <> '''''' and b <> '\''' and c <> E'\\\n' and d <> $$'$$",
        "a not between symmetric 1 and b + 2 = c",
        "a not like b escape c || d or a similar to 'x' escape '!' or a ilike any (b)",
        "trim(leading from a) || trim(both 'x' from a) || trim(a, 'x') || substring(a for 2 from 1) || substring(a for 1)",
        "interval '1' day to second(2) + interval '1.5' second(0) + interval(2) '1'",
        "extract(year from timestamp(3) with time zone '2020-01-01') + extract('day' from current_timestamp(2))",
        "char 'abc' || a::national character varying(3) || b::int array[2] || \"select\".\"A\"[1:][:2]",
        "case a when 1 then array[[1], [2]] end is not distinct from (row(1, 2)).f1",
    ] {
        let expr = parse_expression(text).expect(text);
        assert_eq!(parse_expression(&expr.to_string()), Ok(expr), "{text}");
    }
}

#[test]
fn what_earlier_builds_kept_is_still_read() {
    let long = "c".repeat(70);
    for text in ["desc <> ''", "a < b = c", "Ä > 1_000", &long] {
        assert_eq!(parse_expression(text).map(|expr| expr.to_string()).as_deref(), Ok(text));
    }
    assert_eq!(parse_expression("a +").map_err(|error| error.code), Err("42601"));
}

#[test]
fn errors_name_the_token_and_its_position() {
    for (text, error) in [
        ("select 1 from", "42601 syntax error at end of input @14"),
        ("select 'ä';\nselect (1; select 2", "42601 syntax error at or near \";\" @22"),
        ("select 1 < 2 < 3", "42601 syntax error at or near \"<\" @14"),
        ("select case when 1 then 2 From t", "42601 syntax error at or near \"From\" @27"),
        ("select case when (1 2) then 2 end", "42601 syntax error at or near \"2\" @21"),
        ("create table user (x int)", "42601 syntax error at or near \"user\" @14"),
        ("select from from 'open", "42601 syntax error at or near \"from\" @13"),
        ("select 1 /* /* */", "42601 unterminated /* comment at or near \"/* /* */\" @10"),
        ("select $a$b", "42601 unterminated dollar-quoted string at or near \"$a$b\" @8"),
        ("select 123abc", "42601 trailing junk after numeric literal at or near \"123abc\" @8"),
        ("create or replace rule r as", "0A000 CREATE RULE is not supported"),
        ("create nothing", "42601 syntax error at or near \"nothing\" @8"),
    ] {
        assert_eq!(error_of(text), error, "{text}");
    }
}

#[test]
fn each_statement_has_its_own_text_and_annotations() {
    let long = "N".repeat(64);
    let text =
        format!("; /* ; */ insert into t overriding system value values (';') -- ;\n;; insert into {long} values (1)");
    let statements = parse(&text).expect("it parses");
    let overrides = |statement: &Statement| match &**statement.kind {
        StatementKind::Dml(dml::Dml { body: dml::Body::Write(write), .. }) => {
            matches!(&write.command, dml::Command::Insert(insert) if insert.columns.overrides_system_value)
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(statements[0].sql(), "insert into t overriding system value values (';')");
    assert_eq!(statements.iter().map(overrides).collect::<Vec<_>>(), [true, false]);
    assert!(statements[0].annotations.truncated_names.is_empty());
    assert_eq!(statements[1].annotations.truncated_names, [long.to_lowercase()]);
}

#[test]
fn two_keys_of_one_column_have_their_own_bucket_counts() {
    let statement = only("create table t (a int primary key using hash with (bucket_count = 4) unique using hash)");
    let StatementKind::Table(table) = &**statement.kind else { panic!("{statement:?}") };
    let crate::TableStatement::Create { elements, .. } = &**table else { panic!("{statement:?}") };
    let crate::TableElement::Column(column) = &elements[0] else { panic!("{statement:?}") };
    let counts = column.options.iter().map(|option| match &option.option {
        ddl::ColumnOption::PrimaryKey(key) | ddl::ColumnOption::Unique(key) => {
            key.sharding.as_ref()?.bucket_count.as_deref()
        }
        other => panic!("{other:?}"),
    });
    assert_eq!(counts.collect::<Vec<_>>(), [Some("4"), None]);
}

#[test]
fn the_past_is_named_wherever_a_clause_ends() {
    for text in [
        "select 1 # ",
        "select * from t # x where a",
        "select * from t x # join u # on true # where a # order by 1 # ",
        "select * from (select * from t #) s join f() # using (a) #",
        "copy (select * from t #) to stdout",
        "begin read only, # ",
        "show tables #",
    ] {
        assert!(only(&text.replace('#', "as of system time '-1s'")).as_of.is_some(), "{text}");
    }
}

/// On a stack much smaller than any of the trees needs.
#[test]
fn depth_is_bounded_and_width_is_not() {
    let test = || {
        let (many, around) =
            (4 * LEVELS_MAX, |open: &str, close: &str, n: usize| open.repeat(n) + "1" + &close.repeat(n));
        let chain = "+1".repeat(LEVELS_MAX / 2);
        for text in [
            around("(", ")", many),
            around("- ", "", many),
            around("not ", "", many),
            around("", " isnull", many),
            around("", "::int", many),
            around("f(", ")", many),
            around("(select ", ")", many),
            around("case when ", " then 1 end", many),
            around("1, 1 union select ", "", many),
            around("(", &format!("{chain})"), 100),
            format!("array{}", around("[", "]", many)),
            format!("1 from {}", around("(", ")", many)),
            format!("1 from {}", around("t join ", " on true", many)),
            format!("1 group by {}", around("grouping sets (", ")", many)),
            format!("({})", around("with w as (", ") select 1", many)),
            format!("({})", around("with w as (insert into t ", ") select 1", many)),
        ] {
            assert_eq!(error_of(&format!("select {text}")), "54001 stack depth limit exceeded", "{text:.40}");
        }
        assert_eq!(error_of(&format!("select 1{chain})")).get(..5), Some("42601"));
        assert!(only(&format!("select {}", around("(", " is distinct from 1)", LEVELS_MAX / 3))).levels() > 1_000);
        assert!(only(&format!("select {}", around("a or ", "", 100_000))).levels() < 100);
        assert!(only(&format!("select {}", around("1, ", "", 100_000))).levels() < 10);
    };
    let thread = std::thread::Builder::new().stack_size(256 << 10).spawn(test);
    thread.expect("a thread starts").join().expect("all were answered");
}
