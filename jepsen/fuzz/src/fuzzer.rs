//! The mutation loop. An input with a new outcome becomes a seed, which stands in for coverage feedback.
//!
//! Short statements and values are first parsed in this process, which is far faster than a connection. Those with a new
//! outcome, those that panic, and a sample of the rest then go to the node.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clock::Random;
use parking_lot::Mutex;
use topology::parse_duration;

use crate::mutate::{below, pick};
use crate::process::Process;
use crate::server::{Server, ServerArguments, Verdict};
use crate::target::{Input, SETUP, Target};

/// A longer input might overflow the stack, so only the node parses it. It does not become a seed.
const SHORT_BYTES: usize = 2 << 10;

/// The arguments of `jepsen fuzz`.
#[derive(Debug, clap::Parser)]
pub struct FuzzArguments {
    /// The parser to fuzz.
    #[arg(long, value_enum, required_unless_present = "replay")]
    target: Option<Target>,
    /// How long to run.
    #[arg(long = "for", default_value = "10m", value_parser = parse_duration)]
    duration: Duration,
    /// Stop after this many inputs.
    #[arg(long)]
    inputs: Option<u64>,
    /// Determines the mutations. [default: random]
    #[arg(long)]
    seed: Option<u64>,
    /// Send one saved input again.
    #[arg(long, conflicts_with = "target")]
    replay: Option<PathBuf>,
    /// The directory of sqllogictest files that provide seeds.
    #[arg(long, default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/../../sql/tests/corpus"))]
    corpus: PathBuf,
    #[command(flatten)]
    server: ServerArguments,
}

/// Fuzzes a parser, and saves an input for each distinct fault.
///
/// # Errors
/// When there is a fault.
pub async fn fuzz(arguments: &FuzzArguments) -> Result<()> {
    let server = Server::start(&arguments.server, &SETUP.map(str::to_owned)).await?;
    let random = arguments.seed.map_or_else(Random::from_entropy, Random::from_seed);
    let mut fuzzer =
        Fuzzer { server, random, outcomes: BTreeSet::new(), faults: BTreeSet::new(), sent: 0, parsing: watchdog() };
    if let Some(path) = &arguments.replay {
        println!("{}", fuzzer.send(&Input::Raw(std::fs::read(path)?)).await?.unwrap_or_default());
    }
    if let Some(target) = arguments.target {
        fuzzer.run(target, arguments).await?;
    }
    ensure!(fuzzer.faults.is_empty(), "{} distinct faults", fuzzer.faults.len());
    Ok(())
}

/// The input that this process is parsing, and since when.
type Parsing = Arc<Mutex<Option<(Instant, Input)>>>;

struct Fuzzer {
    server: Server,
    random: Random,
    outcomes: BTreeSet<String>,
    faults: BTreeSet<String>,
    sent: u64,
    parsing: Parsing,
}

impl Fuzzer {
    async fn run(&mut self, target: Target, arguments: &FuzzArguments) -> Result<()> {
        println!("fuzzing {target:?} with --seed {}", self.random.seed());
        let seeds = target.seeds(&arguments.corpus)?;
        let mut found: Vec<Input> = Vec::new();
        let started = Instant::now();
        let mut count = 0;
        while started.elapsed() < arguments.duration && arguments.inputs.is_none_or(|most| count < most) {
            let parents = if found.is_empty() || self.random.chance(0.7) { &seeds } else { &found };
            let mut input = pick(&self.random, parents).clone();
            for _ in 0..=below(&self.random, 5) / 2 {
                input.mutate(&self.random, pick(&self.random, &seeds));
            }
            if self.try_input(&input).await? && input.bytes() <= SHORT_BYTES {
                found.push(input);
            }
            count += 1;
        }

        println!(
            "{target:?}: {count} inputs, {} sent to the node, {} outcomes, {} faults; CPU time {:.0?} here, {:.0?} in the node",
            self.sent,
            self.outcomes.len(),
            self.faults.len(),
            Process(std::process::id()).cpu_time(),
            self.server.cpu_time
        );
        Ok(())
    }

    /// Returns whether the outcome is new.
    async fn try_input(&mut self, input: &Input) -> Result<bool> {
        if input.bytes() <= SHORT_BYTES {
            *self.parsing.lock() = Some((Instant::now(), input.clone()));
            let parsed = catch_unwind(AssertUnwindSafe(|| input.parse()));
            *self.parsing.lock() = None;

            if let Ok(Some(result)) = parsed {
                let share_sent = if result.is_ok() && matches!(input, Input::Statement(_)) { 0.2 } else { 0.005 };
                let outcome = result.err().map(|error| format!("{} {}", error.code, error.message)).unwrap_or_default();
                let is_new = self.is_new(input, &outcome);
                if is_new || outcome == "XX000 internal error" || self.random.chance(share_sent) {
                    self.send(input).await?;
                }
                return Ok(is_new);
            }
        }
        let outcome = self.send(input).await?;
        Ok(outcome.is_some_and(|outcome| self.is_new(input, &outcome)))
    }

    /// Ignores the parts of a message that repeat the input.
    fn is_new(&mut self, input: &Input, outcome: &str) -> bool {
        let start = outcome.split(['"', '\'', ':']).next().unwrap_or_default();
        let words = start.split(' ').enumerate().filter(|(at, word)| *at == 0 || word.chars().all(char::is_lowercase));
        self.outcomes.insert(words.take(7).fold(input.variant(), |all, (_, word)| all + word))
    }

    /// Returns the node's first error or `ok`, if it answered.
    async fn send(&mut self, input: &Input) -> Result<Option<String>> {
        self.sent += 1;
        let conversation = input.conversation(&self.random);
        match self.server.judge(&conversation).await? {
            Verdict::Answered(errors) => return Ok(Some(errors.into_iter().next().unwrap_or_else(|| "ok".to_owned()))),
            Verdict::Abandoned => {}
            Verdict::Fault(fault) => {
                // A panic is identified by its location.
                let location = fault.strip_prefix("panicked at").and_then(|rest| rest.split('\\').next());
                if self.faults.insert(location.map_or_else(|| input.variant() + fault.as_str(), str::to_owned)) {
                    report(&fault, &conversation)?;
                }
            }
        }
        Ok(None)
    }
}

fn report(fault: &str, conversation: &[u8]) -> Result<()> {
    let (_, path) = tempfile::NamedTempFile::with_prefix("meridian-fuzz-input-")?.keep()?;
    std::fs::write(&path, conversation)?;
    let start = conversation[..conversation.len().min(600)].escape_ascii();
    println!("FAULT {fault}\n  {start}\n  jepsen fuzz --replay {}", path.display());
    Ok(())
}

/// Reports the input and exits if a parser hangs in this process, where it cannot be stopped.
fn watchdog() -> Parsing {
    let parsing = Parsing::default();
    let watched = Arc::downgrade(&parsing);
    std::thread::spawn(move || {
        while let Some(parsing) = watched.upgrade() {
            let stuck = parsing.lock().take_if(|(since, _)| since.elapsed() > Duration::from_secs(120));
            if let Some((_, input)) = stuck {
                let _ = report("the parser hangs", &input.conversation(&Random::from_seed(0)));
                std::process::exit(1);
            }
            std::thread::sleep(Duration::from_secs(1));
        }
    });
    parsing
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use clap::Parser;

    use super::*;

    #[tokio::test]
    async fn the_node_accepts_the_copy_seeds_and_the_literals() {
        let arguments = FuzzArguments::parse_from(["fuzz", "--target", "copy"]);
        let mut server = Server::start(&arguments.server, &SETUP.map(str::to_owned)).await.unwrap();
        let literals = crate::seeds::literals().into_iter().map(|(ty, text)| Input::Value {
            ty,
            is_binary: false,
            bytes: text.into(),
        });
        let mut rejected = Vec::new();
        for input in Target::Copy.seeds(&arguments.corpus).unwrap().into_iter().chain(literals) {
            match server.judge(&input.conversation(&Random::from_seed(1))).await.unwrap() {
                Verdict::Answered(errors) => rejected.extend(errors),
                Verdict::Fault(fault) => rejected.push(fault),
                Verdict::Abandoned => {}
            }
        }
        assert!(rejected.is_empty(), "{rejected:#?}");
    }

    #[tokio::test]
    async fn a_short_run_of_each_target_finds_no_fault() {
        for (target, inputs) in [("wire", "300"), ("sql", "3000"), ("copy", "300"), ("types", "5000")] {
            let arguments = FuzzArguments::parse_from(["fuzz", "--target", target, "--inputs", inputs, "--seed", "1"]);
            fuzz(&arguments).await.expect(target);
        }
    }
}
