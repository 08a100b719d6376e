//! `meridian start` and `meridian start-single-node`.

use std::net::ToSocketAddrs;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clock::{Adjtimex, KernelClock, TimeSource};
use kv::node::error_bound;
use tokio::sync::Notify;

use super::args::{ClockError, Start, StartSingleNode};
use super::signals::{self, stop_signal};
use pgwire_server::access::Access;
use pgwire_server::file_limit::raise_file_limit;
use pgwire_server::node::{
    Beginning, Decommissioned, FileBudget, MemoryBudget, NodeOptions, NodeTime, OpenRocksDb, Runtimes, SecurityMode,
    StartingNode, UNKEPT_CLOCK_ERROR, machine_bytes,
};
use pgwire_server::otlp::Collector;

pub(super) fn run_single(
    StartSingleNode { defaults, start }: StartSingleNode,
    rocksdb: Option<OpenRocksDb>,
) -> Result<()> {
    if !start.join.is_empty() {
        bail!("start-single-node does not accept --join: leave --join out, or use `meridian start`");
    }
    run_node(start, Beginning::Bootstrap, defaults.settings(), rocksdb)
}

pub(super) fn run(start: Start, rocksdb: Option<OpenRocksDb>) -> Result<()> {
    if start.join.is_empty() {
        bail!("--join is missing: name the RPC addresses of some nodes, or use `meridian start-single-node`");
    }
    let join = start.join.clone();
    run_node(start, Beginning::Join(join), String::new(), rocksdb)
}

fn run_node(start: Start, beginning: Beginning, defaults: String, rocksdb: Option<OpenRocksDb>) -> Result<()> {
    let runtimes = Runtimes::start()?;
    // Before any file is read, so that no reload is missed.
    let reload_requests = signals::reload_requests(&runtimes)?;
    if let Some(directory) = &start.time_zone_dir {
        super::time_zones::install(directory).with_context(|| format!("--time-zone-dir {}", directory.display()))?;
    }
    let mut options = options(start, beginning, reload_requests, rocksdb)?;
    options.settings.cluster_defaults = defaults;
    super::permissions::protect_store(&options.data);

    let time = Arc::clone(&options.time);
    let security = options.security;
    let result: Result<()> = runtimes.clients.block_on(async {
        let node = StartingNode::open(options, &runtimes).await?;
        if security == SecurityMode::Unspecified {
            tracing::warn!(
                "INSECURE: neither --certs-dir nor --insecure was given; the node listens on loopback only, but any \
                 user of this machine may read and change everything"
            );
        }
        tracing::info!(rpc = node.rpc_address(), "listening for other nodes");
        let mut stop = std::pin::pin!(stop_signal());
        let node = tokio::select! {
            node = node.serve() => node?,
            signal = &mut stop => return signal,
        };
        announce_clock_error(&time, node.shares_clock());
        tracing::info!(
            node_id = node.node_id(),
            sql = %node.sql_addr(),
            http = %node.http_addr(),
            "ready: psql -h {} -p {} -U postgres",
            node.sql_addr().ip(),
            node.sql_addr().port()
        );
        let fault = tokio::select! {
            signal = &mut stop => {
                signal?;
                tracing::info!("stopping");
                None
            }
            fault = node.fenced() => Some(fault),
            failure = node.failed() => {
                node.abandon().await;
                return Err(failure);
            }
        };
        node.shutdown().await?;
        match fault {
            None => Ok(()),
            Some(fault) => Err(anyhow::Error::new(fault).context("this node's clock must not be relied on any more")),
        }
    });
    runtimes.stop();
    match result {
        Err(end) if end.is::<Decommissioned>() => {
            tracing::info!("{end}");
            Ok(())
        }
        other => other,
    }
}

/// Without a security flag, every address must be on loopback. The store's history is checked when it is opened.
fn security_mode(start: &Start) -> Result<SecurityMode> {
    if start.certs_dir.is_some() {
        return Ok(SecurityMode::Certificates);
    }
    if start.insecure {
        return Ok(SecurityMode::Insecure);
    }

    let listen = [("--sql-addr", start.sql_addr), ("--rpc-addr", start.rpc_addr), ("--http-addr", start.http_addr)];
    let listen = listen.into_iter().map(|(flag, address)| (flag, address.to_string()));
    let advertise = start.advertise_addr.iter().map(|address| ("--advertise-addr", address.clone()));
    let join = start.join.iter().map(|address| ("--join", address.clone()));

    if let Some((flag, address)) = listen.chain(advertise).chain(join).find(|(_, address)| !is_loopback(address)) {
        bail!(
            "{flag} {address} is not a loopback address: pass --certs-dir (see `meridian cert`), or --insecure to run \
             without encryption and passwords"
        );
    }
    Ok(SecurityMode::Unspecified)
}

/// Whether `host:port` resolves, and only to loopback addresses.
fn is_loopback(address: &str) -> bool {
    let resolved: Vec<_> = address.to_socket_addrs().into_iter().flatten().collect();
    !resolved.is_empty() && resolved.iter().all(|address| address.ip().to_canonical().is_loopback())
}

/// The node's certificates, and its rules for authenticating clients.
fn credentials(start: &Start) -> Result<Access> {
    if start.insecure {
        tracing::warn!(sql = %start.sql_addr, rpc = %start.rpc_addr, "INSECURE: anyone who reaches these addresses may read and change everything");
    }
    Access::load(start.certs_dir.as_deref(), start.hba_file.as_deref())
}

/// Each commit waits for about as long as the clock's interval is wide, unless all nodes read that one clock.
fn announce_clock_error(time: &NodeTime, is_shared: bool) {
    let error = error_bound(time.now());
    tracing::info!(source = time.source(), bound_us = error.as_micros(), "clock error bound");
    if is_shared {
        tracing::info!("commit wait is disabled while all nodes share this host's clock");
    } else if error >= Duration::from_millis(50) {
        tracing::warn!(
            "clock error bound {} ms: each commit waits up to {} ms before it is acknowledged. Have a time daemon such as \
             chrony keep the clock, and start the node with --clock-error auto",
            error.as_millis(),
            2 * error.as_millis()
        );
    }
}

fn options(
    start: Start,
    beginning: Beginning,
    reload_requests: Arc<Notify>,
    rocksdb: Option<OpenRocksDb>,
) -> Result<NodeOptions> {
    let store = start.keys.options(start.storage_engine, rocksdb)?;
    ensure!(
        store.key.is_some() || store.previous_key.is_none(),
        "a previous encryption key needs a new one to replace it: to decrypt a store, use `meridian store convert`"
    );
    let security = security_mode(&start)?;
    let access = Arc::new(credentials(&start)?);
    let memory_bytes = start.memory_mib.map_or_else(machine_bytes, |mib| (mib as usize) << 20);
    let files = FileBudget::of(raise_file_limit(), memory_bytes, 1)
        .with_connections(start.max_connections, start.superuser_reserved_connections)?;
    let locality = start.locality.parse().with_context(|| format!("--locality {}", start.locality))?;
    let settings = kv::Settings {
        replication_target: start.replication_factor,
        range_split_bytes: start.range_split_mib << 20,
        disk_floor_bytes: start.disk_floor_mib << 20,
        node_dead_after_ms: u64::try_from(start.node_dead_after.as_millis())?,
        ..kv::Settings::default()
    };
    anyhow::ensure!(
        !start.fault_hooks || start.fault_hooks_token.is_some() || access.client_tls().is_none(),
        "with --certs-dir, --fault-hooks needs a secret in MERIDIAN_FAULT_HOOKS_TOKEN"
    );
    let memory = memory(&start);
    let maintained = start.maintained_clock.then(|| Arc::new(Adjtimex) as _);
    Ok(NodeOptions {
        data: start.data,
        store,
        external_io_dir: start.external_io_dir,
        trace_collector: start
            .otlp_endpoint
            .map(|url| Collector::new(&url, start.otlp_headers.as_deref()))
            .transpose()?,
        sql_addr: start.sql_addr,
        rpc_addr: start.rpc_addr,
        advertise_addr: start.advertise_addr,
        http_addr: start.http_addr,
        security,
        access,
        reload_requests,
        files,
        locality,
        time: Arc::new(time_source(start.clock_error, maintained, matches!(beginning, Beginning::Bootstrap))?),
        settings,
        memory,
        stalls: kv::stall::StallMonitor::new(start.max_disk_stall),
        drain_grace: start.drain_grace,
        faulty: false,
        fault_hooks: start.fault_hooks,
        fault_hooks_token: start.fault_hooks_token,
        beginning,
    })
}

fn memory(start: &Start) -> MemoryBudget {
    let bytes = |mib: u32| (mib as usize).saturating_mul(1 << 20);
    let usual = MemoryBudget::of(start.memory_mib.map_or_else(machine_bytes, bytes));
    MemoryBudget {
        sql: start.max_sql_memory_mib.map_or(usual.sql, bytes),
        block_cache: start.cache_mib.map(bytes),
        column_cache: start.column_cache_mib.map_or(usual.column_cache, bytes),
        column_file: start.column_file_mib.map(|mib| u64::from(mib) << 20),
        temp_files: start.max_disk_temp_storage_mib.map(|mib| u64::from(mib) << 20),
        ..usual
    }
}

/// The clock with the error bound that was configured or is found out, or, where the operator says that a daemon maintains it,
/// with the one that the kernel vouches for.
fn time_source(asked: ClockError, maintained: Option<Arc<dyn KernelClock>>, is_single: bool) -> Result<NodeTime> {
    let max_error = if let ClockError::AtMost(error) = asked { error } else { UNKEPT_CLOCK_ERROR };
    let time = match (maintained, asked) {
        (None, ClockError::Auto) => NodeTime::automatic(),
        (None, ClockError::AtMost(_)) => NodeTime::configured(max_error),
        (Some(kernel), _) => NodeTime::maintained(kernel, max_error).with_context(|| {
            format!(
                "--maintained-clock asks for a clock that the kernel knows to be within --clock-error ({} ms): run a time daemon such \
                 as chrony, raise --clock-error on all nodes, or leave --maintained-clock out",
                max_error.as_micros() as f64 / 1_000.0
            )
        })?,
    };
    Ok(if is_single && asked == ClockError::Auto { time.exact_while_alone() } else { time })
}

#[cfg(test)]
mod tests;
