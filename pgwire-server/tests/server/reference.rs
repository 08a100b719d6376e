//! The generated pages of `docs/reference` match the binary. `MERIDIAN_UPDATE_DOCS=1` rewrites them.

use anyhow::{Context, Result, ensure};

use crate::support::{Node, meridian, repository};

#[tokio::test]
async fn the_cli_page_is_current() -> Result<()> {
    check_page("cli").await
}

#[tokio::test]
async fn the_settings_page_is_current() -> Result<()> {
    check_page("settings").await
}

#[tokio::test]
async fn the_metrics_page_is_current() -> Result<()> {
    check_page("metrics").await
}

#[tokio::test]
async fn every_cluster_setting_of_a_running_node_is_documented() -> Result<()> {
    let page = generate("settings").await?;
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;

    let settings = node.connect().await?.query("SHOW CLUSTER SETTINGS", &[]).await?;
    ensure!(!settings.is_empty(), "the node lists no cluster settings");
    for name in settings.iter().map(|row| row.get::<_, &str>(0)) {
        ensure!(page.contains(&format!("| `{name}` |")), "{name} is not in the settings reference");
    }
    Ok(())
}

async fn generate(name: &str) -> Result<String> {
    let output = meridian().args(["debug", "reference", name]).output().await?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

async fn check_page(name: &str) -> Result<()> {
    let generated = generate(name).await?;

    let page = format!("docs/reference/{name}.md");
    let path = repository().join(&page);
    if std::env::var_os("MERIDIAN_UPDATE_DOCS").is_some_and(|value| value == "1") {
        std::fs::write(&path, &generated)?;
    }

    let committed = std::fs::read_to_string(&path).with_context(|| format!("cannot read {page}"))?;
    let equal_lines = committed.lines().zip(generated.lines()).take_while(|(one, other)| one == other).count();
    ensure!(
        committed == generated,
        "{page} is stale from line {}; run MERIDIAN_UPDATE_DOCS=1 cargo test --workspace --test server reference",
        equal_lines + 1
    );
    Ok(())
}
