//! `meridian debug recover`: the files, words and confirmation around [`kv::recovery`].
//!
//! A file is a line that says what it is and has the checksum of the rest, then one message: a plan cut short must not pass for a smaller one.

#![allow(clippy::disallowed_methods, reason = "an operator's files, outside any node")]

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clock::{Random, SystemTime, Tasks, TimeSource};
use kv::recovery::{self, Plan, Survey};
use prost::Message;
use raft_groups::{Wal, WalOptions};
use sql::catalog::{Catalog, id_counter_key, readable_end, readable_key};

use super::args::{RecoverCommand, StoppedStore};
use pgwire_server::node::{FileBudget, MemoryBudget, OpenRocksDb, SecurityMode, Storage, machine_bytes};

pub(super) fn run(command: RecoverCommand, rocksdb: Option<OpenRocksDb>) -> Result<()> {
    // Surveys and plans contain keys.
    super::permissions::create_private_files();
    match command {
        RecoverCommand::CollectInfo { store, output } => on_store(&store, rocksdb, async |storage, wal| {
            let survey = recovery::survey(&*storage.engine, wal)?;
            println!("n{} has {} replicas", survey.identity.node_id, survey.replicas.len());
            write(&output, "survey", &survey)
        }),
        RecoverCommand::MakePlan { surveys, output } => {
            let surveys: Vec<Survey> = surveys.iter().map(|path| read(path, "survey")).collect::<Result<_>>()?;
            let plan = Plan::make(&surveys, Random::from_entropy().next_u128().max(1))?;
            describe(&plan);
            ensure!(
                !plan.recovered.is_empty(),
                "no range with a replica on these nodes lacks a quorum: no plan was made"
            );
            write(&output, "plan", &plan)
        }
        RecoverCommand::ApplyPlan { store, plan, yes } => on_store(&store, rocksdb, async |storage, wal| {
            let plan: Plan = read(&plan, "plan")?;
            describe(&plan);
            ensure!(yes || is_confirmed()?, "nothing was changed");
            let is_new = recovery::apply(&plan, &*storage.engine, wal, &[id_counter_key()], storage.hlc.now()?).await?;
            println!(
                "The plan {}. Once that is so on {}, start them, add nodes, decommission {}, and run CHECK TABLE.",
                if is_new { "is applied" } else { "was applied before" },
                names(&plan.survivors),
                names(&plan.lost_nodes)
            );
            Ok(())
        }),
        RecoverCommand::AcceptDataLoss { store, yes } => on_store(&store, rocksdb, async |storage, wal| {
            println!(
                "Acknowledged writes that this store lacks are lost. If log/ does not match engine/, it is erased."
            );
            println!("If the other nodes have a quorum, replace this node instead: they will still refuse it.");
            ensure!(yes || is_confirmed()?, "nothing was changed");
            if recovery::accept_data_loss(&*storage.engine, wal).await? {
                println!("The store can be opened again. Run CHECK TABLE on each table once it serves.");
            } else {
                println!("The store has not been refused, and its log matches its engine: nothing was changed.");
            }
            Ok(())
        }),
    }
}

/// Opens the data directory of a node that does not run.
fn on_store(
    store: &StoppedStore,
    rocksdb: Option<OpenRocksDb>,
    work: impl AsyncFnOnce(&Storage, &Wal) -> Result<()>,
) -> Result<()> {
    let data = &store.data;
    ensure!(Storage::exists(data), "{} is no data directory", data.display());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let storage = Storage::open(
            data,
            &store.keys.options(None, rocksdb)?,
            Arc::new(SystemTime::with_error(Duration::ZERO)),
            Duration::ZERO,
            MemoryBudget::of(machine_bytes()),
            FileBudget::of(pgwire_server::file_limit::raise_file_limit(), machine_bytes(), 1),
            SecurityMode::Insecure,
            &Arc::default(),
        )?;
        while !storage.hlc.may_serve() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let wal = Wal::open(Arc::clone(&storage.log_dir), WalOptions::default(), Tasks::on(runtime.handle().clone()))?;
        let done = work(&storage, &wal).await;
        wal.close().await;
        done
    })
}

/// Says what a plan does, and what may be lost by it.
fn describe(plan: &Plan) {
    let (catalog, now_ns) = (Catalog::default(), SystemTime::with_error(Duration::ZERO).now().latest_ns);
    let span = |start, end| format!("[{}, {})", readable_key(&catalog, start), readable_end(&catalog, end));
    println!("Nodes that are left: {}. Nodes that are lost: {}.", names(&plan.survivors), names(&plan.lost_nodes));
    for chosen in &plan.recovered {
        let range = &chosen.descriptor;
        println!(
            "Range {} {} goes on from n{}, which last saw it in use {} s ago.",
            range.range_id,
            span(&range.start, &range.end),
            chosen.node_id,
            now_ns.saturating_sub(chosen.lease_expiration.wall_ns) / 1_000_000_000
        );
    }
    for missing in &plan.missing {
        println!("No usable replica is left of {}: these keys stay unavailable.", span(&missing.start, &missing.end));
    }
    if !plan.recovered.is_empty() {
        println!("Writes to these ranges that only the lost nodes had are lost, though they were acknowledged.");
        println!("A transaction may be left in part, and an index may disagree with its table.");
        println!(
            "The lost nodes can never rejoin, and must not be started: among themselves they would go on serving."
        );
    }
    if plan.recovers_system() {
        println!("A system range is affected: schema changes may be undone, and sequences may repeat values.");
    }
}

fn names(nodes: &[u64]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("n{node}")).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

fn is_confirmed() -> Result<bool> {
    println!("This cannot be undone. Type yes to go on:");
    Ok(std::io::stdin().lines().next().transpose()?.is_some_and(|line| line.trim() == "yes"))
}

fn first_line(kind: &str, body: &[u8]) -> Vec<u8> {
    format!("meridian recovery {kind} {:08x}\n", crc32c::crc32c(body)).into_bytes()
}

fn write(path: &Path, kind: &str, message: &impl Message) -> Result<()> {
    let body = message.encode_to_vec();
    std::fs::write(path, [first_line(kind, &body), body].concat())
        .with_context(|| format!("cannot write {}", path.display()))
}

fn read<M: Message + Default>(path: &Path, kind: &str) -> Result<M> {
    let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let (line, body) = bytes.split_at_checked(first_line(kind, &[]).len()).unwrap_or_default();
    ensure!(line == first_line(kind, body), "{} is no {kind}, or is damaged", path.display());
    Ok(M::decode(body)?)
}
