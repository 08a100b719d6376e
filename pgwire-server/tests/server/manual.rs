//! Runs the SQL examples of `README.md` and `docs/`.
//!
//! Each page gets a fresh `meridian demo` cluster and one superuser session, in which its `sql` blocks run in order,
//! statement by statement. In a block fenced as `sql error=40001`, a statement must fail with that SQLSTATE; as in psql,
//! the statements after it still run. Any other error fails the test.
//!
//! - A page that contains `demo --global` in a `sh` block gets that cluster.
//! - A block may begin with psql's `\c DATABASE` or `\c DATABASE - - PORT`, with a default port of the demo.
//! - If a block fenced as `text output` follows, the block before it is repeated until its results contain each of
//!   those lines. Rows are printed as `a | b`, and followed by `(N rows)`. Other results are not compared.
//!
//! `MANUAL_PAGE=docs/sql/locking.md cargo test --workspace --test server manual` runs one page.

mod script;

use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use futures::{SinkExt, TryStreamExt};
use jepsen_harness::cluster::connect_to_database;
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::support::{Node, repository};
use script::{Statement, Transfer};

/// Turns a hanging statement into a failure.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The default SQL port of the demo's first node.
const DEMO_PORT: u16 = 7432;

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
    /// The arguments of a leading `\c`.
    connect: Option<String>,
    /// Lines that the results must eventually contain.
    output: Option<String>,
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
    let mut blocks: Vec<Block> = Vec::new();
    let mut events = Parser::new(markdown).into_offset_iter();
    while let Some((event, span)) = events.next() {
        let Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(fence))) = event else { continue };
        let (language, option) = fence.split_once([' ', ',']).unwrap_or((&fence, ""));
        let mut text = String::new();
        while let Some((Event::Text(piece), _)) = events.next() {
            text.push_str(&piece);
        }
        if option == "output" {
            blocks.last_mut().context("output must follow an SQL block")?.output = Some(text);
            continue;
        }
        if !language.eq_ignore_ascii_case("sql") {
            continue;
        }

        let line = markdown[..span.start].matches('\n').count() + 1;
        let expected_error = option.strip_prefix("error=").map(SqlState::from_code);
        ensure!(option.is_empty() || expected_error.is_some(), "line {line}: expected error=SQLSTATE, found {option}");

        let (connect, sql) = match text.strip_prefix("\\c ").and_then(|rest| rest.split_once('\n')) {
            Some((arguments, sql)) => (Some(arguments.to_owned()), sql.to_owned()),
            None => (None, text),
        };
        blocks.push(Block { line, sql, expected_error, connect, output: None });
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
    let mut scripts = markdown.split("```").filter(|piece| piece.starts_with("sh\n"));
    let global = scripts.any(|script| script.contains("demo --global")).then_some("--global");
    let demo = Node::demo(data.path(), global.as_slice()).await?;
    let (mut client, mut port) = (demo.connect().await?, demo.sql_port);
    for block in &blocks {
        if let Some(arguments) = &block.connect {
            let (database, new_port) = arguments.split_once(" - - ").unzip();
            if let Some(new_port) = new_port {
                port = demo.sql_port + (new_port.parse::<u16>()? - DEMO_PORT);
            }
            client = connect_to_database(([127, 0, 0, 1], port).into(), database.unwrap_or(arguments)).await?;
        }
        run_block(&client, block).await.with_context(|| format!("block at line {}", block.line))?;
    }
    Ok(blocks.len())
}

async fn wait_for_output(client: &Client, sql: &str, expected: &str) -> Result<()> {
    let print = |message| match message {
        SimpleQueryMessage::Row(row) => Vec::from_iter((0..row.len()).map(|at| row.get(at).unwrap_or(""))).join(" | "),
        SimpleQueryMessage::CommandComplete(rows) => format!("({rows} rows)"),
        _ => String::new(),
    };
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    loop {
        let messages = tokio::time::timeout(TIMEOUT, client.simple_query(sql)).await??;
        let lines = Vec::from_iter(messages.into_iter().map(print));
        if expected.lines().all(|wanted| lines.iter().any(|line| line.trim() == wanted.trim())) {
            return Ok(());
        }
        ensure!(tokio::time::Instant::now() < deadline, "expected:\n{expected}found:\n{}", lines.join("\n"));
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn run_block(client: &Client, block: &Block) -> Result<()> {
    if let Some(expected) = &block.output {
        return wait_for_output(client, &block.sql, expected).await;
    }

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
