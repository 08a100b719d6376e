//! The two cluster settings that control an upgrade. Both are views of the version record.

use std::time::Duration;

use super::{Upgrade, UpgradeError};
use crate::settings::{InvalidSetting, SettingInfo};
use crate::version::{ClusterVersion, VersionRecord};

/// The setting that shows the cluster version, and finalizes an upgrade when it is set.
pub const VERSION: &str = "version";

/// The setting that holds the cluster at its version.
pub const PRESERVE_DOWNGRADE: &str = "cluster.preserve_downgrade_option";

/// For how many heartbeats a manual finalization waits for the members to persist the version.
const FINALIZE_HEARTBEATS_MAX: u32 = 15;

impl Upgrade<'_> {
    /// Both settings, as this node knows them.
    pub fn settings(self) -> [SettingInfo; 2] {
        let gates = self.0.registry.gates();
        let record = gates.record();
        [
            SettingInfo {
                name: PRESERVE_DOWNGRADE,
                value: if record.is_held { record.active_version().to_string() } else { String::new() },
                description: "set to the cluster version to prevent finalization, so that an upgrade can be rolled back",
            },
            SettingInfo {
                name: VERSION,
                value: gates.active().to_string(),
                description: "the cluster version; set it to the binary's newest version to finalize an upgrade at once",
            },
        ]
    }

    /// Reads a value of [`VERSION`].
    pub fn parse_version(self, value: Option<&str>) -> Result<ClusterVersion, InvalidSetting> {
        let expected = "expected a cluster version that this binary supports (see meridian --version)";
        parse(VERSION, value.unwrap_or("DEFAULT"), self.0.settings.newest_version, expected)
    }

    /// Reads a value of [`PRESERVE_DOWNGRADE`]; `None` releases the hold.
    pub fn parse_hold(self, value: Option<&str>) -> Result<Option<ClusterVersion>, InvalidSetting> {
        let expected = "expected the current cluster version (see SHOW CLUSTER SETTING version)";
        let active = self.0.registry.gates().active();
        value.filter(|text| !text.is_empty()).map(|text| parse(PRESERVE_DOWNGRADE, text, active, expected)).transpose()
    }

    /// Holds the cluster at a version, or releases it.
    pub async fn hold(self, version: Option<ClusterVersion>) -> Result<(), UpgradeError> {
        loop {
            let (record, read_at) = self.read_record().await?;
            if version.is_some_and(|version| version < record.fence_version()) {
                return Err(UpgradeError::Irreversible(record.fence_version()));
            }

            let next = VersionRecord { active: record.active_version().0, is_held: version.is_some(), ..record };
            if self.swap_record(next, read_at).await? {
                tracing::info!(is_held = next.is_held, "changed the hold on the cluster version");
                return Ok(());
            }
        }
    }

    /// Finalizes the upgrade now, and returns once this node's gates are open.
    pub async fn finalize(self, version: ClusterVersion) -> Result<(), UpgradeError> {
        let gates = self.0.registry.gates();
        if version < gates.store_version() {
            return Err(UpgradeError::Irreversible(gates.store_version()));
        }

        let mut heartbeats = 0;
        while gates.active() < version {
            match self.step(version).await {
                Err(UpgradeError::Blocked(_))
                    if gates.record().is_finalizing() && heartbeats < FINALIZE_HEARTBEATS_MAX =>
                {
                    heartbeats += 1;
                    tokio::time::sleep(Duration::from_millis(self.0.settings.liveness_interval_ms)).await;
                }
                Err(UpgradeError::Blocked(reason)) if gates.record().is_finalizing() => {
                    return Err(UpgradeError::Unfinished(reason));
                }
                outcome => outcome?,
            }
        }
        Ok(())
    }
}

fn parse(
    name: &'static str,
    text: &str,
    newest: ClusterVersion,
    expected: &'static str,
) -> Result<ClusterVersion, InvalidSetting> {
    let version = text.parse().ok().map(ClusterVersion);
    let version = version.filter(|version| (ClusterVersion::OLDEST..=newest).contains(version));
    version.ok_or_else(|| InvalidSetting::Value { name, value: text.to_owned(), expected })
}
