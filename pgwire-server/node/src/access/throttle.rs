//! Slows down repeated failed log-ins.
//!
//! Each failure adds to a debt of time, which shrinks as time passes. An attempt is answered once the debt that it found
//! is down to [`ALLOWANCE`], so parallel attempts queue behind each other.
//!
//! - The delay does not depend on the attempt's own outcome, and a success clears nothing. Otherwise a client could
//!   recognize a wrong guess without waiting for the answer.
//! - The delay is limited and no attempt is refused, so nobody can be locked out. The price is that each of many
//!   parallel connections gets one guess per longest delay.
//!
//! Knows nothing of which roles exist.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The debt that causes no delay.
const ALLOWANCE: Duration = Duration::from_secs(5);

/// For one user from one address. The longest delay is below the usual connection timeout of ten seconds.
const STRICT: Rate = Rate { cost: Duration::from_secs(1), delay_max: Duration::from_secs(8) };
/// For all users from one address, and for one user from all addresses. These delays also reach bystanders.
const LENIENT: Rate = Rate { cost: Duration::from_millis(100), delay_max: Duration::from_secs(1) };

struct Rate {
    cost: Duration,
    delay_max: Duration,
}

/// The recent failures on one node.
pub(crate) struct Throttle {
    /// Keeps clients from choosing names that share another's bucket.
    secret: [u8; 16],
    /// When each debt is paid off, by scope and bucket. The number of buckets bounds the memory, so a flood of names
    /// evicts nothing.
    debts: Mutex<BTreeMap<(u8, u16), Instant>>,
}

impl Throttle {
    pub fn new(secret: [u8; 16]) -> Self {
        Throttle { secret, debts: Mutex::default() }
    }

    /// Records an attempt, and returns how long its answer must be withheld.
    pub fn record(&self, address: IpAddr, user: &str, has_failed: bool) -> Duration {
        let source = source(address);
        let scopes = [
            ((0, self.bucket((source, user))), STRICT),
            ((1, self.bucket(source)), LENIENT),
            ((2, self.bucket(user)), LENIENT),
        ];

        let mut debts = self.debts.lock();
        let now = Instant::now();
        let mut delay = Duration::ZERO;
        for (key, rate) in scopes {
            let debt = debts.get(&key).map_or(Duration::ZERO, |paid| paid.saturating_duration_since(now));
            delay = delay.max(debt.saturating_sub(ALLOWANCE));
            if has_failed {
                debts.insert(key, now + (debt + rate.cost).min(ALLOWANCE + rate.delay_max));
            }
        }

        // Whole seconds hide when the previous failure was, and so the outcome of an attempt that nobody waited for.
        Duration::from_secs_f64(delay.as_secs_f64().ceil())
    }

    fn bucket(&self, key: impl Hash) -> u16 {
        let mut hasher = DefaultHasher::new();
        (self.secret, key).hash(&mut hasher);
        hasher.finish() as u16
    }
}

/// An IPv6 host can choose any address in its /64 network.
fn source(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64))),
        address => address,
    }
}
