//! Golden bytes of the prefix that routes a message to a service.

use super::*;

#[test]
fn services() {
    let mut golden = golden::open!("services");
    let id = golden.json("FlowId", FlowId(std::array::from_fn(|index| index as u8)));

    for (label, service) in golden::variants!(Service: Retired, Backup, Restore, Files, Statistics, Diagnostics, FlowSetup, Flow(id), Console, NotificationUsage, ConsoleBacklog)
    {
        let message = golden.bytes(label, service.address(b"request"));
        assert_eq!(Service::of(&message), Some((service, Bytes::from("request"))));
    }
}
