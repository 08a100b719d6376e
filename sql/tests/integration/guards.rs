//! The plans that the guards against errors leave alone. The corpus's `guarding-conditions.slt` and `folded-calls.slt`
//! test the guards' results.

use crate::support::{self, in_runtime, run, session};

const SCHEMA: &[&str] = &[
    "CREATE TABLE accounts (id int PRIMARY KEY, balance numeric, created timestamptz, code text, meta jsonb)",
    "CREATE INDEX ON accounts (((meta ->> 'k')::int))",
    "CREATE UNIQUE INDEX suffixed ON accounts ((code || replace('a', 'a', 'b')))",
    "INSERT INTO accounts SELECT g, g, '2026-01-01', g, jsonb_build_object('k', g) FROM generate_series(1, 200) g",
    "CREATE TABLE orders (id int PRIMARY KEY, account int, quantity int, price numeric)",
    "CREATE INDEX ON orders (account)",
    "INSERT INTO orders SELECT g, g % 200 + 1, g % 7 + 1, g % 100 FROM generate_series(1, 1000) g",
    "CREATE VIEW totals AS SELECT *, quantity * price AS total FROM orders",
    "CREATE FUNCTION has_cheap_order(int) RETURNS bool LANGUAGE sql STABLE
     AS 'SELECT EXISTS (SELECT FROM orders WHERE account = $1 AND price / quantity < 5)'",
    "ANALYZE",
];

/// Conditions on `accounts` that need no guard.
const HARMLESS: &[&str] = &[
    "balance * 2 + 1 > id - 1",
    "balance / 2 > id % 2",
    "balance::int > 0",
    "created + interval '1 day' > now()",
    "created::date = '2026-01-01'",
    "extract(year FROM created) = 2026",
    "substr(code, 1, 2) = '10'",
];

/// Conditions on `accounts` that fail on ordinary data.
const FALLIBLE: &[&str] = &[
    "code::int > 0",
    "(meta -> 'other')::int > 0",
    "1 / balance > 0",
    "7 % id > 0",
    "sqrt(balance) > 1",
    "date '2026-02-01' - created::date > 30",
    "'10' LIKE code",
    "substr(code, 1, id - 5) = '10'",
];

/// Asserts that each query's plan has the given text.
fn assert_plans(cases: Vec<(String, &str)>) {
    in_runtime(async {
        let node = support::nodes(1, 32, support::without_sweeps()).await.remove(0);
        let mut session = session(&node).await;
        for statement in SCHEMA {
            run(&mut session, statement).await.expect(statement);
        }

        for (query, expected) in &cases {
            let rows = run(&mut session, &format!("EXPLAIN {query}")).await.expect(query);
            let plan = Vec::from_iter(rows.iter().filter_map(|row| row[0].as_str())).join("\n");
            assert!(plan.contains(expected), "no {expected:?} in the plan of {query}\n{plan}");
        }
    });
}

#[test]
fn in_becomes_a_join_unless_it_guards_a_condition() {
    let query = |condition| format!("SELECT id FROM accounts WHERE id IN (SELECT account FROM orders) AND {condition}");
    let safe = ["(meta ->> 'k')::int = 5", "id = 5 AND code::int > 0"];
    let view = "SELECT id FROM totals WHERE total > 10 AND id < 9 AND EXISTS (SELECT FROM accounts WHERE id = account)";

    let mut cases = vec![(view.to_owned(), "Join")];
    cases.extend(HARMLESS.iter().chain(&safe).map(|condition| (query(*condition), "Join")));
    cases.extend(FALLIBLE.iter().map(|condition| (query(*condition), "SubPlan")));
    assert_plans(cases);
}

/// The division in the function's own body does not count.
#[test]
fn a_call_is_inlined_unless_it_guards_a_condition() {
    let query = |condition| format!("SELECT id FROM accounts WHERE has_cheap_order(id) AND {condition}");
    let inlined = HARMLESS.iter().map(|condition| (query(condition), "SubPlan"));
    let called = FALLIBLE.iter().map(|condition| (query(condition), "has_cheap_order("));
    assert_plans(inlined.chain(called).collect());
}

#[test]
fn a_subquery_over_grouping_sets_uses_an_index_on_a_folded_call() {
    let lookup = "SELECT id FROM accounts WHERE code || replace('a', 'a', 'b') = '1b'";
    assert_plans(vec![(format!("SELECT ({lookup}) FROM orders GROUP BY ROLLUP (quantity)"), "using suffixed")]);
}
