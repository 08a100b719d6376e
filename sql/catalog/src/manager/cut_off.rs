//! A node that cannot renew its catalog lease because the catalog's quorum is in unreachable regions.
//!
//! Other nodes stop waiting for it (`lost_region_blocks_nobody`), so its tables and privileges may be outdated. They are
//! still right for reads from before the cut. Those are limited in time, because a REVOKE cannot reach the node.

use std::time::Duration;

use sql_error::{SqlError, code};
use sql_types::{Datum, PgType, TypeSettings, to_text};
use txn::Timestamp;

use super::CatalogManager;
use crate::keys;

/// How often a statement that waits for the lease checks whether the node is cut off.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The state of a cut-off node.
#[derive(Clone, Debug)]
pub struct CutOff {
    /// When its catalog was last known to be the newest.
    pub since: Timestamp,
    /// Whether it still accepts log-ins and serves stale reads.
    pub is_serving: bool,
    serves_until: Timestamp,
    regions: Vec<String>,
}

impl CutOff {
    /// The error for whatever the node cannot do.
    pub fn error(&self) -> SqlError {
        let noun = if self.regions.len() == 1 { "region" } else { "regions" };
        let regions = self.regions.join("\", \"");
        let message = format!("this node is cut off from {noun} \"{regions}\" and cannot renew its catalog lease");

        let [since, until] = [self.since, self.serves_until].map(|at| {
            let seconds = Datum::TimestampTz((at.wall_ns / 1_000_000_000 * 1_000_000) as i64);
            to_text(&seconds, PgType::TimestampTz, -1, &TypeSettings::default())
        });
        let hint = match self.is_serving {
            true => format!(
                "Connect to another region. Until {until}, data from before the cut can be read here with \
                 AS OF SYSTEM TIME with_max_staleness(...) or an exact time. follower_read_timestamp() is too recent."
            ),
            false => format!(
                "Connect to another region. Stale reads ended at {until}, as set by server.cut_off_region.serve_for."
            ),
        };
        let detail =
            format!("This node last reached the catalog at {since}. Tables and privileges may have changed since.");
        SqlError::new(code::SYSTEM_ERROR, message).detail(detail).hint(hint)
    }
}

impl CatalogManager {
    /// `Some` while the node is cut off. It asks nobody.
    pub fn cut_off(&self) -> Option<CutOff> {
        let (regions, limit) = self.peers()?.cut_off_from(&keys::version_key())?;
        let since = self.pins.lock().read_at;
        let serves_until = since.plus(limit);
        let is_serving = self.database.now().is_ok_and(|now| now < serves_until);
        Some(CutOff { since, is_serving, serves_until, regions })
    }

    pub(super) async fn until_cut_off(&self) -> CutOff {
        loop {
            match self.cut_off() {
                Some(cut_off) => return cut_off,
                None => tokio::time::sleep(CHECK_INTERVAL).await,
            }
        }
    }
}
