//! Calls every built-in function, operator, cast and aggregate with large and extreme arguments.

mod calls;
mod samples;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use clock::Random;

use crate::mutate::pick;
use crate::protocol::{query, session};
use crate::server::{Server, ServerArguments, Verdict};
use calls::Call;
use samples::Samples;

/// The arguments of `jepsen sweep`.
#[derive(Debug, clap::Args)]
pub struct SweepArguments {
    /// Only the function, operator or aggregate of this name, or `cast`. May be repeated.
    #[arg(long, allow_hyphen_values = true)]
    only: Vec<String>,
    /// Random combinations of arguments for each signature, besides the fixed ones.
    #[arg(long, default_value_t = 2)]
    combinations: usize,
    /// Selects the combinations.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    server: ServerArguments,
}

/// Runs the sweep, and prints each fault with its statement.
///
/// # Errors
/// When there is a fault, or a function could not be called.
pub async fn sweep(arguments: &SweepArguments) -> Result<()> {
    let mut calls = calls::all();
    calls.retain(|_, call| arguments.only.is_empty() || arguments.only.iter().any(|name| name.as_str() == call.name));
    ensure!(!calls.is_empty(), "--only names no built-in function");
    let samples = Samples::load();
    let mut server = Server::start(&arguments.server, &samples.setup).await?;

    let mut uncalled: BTreeSet<&str> = calls.values().map(|call| call.name).collect();
    let mut counts = BTreeMap::<&str, usize>::new();
    for (number, (label, call)) in calls.iter().enumerate() {
        if number % 500 == 0 {
            println!("{number} of {} signatures, {:.0?} of CPU time", calls.len(), server.cpu_time);
        }
        let random = Random::from_seed(arguments.seed).fork(label);
        for statement in statements(call, &samples, &random, arguments.combinations)? {
            let outcome = match server.judge(&session(&[query(statement.as_bytes())])).await? {
                Verdict::Answered(errors) => match errors.first() {
                    None => "succeeded",
                    Some(error) if is_unresolved(call.name, error) => break,
                    Some(error) if error.starts_with("53200") => "out of memory",
                    Some(_) => "other errors",
                },
                Verdict::Abandoned => "abandoned",
                Verdict::Fault(fault) => {
                    println!("FAULT {fault}\n  {}\n  {statement}", samples.definitions(&statement).join("; "));
                    "faults"
                }
            };
            uncalled.remove(call.name);
            *counts.entry(outcome).or_default() += 1;
        }
    }

    println!("{} calls in {:.0?} of the node's CPU time: {counts:?}", counts.values().sum::<usize>(), server.cpu_time);
    ensure!(uncalled.is_empty(), "no call of these was accepted: {uncalled:?}");
    ensure!(!counts.contains_key("faults"), "the sweep found faults");
    Ok(())
}

/// Whether an error rejects the form of the call rather than its values.
fn is_unresolved(function: &str, error: &str) -> bool {
    // These parse an argument as the name of a type.
    if matches!(function, "pg_input_is_valid" | "to_regtypemod") && error.starts_with("42601") {
        return false;
    }

    let starts = ["42883", "42725", "42809", "42846", "42601 syntax error at"];
    starts.iter().any(|start| error.starts_with(*start))
        && !error.contains("function \"")
        && !error.contains("jsonpath")
}

/// All arguments large; each in turn replaced by other samples; then random combinations.
fn statements(call: &Call, samples: &Samples, random: &Random, combinations: usize) -> Result<BTreeSet<String>> {
    let choices: Vec<Vec<String>> = call.arguments.iter().map(|ty| samples.of(*ty)).collect();
    ensure!(!choices.iter().any(Vec::is_empty), "literals.tsv lacks one of the types {:?}", call.arguments);

    let large: Vec<String> = choices.iter().map(|values| values[0].clone()).collect();
    let mut lists = vec![large.clone()];
    for (place, ty) in call.arguments.iter().enumerate() {
        // The samples that follow the first are its worst cases for searching and matching.
        let others = choices[place].iter().skip(1).take(match choices.len() {
            1 if !call.template.contains(" FROM ") => usize::MAX,
            2 | 3 if place == 1 => 2,
            _ => 0,
        });
        for other in samples.small(*ty).iter().take(1).chain(others) {
            let mut list = large.clone();
            list[place].clone_from(other);
            lists.push(list);
        }
    }
    for _ in 0..combinations {
        lists.push(choices.iter().map(|values| pick(random, values).clone()).collect());
    }

    let fill = |list: &Vec<String>| list.iter().fold(call.template.clone(), |text, value| text.replacen('§', value, 1));
    Ok(lists.iter().map(|list| format!("SELECT num_nulls({}) LIMIT 1000", fill(list))).collect())
}
