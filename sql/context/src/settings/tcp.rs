//! The settings that decide when a silent client counts as gone.

use super::Definition;

/// The TCP options of a session's socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TcpSettings {
    /// `tcp_keepalives_idle`; at least 1.
    pub idle_seconds: u32,
    /// `tcp_keepalives_interval`; at least 1.
    pub interval_seconds: u32,
    /// `tcp_keepalives_count`; at least 1.
    pub probes: u32,
    /// `tcp_user_timeout`; 0 if unset.
    pub user_timeout_ms: u32,
}

impl Default for TcpSettings {
    fn default() -> Self {
        TcpSettings { idle_seconds: 30, interval_seconds: 10, probes: 3, user_timeout_ms: 0 }
    }
}

impl TcpSettings {
    /// Stores a validated value of a `tcp_*` setting, capped at what Linux accepts. Returns the effective value, which
    /// PostgreSQL shows without a unit.
    pub(super) fn set(&mut self, setting: &Definition, value: &str) -> String {
        let defaults = TcpSettings::default();
        let (field, default, max) = match setting.name {
            "tcp_keepalives_idle" => (&mut self.idle_seconds, defaults.idle_seconds, 32_767),
            "tcp_keepalives_interval" => (&mut self.interval_seconds, defaults.interval_seconds, 32_767),
            "tcp_keepalives_count" => (&mut self.probes, defaults.probes, 127),
            _ => (&mut self.user_timeout_ms, defaults.user_timeout_ms, u32::MAX),
        };

        let given = setting.in_base_unit(value).parse::<u32>().ok().filter(|number| *number > 0);
        *field = given.unwrap_or(default).min(max);
        field.to_string()
    }
}
