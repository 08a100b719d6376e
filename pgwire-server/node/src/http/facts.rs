//! The facts about the cluster whose changes the console lists as events. None needs a quorum.

use kv::liveness::Membership;
use kv::node::{Admin, NodeInfo};
use meridian_console::Facts;
use sql::catalog::Catalog;

/// The state and the process of each node. `own_health` is the `status` of this node's `/health`.
pub(super) fn nodes(nodes: &[NodeInfo], own_id: u64, own_health: &str) -> Facts {
    let mut facts = Facts::new();
    for node in nodes {
        let (descriptor, status) = (&node.descriptor, node.status.clone().unwrap_or_default());
        let state = match node.membership {
            Membership::Decommissioned => "decommissioned",
            _ if descriptor.node_id == own_id && own_health != "ok" => own_health,
            _ if !node.live => "no heartbeat",
            _ if status.draining => "draining",
            _ if status.disk_full => "disk full",
            Membership::Decommissioning => "decommissioning",
            Membership::Active => "live",
        };
        let process = format!("build {}, started {}", descriptor.version, utc(descriptor.started.wall_ns));
        facts.insert(format!("Node {}", descriptor.node_id), state.to_owned());
        facts.insert(format!("Node {} process", descriptor.node_id), process);
    }
    facts
}

/// The cluster settings, which include the version.
pub(super) fn settings(admin: &dyn Admin) -> Facts {
    admin.settings().into_iter().map(|setting| (setting.name.to_owned(), setting.value)).collect()
}

/// The columns and indexes of each lasting table.
pub(super) fn schema(catalog: &Catalog) -> Facts {
    let mut facts = Facts::new();
    for table in catalog.tables().filter(|table| !table.is_plain_view() && !catalog.is_temporary(table.schema_id)) {
        let Some(schema) = catalog.schema_by_id(table.schema_id) else { continue };
        let Some(database) = catalog.database_by_id(schema.database_id) else { continue };

        let name = format!("{}.{}.{}", database.name, schema.name, table.name);
        let columns = table.visible_positions.len();
        facts.insert(format!("Table {name}"), format!("{columns} column{}", if columns == 1 { "" } else { "s" }));
        for index in &table.indexes {
            facts.insert(format!("Index {} on {name}", index.name), "present".to_owned());
        }
    }
    facts
}

fn utc(unix_ns: u64) -> String {
    let at = time::OffsetDateTime::UNIX_EPOCH + std::time::Duration::from_nanos(unix_ns);
    format!("{} {:02}:{:02}:{:02} UTC", at.date(), at.hour(), at.minute(), at.second())
}
