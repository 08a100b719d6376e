//! The command line.
//!
//! ```text
//!   meridian demo                  a whole cluster in this process, to try things on
//!   meridian sql                   a SQL shell
//!   meridian start-single-node     one node by itself
//!   meridian start --join …        one node of a cluster, a process each
//!   meridian init                  makes nodes that were started with --join into a cluster
//!   meridian import, export        loads and writes CSV and Parquet files
//!   meridian migrate               moves a live PostgreSQL database in, or back
//!   meridian node …                status, drain, decommission, recommission
//!   meridian cert …                makes certificates for nodes and clients
//!   meridian store …               converts a store, makes encryption keys
//!   meridian debug zip FILE        collects diagnostics from all nodes
//!   meridian debug recover …       goes on after most replicas of a range were lost for good
//! ```
//!
//! A command parses its arguments, assembles what it runs from [`pgwire_server::node`], and waits for a signal.

mod args;
mod debug_zip;
mod demo;
mod init;
mod node;
mod permissions;
mod recover;
mod reference;
mod remote;
mod signals;
mod start;
mod store;
mod time_zones;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};

use args::{Arguments, CertCommand, Command, DebugCommand};

use pgwire_server::access::certificates::{create_authority, create_client, create_node};
use pgwire_server::node::OpenRocksDb;

/// Runs the command that the process's arguments name, with RocksDB if the binary has it.
pub fn main(rocksdb: Option<OpenRocksDb>) -> ExitCode {
    let arguments = parse_arguments(rocksdb.is_some());
    pgwire_server::logging::start(arguments.log_format, &arguments.log_directives());
    if !clock::mutation::selected().is_some_and(|name| meridian_migrate::mutation::NAMES.contains(&name.as_str())) {
        pgwire_server::mutants::check_selected();
    }
    // A malformed selection stops the process here, rather than failing its statements.
    shortcuts::Selection::current();
    sql::install_meter(pgwire_server::allocator::held_bytes);
    let result = match arguments.command {
        Command::Demo(demo) => demo::run(&demo, rocksdb),
        Command::Sql(sql) => meridian_shell::run(&sql, None),
        Command::StartSingleNode(start) => start::run_single(start, rocksdb),
        Command::Start(start) => start::run(start, rocksdb),
        Command::Init(init) => init::run(&init),
        Command::Import(import) => block_on(import.run()),
        Command::Export(export) => block_on(export.run()),
        Command::Migrate(migrate) => block_on(migrate.run()),
        Command::Node(command) => node::run(command),
        Command::Cert(CertCommand::Authority(authority)) => create_authority(&authority.certs_dir, &authority.ca_key),
        Command::Cert(CertCommand::Node { hosts, authority }) => {
            create_node(&authority.certs_dir, &authority.ca_key, &hosts)
        }
        Command::Cert(CertCommand::Client { user, authority }) => {
            create_client(&authority.certs_dir, &authority.ca_key, &user)
        }
        Command::Store(command) => store::run(command, rocksdb),
        Command::Debug(DebugCommand::Zip(zip)) => debug_zip::run(&zip),
        Command::Debug(DebugCommand::Recover(command)) => recover::run(command, rocksdb),
        Command::Debug(DebugCommand::Reference { page }) => reference::run(page),
    };
    pgwire_server::logging::flush();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("meridian: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Only the binary knows its engines, so they are added to the version here.
fn parse_arguments(has_rocksdb: bool) -> Arguments {
    let engines = if has_rocksdb { "rocksdb, fjall" } else { "fjall" };
    let version: &str = format!("{}\nstorage engines: {engines}", pgwire_server::version::long()).leak();
    let matches = Arguments::command().version(version).get_matches();
    Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
}

/// Runs a SQL client on this thread. Its connection gets another, so that the client may block on files.
fn block_on(client: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?.block_on(client)
}
