//! Golden bytes of the prefix that routes a message to a service.

use super::*;

#[test]
fn services() {
    let mut golden = golden::open!("services");
    let id = golden.json("FlowId", FlowId(std::array::from_fn(|index| index as u8)));
    let (key, requests_per_second) = (vec![4, 1], 2.5);
    let hot =
        crate::peers::HotKeyReport { node_id: 1, range_id: 7, key, is_rest: true, requests_per_second, waiting: 0.5 };
    golden.json("HotKeyReport", hot);

    for (label, service) in golden::variants!(Service: Retired, Backup, Restore, Files, Statistics, Diagnostics, FlowSetup, Flow(id), Console, NotificationUsage, ConsoleBacklog, HotKeys, SchemaChange, TransactionIds)
    {
        let message = golden.bytes(label, service.address(b"request"));
        assert_eq!(Service::of(&message), Some((service, Bytes::from("request"))));
    }
}
