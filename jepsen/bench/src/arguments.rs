//! The command line of `jepsen bench`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use topology::parse_duration;

use super::load::{Protocol, Workload};

/// `jepsen bench`
#[derive(Clone, Debug, Args)]
pub struct BenchArguments {
    /// How long each workload is measured on each system, divided into `--runs` bursts.
    #[arg(long, default_value = "10s", value_parser = parse_duration)]
    pub(crate) time: Duration,
    /// How long its load runs before, on every system alike: caches fill, and ranges wake.
    #[arg(long, default_value = "2s", value_parser = parse_duration)]
    pub(crate) warmup: Duration,
    /// Numbers of clients.
    #[arg(long, value_delimiter = ',', default_value = "1,16,64")]
    pub(crate) clients: Vec<usize>,
    /// Rows of accounts and of the everyday and application cases, one run for each; YCSB's table has the first. There is a branch for each 10,000 accounts, and ten tellers a branch.
    #[arg(long, value_delimiter = ',', default_value = "100000", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) rows: Vec<u64>,
    /// What to measure; everything if it is not given.
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(crate) only: Vec<Piece>,
    /// In which form statements are sent.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "prepared,simple")]
    pub(crate) protocols: Vec<Protocol>,
    /// Into how many ranges the accounts are split; one run for each. The other tables of the load lie in the last.
    #[arg(long, value_delimiter = ',', default_value = "1")]
    pub(crate) ranges: Vec<u64>,
    /// How many warehouses TPC-C has.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) warehouses: i32,
    /// The scale factor of TPC-H: about so many gigabytes.
    #[arg(long, default_value_t = 0.1)]
    pub(crate) tpch_scale: f64,
    /// How many mebibytes of CSV are copied.
    #[arg(long, default_value_t = 128)]
    pub(crate) copy_mib: usize,
    /// The size of the table that is backed up, in mebibytes of CSV.
    #[arg(long, default_value_t = 1024)]
    pub(crate) backup_mib: usize,
    /// pgbench's scale factor for the large store: it has 100,000 rows for each.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) large_scale: u64,
    /// The nodes' `--memory-mib`, instead of their default.
    #[arg(long)]
    pub(crate) memory_mib: Option<u64>,
    /// Write the figures of loads and queries into this directory, as JSON and as plots: SVG, and PNG where `rsvg-convert` is installed.
    #[arg(long)]
    pub report: Option<PathBuf>,
    /// Files of SQL, such as the schemas of applications, whose loading is timed along with the definitions.
    #[arg(long, value_delimiter = ',')]
    pub(crate) schemas: Vec<PathBuf>,
    /// How many turns each system gets in each measurement.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) runs: u16,
    /// The everyday and application cases to run; all by default.
    #[arg(long, value_delimiter = ',')]
    pub(crate) cases: Vec<String>,
    /// How long the queue runs on each system.
    #[arg(long, default_value = "600s", value_parser = parse_duration)]
    pub(crate) queue_time: Duration,
    /// Count the servers' system calls. It needs `perf` and the right to trace, and slows each call a little.
    #[arg(long)]
    pub(crate) system_calls: bool,
    /// Another build of `meridian`, which gets the same loads in the same run: before a change, beside after it.
    #[arg(long)]
    pub(crate) baseline: Option<PathBuf>,
    /// Leave PostgreSQL out.
    #[arg(long)]
    pub(crate) no_postgres: bool,
}

/// A part of the bench that can be run by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Piece {
    /// Reading a row by its key.
    Read,
    /// Summing a column over 100 keys.
    Sum,
    /// The first ten of 100 rows, in an order that no index has.
    Top,
    /// Ten rows, each joined to a row of a large table by its key.
    Join,
    /// Inserting a row.
    Insert,
    /// Updating a row by its key.
    Write,
    /// pgbench's transaction.
    TpcB,
    /// From the start of `meridian demo` to its first acknowledged row on three voters, and its memory.
    Demo,
    /// `pgbench -i -s 10`, then queries over its million accounts, and an index on them.
    Init,
    /// sysbench's `oltp_read_only` and `oltp_read_write`.
    Sysbench,
    /// YCSB's workloads A to F.
    Ycsb,
    /// TPC-C's transactions, and then its conditions of consistency.
    TpcC,
    /// One COPY of CSV into a table with a primary key; then CREATE TABLE AS, INSERT … SELECT and UPDATE of all its rows.
    Copy,
    /// What queries read of a million rows, where an index should serve them.
    AccessPaths,
    /// The queries of TPC-H.
    TpcH,
    /// Those, and then the same with the leases of the large tables on all nodes.
    TpcHOverNodes,
    /// CREATE, ALTER, TRUNCATE and DROP, also beside 5,000 tables.
    Definitions,
    /// A schema of 600 statements, in alternating runs with PostgreSQL, also beside 5,000 tables.
    SchemaLoad,
    /// pgbench's built-in scripts, with 15 clients at READ COMMITTED.
    Pgbench,
    /// Ordinary statements from one client: bulk changes, triggers, jsonb, PL/pgSQL and more.
    Everyday,
    /// The statements of five applications, from one client: a forum, a ledger, telemetry, bookings and permissions.
    Applications,
    /// Whether a job queue keeps its rate while deleted rows accumulate.
    Queue,
    /// BACKUP and RESTORE beside pg_dump and pg_restore, and the size of an incremental backup.
    Backup,
    /// Loading, reading, indexing and deleting from a large table, without pauses. It runs only if it is named.
    Large,
    /// Recall, searches, builds and inserts of vector indexes, beside pgvector. It runs only if it is named.
    Vectors,
}

impl BenchArguments {
    /// The length of one turn of a timed workload.
    pub(crate) fn burst(&self) -> Duration {
        self.time / u32::from(self.runs)
    }

    /// Whether the vector benchmark was named. The caller runs that, because its driver has servers of its own.
    pub fn names_vectors(&self) -> bool {
        self.only.contains(&Piece::Vectors)
    }

    pub(crate) fn includes(&self, piece: Piece) -> bool {
        self.only.is_empty() || self.only.contains(&piece)
    }

    pub(crate) fn workloads(&self) -> Vec<Workload> {
        let pieces = [
            (Piece::Read, Workload::PointRead),
            (Piece::Sum, Workload::SpanSum),
            (Piece::Top, Workload::SpanTop),
            (Piece::Join, Workload::LookupJoin),
            (Piece::Insert, Workload::Insert),
            (Piece::Write, Workload::PointWrite),
            (Piece::TpcB, Workload::TpcB),
        ];
        pieces.into_iter().filter(|(piece, _)| self.includes(*piece)).map(|(_, workload)| workload).collect()
    }
}
