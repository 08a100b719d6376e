//! `\watch`: repeats a statement.

use std::io::{BufRead, Write, stdout};
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use crate::output::Format;
use crate::shell::Shell;

/// Runs the statement until it fails, the count is reached, or the user presses Ctrl-C.
pub(crate) async fn run(shell: &mut Shell, sql: &str, arguments: &[&str], input: &mut dyn BufRead) -> Result<()> {
    let (interval, count) = parse(arguments)?;
    ensure!(!sql.is_empty(), "\\watch cannot be used with an empty query");
    let mut interrupts = shell.session.listen_for_interrupts()?;

    for round in 1..=count.get() {
        let begun = Instant::now();
        if matches!(shell.format, Format::Table | Format::Records) {
            writeln!(stdout(), "{} (every {}s)\n", chrono::Local::now().format("%c"), interval.as_secs_f64())?;
        }
        shell.execute(sql, shell.format, input).await?;

        if round < count.get() {
            tokio::select! {
                biased;
                Some(()) = async { interrupts.as_mut()?.recv().await } => break,
                () = tokio::time::sleep(interval.saturating_sub(begun.elapsed())) => {}
            }
        }
    }
    Ok(())
}

fn parse(arguments: &[&str]) -> Result<(Duration, NonZeroU64)> {
    let mut interval = None;
    let mut count = None;
    for &argument in arguments {
        match argument.split_once('=').unwrap_or(("i", argument)) {
            ("i" | "interval", seconds) if interval.is_none() => {
                let parsed = seconds.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
                let parsed = parsed.with_context(|| format!("expected a number of seconds, found {seconds:?}"))?;
                // As in psql 15.
                interval = Some(if parsed.is_zero() { Duration::from_secs(1) } else { parsed });
            }
            ("c" | "count", times) if count.is_none() => {
                let parsed = times.parse::<NonZeroU64>().ok();
                count = Some(parsed.with_context(|| format!("expected a positive count, found {times:?}"))?);
            }
            _ => bail!("usage: \\watch [SECONDS] [c=COUNT]"),
        }
    }
    Ok((interval.unwrap_or(Duration::from_secs(2)), count.unwrap_or(NonZeroU64::MAX)))
}
