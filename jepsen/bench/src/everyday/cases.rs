//! The statements of the everyday cases, for tables of `n` rows.

use std::iter::repeat_n;

/// Untimed setup statements, and the statements that are timed.
pub(super) struct Case {
    pub name: &'static str,
    pub setup: Vec<String>,
    pub timed: Vec<String>,
}

impl Case {
    pub(super) fn new(name: &'static str) -> Case {
        Case { name, setup: Vec::new(), timed: Vec::new() }
    }

    /// Starts with an analyzed table `t`, whose indexed column `k` is in another order than its primary key.
    fn on_table(name: &'static str, n: u64) -> Case {
        let table = format!(
            "CREATE TABLE t (id int PRIMARY KEY, k int, v text);
             INSERT INTO t SELECT g, g * 7919::bigint % {n}, md5(g::text) FROM generate_series(1, {n}) g"
        );
        Case::new(name).setup([table.as_str(), "CREATE INDEX ON t (k)", "ANALYZE t"])
    }

    pub(super) fn setup(mut self, statements: impl IntoIterator<Item: Into<String>>) -> Case {
        self.setup.extend(statements.into_iter().map(Into::into));
        self
    }

    pub(super) fn time(mut self, statements: impl IntoIterator<Item: Into<String>>) -> Case {
        self.timed.extend(statements.into_iter().map(Into::into));
        self
    }
}

/// All everyday cases.
pub(super) fn all(n: u64) -> Vec<Case> {
    Vec::from_iter([writes(n), history(n), reads(n), documents(n), routines(n), schema(n)].into_iter().flatten())
}

fn writes(n: u64) -> Vec<Case> {
    const CHILD: &str =
        "CREATE TABLE c (id int PRIMARY KEY, t int REFERENCES t ON DELETE CASCADE); CREATE INDEX ON c (t)";
    const UPSERT: &str = "ON CONFLICT (id) DO UPDATE SET v = excluded.v";
    let batches = |from: u64, to: u64| (from..to).step_by(1000).map(|i| format!("generate_series({i}, {}) g", i + 999));
    vec![
        Case::on_table("update-all", n).time(["UPDATE t SET v = v || 'x'", "SELECT count(*) FROM t"]),
        Case::on_table("update-indexed", n).time(["UPDATE t SET k = k + 1", "SELECT sum(k) FROM t"]),
        Case::on_table("delete-half", n).time(["DELETE FROM t WHERE id % 2 = 0", "SELECT count(*) FROM t"]),
        Case::new("insert-uuid")
            .setup(["CREATE TABLE u (id uuid PRIMARY KEY, n int UNIQUE)"])
            .time(batches(0, n).map(|rows| format!("INSERT INTO u SELECT md5(g::text)::uuid, g FROM {rows}"))),
        Case::new("insert-serial")
            .setup(["CREATE TABLE s (id bigserial PRIMARY KEY, n int)"])
            .time((0..n.div_ceil(1000)).map(|_| "INSERT INTO s (n) SELECT generate_series(1, 1000)")),
        Case::on_table("upsert-batches", n).time(
            batches(n - n / 10, n + n / 10).map(|rows| format!("INSERT INTO t SELECT g, g, 'n' FROM {rows} {UPSERT}")),
        ),
        Case::on_table("insert-children", n)
            .setup([CHILD])
            .time([format!("INSERT INTO c SELECT g, 1 + g * 31 % {n} FROM generate_series(1, {}) g", n / 5)]),
        Case::on_table("cascade", n)
            .setup([CHILD, &format!("INSERT INTO c SELECT g, 1 + g / 4 FROM generate_series(1, {}) g", n / 5)])
            .time([format!("DELETE FROM t WHERE id <= {}", n / 20)]),
        Case::on_table("savepoints", n)
            .time(["BEGIN"])
            .time((0..n / 20).map(|i| format!("SAVEPOINT s; INSERT INTO t VALUES (-{i}, 0, ''); RELEASE s")))
            .time(["COMMIT"]),
    ]
}

fn history(n: u64) -> Vec<Case> {
    const TAKE: &str =
        "DELETE FROM q WHERE id = (SELECT id FROM q ORDER BY id FOR UPDATE SKIP LOCKED LIMIT 1) RETURNING id";
    let queue = format!(
        "CREATE TABLE q (id int PRIMARY KEY, body text);
         INSERT INTO q SELECT g, 'job' FROM generate_series(1, {n}) g"
    );
    vec![
        Case::new("queue-after-deletes")
            .setup([&queue, &format!("DELETE FROM q WHERE id <= {}", n.saturating_sub(1000)), "VACUUM ANALYZE q"])
            .time([TAKE; 200]),
        Case::new("scan-of-hot-rows")
            .setup(["CREATE TABLE h (id int PRIMARY KEY, n int); INSERT INTO h SELECT generate_series(1, 100), 0"])
            .setup((0..n / 100).map(|_| "UPDATE h SET n = n + 1"))
            .time(["SELECT sum(n) FROM h"; 1000]),
    ]
}

fn reads(n: u64) -> Vec<Case> {
    let scattered = Vec::from_iter((1..=n).step_by(5000).map(|id| id.to_string())).join(", ");
    let write = format!("UPDATE t SET v = 'w' WHERE id IN ({scattered})");
    let range = |i: u32| format!("SELECT max(v) FROM t WHERE k BETWEEN {} AND {}", i * 1000, i * 1000 + 999);
    let tenth = n / 10;
    let correlated = format!(
        "SELECT max((SELECT v FROM t b WHERE b.k > a.id ORDER BY b.k LIMIT 1))
         FROM t a WHERE id <= {tenth}"
    );
    let recursive = format!(
        "WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT id FROM r JOIN t ON id = i + 1 WHERE i < {tenth})
         SELECT count(*) FROM r"
    );
    vec![
        Case::on_table("first-scan", n).time(["SELECT count(*), max(v) FROM t WHERE v LIKE '%a%'"]),
        Case::on_table("scan-between-writes", n).time([write.as_str(), "SELECT max(v) FROM t"].repeat(10)),
        Case::on_table("index-then-rows", n).time((0..50).map(range)),
        Case::on_table("deep-offset", n)
            .time(repeat_n(format!("SELECT v FROM t ORDER BY k OFFSET {} LIMIT 10", n / 2), 5)),
        Case::on_table("min-max", n).time(["SELECT max(id), min(k) FROM t"; 100]),
        Case::on_table("correlated", n).time([correlated]),
        Case::on_table("recursive", n).time([recursive]),
        Case::on_table("window", n)
            .time(["SELECT sum(r) FROM (SELECT rank() OVER (PARTITION BY k % 100 ORDER BY v) r FROM t) x"; 3]),
    ]
}

fn documents(n: u64) -> Vec<Case> {
    const TABLE: &str = "CREATE TABLE d (id int PRIMARY KEY, j jsonb); CREATE INDEX ON d USING gin (j)";
    let insert = format!(
        "INSERT INTO d SELECT g, jsonb_build_object('a', g % 100, 'b', 'x' || g, 'c', ARRAY[g % 7, g % 11])
         FROM generate_series(1, {}) g",
        n / 5
    );
    vec![
        Case::on_table("json-agg", n).time(["SELECT length(jsonb_agg(to_jsonb(t))::text) FROM t"]),
        Case::new("gin-insert").setup([TABLE]).time([&insert]),
        Case::new("gin-search")
            .setup([TABLE, &insert, "VACUUM ANALYZE d"])
            .time((0..100).map(|i| format!(r#"SELECT count(*) FROM d WHERE j @> '{{"a": {i}, "c": [3]}}'"#))),
    ]
}

fn routines(n: u64) -> Vec<Case> {
    const TRIGGER: &str = "
        CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.v := upper(NEW.v); RETURN NEW; END';
        CREATE TRIGGER touch BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION touch()";
    vec![
        Case::on_table("row-trigger", n).setup([TRIGGER]).time([format!("UPDATE t SET k = k WHERE id <= {}", n / 5)]),
        Case::new("plpgsql-loop").time([format!(
            "DO 'DECLARE s bigint := 0; BEGIN FOR i IN 1..{} LOOP s := s + i % 7; END LOOP; END'",
            n * 5
        )]),
        Case::on_table("sql-function", n)
            .setup(["CREATE FUNCTION twice(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1 * 2'"])
            .time(["SELECT sum(twice(k)) FROM t"; 3]),
    ]
}

fn schema(n: u64) -> Vec<Case> {
    vec![
        Case::new("temp-tables")
            .time(["BEGIN; CREATE TEMP TABLE x (i int) ON COMMIT DROP; INSERT INTO x VALUES (1); COMMIT"; 100]),
        Case::on_table("alter-type", n).time(["ALTER TABLE t ALTER k TYPE bigint"]),
        Case::new("catalog")
            .setup(
                (0..n / 250)
                    .map(|i| format!("CREATE TABLE w{i} (id serial PRIMARY KEY, a text UNIQUE, b int, c date)")),
            )
            .time(
                (0..50).map(|i| format!("SELECT count(*) FROM information_schema.columns WHERE table_name = 'w{i}'")),
            ),
    ]
}
