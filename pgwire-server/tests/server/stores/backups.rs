//! Restores backups written by earlier releases.
//!
//! Each `format` archive in `tests/backups` has the collections `cluster` and `encrypted`, the `contents` of the cluster, and a
//! `time` within the revision history of the encrypted collection.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::{read_everything, rows, statements, tar};
use crate::support::Node;

const FORMATS: [u32; 1] = [1];
const PASSPHRASE: &str = "encryption_passphrase = 'fixture'";

#[tokio::test]
async fn backups_of_every_format_restore() -> Result<()> {
    for format in FORMATS {
        let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/backups/format-{format}.tar.xz"));
        if !archive.exists() && std::env::var("MERIDIAN_UPDATE_GOLDEN").is_ok_and(|value| value == "1") {
            record(&archive).await?;
        }
        check(&archive).await.with_context(|| format!("backup format {format}"))?;
    }
    Ok(())
}

/// `tests/backups/release-0.3.sql` shows what the archive contains.
#[tokio::test]
async fn backups_of_release_0_3_restore() -> Result<()> {
    const SOURCE: &str = "from latest in 'nodelocal://1/shop'";
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let root = data.path().join("extern");
    fs::create_dir_all(&root)?;
    tar(&root, "-xf", &Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/backups/release-0.3.tar.xz"), &[])?;

    let client = node.connect().await?;
    rows(&client, &format!("show backup {SOURCE} with check_files")).await?;
    rows(&client, &format!("restore {SOURCE}")).await?;
    let shop = node.connect_to("shop").await?;
    let earlier = format!("{SOURCE} as of system time '{}'", rows(&shop, "table marks").await?.concat());
    rows(&client, &format!("restore database shop {earlier} with new_db_name = 'earlier'")).await?;

    for (database, totals) in [("shop", "12.00"), ("earlier", "11.00 20.00")] {
        let session = node.connect_to(database).await?;
        assert_eq!(rows(&session, "select total from orders order by id").await?.join(" "), totals);
        for statement in statements("../backups/release-0.3-read.sql")? {
            assert_eq!(rows(&session, &statement).await.context(statement.clone())?, ["t"], "{database}: {statement}");
        }
    }

    rows(&shop, &format!("restore table drafts {earlier}")).await?;
    assert_eq!(rows(&shop, "table drafts").await?, ["dropped later"]);
    rows(&client, &format!("restore table shop.public.pages {SOURCE} with into_db = 'postgres'")).await?;
    assert_eq!(rows(&client, "select id from pages where lower(plain(body)) = 'cafes'").await?, ["1"]);
    read_everything(&node).await.map(drop)
}

async fn check(archive: &Path) -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let root = data.path().join("extern");
    fs::create_dir_all(&root)?;
    tar(&root, "-xf", archive, &[])?;

    node.connect().await?.batch_execute("restore from latest in 'nodelocal://1/cluster'").await?;
    assert_eq!(contents(&node).await?, fs::read_to_string(root.join("contents"))?);

    let client = node.connect().await?;
    let appended = client.batch_execute("backup into latest in 'nodelocal://1/cluster'").await;
    ensure!(format!("{appended:?}").contains("taken in another cluster"), "{appended:?}");

    let time = fs::read_to_string(root.join("time"))?;
    client.batch_execute("drop table layered").await?;
    let restore = format!("restore table layered from latest in $1 as of system time $2 with {PASSPHRASE}");
    client.query(&restore, &[&"nodelocal://1/encrypted", &time]).await?;
    client.batch_execute("insert into layered (v) values ('new')").await?;
    assert_eq!(rows(&client, "select v from layered order by id").await?, ["kept", "second", "new"]);

    drop(client);
    node.stop().await
}

async fn record(archive: &Path) -> Result<()> {
    let data = tempfile::tempdir()?;
    let root = data.path().join("extern");
    let node = Node::start(data.path()).await?;
    for script in ["types.sql", "objects.sql"] {
        let client = node.connect().await?;
        for statement in statements(script)? {
            client.batch_execute(&statement).await.context(statement)?;
        }
    }

    let client = node.connect().await?;
    let back_up = async |into: &str| {
        client.batch_execute(&format!("backup {into} 'nodelocal://1/cluster'")).await?;
        let encrypted =
            format!("backup table layered {into} 'nodelocal://1/encrypted' with revision_history, {PASSPHRASE}");
        client.batch_execute(&encrypted).await
    };

    client.batch_execute("create table layered (id serial primary key, v text unique)").await?;
    client.batch_execute("insert into layered (v) values ('kept'), ('first'), ('deleted')").await?;
    back_up("into").await?;
    client.batch_execute("update layered set v = 'second' where id = 2; delete from layered where id = 3").await?;
    fs::write(root.join("time"), rows(&client, "select now()").await?.concat())?;
    client.batch_execute("update layered set v = 'third' where id = 2").await?;
    back_up("into latest in").await?;

    fs::write(root.join("contents"), contents(&node).await?)?;
    node.kill().await?;
    tar(&root, "-cJf", archive, &["cluster", "encrypted", "contents", "time"])
}

async fn contents(node: &Node) -> Result<String> {
    let relations = read_everything(node).await?;
    Ok(Vec::from_iter(relations.iter().map(|(name, rows)| format!("{name}\n{}", rows.join("\n")))).join("\n"))
}
