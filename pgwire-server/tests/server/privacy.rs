//! Other users of the machine cannot read a store, and clients cannot forge log lines.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use tempfile::TempDir;

use crate::support::Node;

/// A path and everything below it.
fn tree(path: &Path) -> Vec<PathBuf> {
    let children = fs::read_dir(path).into_iter().flatten().flatten();
    children.flat_map(|entry| tree(&entry.path())).chain([path.to_owned()]).collect()
}

fn mode(path: &Path) -> Result<u32> {
    Ok(fs::metadata(path)?.permissions().mode() & 0o777)
}

#[tokio::test]
async fn new_and_existing_stores_are_private() -> Result<()> {
    let home = TempDir::new()?;
    let data = home.path().join("data");
    Node::start(&data).await?.stop().await?;
    for path in tree(&data) {
        assert_eq!(mode(&path)? & 0o077, 0, "{}", path.display());
    }

    for (before, after) in [(0o755, 0o700), (0o750, 0o750)] {
        for path in tree(&data) {
            fs::set_permissions(path, Permissions::from_mode(0o755))?;
        }
        fs::set_permissions(&data, Permissions::from_mode(before))?;
        Node::start(&data).await?.stop().await?;

        assert_eq!(mode(&data)?, after);
        for path in [tree(&data.join("engine")), tree(&data.join("log"))].concat() {
            assert_eq!(mode(&path)? & !after, 0, "{}", path.display());
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_user_name_stays_within_its_log_line() -> Result<()> {
    for (format, escaped) in
        [("--log-format=text", r"a\nb\rc\u{2028}d\u{1b}[2K"), ("--log-format=json", r"a\nb\rc\u2028d\u001b[2K")]
    {
        let data = TempDir::new()?;
        let node = Node::start_with(data.path(), &["start-single-node", "--insecure", format]).await?;
        let mut config = tokio_postgres::Config::new();
        config.host("127.0.0.1").port(node.sql_port).dbname("postgres").user("a\nb\rc\u{2028}d\x1b[2K");
        assert!(config.connect(tokio_postgres::NoTls).await.is_err());

        let log = node.log();
        assert!(log.contains(escaped), "{log}");
        assert!(!log.contains(['\r', '\u{2028}', '\x1b']), "{log}");
    }
    Ok(())
}
