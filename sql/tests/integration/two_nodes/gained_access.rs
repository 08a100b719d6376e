//! A historical read shows a role nothing that it could read neither then nor now, and still shows it the rest.

use sql::Session;

use crate::support::{in_runtime, run, session, two_nodes};

/// In all statements, `@` stands for the reader. Its schema has the same name.
const SCHEMA: &str =
    "CREATE ROLE @; CREATE ROLE @_team; CREATE SCHEMA @; GRANT USAGE ON SCHEMA @ TO @, @_team; SET search_path = @;
    CREATE TABLE t (id int PRIMARY KEY, body text, visits int); INSERT INTO t VALUES (1, 'open', 0), (2, 'secret', 0)";

const GRANT: &str = "GRANT SELECT ON t TO @";
const DELETE: &str = "DELETE FROM t WHERE id = 2";
const POLICY: &str = "GRANT SELECT ON t TO @; ALTER TABLE t ENABLE ROW LEVEL SECURITY;
    CREATE FUNCTION is_open(int) RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN $1 = 1; END';
    CREATE POLICY p ON t USING (is_open(id)); CREATE POLICY team ON t TO @_team USING (true)";

/// The statements before the snapshot, those that then reveal the second row, and the relation that shows it.
const GAINS: &[(&str, &str, &str)] = &[
    ("", GRANT, "t"),
    ("GRANT SELECT (id) ON t TO @", GRANT, "t"),
    ("", "ALTER TABLE t OWNER TO @", "t"),
    ("", "GRANT pg_read_all_data TO @", "t"),
    ("GRANT SELECT ON t TO @_team", "GRANT @_team TO @", "t"),
    ("GRANT SELECT ON t TO @; REVOKE USAGE ON SCHEMA @ FROM @", "GRANT USAGE ON SCHEMA @ TO @", "t"),
    (POLICY, "ALTER POLICY p ON t USING (true)", "t"),
    (POLICY, "ALTER TABLE t DISABLE ROW LEVEL SECURITY", "t"),
    (POLICY, "ALTER ROLE @ BYPASSRLS", "t"),
    (POLICY, "GRANT @_team TO @", "t"),
    (POLICY, "CREATE OR REPLACE FUNCTION is_open(int) RETURNS bool LANGUAGE sql AS 'SELECT true'", "t"),
    ("CREATE VIEW v AS TABLE t", "GRANT SELECT ON v TO @", "v"),
    ("CREATE VIEW v AS TABLE t; ALTER VIEW v OWNER TO @", GRANT, "v"),
    (
        "CREATE VIEW v WITH (security_invoker) AS TABLE t; GRANT SELECT ON v TO @",
        "ALTER VIEW v RESET (security_invoker)",
        "v",
    ),
    (
        "CREATE VIEW v AS SELECT * FROM t WHERE pg_has_role('@_team', 'member'); GRANT SELECT ON v TO @",
        "GRANT @_team TO @",
        "v",
    ),
    ("CREATE FUNCTION f() RETURNS SETOF t STABLE LANGUAGE sql AS 'TABLE t'", GRANT, "f()"),
    ("CREATE FUNCTION f() RETURNS SETOF t LANGUAGE plpgsql AS 'BEGIN RETURN QUERY TABLE t; END'", GRANT, "f()"),
    ("", "CREATE FUNCTION f() RETURNS SETOF t SECURITY DEFINER LANGUAGE sql AS 'TABLE t'", "f()"),
];

/// A superuser and a reader on different nodes, with a new schema for each case.
struct Fixture {
    admin: Session,
    reader: Session,
    case: usize,
    time: String,
}

impl Fixture {
    async fn start(&mut self, before: &str) {
        self.case += 1;
        self.change(&format!("{SCHEMA}; {before}")).await;
        let now = run(&mut self.admin, "SELECT now()::text, pg_sleep(0.01)").await.expect("the time");
        self.time = now[0][0].as_str().expect("text").to_owned();
        self.query("RESET SESSION AUTHORIZATION; SET SESSION AUTHORIZATION @; SET search_path = @").await.expect("set");
    }

    async fn change(&mut self, statements: &str) {
        // A change of roles returns only when both nodes have the whole catalog.
        for text in [statements, "ALTER ROLE @ LOGIN"] {
            run(&mut self.admin, &text.replace('@', &format!("r{}", self.case))).await.expect(text);
        }
    }

    /// The sorted values of the first column, or the SQLSTATE.
    async fn query(&mut self, text: &str) -> Result<String, &'static str> {
        let rows =
            run(&mut self.reader, &text.replace('@', &format!("r{}", self.case))).await.map_err(|error| error.code)?;
        let mut values = Vec::from_iter(rows.iter().filter_map(|row| row[0].as_str()));
        values.sort_unstable();
        Ok(values.join(" "))
    }

    async fn past(&mut self, query: &str) -> String {
        let text = format!("{query} AS OF SYSTEM TIME '{}'", self.time);
        self.query(&text).await.unwrap_or_else(str::to_owned)
    }
}

#[test]
fn new_access_covers_only_the_rows_that_are_still_there() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let mut test =
            Fixture { admin: session(&one).await, reader: session(&two).await, case: 0, time: String::new() };

        for (before, gain, source) in GAINS {
            let query = format!("SELECT body FROM {source}");
            test.start(before).await;
            test.change(&format!("{gain}; INSERT INTO t VALUES (3, 'new', 0)")).await;
            assert_eq!(test.past(&query).await, "open secret", "{before}; {gain}");

            test.change(DELETE).await;
            assert_eq!(test.past(&query).await, "42501", "{before}; {gain}");
        }

        values_are_lost_in_many_ways(&mut test).await;
        unrelated_changes_do_not_matter(&mut test).await;
        conditions_see_only_the_rows_of_a_new_view(&mut test).await;
    });
}

async fn values_are_lost_in_many_ways(test: &mut Fixture) {
    let partition = "CREATE TABLE p (LIKE t) PARTITION BY LIST (id); ALTER TABLE p ATTACH PARTITION t DEFAULT";
    for (before, after, query) in [
        (partition, "ALTER TABLE p DETACH PARTITION t; GRANT SELECT ON p TO @", "SELECT body FROM p"),
        (
            "CREATE TABLE p (LIKE t); ALTER TABLE t INHERIT p",
            "ALTER TABLE t NO INHERIT p; GRANT SELECT ON p TO @",
            "SELECT count(*) FROM p",
        ),
        ("", "ALTER TABLE t DROP body; ALTER TABLE t OWNER TO @", "SELECT t::text FROM t"),
        (
            "",
            "UPDATE t SET body = ''; GRANT SELECT ON t TO @",
            "SELECT id FROM t NATURAL JOIN (SELECT 'secret' body) s",
        ),
    ] {
        test.start(before).await;
        test.change(after).await;
        assert_eq!(test.past(query).await, "42501", "{after}");
    }

    test.start("GRANT SELECT ON t TO @_team").await;
    test.change(&format!("{DELETE}; GRANT @_team TO @")).await;
    test.query("SET ROLE @_team").await.expect("it is a member");
    assert_eq!(test.past("SELECT body FROM t").await, "42501");

    test.start("COMMIT; ANALYZE t").await;
    test.change("ALTER TABLE t DROP body; ALTER TABLE t OWNER TO @").await;
    assert_eq!(test.past("SELECT histogram_bounds::text FROM pg_stats").await, "");
}

async fn conditions_see_only_the_rows_of_a_new_view(test: &mut Fixture) {
    test.start("CREATE TABLE shown AS SELECT 1 n; CREATE VIEW v AS SELECT t.* FROM t JOIN shown ON id + n = 2").await;
    test.change(&format!("{DELETE}; GRANT SELECT ON v TO @")).await;

    // The cast's error would quote the deleted row.
    assert_eq!(
        test.past("SELECT body FROM (SELECT * FROM v WHERE replace(body, 'open', '1')::int = 1) s").await,
        "open"
    );
}

async fn unrelated_changes_do_not_matter(test: &mut Fixture) {
    for (before, after) in [
        ("", "GRANT SELECT ON t TO @; UPDATE t SET visits = 1; ALTER TABLE t RENAME body TO content"),
        ("GRANT SELECT (body) ON t TO @", "DELETE FROM t; ALTER TABLE t OWNER TO @"),
        // One row was visible then, and the other is now.
        (POLICY, "DELETE FROM t WHERE id = 1; ALTER POLICY p ON t USING (true)"),
    ] {
        test.start(before).await;
        test.change(after).await;
        assert_eq!(test.past("SELECT body FROM t").await, "open secret", "{after}");
    }
}

#[test]
#[ignore = "slow"]
fn a_follower_read_moves_past_a_grant_instead_of_failing() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let mut test =
            Fixture { admin: session(&one).await, reader: session(&two).await, case: 0, time: String::new() };
        test.start("").await;
        // The table must be older than the snapshot.
        test.change("SELECT pg_sleep_for(now() - follower_read_timestamp())").await;
        test.change(&format!("{DELETE}; {GRANT}")).await;

        let query = "SELECT body FROM t AS OF SYSTEM TIME follower_read_timestamp()";
        assert_eq!(test.query(query).await, Ok("open".to_owned()));
    });
}
