//! Measures the generators: each known fault of a shortcut is put back, and random programs must find it.
//! The corpus is left out, because it has a regression test for each.

use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use clock::Random;

use super::round::{TestBed, programs, seeds};

/// The search is random, so it may miss some.
const MIN_FOUND: usize = 5;

const PROGRAMS_PER_ROUND: usize = 3;

/// Hunts each mutant for at most `time`. Those named in `only` must all be found.
pub(super) async fn hunt_all(
    bed: &TestBed,
    known: &[&str],
    only: &[String],
    random: &Random,
    time: Duration,
) -> Result<()> {
    jepsen_harness::require_known("mutant", only, known)?;
    let hunted: Vec<_> = known.iter().filter(|name| only.is_empty() || only.iter().any(|only| only == *name)).collect();

    let mut found = 0;
    for mutant in &hunted {
        let begun = Instant::now();
        let command = hunt(bed, mutant, &random.fork(mutant), begun + time).await?;
        found += usize::from(command.is_some());

        let verdict = command.map_or("missed".to_owned(), |command| format!("found: {command}"));
        println!("{mutant:<32} {:>4} s  {verdict}", begun.elapsed().as_secs());
    }

    let required = if only.is_empty() { MIN_FOUND } else { hunted.len() };
    println!("{found} of {} found", hunted.len());
    ensure!(found >= required, "at least {required} mutants must be found");
    Ok(())
}

/// The command of a test that fails twice with the mutant and passes without it.
async fn hunt(bed: &TestBed, mutant: &str, random: &Random, deadline: Instant) -> Result<Option<String>> {
    // One forced shortcut can keep another from applying, so every second round is a mixture.
    let selections = seeds(random).flat_map(|seed| ["forced".to_owned(), format!("seed={seed}")]);
    for selection in selections.take_while(|_| Instant::now() < deadline) {
        let round = bed.start(&selection, Some(mutant)).await?;
        for test in programs(random).take(PROGRAMS_PER_ROUND).take_while(|_| Instant::now() < deadline) {
            let Some(report) = round.run(&test).await? else { continue };
            let command = round.reproduction(&test);
            if round.run(&test).await?.is_none() {
                println!("{report}\nnot counted, because it does not fail again: {command}");
                continue;
            }
            drop(round);

            let control = bed.start(&selection, None).await?;
            if let Some(report) = control.run(&test).await? {
                bail!("{report}\nfails without a mutant: {}", control.reproduction(&test));
            }
            println!("{report}");
            return Ok(Some(command));
        }
    }
    Ok(None)
}
