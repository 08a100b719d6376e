//! The shell's state: its connection and its settings.

use std::io::BufRead;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use async_methods::async_methods;
use meridian_client::{ConnectionFlags, Target};

use crate::output::{Format, Printer};
use crate::session::{Session, Status};

/// A further backslash command, from the program that embeds the shell.
#[async_methods]
pub trait Extension: Send {
    /// The command, without its backslash.
    fn name(&self) -> &'static str;

    /// Its lines for `\?`.
    fn help(&self) -> &'static str;

    /// Runs it, and returns the text to print.
    async fn run(&mut self, arguments: &[&str]) -> Result<String>;
}

/// The error with which `\q` leaves all scripts.
#[derive(Debug, thiserror::Error)]
#[error("quit")]
pub(crate) struct Quit;

pub(crate) struct Shell {
    pub session: Session,
    pub format: Format,
    pub is_timing: bool,
    pub extension: Option<Box<dyn Extension>>,
    /// The key of a dump's `\restrict`, which forbids other commands.
    pub restriction: Option<String>,
    /// How many `\i` commands are running.
    pub include_depth: usize,
    /// The user's last statement, which `\g`, `\e` and `\watch` use if no other has begun.
    pub previous_statement: String,
    /// The text that `\e` saved, until it is added to the history.
    pub edited_text: Option<String>,
    flags: ConnectionFlags,
}

impl Shell {
    pub async fn connect(flags: ConnectionFlags, extension: Option<Box<dyn Extension>>) -> Result<Shell> {
        let session = Session::open(flags.target()?).await?;
        Ok(Shell {
            session,
            format: Format::Table,
            is_timing: false,
            extension,
            restriction: None,
            include_depth: 0,
            previous_statement: String::new(),
            edited_text: None,
            flags,
        })
    }

    /// Runs SQL and prints its results.
    pub async fn execute(&mut self, sql: &str, format: Format, input: &mut dyn BufRead) -> Result<()> {
        sql.clone_into(&mut self.previous_statement);
        let (mut printer, begun) = (Printer::new(format), Instant::now());
        self.session.run(sql, input, |event| printer.print(event)).await?;
        if self.is_timing {
            eprintln!("Time: {:.1} ms", 1e3 * begun.elapsed().as_secs_f64());
        }
        Ok(())
    }

    /// `\c`. An argument that is missing or `-` keeps its value. On failure the old connection stays.
    pub async fn switch(&mut self, arguments: &[&str]) -> Result<()> {
        ensure!(arguments.len() <= 4, "usage: \\c [DATABASE [ROLE [HOST [PORT]]]]");
        let given = |index: usize| arguments.get(index).copied().filter(|argument| *argument != "-");
        let current = &self.session.target;
        let database = Some(given(0).unwrap_or(current.database()).to_owned());
        let user = Some(given(1).unwrap_or(current.user()).to_owned());
        let port = given(3).map_or(Ok(current.server().1), str::parse).context("invalid port")?;

        // A URL's password is only for its own hosts.
        let host = given(2).unwrap_or(current.server().0);
        let url = self.flags.url.clone().filter(|_| host == current.server().0);
        let flags = ConnectionFlags { url, database, user, ..self.flags.clone() };
        let mut target = flags.target()?;
        target.prefer(host, port);
        target.reuse_password(current);
        self.replace_session(target).await?;
        self.flags = flags;
        Ok(())
    }

    pub async fn reconnect_if_lost(&mut self) -> Result<()> {
        if self.session.status != Status::Lost {
            return Ok(());
        }
        eprintln!("The session was lost, with its settings and any open transaction.");
        self.replace_session(self.session.target.clone()).await
    }

    pub fn print_connection(&self) {
        let target = &self.session.target;
        let (host, port) = target.server();
        eprintln!("Connected to database {:?} as {:?} at {host}:{port}.", target.database(), target.user());
    }

    async fn replace_session(&mut self, target: Target) -> Result<()> {
        let mut old = std::mem::replace(&mut self.session, Session::open(target).await?);
        self.session.catches_interrupts = old.catches_interrupts;
        old.close().await;
        self.print_connection();
        Ok(())
    }
}
