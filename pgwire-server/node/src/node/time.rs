//! A node's clock, and where its error bound comes from. Each commit waits for twice that bound.
//!
//! | | the bound |
//! |---|---|
//! | started as a single node, and no other has ever asked to join | none: see [`Solitude`] |
//! | AWS's ClockBound runs | its bound, as it changes |
//! | a daemon keeps the clock, and tells the kernel how far off it may be | the kernel's, as it changes |
//! | otherwise | the cluster's maximum |
//!
//! That is `--clock-error auto`. The maximum is the same in all these cases, so that any of them can be in one cluster. Where the
//! operator gives a bound, that is the maximum, and nothing is found out.
//!
//! In the last case the clock is named after its host's boot. While all nodes give that one name, commits wait for nothing: see
//! [`kv::node::Node::register_clock`]. That trusts the host's clock not to be set back.
//!
//! ClockBound, the kernel's bound and the boot ID exist only on Linux. Other platforms use the cluster's maximum.

#[cfg(target_os = "linux")]
mod clock_bound;

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clock::{Adjtimex, ClockFault, Interval, KernelClock, KernelReading, KernelTime, SystemTime, TimeSource};
use kv::node::Solitude;

/// How far a clock that nobody keeps is taken to be off at most.
pub const UNKEPT_CLOCK_ERROR: Duration = Duration::from_millis(250);

/// The operating system's wall clock, with the smallest error bound that is known to hold.
pub struct NodeTime {
    max_error: Duration,
    kernel: Kernel,
    /// Whether it is to be exact while its node is alone.
    may_be_alone: bool,
    solitude: OnceLock<Solitude>,
    /// See [`TimeSource::identity`].
    identity: String,
}

/// What is made of the kernel's word.
enum Kernel {
    Unasked,
    /// It counts while there is one. Meanwhile the bound is the maximum. Beside it stands who gives it.
    Offered(KernelTime, &'static str),
    /// The node does not serve without it.
    Required(KernelTime),
}

impl NodeTime {
    /// With the bound that the operator gives.
    pub fn configured(max_error: Duration) -> Self {
        NodeTime {
            max_error,
            kernel: Kernel::Unasked,
            may_be_alone: false,
            solitude: OnceLock::new(),
            identity: String::new(),
        }
    }

    /// With the kernel's bound, for which the operator vouches, and never without.
    ///
    /// # Errors
    /// Why the kernel has none within the maximum.
    pub fn maintained(kernel: Arc<dyn KernelClock>, max_error: Duration) -> Result<Self, ClockFault> {
        let kernel = Kernel::Required(KernelTime::start(kernel, max_error)?);
        Ok(NodeTime { kernel, ..NodeTime::configured(max_error) })
    }

    /// With the bound of ClockBound, or else of the kernel, whenever that has one, if it has one now.
    pub fn automatic() -> Self {
        let time = NodeTime::first_of([
            #[cfg(target_os = "linux")]
            (Arc::new(clock_bound::ClockBound::default()), "ClockBound"),
            (Arc::new(MeasuredByDaemon), "kernel"),
        ]);
        // A bound that changes is not the same for two processes at each moment.
        let identity = if matches!(time.kernel, Kernel::Unasked) { boot_identity() } else { None };
        NodeTime { identity: identity.unwrap_or_default(), ..time }
    }

    fn first_of<const N: usize>(sources: [(Arc<dyn KernelClock>, &'static str); N]) -> Self {
        let offered = |(source, name)| Some(Kernel::Offered(KernelTime::start(source, UNKEPT_CLOCK_ERROR).ok()?, name));
        let kernel = sources.into_iter().find_map(offered).unwrap_or(Kernel::Unasked);
        NodeTime { kernel, ..NodeTime::configured(UNKEPT_CLOCK_ERROR) }
    }

    /// The same, and exact once it is told that its node is alone, for as long as that lasts.
    #[must_use]
    pub fn exact_while_alone(self) -> Self {
        NodeTime { may_be_alone: true, ..self }
    }

    /// The bound on every node's clock error.
    pub fn max_error(&self) -> Duration {
        self.max_error
    }

    /// Returns once its node may begin transactions.
    pub(super) async fn register(&self, node: &kv::node::Node) -> Result<(), kv::api::KvError> {
        // In no cluster with another maximum does a clock have an identity.
        if self.max_error == UNKEPT_CLOCK_ERROR {
            node.register_clock().await?;
        }
        self.learn_of(node).await;
        Ok(())
    }

    /// Finds out whether its node is alone, if that counts, and returns once commits no longer wait then.
    async fn learn_of(&self, node: &kv::node::Node) {
        if !self.may_be_alone {
            return;
        }
        match node.solitude().await {
            Ok(Some(solitude)) => _ = self.solitude.set(solitude),
            Ok(None) => return,
            Err(error) => {
                return tracing::warn!(%error, "failed to check whether this is the only node; commit wait stays enabled");
            }
        }
        // Its timestamps so far lie ahead by the bound that it had. A clock that fails is for the node to tell of.
        if let Ok(newest) = node.hlc().now() {
            let _ = tokio::time::timeout(2 * self.max_error, node.hlc().wait_until_past(newest)).await;
        }
    }

    /// Where its bound comes from at the moment, as `SHOW CLOCK` says it.
    pub fn source(&self) -> &'static str {
        match &self.kernel {
            _ if self.is_alone() => "single node",
            Kernel::Offered(time, name) if time.fault().is_none() => name,
            Kernel::Required(_) => "kernel",
            Kernel::Unasked | Kernel::Offered(..) => "configured",
        }
    }

    fn is_alone(&self) -> bool {
        self.solitude.get().is_some_and(Solitude::lasts)
    }
}

impl TimeSource for NodeTime {
    fn now(&self) -> Interval {
        match &self.kernel {
            _ if self.is_alone() => SystemTime::with_error(Duration::ZERO).now(),
            Kernel::Offered(time, _) | Kernel::Required(time) => time.now(),
            Kernel::Unasked => SystemTime::with_error(self.max_error).now(),
        }
    }

    fn fault(&self) -> Option<ClockFault> {
        if let Kernel::Required(time) = &self.kernel { time.fault() } else { None }
    }

    fn identity(&self) -> &str {
        &self.identity
    }
}

/// A name of the host's wall clock; `None` where this process may be shown another.
#[allow(clippy::disallowed_methods, reason = "this is the seam")]
fn boot_identity() -> Option<String> {
    if !cfg!(target_os = "linux") {
        return None;
    }

    // As by libfaketime.
    if std::env::var_os("LD_PRELOAD").is_some_and(|preloaded| !preloaded.is_empty()) {
        return None;
    }
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    // Machines that were resumed from one snapshot have one boot ID. Their clocks were set since, and the time of the boot with them.
    let statistics = std::fs::read_to_string("/proc/stat").ok()?;
    let boot_time = statistics.lines().find_map(|line| line.strip_prefix("btime "))?;
    Some(format!("{} {boot_time}", boot_id.trim()))
}

/// The kernel's word, where it is that of a daemon which measures the clock's error.
///
/// chrony and ntpd tell the kernel their distance from the reference clock, and beside it an estimate of the error. systemd-timesyncd
/// calls the clock synchronised too, but sets both to zero however far its server is: what the kernel has then is no bound.
#[derive(Clone, Copy, Debug)]
struct MeasuredByDaemon;

impl KernelClock for MeasuredByDaemon {
    fn read(&self) -> io::Result<KernelReading> {
        Adjtimex.read_with_estimate().map(|(reading, estimate)| if_measured(reading, estimate))
    }
}

/// An estimate that nobody has set is 16 seconds, and so above the maximum.
fn if_measured(reading: KernelReading, estimate: Duration) -> KernelReading {
    let is_measured = !estimate.is_zero() && estimate <= reading.max_error;
    KernelReading { synchronised: reading.synchronised && is_measured, ..reading }
}

#[cfg(test)]
mod tests;
