//! Runs scripts and backslash commands.

use std::fs::File;
use std::io::{BufRead, BufReader, Write, stdout};
use std::path::Path;

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::ValueEnum;

use crate::output::Format;
use crate::report::printable;
use crate::shell::{Quit, Shell};
use crate::splitter::Splitter;
use crate::{describe, external_editor, help, watch};

const INCLUDE_DEPTH_MAX: usize = 16;

pub(crate) const HELP: &str = r"A statement ends with a semicolon. Tab completes names, Ctrl-R searches the history, and Ctrl-C cancels.

  \h [STATEMENT]            show a statement's syntax, or list the statements
  \g \gx                    run the unfinished statement, or else the last one; \gx prints records
  \watch [SECONDS] [c=N]    repeat it every 2 seconds, or as given, until Ctrl-C or N runs
  \e [FILE] [LINE]          edit it, or a file, in $EDITOR, and run what is saved
  \p \r                     print it; discard the unfinished statement
  \sf FUNCTION              show a function's definition; \sf+ numbers the lines of its body
  \d NAME, \d+ NAME         describe a table, view, index or sequence; + adds its definition
  \d \dt \di \dv \dm \ds    list relations, tables, indexes, views, materialized views, sequences
  \l \dn \df \dT \dx        list databases, schemas, functions, types, extensions
  \du \dp                   list roles, privileges; all lists take a pattern such as public.order*
  \c [DB [ROLE [HOST [PORT]]]]  connect again; - keeps a value
  \conninfo                 show the connection
  \format FORMAT            print rows as table, records, csv or json
  \x [on|off]               switch between records and table
  \timing [on|off]          show how long statements take
  \i FILE                   run a script
  \echo TEXT                print text
  \q                        quit";

pub(crate) async fn run_file(shell: &mut Shell, path: &Path) -> Result<()> {
    ensure!(shell.include_depth < INCLUDE_DEPTH_MAX, "scripts are nested too deeply");
    let mut file = BufReader::new(File::open(path).with_context(|| format!("cannot read {}", path.display()))?);
    shell.include_depth += 1;
    let outcome = Box::pin(run_script(shell, &path.to_string_lossy(), &mut file)).await;
    shell.include_depth -= 1;
    outcome
}

/// Stops at the first error, and names its line.
pub(crate) async fn run_script(shell: &mut Shell, name: &str, input: &mut dyn BufRead) -> Result<()> {
    let mut input = crate::lines::Numbered::new(input);
    let (mut splitter, mut line) = (Splitter::default(), String::new());
    loop {
        let number = input.line_number();
        let place = || format!("{name}, line {number}");
        line.clear();
        if input.read_line(&mut line).with_context(place)? == 0 {
            let Some(last) = splitter.take_unfinished() else { return Ok(()) };
            return shell
                .execute(&last, shell.format, &mut input)
                .await
                .with_context(|| format!("{name}, last statement"));
        }

        splitter.push(line.strip_prefix('\u{feff}').filter(|_| number == 1).unwrap_or(&line));
        run_complete(shell, &mut splitter, &mut input).await.with_context(place)?;
    }
}

/// Runs the text of a `--command`, without splitting it.
pub(crate) async fn run_argument(shell: &mut Shell, text: &str, input: &mut dyn BufRead) -> Result<()> {
    let mut splitter = Splitter::default();
    run(shell, text, &mut splitter, input).await?;

    // Only `\e` leaves input behind.
    run_complete(shell, &mut splitter, input).await?;
    let Some(last) = splitter.take_unfinished() else { return Ok(()) };
    shell.execute(&last, shell.format, input).await
}

/// Runs the splitter's commands and complete statements, up to the first error.
pub(crate) async fn run_complete(shell: &mut Shell, splitter: &mut Splitter, input: &mut dyn BufRead) -> Result<()> {
    while let Some(text) = splitter.next() {
        run(shell, &text, splitter, input).await?;
    }
    Ok(())
}

/// Runs SQL or one command.
async fn run(shell: &mut Shell, text: &str, splitter: &mut Splitter, input: &mut dyn BufRead) -> Result<()> {
    let Some(command) = text.strip_prefix('\\') else { return shell.execute(text, shell.format, input).await };
    let command = command.trim_end_matches(';');
    let (name, rest) = command.split_once(char::is_whitespace).unwrap_or((command, ""));
    let words = words(rest)?;
    let arguments = Vec::from_iter(words.iter().map(String::as_str));

    match (name, &arguments[..]) {
        ("unrestrict", [key]) if shell.restriction.as_deref() == Some(key) => shell.restriction = None,
        _ if shell.restriction.is_some() => bail!("backslash commands are restricted until \\unrestrict"),
        ("restrict", [key]) => shell.restriction = Some((*key).to_owned()),
        ("q" | "quit", []) => bail!(Quit),
        ("?", []) => {
            writeln!(stdout(), "{HELP}\n{}", shell.extension.as_ref().map_or("", |extension| extension.help()))?;
        }
        ("h" | "help", _) => writeln!(stdout(), "{}", help::lookup(rest))?,
        ("g" | "gx", []) => {
            let sql = splitter.take_unfinished().unwrap_or_else(|| shell.previous_statement.clone());
            let format = if name == "gx" { Format::Records } else { shell.format };
            shell.execute(&sql, format, input).await?;
        }
        ("watch", _) => {
            let sql = splitter.take_unfinished().unwrap_or_else(|| shell.previous_statement.clone());
            watch::run(shell, &sql, &arguments, input).await?;
        }
        ("e" | "edit", _) => external_editor::run(shell, splitter, &arguments).await?,
        ("p" | "print", []) => {
            writeln!(stdout(), "{}", printable(splitter.unfinished().unwrap_or(&shell.previous_statement).trim_end()))?;
        }
        ("r" | "reset", []) => {
            splitter.take_unfinished();
            eprintln!("The unfinished statement is discarded.");
        }
        ("sf" | "sf+", _) => describe::function(shell, rest.trim(), name == "sf+").await?,
        ("c" | "connect", _) => shell.switch(&arguments).await?,
        ("conninfo", []) => shell.print_connection(),
        ("format", [format]) | ("pset", ["format", format]) => {
            let format = Format::from_str(format, true);
            shell.format = format.map_err(|_| anyhow!("the formats are table, records, csv and json"))?;
        }
        ("x", _) => {
            let is_on = toggle("Expanded display", shell.format == Format::Records, &arguments)?;
            shell.format = if is_on { Format::Records } else { Format::Table };
        }
        ("timing", _) => shell.is_timing = toggle("Timing", shell.is_timing, &arguments)?,
        ("i" | "include", [path]) => run_file(shell, Path::new(path)).await?,
        ("echo", _) => writeln!(stdout(), "{}", arguments.join(" "))?,
        ("copy", _) => bail!("\\copy is not supported: use meridian import or meridian export"),
        (_, [] | [_]) if describe::is_command(name) => describe::run(shell, name, rest.trim()).await?,
        _ => run_extension(shell, name, &arguments).await?,
    }
    Ok(())
}

async fn run_extension(shell: &mut Shell, name: &str, arguments: &[&str]) -> Result<()> {
    let Some(extension) = shell.extension.as_mut().filter(|extension| extension.name() == name) else {
        bail!("invalid command or arguments: \\{}; \\? lists the commands", name.escape_debug());
    };
    writeln!(stdout(), "{}", extension.run(arguments).await?)?;

    // The command may have stopped this session's node, which only a request finds out.
    let _ = shell.session.rows("").await;
    Ok(())
}

fn toggle(setting: &str, was_on: bool, arguments: &[&str]) -> Result<bool> {
    let is_on = match arguments {
        [] => !was_on,
        ["on"] => true,
        ["off"] => false,
        _ => bail!("expected on or off"),
    };
    eprintln!("{setting} is {}.", if is_on { "on" } else { "off" });
    Ok(is_on)
}

/// Splits at spaces outside quotes, and removes the quotes. A doubled quote stands for itself.
fn words(text: &str) -> Result<Vec<String>> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match quote {
            None if character.is_whitespace() => words.extend(word.take()),
            None if matches!(character, '"' | '\'') => quote = Some(character),
            Some(open) if open == character && characters.next_if_eq(&open).is_none() => quote = None,
            _ => word.get_or_insert_default().push(character),
        }
    }
    ensure!(quote.is_none(), "unterminated quote");
    words.extend(word);
    Ok(words)
}
