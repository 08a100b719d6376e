//! `\e`: edits a statement or a file in the user's editor.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use tokio::process::Command;

use crate::shell::Shell;
use crate::splitter::Splitter;

/// Replaces the unfinished statement with the saved text, which is then read as input. Without a save, nothing runs.
pub(crate) async fn run(shell: &mut Shell, splitter: &mut Splitter, arguments: &[&str]) -> Result<()> {
    let is_line = |argument: &str| argument.parse::<u32>().is_ok();
    let (path, line) = match *arguments {
        [] => (None, None),
        [line] if is_line(line) => (None, Some(line)),
        [path] => (Some(path), None),
        [path, line] if is_line(line) => (Some(path), Some(line)),
        _ => bail!("usage: \\e [FILE] [LINE]"),
    };

    let saved = match path {
        Some(path) => edit_file(Path::new(path), line).await?,
        None => edit_text(splitter.unfinished().unwrap_or(&shell.previous_statement), line).await?,
    };
    if saved.is_some() || path.is_some() {
        splitter.replace_unfinished(saved.as_deref().unwrap_or_default());
    }
    shell.edited_text = saved;
    Ok(())
}

async fn edit_text(text: &str, line: Option<&str>) -> Result<Option<String>> {
    let file = tempfile::Builder::new().prefix("meridian-").suffix(".sql").tempfile();
    let mut file = file.context("cannot create a temporary file")?;
    if !text.is_empty() {
        writeln!(file, "{}", text.trim_end())?;
    }

    // A quick save must change the time, even where the file system's clock is coarse.
    file.as_file().set_modified(SystemTime::now() - Duration::from_secs(2))?;
    edit_file(file.path(), line).await
}

/// Returns the file's text if the editor saved it.
async fn edit_file(path: &Path, line: Option<&str>) -> Result<Option<String>> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.trim().is_empty());
    let editor = ["PSQL_EDITOR", "EDITOR", "VISUAL"].into_iter().find_map(variable).unwrap_or_else(|| "vi".to_owned());
    let line_flag = variable("PSQL_EDITOR_LINENUMBER_ARG").unwrap_or_else(|| "+".to_owned());
    let position = line.map(|line| format!("{line_flag}{line}")).unwrap_or_default();

    let version = || fs::metadata(path).ok().map(|file| (file.len(), file.modified().ok()));
    let before = version();

    // The editor's name may include options, so sh splits it. The path is passed without being interpreted.
    let script = format!("exec {editor} {position} \"$1\"");
    let status = Command::new("/bin/sh").arg("-c").arg(script).arg("sh").arg(path).status().await?;
    ensure!(status.success(), "the editor {editor:?} failed ({status}); EDITOR chooses another");

    if version() == before {
        return Ok(None);
    }
    fs::read_to_string(path).map(Some).with_context(|| format!("cannot read {}", path.display()))
}
