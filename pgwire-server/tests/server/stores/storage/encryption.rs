//! `no_plaintext_on_disk`, through loads, kills, rotations and conversions.

use super::*;

/// No compression shortens it, and none of its parts occurs earlier in a row.
const MARKER: &str = "Zq7xK2vJ9wYp4RtB";

const CONTENTS: &str = "select count(*), sum(hashtext(t::text)) from t";

/// Puts the marker into names, keys, small values and values that are stored apart.
async fn load(client: &Client, first: u32) -> Result<()> {
    let create = format!("create table if not exists t (id int primary key, \"{MARKER}\" text unique, v text)");
    client.batch_execute(&create).await?;

    let last = first + 9_999;
    let rows = format!("select g, '{MARKER}' || g, repeat(md5(g::text), 8) from generate_series({first}, {last}) g");
    client.batch_execute(&format!("insert into t {rows}")).await?;
    let large = format!("update t set v = '{MARKER}' || repeat(md5(v), 20000) where id = {first}");
    Ok(client.batch_execute(&large).await?)
}

fn files_with_marker(data: &Path) -> Result<Vec<PathBuf>> {
    let has_marker = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(MARKER);
    Ok(files(data)?.into_iter().filter(|(_, bytes)| has_marker(bytes)).map(|(path, _)| path).collect())
}

async fn check_contents(data: &Path, flags: &[&str], expected: &[String]) -> Result<()> {
    let node = start(data, flags).await?;
    ensure!(rows(&node.connect().await?, CONTENTS).await? == expected, "{flags:?}");
    node.kill().await
}

async fn create_keys<const N: usize>(directory: &Path) -> Result<[String; N]> {
    let paths: [String; N] = std::array::from_fn(|number| format!("{}/key{number}", text(directory)));
    for path in &paths {
        run(&["store", "create-key", path]).await?;
    }
    ensure!(run(&["store", "create-key", &paths[0]]).await.is_err(), "a key file was replaced");
    Ok(paths)
}

#[tokio::test]
#[ignore = "slow"]
async fn no_file_holds_plaintext_after_kills_and_a_rotation() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let data = &directory.path().join("data");
    let [old, new] = &create_keys(directory.path()).await?;
    let (with_old, with_new) = (["--encryption-key-file", old], ["--encryption-key-command", &format!("cat {new}")]);

    let mut expected = Vec::new();
    for first in [0, 10_000] {
        let node = start(data, &with_old).await?;
        let client = node.connect().await?;
        load(&client, first).await?;
        ensure!(client.batch_execute("backup into 'nodelocal://1/clear'").await.is_err(), "a backup is in clear");
        expected = rows(&client, CONTENTS).await?;
        node.kill().await?;
    }
    check_refused(data, &[], "--encryption-key-file").await?;
    check_refused(data, &with_new, "--previous-encryption-key-file").await?;

    let rotating = [&with_new[..], &["--previous-encryption-key-file", old]].concat();
    let node = Node::launch(meridian(), data, &[&["start-single-node", "--insecure"], &rotating[..]].concat())?;
    node.logged("rotating the store's encryption key").await?;
    node.kill().await?;
    check_contents(data, &rotating, &expected).await?;

    check_refused(data, &with_old, "--encryption-key-file").await?;
    fs::remove_file(data.join("encryption"))?;
    check_refused(data, &with_old, "is encrypted with key").await?;
    check_contents(data, &with_new, &expected).await?;
    assert_eq!(files_with_marker(data)?, [] as [PathBuf; 0]);
    Ok(())
}

#[tokio::test]
#[ignore = "slow"]
async fn a_conversion_encrypts_and_decrypts_a_store() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let data = &directory.path().join("data");
    let [key] = &create_keys(directory.path()).await?;
    let with_key = ["--encryption-key-file", key];

    let node = start(data, &["--storage-engine", "fjall"]).await?;
    let client = node.connect().await?;
    load(&client, 0).await?;
    let expected = rows(&client, CONTENTS).await?;
    node.kill().await?;
    ensure!(!files_with_marker(data)?.is_empty(), "the search cannot find the marker");
    check_refused(data, &with_key, "its store is not encrypted").await?;

    // The console saves the names of tables, though not within a test's few seconds.
    std::fs::create_dir_all(data.join("console"))?;
    std::fs::write(data.join("console/history"), MARKER)?;
    convert(data, &with_key).await?;
    assert!(!data.join("console").exists());
    check_contents(data, &with_key, &expected).await?;
    assert_eq!(files_with_marker(data)?, [] as [PathBuf; 0]);

    ensure!(convert(data, &[]).await.is_err(), "a conversion needs no key");
    convert(data, &["--previous-encryption-key-file", key]).await?;
    check_contents(data, &[], &expected).await
}
