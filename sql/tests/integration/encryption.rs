//! A node with an encrypted store writes no user data to its disk in clear.

use sql::types::Datum;
use sql::{SqlNode, SqlSettings};

use crate::support::{self, in_runtime, run, session};

async fn nodes(count: u64, is_encrypted: bool) -> Vec<SqlNode> {
    support::nodes(count, 41, SqlSettings { is_encrypted, query_memory_bytes: 16 << 20, ..SqlSettings::default() })
        .await
}

/// Whether a spill file begins with bytes that contain the marker. Files without a name are found by their descriptors.
#[cfg(target_os = "linux")]
#[allow(clippy::disallowed_methods, reason = "temporary files bypass the simulated disk")]
fn is_on_disk(marker: &str) -> bool {
    use std::io::Read;
    use std::path::{Path, PathBuf};

    let list = |directory: &Path| directory.read_dir().expect("listed").flatten().map(|entry| entry.path());
    let is_unnamed = |path: &PathBuf| path.read_link().is_ok_and(|file| file.to_string_lossy().ends_with("(deleted)"));
    let is_spill = |path: &PathBuf| path.to_string_lossy().contains("/meridian-spill-");
    let unnamed = list(Path::new("/proc/self/fd")).filter(is_unnamed);
    let named = list(&std::env::temp_dir()).filter(is_spill);

    // Other tests delete their files meanwhile.
    unnamed.chain(named).filter(|path| path.is_file()).any(|path| {
        let mut start = Vec::new();
        let read = std::fs::File::open(path).and_then(|file| file.take(256 << 10).read_to_end(&mut start));
        read.is_ok() && String::from_utf8_lossy(&start).contains(marker)
    })
}

#[cfg(target_os = "linux")]
#[test]
fn the_spills_of_a_query_are_encrypted() {
    in_runtime(async {
        for is_encrypted in [false, true] {
            let node = nodes(1, is_encrypted).await.remove(0);
            let mut client = session(&node).await;
            let marker = format!("{is_encrypted:_>10}{:010}", std::process::id());
            let sort = format!("SELECT repeat('{marker}', 200) || g, g FROM generate_series(1, 6000) g ORDER BY 1");

            run(&mut client, &format!("BEGIN; DECLARE c NO SCROLL CURSOR FOR {sort}; FETCH c")).await.expect("opened");
            assert_eq!(is_on_disk(&marker), !is_encrypted);

            let last = run(&mut client, "MOVE 5998 c; FETCH c").await.expect("fetched");
            assert_eq!(last[0][1], Datum::Int4(999));

            run(&mut client, "ROLLBACK").await.expect("rolled back");
            run(&mut client, "SET temp_file_limit = 100").await.expect("set");
            assert_eq!(run(&mut client, &sort).await.expect_err("it exceeds the limit").code, "53400");
        }
    });
}

#[test]
fn a_node_stores_only_encrypted_backups() {
    in_runtime(async {
        let nodes = nodes(2, true).await;
        let mut client = session(&nodes[0]).await;
        run(&mut client, "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (7)").await.expect("created");
        run(&mut client, "CREATE EXTERNAL CONNECTION own AS 'nodelocal://1/c'").await.expect("created");

        for statement in [
            "BACKUP TABLE t INTO 'nodelocal://1/b' WITH detached",
            "BACKUP TABLE t INTO 'external://own/b' WITH detached",
            "CREATE SCHEDULE FOR BACKUP TABLE t INTO 'nodelocal://1/b' RECURRING '@daily'",
            // The gateway accepts this one, and the other node refuses its first file.
            "BACKUP TABLE t INTO 'nodelocal://2/b'",
        ] {
            let error = run(&mut client, statement).await.expect_err(statement);
            assert!(error.code == "42501" && error.message.contains("encryption_passphrase"), "{statement}: {error:?}");
        }

        let place = "'nodelocal://2/b' WITH encryption_passphrase = 'secret'";
        for statement in [
            format!("BACKUP TABLE t INTO {place}"),
            "DROP TABLE t".into(),
            format!("RESTORE TABLE t FROM LATEST IN {place}"),
        ] {
            run(&mut client, &statement).await.expect(&statement);
        }
        assert_eq!(run(&mut client, "TABLE t").await.expect("read"), [[Datum::Int4(7)]]);
    });
}
