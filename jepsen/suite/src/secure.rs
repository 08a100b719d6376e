//! A cluster with certificates, as its operator and libpq meet it: who comes in, and who does not.
//!
//! What is changed through one node is asked of the other at once, since an acknowledged change holds everywhere.

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use jepsen_harness::cluster::{Cluster, child_command};
use tokio::process::Child;

const ADMIN: &str = "user=postgres sslcert=own/client.postgres.crt sslkey=own/client.postgres.key";
const ANN: &str = "user=ann password=sécret";
const WRONG_PASSWORD: &str = "password authentication failed";
/// The second node's; the first has none.
const RULES: &str =
    "hostnossl all ann 127.0.0.1/32 password\nhost all +barred all reject\nhostssl all all all cert-password\n";

/// The node that is asked, how, the statement, and a part of what psql has to print.
const STEPS: &[(usize, &str, &str, &str)] = &[
    (0, ADMIN, "CREATE USER ann PASSWORD 'sécret'; CREATE ROLE barred; CREATE TABLE t AS SELECT 'in' AS a", "SELECT 1"),
    (1, "user=ann password=sécret channel_binding=require", "SELECT 'as ' || current_user", "as ann"),
    (0, "user=ann password=sécret channel_binding=disable", "SELECT 'as ' || current_user", "as ann"),
    (0, "user=ann password=secret", "", WRONG_PASSWORD),
    (0, "user=nobody password=sécret", "", WRONG_PASSWORD),
    (0, "user=postgres password=sécret", "", WRONG_PASSWORD),
    (0, "user=ann sslcert=own/client.postgres.crt sslkey=own/client.postgres.key", "", "no password supplied"),
    (0, "user=postgres sslcert=other/client.postgres.crt sslkey=other/client.postgres.key", "", "SSL"),
    (0, "user=ann password=sécret sslmode=disable", "", "no authentication rule"),
    (1, "user=ann password=sécret sslmode=disable", "SELECT 'as ' || current_user", "as ann"),
    (1, "user=ann password=secret sslmode=disable", "", WRONG_PASSWORD),
    (1, ANN, "TABLE t", "permission denied for table t"),
    (1, ANN, "SHOW RANGES", "must be superuser"),
    (1, ANN, "SET CLUSTER SETTING cluster.replication_factor = 1", "must be superuser"),
    (0, ADMIN, "GRANT pg_read_all_data TO ann; ALTER ROLE ann SET lock_timeout = '7s'", "ALTER ROLE"),
    (1, ANN, "SELECT a || current_setting('lock_timeout') FROM t", "in7s"),
    (0, ADMIN, "REVOKE pg_read_all_data FROM ann", "REVOKE ROLE"),
    (1, ANN, "TABLE t", "permission denied for table t"),
    (0, ADMIN, "GRANT barred TO ann", "GRANT ROLE"),
    (1, ANN, "", "rejects the connection"),
    (1, ADMIN, "REVOKE CONNECT ON DATABASE postgres FROM PUBLIC", "REVOKE"),
    (0, ANN, "", "permission denied for database"),
    (1, ADMIN, "GRANT CONNECT ON DATABASE postgres TO ann; ALTER ROLE ann CONNECTION LIMIT 0", "ALTER ROLE"),
    (0, ANN, "", "too many connections"),
    (1, ADMIN, "ALTER ROLE ann NOLOGIN", "ALTER ROLE"),
    (0, ANN, "", "not permitted to log in"),
    (1, ADMIN, "ALTER ROLE ann LOGIN CONNECTION LIMIT -1 VALID UNTIL '2001-01-01'", "ALTER ROLE"),
    (0, ANN, "", WRONG_PASSWORD),
];

/// Where the commands run, and the ports of two nodes: SQL, RPC and HTTP.
struct Site {
    binary: PathBuf,
    folder: PathBuf,
    ports: [[u16; 3]; 2],
}

pub(super) async fn check(cluster: &mut Cluster) -> Result<String> {
    let listeners = (0..6).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<Vec<_>, _>>()?;
    let free = listeners.into_iter().map(|listener| Ok(listener.local_addr()?.port())).collect::<Result<Vec<_>>>()?;
    let (config, ports) = (cluster.config(), std::array::from_fn(|node| std::array::from_fn(|at| free[3 * node + at])));
    let site = Site { binary: config.binary.canonicalize()?, folder: config.directory.join("secure"), ports };
    site.make_certificates().await?;
    let exposed = site.meridian("start-single-node --advertise-addr 0.0.0.0:7433");
    let exited = tokio::time::timeout(Duration::from_secs(30), exposed).await;
    ensure!(matches!(exited, Ok(Ok(false))), "a node starts beyond loopback without --certs-dir or --insecure");
    let _nodes = [site.start(0, "")?, site.start(1, " --hba-file rules")?];
    let init = format!("init --host 127.0.0.1:{} --certs-dir own", ports[0][1]);
    eventually(|| site.meridian(&init)).await?;
    for node in 0..2 {
        eventually(|| async { Ok(site.psql(node, ADMIN, "SELECT 'ready'").await?.trim() == "ready") }).await?;
    }
    for (certificates, is_let_in) in
        [(" --certs-dir own", true), ("", false), (" --certs-dir other", false), (" --certs-dir user", false)]
    {
        let status = format!("node status --host 127.0.0.1:{}{certificates}", ports[1][1]);
        ensure!(site.meridian(&status).await? == is_let_in, "`meridian {status}` does not end as it should");
    }
    for (node, how, statement, expected) in STEPS {
        let said = site.psql(*node, how, statement).await?;
        ensure!(said.contains(expected), "`{statement}` with {how}: expected `{expected}` in: {said}");
    }
    Ok(format!("{} log-ins end as they should; only a node's certificate opens the nodes' port", STEPS.len()))
}

impl Site {
    /// `own` are the cluster's. Those in `other` are of another authority, and `user` poses as a node with a user's; both trust the cluster's.
    async fn make_certificates(&self) -> Result<()> {
        std::fs::create_dir_all(self.folder.join("user"))?;
        std::fs::write(self.folder.join("rules"), RULES)?;
        for directory in ["own", "other"] {
            for what in ["create-ca", "create-node localhost", "create-client postgres", "create-client node"] {
                ensure!(
                    self.meridian(&format!("cert {what} --certs-dir {directory} --ca-key {directory}.key")).await?,
                    "{what} fails"
                );
            }
        }
        for (from, to) in [
            ("ca.crt", "other/ca.crt"),
            ("ca.crt", "user/ca.crt"),
            ("client.node.crt", "user/node.crt"),
            ("client.node.key", "user/node.key"),
        ] {
            std::fs::copy(self.folder.join("own").join(from), self.folder.join(to))?;
        }
        Ok(())
    }

    /// Whether a command succeeds.
    async fn meridian(&self, words: &str) -> Result<bool> {
        Ok(child_command(&self.binary)
            .args(words.split(' '))
            .current_dir(&self.folder)
            .output()
            .await?
            .status
            .success())
    }

    fn start(&self, node: usize, more: &str) -> Result<Child> {
        let [sql, rpc, http] = self.ports[node].map(|port| format!("127.0.0.1:{port}"));
        let join = self.ports.map(|ports| format!("127.0.0.1:{}", ports[1])).join(",");
        let words = format!(
            "start --certs-dir own --data n{node} --clock-error 0 --join {join} --sql-addr {sql} --rpc-addr {rpc} --http-addr {http}{more}"
        );
        let log = std::fs::File::create(self.folder.join(format!("n{node}.log")))?;
        Ok(child_command(&self.binary)
            .args(words.split(' '))
            .current_dir(&self.folder)
            .stdout(Stdio::null())
            .stderr(log)
            .kill_on_drop(true)
            .spawn()?)
    }

    /// All that psql prints.
    async fn psql(&self, node: usize, how: &str, statement: &str) -> Result<String> {
        let target = format!(
            "host=localhost hostaddr=127.0.0.1 port={} dbname=postgres sslmode=verify-full sslrootcert=own/ca.crt {how}",
            self.ports[node][0]
        );
        let output = child_command("psql")
            .args(["-XAtw", "-d", &target, "-c", statement])
            .current_dir(&self.folder)
            .output()
            .await?;
        Ok(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }
}

async fn eventually<F: Future<Output = Result<bool>>>(holds: impl Fn() -> F) -> Result<()> {
    for _ in 0..240 {
        if holds().await? {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    bail!("the nodes do not come up within a minute")
}
