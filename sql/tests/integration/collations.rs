//! Indexes whose keys were made by another version of their collation.

use clock::Tasks;
use sql::{SqlNode, SqlSettings};
use sql_types::Datum;
use txn::{ScanRequest, TxnOptions};

use crate::support::{in_runtime, node_configs, run, session};

/// Makes the descriptors say Swedish rules and other versions, while the keys stay in German order.
async fn change_rules(database: &txn::Database) {
    let transaction = database.begin(TxnOptions::default()).expect("the catalog is rewritten");
    let (start, end) = sql_catalog::descriptor_span();
    for row in transaction.scan(&ScanRequest::over(start, end)).await.expect("the catalog is rewritten").rows {
        let changed = String::from_utf8_lossy(&row.value)
            .replace(r#""unicode_version":"#, r#""unicode_version":1"#)
            .replace(r#""de""#, r#""sv""#)
            .replace(r#""is_deterministic":true},"version":"#, r#""is_deterministic":true},"version":9"#);
        transaction.put(row.key, changed.into_bytes().into()).await.expect("the catalog is rewritten");
    }
    transaction.commit().await.expect("the catalog is rewritten");
}

#[test]
fn outdated_keys_are_not_used_until_reindex() {
    for definition in [
        "(w text COLLATE rules PRIMARY KEY)",
        "(w text COLLATE rules UNIQUE)",
        "(w citext PRIMARY KEY)",
        "(w citext UNIQUE)",
        "(w text); CREATE UNIQUE INDEX ON t (lower(w))",
        "(w text COLLATE rules, n serial); CREATE UNIQUE INDEX ON t ((n * 0)) WHERE w > 'z'",
    ] {
        in_runtime(async {
            let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
            let mut configs = node_configs(2, 1, SqlSettings::default(), tasks.clone(), tasks, |_, sender| sender);
            let earlier = SqlNode::start(configs.remove(0)).await.unwrap();
            let setup = format!(
                "CREATE COLLATION rules (provider = icu, locale = 'de'); CREATE EXTENSION citext;
                 CREATE TABLE t {definition}; INSERT INTO t VALUES ('ö'), ('z')"
            );
            run(&mut session(&earlier).await, &setup).await.unwrap();
            change_rules(&configs[0].database).await;

            let later = SqlNode::start(configs.remove(0)).await.unwrap();
            let session = &mut session(&later).await;
            for code in ["55000", "23505"] {
                for rest in ["WHERE w = 'ö'", "WHERE w > 'z'", "ORDER BY w DESC LIMIT 1"] {
                    assert_eq!(
                        run(session, &format!("SELECT w::text AS found FROM t {rest}")).await.unwrap(),
                        [[Datum::from("ö")]]
                    );
                }
                assert_eq!(run(session, "INSERT INTO t VALUES ('ö')").await.unwrap_err().code, code);
                run(session, "REINDEX TABLE t").await.unwrap();
            }
        });
    }
}
