//! Runs the SQL examples of `README.md` and `docs/`.
//!
//! Each page gets a fresh `meridian demo` cluster and one superuser session, in which its `sql` blocks run in order,
//! statement by statement. In a block fenced as `sql error=40001`, a statement must fail with that SQLSTATE; as in psql,
//! the statements after it still run. Any other error fails the test. Results are not compared.
//!
//! `MANUAL_PAGE=docs/sql/locking.md cargo test --workspace --test server manual` runs one page.

mod script;

use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use futures::{SinkExt, TryStreamExt};
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag};
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use crate::support::{Node, repository};
use script::{Statement, Transfer};

/// Turns a hanging statement into a failure.
const TIMEOUT: Duration = Duration::from_secs(120);

#[tokio::test]
async fn every_sql_example_runs() -> Result<()> {
    let mut blocks_run = 0;
    let mut failures = Vec::new();
    for page in selected_pages()? {
        match run_page(&std::fs::read_to_string(repository().join(&page))?).await {
            Ok(blocks) => blocks_run += blocks,
            Err(error) => failures.push(format!("{page}: {error:#}")),
        }
    }

    ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
    ensure!(blocks_run > 0, "found no SQL examples");
    println!("{blocks_run} blocks passed");
    Ok(())
}

#[tokio::test]
async fn a_block_passes_only_with_the_outcome_it_declares() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;

    for (fence, sql, passes) in [
        ("sql", "CREATE TABLE t (k int PRIMARY KEY);\nCOPY t FROM stdin;\n1\n\\.\nCOPY t TO STDOUT;", true),
        ("sql error=23505", "BEGIN; INSERT INTO t VALUES (1); ROLLBACK;", true),
        ("sql", "SELECT 1", true),
        ("sql", "SELECT 1; SELECT 1 / 0", false),
        ("sql error=40001", "SELECT 1", false),
        ("sql error=40001", "SELECT 1 / 0", false),
    ] {
        let result = run_block(&client, &sql_blocks(&format!("```{fence}\n{sql}\n```"))?[0]).await;
        assert_eq!(result.is_ok(), passes, "{fence}: {sql}: {result:?}");
    }
    assert!(sql_blocks("```sql eror=40001\nSELECT 1\n```").is_err());
    Ok(())
}

struct Block {
    /// The line of the opening fence.
    line: usize,
    sql: String,
    expected_error: Option<SqlState>,
}

/// Paths from the repository's root: of all pages, or of the one in `MANUAL_PAGE`.
fn selected_pages() -> Result<Vec<String>> {
    let mut pages = vec!["README.md".to_owned()];
    find_pages(&repository().join("docs"), &mut pages)?;
    pages.sort();

    let Ok(only) = std::env::var("MANUAL_PAGE") else { return Ok(pages) };
    jepsen_harness::require_known("page", &[&only], &pages.iter().map(String::as_str).collect::<Vec<_>>())?;
    Ok(vec![only])
}

fn find_pages(directory: &Path, pages: &mut Vec<String>) -> Result<()> {
    for entry in directory.read_dir()? {
        let path = entry?.path();
        if path.is_dir() {
            find_pages(&path, pages)?;
        } else if path.extension().is_some_and(|extension| extension == "md") {
            pages.push(path.strip_prefix(repository())?.display().to_string());
        }
    }
    Ok(())
}

fn sql_blocks(markdown: &str) -> Result<Vec<Block>> {
    let mut blocks = Vec::new();
    let mut events = Parser::new(markdown).into_offset_iter();
    while let Some((event, span)) = events.next() {
        let Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(fence))) = event else { continue };
        let (language, option) = fence.split_once([' ', ',']).unwrap_or((&fence, ""));
        if !language.eq_ignore_ascii_case("sql") {
            continue;
        }

        let line = markdown[..span.start].matches('\n').count() + 1;
        let expected_error = option.strip_prefix("error=").map(SqlState::from_code);
        ensure!(option.is_empty() || expected_error.is_some(), "line {line}: expected error=SQLSTATE, found {option}");

        let mut sql = String::new();
        while let Some((Event::Text(text), _)) = events.next() {
            sql.push_str(&text);
        }
        blocks.push(Block { line, sql, expected_error });
    }
    Ok(blocks)
}

/// Returns the number of blocks. Stops at the first that fails, since later ones depend on it.
async fn run_page(markdown: &str) -> Result<usize> {
    let blocks = sql_blocks(markdown)?;
    if blocks.is_empty() {
        return Ok(0);
    }

    let data = tempfile::tempdir()?;
    let demo = Node::demo(data.path()).await?;
    let client = demo.connect().await?;
    for block in &blocks {
        run_block(&client, block).await.with_context(|| format!("block at line {}", block.line))?;
    }
    Ok(blocks.len())
}

async fn run_block(client: &Client, block: &Block) -> Result<()> {
    let mut pending_error = block.expected_error.as_ref();
    for statement in script::split(&block.sql)? {
        let result = tokio::time::timeout(TIMEOUT, execute(client, &statement)).await;
        let Err(error) = result.with_context(|| statement.sql.to_owned())? else { continue };
        match error.as_db_error() {
            Some(error) if Some(error.code()) == block.expected_error.as_ref() => pending_error = None,
            Some(error) => bail!("{}\n{} {error}", statement.sql, error.code().code()),
            None => return Err(error).context(statement.sql.to_owned()),
        }
    }

    match pending_error {
        Some(expected) => bail!("expected error {}, but every statement succeeded", expected.code()),
        None => Ok(()),
    }
}

async fn execute(client: &Client, statement: &Statement<'_>) -> Result<(), tokio_postgres::Error> {
    match statement.transfer {
        Transfer::None => client.batch_execute(statement.sql).await,
        Transfer::CopyOut => client.copy_out(statement.sql).await?.try_collect::<Vec<_>>().await.map(drop),
        Transfer::CopyIn(data) => {
            let mut sink = pin!(client.copy_in(statement.sql).await?);
            sink.send(Bytes::copy_from_slice(data.as_bytes())).await?;
            sink.finish().await.map(drop)
        }
    }
}
