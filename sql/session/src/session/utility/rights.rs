//! Who may use the statements that are about the cluster. Keys show what is in rows, so they are not for everybody.
//!
//! | about | who |
//! |---|---|
//! | the ranges of one table | its owner |
//! | all ranges, nodes, locks and cluster settings, to see them | members of `pg_read_all_stats`, such as `pg_monitor` |
//! | cluster settings and the zones of named ranges, to change them | superusers; for a setting, also roles with ALTER SYSTEM on it |

use sql_catalog::{BuiltIn, Privileges, READ_ALL_STATS_OID};
use sql_error::SqlError;
use sql_parser::{SessionsStatement, StatementKind, ZoneTarget};

use crate::session::Session;
use sql_schema::table_or_index;

impl Session {
    /// # Errors
    /// 42501.
    pub(super) fn check_operator(&self, kind: &StatementKind) -> Result<(), SqlError> {
        match kind {
            StatementKind::SplitAt { relation, .. }
            | StatementKind::CheckTable { table: relation }
            | StatementKind::ShowRanges { table: Some(relation), .. }
            | StatementKind::CheckReplicas { table: Some(relation) } => {
                self.roles().require_ownership(table_or_index(&self.catalog(), &self.view(), relation)?.0.securable())
            }
            StatementKind::ShowRanges { .. }
            | StatementKind::CheckReplicas { .. }
            | StatementKind::ExplainRange { .. }
            | StatementKind::ShowZoneViolations
            | StatementKind::ShowCriticalLocalities
            | StatementKind::ShowCluster
            | StatementKind::ShowClusterSettings { .. }
            | StatementKind::ShowClock
            | StatementKind::ShowUnavailableRanges
            | StatementKind::ShowTimeZoneRules
            | StatementKind::ShowNodes
            | StatementKind::Sessions(
                SessionsStatement::ShowLocks | SessionsStatement::ShowHotKeys | SessionsStatement::ShowConflicts,
            ) if !self.roles().has(READ_ALL_STATS_OID) => Err(SqlError::denied(
                "must be superuser or have privileges of pg_read_all_stats to examine the cluster",
            )),
            StatementKind::SetClusterSetting { name, .. }
                if self.catalog().may_on_built_in(
                    &self.roles(),
                    &BuiltIn::parameter(name),
                    Privileges::ALTER_SYSTEM,
                ) =>
            {
                Ok(())
            }
            StatementKind::SetClusterSetting { .. }
            | StatementKind::ConfigureZone { target: ZoneTarget::DefaultRange | ZoneTarget::SystemRange, .. } => {
                self.roles().require_superuser("configure the cluster")
            }
            StatementKind::Do { .. } => {
                self.catalog().require_on_built_in(&self.roles(), &BuiltIn::language("plpgsql")?, Privileges::USAGE)
            }
            StatementKind::ShowDiagnostics => self.roles().require_superuser("read the logs of nodes"),
            _ => Ok(()),
        }
    }
}
