//! Small temporary tables need no range.

use super::*;

#[test]
fn a_small_temporary_table_sends_no_request() {
    in_runtime(async {
        let (silence, silent) = watch::channel(false);
        let settings = SqlSettings { catalog_lease_ms: 600_000, ..SqlSettings::default() };
        let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
        let between = |_, range| -> Arc<dyn Sender> { Arc::new(Silence { range, silent: silent.clone() }) };
        let nodes = nodes_behind(1, 41, settings, tasks.clone(), tasks, between).await;

        let mut client = session(&nodes[0]).await;
        run(&mut client, "CREATE TABLE reserves_oids ()").await.expect("created");
        silence.send_replace(true);

        for statement in [
            "CREATE TEMP TABLE t (id serial PRIMARY KEY, v int)",
            "INSERT INTO t (v) SELECT generate_series(1, 100)",
            "CREATE UNIQUE INDEX ON t (v)",
            "BEGIN; SELECT * FROM t FOR UPDATE; UPDATE t SET v = -v; DELETE FROM t WHERE id > 10; COMMIT",
            "ALTER TABLE t ALTER v TYPE bigint",
            "CREATE TEMP TABLE u AS TABLE t",
            "TRUNCATE t",
            "DROP TABLE t",
        ] {
            in_time(&mut client, statement).await.expect(statement);
        }
        let sum = run(&mut client, "SELECT sum(v)::int FROM u").await.expect("read");
        assert_eq!(sum, [[sql_types::Datum::Int4(-55)]]);
    });
}
