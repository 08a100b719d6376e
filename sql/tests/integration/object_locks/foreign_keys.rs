//! The table locks that writes take at the other ends of their foreign keys.

use super::{cluster, ok, outcome};

const FAMILY: &str = "CREATE TABLE child (id int PRIMARY KEY, t int REFERENCES t ON DELETE CASCADE, n int);
    CREATE TABLE grandchild (child int REFERENCES child);
    CREATE TABLE derived (n int, t int GENERATED ALWAYS AS (n + 1) STORED REFERENCES t);
    CREATE TABLE triggered (n int, t int REFERENCES t);
    CREATE FUNCTION move() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.t = NEW.n; RETURN NEW; END';
    CREATE TRIGGER g BEFORE UPDATE ON triggered FOR EACH ROW EXECUTE FUNCTION move();
    INSERT INTO child VALUES (1, 1, 1); INSERT INTO derived VALUES (5); INSERT INTO triggered VALUES (5, 5)";

#[tokio::test(start_paused = true)]
async fn only_a_write_that_can_change_a_key_locks_its_other_end() {
    const NONE: [&str; 3] = ["ok", "ok", "ok"];
    const ROW_SHARE: [&str; 3] = ["ok", "55P03", "55P03"];
    const ROW_EXCLUSIVE: [&str; 3] = ["55P03", "55P03", "55P03"];
    let cases = [
        ("INSERT INTO child VALUES (2, 2)", "t", ROW_SHARE),
        ("UPDATE child SET t = 2", "t", ROW_SHARE),
        ("UPDATE child SET n = 2", "t", NONE),
        ("DELETE FROM child", "t", NONE),
        ("UPDATE derived SET n = 7", "t", ROW_SHARE),
        ("UPDATE triggered SET n = 7", "t", ROW_SHARE),
        ("UPDATE t SET b = 0", "child", NONE),
        ("INSERT INTO t VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET b = 0", "child", NONE),
        ("INSERT INTO t VALUES (2, 1) ON CONFLICT (id) DO UPDATE SET id = 0", "child", ROW_SHARE),
        ("UPDATE t SET id = 0 WHERE id = 2", "grandchild", NONE),
        ("MERGE INTO t USING other ON t.id = other.id WHEN MATCHED THEN DELETE", "child", ROW_EXCLUSIVE),
        ("WITH gone AS (DELETE FROM t WHERE id = 1) SELECT 1", "grandchild", ROW_SHARE),
    ];

    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, FAMILY).await;
    for (write, table, expected) in cases {
        ok(&mut a, &format!("BEGIN; {write}")).await;
        for (mode, expected) in ["SHARE", "EXCLUSIVE", "ACCESS EXCLUSIVE"].into_iter().zip(expected) {
            let lock = format!("BEGIN; LOCK {table} IN {mode} MODE NOWAIT");
            assert_eq!(outcome(&mut b, &lock).await, expected, "{lock} after {write}");
            ok(&mut b, "ROLLBACK").await;
        }
        ok(&mut a, "ROLLBACK").await;
    }
}
