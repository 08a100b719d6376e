//! The demo's SQL shell, and its `\demo` command.

use std::io::{IsTerminal, stdin, stdout};
use std::mem::MaybeUninit;

use anyhow::{Result, bail, ensure};
use async_methods::async_methods;
use clock::Tasks;
use futures::future::join_all;
use meridian_client::ConnectionFlags;
use meridian_shell::{Extension, SqlArguments};
use tokio::sync::{mpsc, oneshot};

use super::member::Member;

const HELP: &str = r"  \demo ls                  list the nodes, with the statements of --with-load
  \demo stop NODE|REGION    stop nodes abruptly, as in a crash
  \demo start NODE|REGION   start them again
  \demo restart NODE|REGION do both";

/// Whether a person can type at this process. A background job would be suspended if it read from its terminal.
pub(crate) fn has_terminal() -> bool {
    // SAFETY: both calls take and return only numbers.
    stdin().is_terminal() && stdout().is_terminal() && unsafe { libc::tcgetpgrp(0) == libc::getpgrp() }
}

/// Runs the shell on its own thread until the user quits, and serves its `\demo` commands.
pub(super) async fn run(members: &[Member], database: &str) -> Result<()> {
    let hosts = Vec::from_iter(members.iter().map(|member| member.sql_addr.to_string())).join(",");
    let connection = ConnectionFlags { url: Some(format!("postgresql://{hosts}/{database}")), ..Default::default() };
    let arguments = SqlArguments { connection, ..Default::default() };
    let _mode = TerminalMode::save();

    let (sender, mut requests) = mpsc::channel(1);
    let tasks = Tasks::on(tokio::runtime::Handle::current());
    let shell = tasks.blocking(move || meridian_shell::run(&arguments, Some(Box::new(DemoCommand(sender)))));
    let serve = async {
        while let Some((arguments, reply)) = requests.recv().await {
            let _ = reply.send(execute(members, &arguments).await);
        }
    };
    tokio::join!(shell, serve).0
}

async fn execute(members: &[Member], arguments: &[String]) -> Result<String> {
    let (action, name) = match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [] | ["ls"] => return Ok(list(members)),
        [action @ ("stop" | "start" | "restart"), name] => (action, name),
        _ => bail!("usage:\n{HELP}"),
    };
    let chosen = Vec::from_iter(members.iter().filter(|member| member.region == name || member.id.to_string() == name));
    ensure!(!chosen.is_empty(), "there is no node or region {name:?}:\n{}", list(members));

    if action != "start" {
        join_all(chosen.iter().map(|member| member.stop())).await;
    }
    if action != "stop" {
        join_all(chosen.iter().map(|member| member.start())).await;
    }
    Ok(list(members))
}

fn list(members: &[Member]) -> String {
    Vec::from_iter(members.iter().map(Member::status)).join("\n")
}

/// Passes commands from the shell's thread to the demo's.
struct DemoCommand(mpsc::Sender<(Vec<String>, oneshot::Sender<Result<String>>)>);

#[async_methods]
impl Extension for DemoCommand {
    fn name(&self) -> &'static str {
        "demo"
    }

    fn help(&self) -> &'static str {
        HELP
    }

    async fn run(&mut self, arguments: &[&str]) -> Result<String> {
        let (reply, answer) = oneshot::channel();
        self.0.send((arguments.iter().map(ToString::to_string).collect(), reply)).await?;
        answer.await?
    }
}

/// Restores the terminal if the demo ends while the line editor has it in raw mode.
struct TerminalMode(libc::termios);

impl TerminalMode {
    fn save() -> Option<TerminalMode> {
        let mut mode = MaybeUninit::zeroed();
        // SAFETY: the structure outlives the call, and holds only numbers.
        unsafe { (libc::tcgetattr(0, mode.as_mut_ptr()) == 0).then(|| TerminalMode(mode.assume_init())) }
    }
}

impl Drop for TerminalMode {
    fn drop(&mut self) {
        // SAFETY: the structure outlives the call.
        unsafe { libc::tcsetattr(0, libc::TCSANOW, &raw const self.0) };
    }
}
