//! Values in the system keyspace, and the files of `meridian recover`.

use golden::samples::*;
use kv::api::Span;
use kv::descriptor::RangeDescriptor;
use kv::liveness::*;
use kv::locality::*;
use kv::message::Join;
use kv::protection::ProtectionRecord;
use kv::recovery::*;
use kv::settings::SettingRow;
use kv::store::StoreIdentity;
use kv::version::VersionRecord;
use kv::zone::{SpanConfig, SpanConfigs};

#[test]
fn system_values() {
    let mut golden = golden::open!("system_values");

    golden::fields! { golden:
        NodeDescriptor {
            node_id: U64, address: text(), sql_address: text(), locality: Locality { tiers: vec![Tier::default()] },
            started: TIMESTAMP, version: text(), clock_identity: text(), newest_version: U32, store_version: U32,
        }
        NodeStatus {
            node_id: U64, heartbeat: TIMESTAMP, free_bytes: U64, replicas: U64, leases: U64, disk_full: true,
            draining: true, receiving: U64, bytes: U64, requests: U64, protected: Some(TIMESTAMP), store_version: U32,
            changed: Some(TIMESTAMP), capacity_bytes: U64,
        }
        NodeMembership { node_id: U64, membership: Membership::Decommissioning.into() }
        Locality { tiers: vec![Tier::default()] }
        Tier { name: text(), value: text() }
        SettingRow { name: text(), value: text() }
        SpanConfig { start: blob(), end: blob(), options: [(text(), "3".to_owned())].into() }
        SpanConfigs { spans: vec![SpanConfig::default()] }
        VersionRecord { active: U32, fence: U32, is_held: true }
        ProtectionRecord { spans: vec![Span::default()], read_timestamp: TIMESTAMP, expiration: TIMESTAMP }
    }

    golden.enumeration(golden::variants!(Membership: Active, Decommissioning, Decommissioned));
}

#[test]
fn recovery_files() {
    let mut golden = golden::open!("recovery_files");

    golden::fields! { golden:
        Survey {
            identity: StoreIdentity { format_version: U32, ..Default::default() }, known_nodes: vec![U64],
            replicas: vec![SurveyedReplica::default()],
        }
        SurveyedReplica {
            node_id: U64, replica_id: U64, descriptor: RangeDescriptor { range_id: U64, ..Default::default() },
            last_term: U64, last_index: U64, voters: vec![Voters::default()], lease_expiration: TIMESTAMP,
        }
        Voters { nodes: vec![U64] }
        Plan {
            cluster: StoreIdentity { format_version: U32, ..Default::default() },
            new_cluster: StoreIdentity { format_version: U32, ..Default::default() }, survivors: vec![U64],
            lost_nodes: vec![U64], recovered: vec![SurveyedReplica::default()], missing: vec![Span::default()],
            newest_generation: U64,
        }
    }
}

/// The records by which the nodes of a mixed cluster learn each other's versions.
#[test]
fn version_exchange() {
    let mut golden = golden::open!("version_exchange");

    let join = Join { address: "n3:1".into(), format_version: 4, ..Default::default() };
    golden.message("Join, format 4", &join);
    golden.message("Join, formats 4 to 5", &Join { newest_version: 5, ..join });

    let store = StoreIdentity { format_version: 4, cluster_id_low: 2, node_id: 3, ..Default::default() };
    golden.message("StoreIdentity, format 4", &store);
    golden.message("StoreIdentity, format 5", &StoreIdentity { format_version: 5, active_version: 5, ..store });

    let node = NodeDescriptor { node_id: 3, address: "n3:1".into(), started: TIMESTAMP, ..Default::default() };
    golden.message("NodeDescriptor, format 4", &node);
    golden.message("NodeDescriptor, formats 4 to 5", &NodeDescriptor { newest_version: 5, store_version: 4, ..node });
}
