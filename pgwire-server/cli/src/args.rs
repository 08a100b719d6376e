//! What the command line accepts.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use topology::{TopologyFlags, parse_duration};

use crate::store::{EngineName, KeyFlags, StoreCommand};
use pgwire_server::logging::LogFormat;

/// A distributed SQL database that speaks PostgreSQL's protocol.
///
/// To try it: run `meridian demo`.
#[derive(Debug, Parser)]
#[command(name = "meridian", version = pgwire_server::version::long(), max_term_width = 100)]
pub(super) struct Arguments {
    #[command(subcommand)]
    pub command: Command,
    /// Log filter: a level (error, warn, info, debug, trace) or directives such as `info,kv=debug`. [default: warn for
    /// demo, store and debug, off in the demo's shell, otherwise info]
    #[arg(long, value_name = "FILTER", global = true, env = "MERIDIAN_LOG")]
    pub log: Option<String>,
    /// Format of the log, which goes to standard error.
    #[arg(long, value_name = "FORMAT", global = true, default_value = "text", value_enum)]
    pub log_format: LogFormat,
}

impl Arguments {
    /// What to log: as told, or what suits the command.
    pub fn log_directives(&self) -> String {
        let default = match &self.command {
            Command::Demo(demo) if demo.opens_shell() => "off",
            Command::Demo(_) | Command::Debug(_) | Command::Store(_) => "warn",
            _ => "info",
        };
        pgwire_server::logging::with_quiet_libraries(self.log.as_deref().unwrap_or(default))
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Run a temporary, insecure cluster in one process.
    ///
    /// It listens on loopback only. Its data is deleted on exit unless --data is given. On a terminal, it opens a SQL shell.
    Demo(Demo),
    /// Open a SQL shell, or run statements from an argument, a file or standard input.
    Sql(meridian_shell::SqlArguments),
    /// Start a one-node cluster.
    ///
    /// It needs no `meridian init` and takes no --join. Other nodes can join it later.
    ///
    /// Pass --certs-dir or --insecure. With neither, the node starts without encryption, and only if all its addresses
    /// are on loopback and its store is known never to have run with certificates.
    StartSingleNode(StartSingleNode),
    /// Start a node of a multi-node cluster.
    ///
    /// Give all nodes the same --join. For a new cluster, run `meridian init` against one of them once they are up.
    ///
    /// Pass --certs-dir or --insecure. With neither, the node starts without encryption, and only if all its addresses
    /// (including --join) are on loopback and its store is known never to have run with certificates.
    Start(Start),
    /// Initialize a new cluster from nodes started with --join. Run it once.
    Init(Init),
    /// Load a CSV or Parquet file into a table.
    ///
    /// It loads all rows or none, and matches columns by name. It detects a CSV file's encoding, delimiter and header, and
    /// stops at a date or number that has two readings.
    Import(meridian_transfer::Import),
    /// Write a table or the result of a query to a CSV or Parquet file.
    Export(meridian_transfer::Export),
    /// Move a live PostgreSQL database to Meridian, or back.
    ///
    /// Without an action, it checks, copies and verifies the database while the application keeps using PostgreSQL. Its
    /// state is in the databases: after an interruption, run the same command again, on any machine.
    Migrate(meridian_migrate::Migrate),
    /// List, drain and decommission the nodes of a running cluster.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Create TLS certificates for nodes and clients.
    #[command(subcommand)]
    Cert(CertCommand),
    /// Convert a stopped node's store, or create a key for encryption at rest.
    #[command(subcommand)]
    Store(StoreCommand),
    /// Diagnostic and repair tools.
    #[command(subcommand)]
    Debug(DebugCommand),
}

/// `meridian start-single-node`
#[derive(Debug, Args)]
pub(super) struct StartSingleNode {
    #[command(flatten)]
    pub defaults: DefaultsFlag,
    #[command(flatten)]
    pub start: Start,
}

/// `meridian init`
#[derive(Debug, Args)]
pub(super) struct Init {
    #[command(flatten)]
    pub host: Host,
    #[command(flatten)]
    pub defaults: DefaultsFlag,
}

/// `--defaults`
#[derive(Debug, Args)]
pub(super) struct DefaultsFlag {
    /// Session defaults of a new cluster. An existing cluster keeps its own; change those with ALTER ROLE ALL SET.
    #[arg(long, value_name = "NAME", default_value = "meridian", value_enum)]
    defaults: Defaults,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Defaults {
    /// SERIALIZABLE, and the version number and catalogs of PostgreSQL 15.
    Meridian,
    /// READ COMMITTED, and the version number and catalogs of PostgreSQL 18.
    Postgresql,
}

impl DefaultsFlag {
    /// The value for [`kv::Settings::cluster_defaults`].
    pub fn settings(&self) -> String {
        match self.defaults {
            Defaults::Meridian => String::new(),
            Defaults::Postgresql => "default_transaction_isolation=read committed\npostgresql_version=18".to_owned(),
        }
    }
}

/// `meridian cert …`
#[derive(Debug, Subcommand)]
pub(super) enum CertCommand {
    /// Create the certificate authority (CA): ca.crt, valid for ten years, and its key.
    #[command(name = "create-ca")]
    Authority(Authority),
    /// Create node.crt and node.key, valid for five years. Several nodes may share them.
    #[command(name = "create-node")]
    Node {
        /// Host names and IP addresses that clients use to reach the node.
        #[arg(required = true)]
        hosts: Vec<String>,
        #[command(flatten)]
        authority: Authority,
    },
    /// Create client.USER.crt and client.USER.key, valid for five years, for login without a password.
    #[command(name = "create-client")]
    Client {
        /// Role that the certificate authenticates.
        user: String,
        #[command(flatten)]
        authority: Authority,
    },
}

/// Where the cluster's authority is.
#[derive(Debug, Args)]
pub(super) struct Authority {
    /// Certificate directory, created if missing.
    #[arg(long, value_name = "DIR", env = "MERIDIAN_CERTS_DIR")]
    pub certs_dir: PathBuf,
    /// Path of the CA's private key. Keep it off the nodes: it can issue a certificate for any role or node.
    #[arg(long, value_name = "FILE")]
    pub ca_key: PathBuf,
}

/// `meridian debug …`
#[derive(Debug, Subcommand)]
pub(super) enum DebugCommand {
    /// Collect the state, metrics and recent logs of all nodes into a zip file. Connect as a superuser.
    ///
    /// It reads no table of yours, but statements, keys and logs can contain values. Review the file before you share it.
    Zip(crate::debug_zip::DebugZip),
    /// Recover ranges that have permanently lost their quorum. Acknowledged writes may be lost.
    ///
    /// Stop all surviving nodes, run collect-info on each, make-plan once and apply-plan on each, then restart them.
    #[command(subcommand)]
    Recover(RecoverCommand),
    /// Print a reference page of the manual as Markdown.
    #[command(hide = true)]
    Reference {
        /// The page to print.
        page: ReferencePage,
    },
}

/// The generated pages of `docs/reference`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum ReferencePage {
    Cli,
    Settings,
    Metrics,
}

/// `meridian debug recover …`
#[derive(Debug, Subcommand)]
pub(super) enum RecoverCommand {
    /// Write the list of a stopped node's replicas to a file.
    CollectInfo {
        #[command(flatten)]
        store: StoppedStore,
        /// The file to write.
        #[arg(long, value_name = "FILE", short)]
        output: PathBuf,
    },
    /// Choose the replicas to recover from, and report what may be lost. Changes no node.
    MakePlan {
        /// Output files of collect-info, one from every surviving node.
        #[arg(required = true)]
        surveys: Vec<PathBuf>,
        /// The file to write.
        #[arg(long, value_name = "FILE", short)]
        output: PathBuf,
    },
    /// Apply a recovery plan to a stopped node. This cannot be undone.
    ApplyPlan {
        #[command(flatten)]
        store: StoppedStore,
        /// Output file of make-plan.
        plan: PathBuf,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Let a stopped node that was refused as stale, or for a lost log, start with the data that it has.
    AcceptDataLoss {
        #[command(flatten)]
        store: StoppedStore,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

/// The store of a node that does not run.
#[derive(Debug, Args)]
pub(super) struct StoppedStore {
    /// The node's data directory.
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    #[command(flatten)]
    pub keys: KeyFlags,
}

/// `meridian node …`
#[derive(Debug, Subcommand)]
pub(super) enum NodeCommand {
    /// List the nodes and their status.
    Status(Host),
    /// Prepare the node at --host for shutdown: stop accepting clients and transfer its leases.
    Drain(Drain),
    /// Move all replicas off the given nodes, so that they can be removed permanently.
    Decommission(Decommission),
    /// Cancel the decommissioning of the given nodes.
    Recommission(Nodes),
}

/// Whom a command asks.
#[derive(Debug, Args)]
pub(super) struct Host {
    /// RPC address of a node.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7433")]
    pub host: String,
    /// Directory with ca.crt, node.crt and node.key. Required for a secure cluster.
    #[arg(long, value_name = "DIR", env = "MERIDIAN_CERTS_DIR")]
    pub certs_dir: Option<PathBuf>,
    /// Connect without TLS, to a node that runs without certificates. This is the default without --certs-dir.
    #[arg(long, conflicts_with = "certs_dir")]
    pub insecure: bool,
}

/// `meridian node drain`
#[derive(Debug, Args)]
pub(super) struct Drain {
    #[command(flatten)]
    pub host: Host,
    /// Drain even if stopping the node leaves ranges without a quorum, as when shutting down the whole cluster.
    #[arg(long)]
    pub force: bool,
}

/// `meridian node recommission`
#[derive(Debug, Args)]
pub(super) struct Nodes {
    /// The IDs of the nodes, as `meridian node status` lists them.
    #[arg(required = true)]
    pub ids: Vec<u64>,
    #[command(flatten)]
    pub host: Host,
}

/// `meridian node decommission`
#[derive(Debug, Args)]
pub(super) struct Decommission {
    #[command(flatten)]
    pub nodes: Nodes,
    /// Whether to wait for completion. A node is permanently removed only by a command that waits.
    #[arg(long, default_value = "all", value_enum)]
    pub wait: Wait,
}

/// What `meridian node decommission` waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Wait {
    /// Wait until the nodes hold no replicas.
    All,
    /// Return immediately.
    None,
}

/// `meridian demo`
#[derive(Debug, Args)]
pub(super) struct Demo {
    /// Start nine nodes in three regions that are 66 to 150 ms apart, with the multi-region sample database `shop`.
    #[arg(long)]
    pub global: bool,
    /// Keep reads and writes running on every node: in `shop` with --global, otherwise in the sample database `bank`.
    #[arg(long)]
    pub with_load: bool,
    /// Do not open a SQL shell, even on a terminal.
    #[arg(long)]
    pub no_shell: bool,
    /// Number of nodes, from 1 to 9. [default: 3, or one for each zone]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=9))]
    pub nodes: Option<u16>,
    /// Number of regions to spread the nodes over, from 1 to 9. [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=9))]
    pub regions: Option<u16>,
    #[command(flatten)]
    pub topology: TopologyFlags,
    #[command(flatten)]
    pub defaults: DefaultsFlag,
    /// SQL port of the first node; the others take the next ones.
    #[arg(long, value_name = "PORT", default_value_t = 7432)]
    pub sql_port: u16,
    /// HTTP port of the first node; the others take the next ones.
    #[arg(long, value_name = "PORT", default_value_t = 7480)]
    pub http_port: u16,
    /// Keep the data in this directory instead of a temporary one.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
}

/// `meridian start`, `meridian start-single-node`
#[derive(Debug, Args)]
pub(super) struct Start {
    /// Data directory, created if missing.
    #[arg(long, value_name = "DIR", default_value = "meridian-data", env = "MERIDIAN_DATA")]
    pub data: PathBuf,
    /// Engine of a new store. An existing store keeps its engine, and is refused if this names the other. [default:
    /// rocksdb if this build has it and the cluster is at version 6, otherwise fjall]
    #[arg(long, value_name = "ENGINE", value_enum, env = "MERIDIAN_STORAGE_ENGINE")]
    pub storage_engine: Option<EngineName>,
    #[command(flatten)]
    pub keys: KeyFlags,
    /// Directory for `nodelocal://` backups on this node, or `disabled`. [default: `extern` in the data directory]
    #[arg(long, value_name = "DIR", env = "MERIDIAN_EXTERNAL_IO_DIR")]
    pub external_io_dir: Option<PathBuf>,
    /// Base URL of an OpenTelemetry collector (OTLP over HTTP) that receives statement traces.
    #[arg(long, value_name = "URL", env = "MERIDIAN_OTLP_ENDPOINT", hide_env_values = true)]
    pub otlp_endpoint: Option<String>,
    /// HTTP headers for the collector, as `name=value,name=value`. Give credentials in the environment variable.
    #[arg(
        long,
        value_name = "HEADERS",
        env = "MERIDIAN_OTLP_HEADERS",
        hide_env_values = true,
        requires = "otlp_endpoint"
    )]
    pub otlp_headers: Option<String>,
    /// Listen address for SQL clients.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7432")]
    pub sql_addr: SocketAddr,
    /// Listen address for other nodes, `meridian init` and `meridian node`.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7433")]
    pub rpc_addr: SocketAddr,
    /// Address that other nodes use to reach this one. [default: --rpc-addr]
    #[arg(long, value_name = "ADDR")]
    pub advertise_addr: Option<String>,
    /// Listen address for the web console, /health and /metrics.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7480")]
    pub http_addr: SocketAddr,
    /// Comma-separated RPC addresses of some nodes of the cluster, which may include this one. Required by `start`,
    /// refused by `start-single-node`.
    #[arg(long, value_name = "ADDR", value_delimiter = ',')]
    pub join: Vec<String>,
    /// Location of the node, from the widest tier to the narrowest, such as `region=eu,zone=a`.
    #[arg(long, default_value = "")]
    pub locality: String,
    /// Maximum clock error, such as `5ms`. Must be the same on all nodes. A commit waits about twice the error.
    ///
    /// `auto` sets the maximum to 250ms and uses a smaller bound where ClockBound or a daemon such as chrony measures
    /// one. A single node then does not wait until another joins. Use 0 only if all nodes will always share one host.
    #[arg(long, value_name = "DURATION", default_value = "auto", value_parser = parse_clock_error)]
    pub clock_error: ClockError,
    /// Use the kernel's clock error bound, maintained by a daemon such as chrony, and stop serving if it exceeds
    /// --clock-error. Linux only.
    #[arg(long)]
    pub maintained_clock: bool,
    /// Directory with ca.crt, node.crt and node.key from `meridian cert`. Nodes then use mutual TLS, and clients need
    /// TLS and a password or a certificate.
    #[arg(long, value_name = "DIR", env = "MERIDIAN_CERTS_DIR")]
    pub certs_dir: Option<PathBuf>,
    /// Run without certificates: nothing is encrypted, anybody may pose as a node, and clients are trusted unless --hba-file says otherwise.
    #[arg(long, conflicts_with = "certs_dir")]
    pub insecure: bool,
    /// Client authentication rules in the format of pg_hba.conf. SIGHUP reloads them, and the certificates.
    #[arg(long, value_name = "FILE")]
    pub hba_file: Option<PathBuf>,
    /// Maximum number of SQL sessions on this node. Further clients get SQLSTATE 53300. [default: as many as the limit
    /// of open files and the memory allow]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=262_143))]
    pub max_connections: Option<u32>,
    /// Sessions within --max-connections that only superusers may open. [default: 3]
    #[arg(long, value_name = "N")]
    pub superuser_reserved_connections: Option<u32>,
    /// Compiled tz database to use instead of the built-in time zone rules, such as /usr/share/zoneinfo. Read at startup.
    #[arg(long, value_name = "DIR")]
    pub time_zone_dir: Option<PathBuf>,
    /// Replicas per range: 1, 3, 5, 7 or 9. Three replicas tolerate one failure, five tolerate two.
    ///
    /// Applies only on the node that initializes the cluster; afterwards use the cluster setting
    /// `cluster.replication_factor`. The first range has at least five replicas if there are five nodes.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = parse_replication_factor)]
    pub replication_factor: usize,
    /// Size in MiB above which a range is split.
    #[arg(long, value_name = "MIB", default_value_t = 256)]
    pub range_split_mib: u64,
    /// Free disk space in MiB below which writes are refused.
    #[arg(long, value_name = "MIB", default_value_t = 256)]
    pub disk_floor_mib: u64,
    /// Exit when the disk has been stalled for this long; 0 for never. Other nodes take over after a few seconds,
    /// whatever the value. [default: 60s, or never in a cluster of one node]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub max_disk_stall: Option<Duration>,
    /// Memory in MiB for the node, including the operating system's page cache. Caches and buffers are sized from it.
    /// [default: the machine's or container's memory on Linux, otherwise 4096]
    #[arg(long, value_name = "MIB", env = "MERIDIAN_MEMORY_MIB", value_parser = clap::value_parser!(u32).range(256..))]
    pub memory_mib: Option<u32>,
    /// Memory limit in MiB for all statements and sessions. Beyond it, sorts, joins and aggregates spill to disk or
    /// fail with SQLSTATE 53200, as other statements do. [default: 1/16 of --memory-mib]
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(8..))]
    pub max_sql_memory_mib: Option<u32>,
    /// Limit in MiB for the temporary files of all queries. Beyond it, queries fail with SQLSTATE 53400. [default: 8192]
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(1..))]
    pub max_disk_temp_storage_mib: Option<u32>,
    /// Size of the storage engine's block cache in MiB. [default: 1/4 of --memory-mib for RocksDB, 1/64 for fjall]
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(8..))]
    pub cache_mib: Option<u32>,
    /// Size in MiB of the in-memory column cache, which speeds up repeated large scans. [default: 1/16 of --memory-mib]
    #[arg(long, value_name = "MIB")]
    pub column_cache_mib: Option<u32>,
    /// Size in MiB of the column cache's temporary overflow file in the data directory. [default: 16 times
    /// --column-cache-mib, at most 1/10 of the free disk space at startup]
    #[arg(long, value_name = "MIB")]
    pub column_file_mib: Option<u32>,
    /// Time without a heartbeat after which a node is considered dead and its replicas are rebuilt elsewhere.
    /// The cluster setting `server.time_until_store_dead` overrides it.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_duration)]
    pub node_dead_after: Duration,
    /// Time that open transactions get to finish after `meridian node drain`, SIGTERM or SIGINT.
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    pub drain_grace: Duration,
    /// Let tests break this node's links, clock and disk through its HTTP port. A secure node also needs a token.
    #[arg(long, hide = true)]
    pub fault_hooks: bool,
    /// The bearer token that requests to the fault hooks must have.
    #[arg(long, hide = true, env = "MERIDIAN_FAULT_HOOKS_TOKEN", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub fault_hooks_token: Option<String>,
}

/// `--clock-error`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClockError {
    /// The node finds it out.
    Auto,
    /// The operator vouches for it.
    AtMost(Duration),
}

fn parse_clock_error(text: &str) -> Result<ClockError, String> {
    if text == "auto" { Ok(ClockError::Auto) } else { parse_duration(text).map(ClockError::AtMost) }
}

/// An odd number of copies.
fn parse_replication_factor(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(copies @ (1 | 3 | 5 | 7 | 9)) => Ok(copies),
        _ => Err("expected 1, 3, 5, 7 or 9: an even number of replicas tolerates no additional failure".to_owned()),
    }
}

#[cfg(test)]
mod tests;
