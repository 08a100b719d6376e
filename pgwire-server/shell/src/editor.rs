//! The interactive loop: prompt, line editing and history.

use std::path::PathBuf;

use anyhow::Result;
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{CompletionType, Config, Context, Editor, Helper};

use crate::commands;
use crate::completion::Names;
use crate::report::printable;
use crate::session::{Session, Status};
use crate::shell::{Quit, Shell};
use crate::splitter::Splitter;

const HISTORY_ENTRIES: usize = 2_000;

/// Input with one of these stays out of the history.
const SECRET_MARKERS: [&str; 8] =
    ["password", "passphrase", "secret", "token=", "s3://", "postgres://", "postgresql://", "external connection "];

/// Input with one of these may change the names to complete.
const SCHEMA_MARKERS: [&str; 7] = ["create", "alter", "drop", "restore", "search_path", "\\c", "\\i"];

pub(crate) async fn run(shell: &mut Shell) -> Result<()> {
    let config = Config::builder().completion_type(CompletionType::List);
    let mut editor = Editor::<SqlHelper, FileHistory>::with_config(config.max_history_size(HISTORY_ENTRIES)?.build())?;
    let mut history = history_file();
    if let Some(path) = &history {
        // It is missing at first.
        let _ = editor.load_history(path);
    }
    shell.session.catches_interrupts = true;
    shell.print_connection();
    eprintln!("Enter \\? for commands, \\h for SQL, or \\q to quit.\n");

    let mut splitter = Splitter::default();
    let mut are_names_stale = true;
    let mut is_private = false;
    editor.set_helper(Some(SqlHelper::default()));
    loop {
        let helper = editor.helper_mut().expect("the helper was set");
        helper.splitter = splitter.clone();
        // Inside a transaction, the query would take its snapshot or could abort it.
        if are_names_stale && shell.session.status == Status::Idle {
            helper.names = Names::load(&mut shell.session).await.unwrap_or_default();
            are_names_stale = false;
        }
        let input = match editor.readline(&prompt(&shell.session, &splitter)) {
            Err(ReadlineError::Interrupted) => {
                splitter = Splitter::default();
                continue;
            }
            Err(ReadlineError::Eof) => return Ok(()),
            input => input?,
        };

        // A leading space keeps a statement out of the history, even if commands later continue or edit it.
        let is_command = splitter.unfinished().is_none() && input.starts_with('\\');
        if splitter.unfinished().is_none() && !is_command {
            is_private = input.starts_with(' ');
        }
        let mut record = |entry: &str, is_private: bool| {
            let lower_case = entry.to_lowercase();
            are_names_stale |= SCHEMA_MARKERS.iter().any(|marker| lower_case.contains(marker));
            if !is_private && !SECRET_MARKERS.iter().any(|marker| lower_case.contains(marker)) {
                add_to_history(&mut editor, &mut history, entry);
            }
        };
        record(&format!("{}{input}", splitter.unfinished().unwrap_or_default()), is_private && !is_command);

        match run_input(shell, &mut splitter, &input).await {
            Err(error) if error.is::<Quit>() => return Ok(()),
            Err(error) => eprintln!("{error:#}"),
            Ok(()) => {}
        }
        if let Some(text) = shell.edited_text.take() {
            record(text.trim_end(), is_private);
            if let Some(unfinished) = splitter.unfinished() {
                eprintln!("{}", printable(unfinished.trim_end()));
            }
        }
        shell.restriction = None;
        if let Err(error) = shell.reconnect_if_lost().await {
            eprintln!("{error:#}");
        }
    }
}

/// An error discards the rest of the input, so that a pasted transaction never continues in a new session.
async fn run_input(shell: &mut Shell, splitter: &mut Splitter, input: &str) -> Result<()> {
    push_input(splitter, input);
    let Err(error) = commands::run_complete(shell, splitter, &mut std::io::stdin().lock()).await else { return Ok(()) };

    // A following `\g` or `\e` means the interrupted statement, and must not repeat the one before it.
    if let Some(interrupted) = splitter.unfinished() {
        interrupted.clone_into(&mut shell.previous_statement);
    }

    let mut rest = std::mem::take(splitter);
    let is_last = error.is::<Quit>() || (rest.next().is_none() && rest.unfinished().is_none());
    Err(if is_last { error } else { anyhow::anyhow!("{error:#}\nThe rest of the input was not run.") })
}

fn push_input(splitter: &mut Splitter, input: &str) {
    let input = if splitter.unfinished().is_some() { input } else { alias(input) };
    splitter.push(&format!("{input}\n"));
}

/// After a failure, the history is kept only in memory.
fn add_to_history(editor: &mut Editor<SqlHelper, FileHistory>, file: &mut Option<PathBuf>, entry: &str) {
    let added = editor.add_history_entry(entry);
    if let Err(error) = added.and_then(|_| file.as_ref().map_or(Ok(()), |path| editor.append_history(path))) {
        eprintln!("The history is not saved: {error}");
        *file = None;
    }
}

/// Words that newcomers try.
fn alias(input: &str) -> &str {
    match input.trim().trim_end_matches(';') {
        "exit" | "quit" => "\\q",
        "help" => "\\?",
        _ => input,
    }
}

fn history_file() -> Option<PathBuf> {
    match std::env::var_os("MERIDIAN_HISTORY") {
        Some(path) => (!path.is_empty()).then(|| path.into()),
        None => Some(std::env::home_dir()?.join(".meridian_history")),
    }
}

fn prompt(session: &Session, splitter: &Splitter) -> String {
    let mark = if splitter.unfinished().is_some() { '-' } else { '=' };
    let status = match session.status {
        Status::Idle => "",
        Status::InTransaction => "*",
        Status::InFailedTransaction => "!",
        Status::Lost => "?",
    };
    format!("{}{mark}{status}> ", printable(session.target.database()))
}

#[derive(Default)]
struct SqlHelper {
    names: Names,
    /// Holds the statement that a command left unfinished, which the input continues.
    splitter: Splitter,
}

impl Completer for SqlHelper {
    type Candidate = String;

    fn complete(&self, line: &str, cursor: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(self.names.complete(&line[..cursor]))
    }
}

impl Validator for SqlHelper {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let mut splitter = self.splitter.clone();
        push_input(&mut splitter, context.input());
        let is_ready = splitter.any(|text| text.starts_with('\\')) || splitter.unfinished().is_none();
        Ok(if is_ready { ValidationResult::Valid(None) } else { ValidationResult::Incomplete })
    }
}

impl Hinter for SqlHelper {
    type Hint = String;
}

impl Highlighter for SqlHelper {}

impl Helper for SqlHelper {}
