//! Runs the closed-loop workloads on all systems, in alternating bursts.

use anyhow::Result;
use clock::Random;
use jepsen_harness::cluster::connect;

use super::arguments::{BenchArguments, Piece};
use super::closed_loop::{self, Operation};
use super::report::Report;
use super::samples::alternate;
use super::subject::{Subject, all_routes};
use super::{load, sysbench, tpcc, ycsb};

/// Measures the short statements, sysbench, YCSB and TPC-C, as far as they are asked for.
pub(super) async fn measure(subjects: &[&Subject], arguments: &BenchArguments, report: &mut Report) -> Result<()> {
    if arguments.includes(Piece::Sysbench) {
        sysbench::measure(subjects, arguments, report).await?;
    }

    let mut bench = Bench { subjects, arguments, report };
    if !arguments.workloads().is_empty() {
        bench.short_statements().await?;
    }
    if arguments.includes(Piece::Ycsb) {
        bench.ycsb().await?;
    }
    if arguments.includes(Piece::TpcC) {
        bench.tpcc().await?;
    }
    Ok(())
}

struct Bench<'a> {
    subjects: &'a [&'a Subject],
    arguments: &'a BenchArguments,
    report: &'a mut Report,
}

impl Bench<'_> {
    /// Each combination of rows and ranges gets its own tables.
    async fn short_statements(&mut self) -> Result<()> {
        let BenchArguments { rows, ranges, protocols, .. } = self.arguments;
        let layouts = rows.iter().flat_map(|rows| std::iter::repeat(rows).zip(ranges));
        for (number, (&rows, &ranges)) in layouts.enumerate() {
            let (prelude, table) = (format!("SET search_path = short{number}"), format!("short{number}.tellers"));
            for subject in self.subjects {
                let client = connect(subject.port()).await?;
                client.batch_execute(&format!("CREATE SCHEMA short{number}; {prelude}")).await?;
                load::fill(&client, rows).await?;
                if subject.cluster().is_some() {
                    load::split(&client, rows, ranges).await?;
                }
                subject.let_leases_move(ranges > 1).await?;
            }

            for workload in self.arguments.workloads() {
                for &protocol in protocols {
                    let name = format!("{}, {}, {rows} rows, {ranges} ranges", workload.name(), protocol.name());
                    let worker = |_, _, random| load::Worker { workload, protocol, random, rows };
                    self.bursts(&name, &table, &prelude, worker).await?;
                }
            }
        }

        for subject in self.subjects {
            subject.let_leases_move(false).await?;
        }
        Ok(())
    }

    async fn ycsb(&mut self) -> Result<()> {
        let mut records = Vec::new();
        for subject in self.subjects {
            records.push(ycsb::Records::fill(&connect(subject.port()).await?, self.arguments.rows[0]).await?);
        }

        for (name, mix) in ycsb::MIXES {
            let worker = |subject: usize, _, random| ycsb::Worker { records: records[subject].clone(), mix, random };
            self.bursts(name, "usertable", "", worker).await?;
        }
        Ok(())
    }

    async fn tpcc(&mut self) -> Result<()> {
        let warehouses = self.arguments.warehouses;
        let mut clients = Vec::new();
        for subject in self.subjects {
            let client = connect(subject.port()).await?;
            tpcc::fill(&client, warehouses).await?;
            clients.push(client);
        }

        let terminal = |_, number, random| tpcc::Terminal::new(number, warehouses, random);
        self.bursts(&format!("TPC-C, {warehouses} warehouses"), "tpcc.warehouse", tpcc::PRELUDE, terminal).await?;
        for client in &clients {
            tpcc::audit(client).await?;
        }
        Ok(())
    }

    /// Runs a workload with each number of clients, on every route to `table`. `client` takes the subject's position and the client's number.
    async fn bursts<O: Operation>(
        &mut self,
        name: &str,
        table: &str,
        prelude: &str,
        client: impl Fn(usize, usize, Random) -> O,
    ) -> Result<()> {
        let arguments = self.arguments;
        for &clients in &arguments.clients {
            let routes = all_routes(self.subjects, table).await?;
            for (round, (subject, system, target)) in alternate(&routes, arguments.runs) {
                let stream = format!("{name} {clients} {system:?} {round}");
                let client = |number| client(*subject, number, Random::from_seed(number as u64).fork(&stream));
                // Later bursts only have to prepare their statements.
                let times = [if round == 0 { arguments.warmup } else { arguments.warmup / 10 }, arguments.burst()];
                let operations = (0..clients).map(client).collect();
                let figures = closed_loop::run(target, prelude, operations, times, arguments.system_calls).await?;

                println!("  {}: {name}, {clients} clients: {figures}", system.name());
                self.report.add(name, clients, *system, figures);
                self.subjects[*subject].wait_until_idle().await?;
            }
        }
        Ok(())
    }
}
