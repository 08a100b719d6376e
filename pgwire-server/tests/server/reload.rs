//! SIGHUP and `pg_reload_conf()` reload access rules and certificates, and keep the previous ones if a file is invalid.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_postgres::error::SqlState;

use crate::support::{Node, eventually, meridian, run};

/// Creates a CA and a node certificate, and returns the `--certs-dir` flag for them.
pub async fn create_certificates(directory: &Path) -> Result<String> {
    let flag = format!("--certs-dir={}", directory.display());
    let key = format!("--ca-key={}/ca.key", directory.display());
    run(&["cert", "create-ca", &flag, &key]).await?;
    run(&["cert", "create-node", "127.0.0.1", &flag, &key]).await?;
    Ok(flag)
}

/// Whether the SQL port shows a certificate from the directory's CA.
async fn is_trusted_by(node: &Node, directory: &Path) -> Result<bool> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(pem::parse(fs::read(directory.join("ca.crt"))?)?.into_contents().into())?;
    let config = rustls::ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();

    let mut socket = TcpStream::connect(("127.0.0.1", node.sql_port)).await?;
    socket.write_all(&[8_u32, 80_877_103].map(u32::to_be_bytes).concat()).await?;
    assert_eq!(socket.read_u8().await?, b'S');
    Ok(tokio_rustls::TlsConnector::from(Arc::new(config)).connect("127.0.0.1".try_into()?, socket).await.is_ok())
}

#[tokio::test]
async fn access_rules_are_reloaded() -> Result<()> {
    let home = TempDir::new()?;
    let rules = home.path().join("hba");
    fs::write(&rules, "host all postgres all trust")?;
    let flag = format!("--hba-file={}", rules.display());
    let node = Node::start_with(&home.path().join("data"), &["start-single-node", "--insecure", &flag]).await?;
    let admin = node.connect().await?;
    admin.batch_execute("CREATE USER ann").await?;

    for (text, cause) in [("host all all all trust\nhost all all all ldap", "line 2: method"), ("", "has no rule")] {
        fs::write(&rules, text)?;
        node.signal(libc::SIGHUP)?;
        node.logged(cause).await?;
        assert!(node.log_in("ann", "postgres").await.is_err());
        node.connect().await?;
    }

    fs::write(&rules, "host all ann all trust")?;
    admin.batch_execute("SELECT pg_reload_conf()").await?;
    node.logged("reloaded access rules").await?;
    assert!(node.log_in("postgres", "postgres").await.is_err());
    let denied = node.log_in("ann", "postgres").await?.batch_execute("SELECT pg_reload_conf()").await;
    assert_eq!(denied.expect_err("ann is no superuser").code(), Some(&SqlState::INSUFFICIENT_PRIVILEGE));
    Ok(admin.batch_execute("SELECT 1").await?)
}

#[tokio::test]
async fn a_node_with_the_wrong_certificates_joins_after_a_reload() -> Result<()> {
    let home = TempDir::new()?;
    let [right, wrong] = ["right", "wrong"].map(|name| home.path().join(name));
    let right_flag = create_certificates(&right).await?;
    let wrong_flag = create_certificates(&wrong).await?;
    let first = Node::launch(meridian(), &home.path().join("n1"), &["start-single-node", &right_flag])?;
    first.logged("ready: psql").await?;
    let second =
        Node::launch(meridian(), &home.path().join("n2"), &["start", &wrong_flag, "--join", &first.rpc_address()])?;
    second.logged("ca.crt").await?;

    let error = run(&["node", "status", "--host", &first.rpc_address()]).await.expect_err("it has no certificate");
    assert!(error.to_string().contains("pass --certs-dir"), "{error}");

    // A rotation that is only partly done changes nothing.
    for (file, cause) in [("node.crt", "does not fit"), ("node.key", "not valid under the CA")] {
        fs::copy(right.join(file), wrong.join(file))?;
        second.signal(libc::SIGHUP)?;
        second.logged(cause).await?;
    }
    assert!(is_trusted_by(&second, &wrong).await?);

    fs::copy(right.join("ca.crt"), wrong.join("ca.crt"))?;
    second.signal(libc::SIGHUP)?;
    second.logged("ready: psql").await?;
    assert!(is_trusted_by(&second, &right).await?);
    eventually(async || run(&["node", "status", &right_flag, "--host", &second.rpc_address()]).await.is_ok()).await
}

#[tokio::test]
async fn the_expiry_metric_follows_a_reload() -> Result<()> {
    let home = TempDir::new()?;
    let certificates = home.path().join("certs");
    let flag = create_certificates(&certificates).await?;
    let node = Node::launch(meridian(), &home.path().join("data"), &["start-single-node", &flag])?;
    node.logged("ready:").await?;
    let expiry = async |name: &str| {
        crate::health::metric(&node, &format!("certificate_expiry_timestamp_seconds{{certificate=\"{name}\"}}")).await
    };
    let leaf = expiry("node").await?;
    assert_eq!(((expiry("ca").await? - leaf) / 86_400.0).round() as u64, 1830);

    // The earliest certificate of a bundle counts.
    let bundle = [fs::read(certificates.join("ca.crt"))?, fs::read(certificates.join("node.crt"))?].concat();
    fs::write(certificates.join("ca.crt"), bundle)?;
    node.signal(libc::SIGHUP)?;
    eventually(async || expiry("ca").await.is_ok_and(|first| first <= leaf)).await
}
