//! The interactive loop: prompt, line editing and history.

use std::io::BufRead;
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
const SECRET_MARKERS: [&str; 5] = ["password", "passphrase", "secret", "token=", "s3://"];

/// Input with one of these may change the names to complete.
const SCHEMA_MARKERS: [&str; 7] = ["create", "alter", "drop", "restore", "search_path", "\\c", "\\i"];

pub(crate) async fn run(shell: &mut Shell) -> Result<()> {
    let config = Config::builder().completion_type(CompletionType::List).history_ignore_space(true);
    let mut editor = Editor::<_, FileHistory>::with_config(config.max_history_size(HISTORY_ENTRIES)?.build())?;
    let mut history = history_file();
    if let Some(path) = &history {
        // It is missing at first.
        let _ = editor.load_history(path);
    }
    shell.session.catches_interrupts = true;
    shell.print_connection();
    eprintln!("Enter \\? for help, or \\q to quit.\n");

    let mut are_names_stale = true;
    loop {
        // Inside a transaction, the query would take its snapshot or could abort it.
        if are_names_stale && shell.session.status == Status::Idle {
            editor.set_helper(Some(SqlHelper(Names::load(&mut shell.session).await.unwrap_or_default())));
            are_names_stale = false;
        }
        let input = match editor.readline(&prompt(&shell.session)) {
            Err(ReadlineError::Interrupted) => continue,
            Err(ReadlineError::Eof) => return Ok(()),
            input => input?,
        };

        let lower_case = input.to_lowercase();
        are_names_stale |= SCHEMA_MARKERS.iter().any(|marker| lower_case.contains(marker));
        if !SECRET_MARKERS.iter().any(|marker| lower_case.contains(marker)) {
            editor.add_history_entry(&input)?;
            if let Some(Err(error)) = history.as_ref().map(|path| editor.append_history(path)) {
                eprintln!("The history is not saved: {error}");
                history = None;
            }
        }

        match run_input(shell, alias(&input)).await {
            Err(error) if error.is::<Quit>() => return Ok(()),
            Err(error) => eprintln!("{error:#}"),
            Ok(()) => {}
        }
        shell.restriction = None;
        if let Err(error) = shell.reconnect_if_lost().await {
            eprintln!("{error:#}");
        }
    }
}

/// An error discards the rest of the input, so that a pasted transaction never continues in a new session.
async fn run_input(shell: &mut Shell, input: &str) -> Result<()> {
    let mut pending = Splitter::default().push(input).into_iter();
    while let Some(text) = pending.next() {
        let copy_data: &mut dyn BufRead = &mut std::io::stdin().lock();
        if let Err(error) = commands::run(shell, &text, copy_data).await {
            let is_last = pending.len() == 0 || error.is::<Quit>();
            return Err(if is_last { error } else { anyhow::anyhow!("{error:#}\nThe rest of the input was not run.") });
        }
    }
    Ok(())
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

fn prompt(session: &Session) -> String {
    let status = match session.status {
        Status::Idle => "",
        Status::InTransaction => "*",
        Status::InFailedTransaction => "!",
        Status::Lost => "?",
    };
    format!("{}={status}> ", printable(session.target.database()))
}

struct SqlHelper(Names);

impl Completer for SqlHelper {
    type Candidate = String;

    fn complete(&self, line: &str, cursor: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(self.0.complete(&line[..cursor]))
    }
}

impl Validator for SqlHelper {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let mut splitter = Splitter::default();
        splitter.push(alias(context.input()));
        Ok(if splitter.is_unfinished() { ValidationResult::Incomplete } else { ValidationResult::Valid(None) })
    }
}

impl Hinter for SqlHelper {
    type Hint = String;
}

impl Highlighter for SqlHelper {}

impl Helper for SqlHelper {}
