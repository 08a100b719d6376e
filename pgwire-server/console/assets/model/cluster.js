// Nodes and regions, from two sources: heartbeats (SHOW NODES) and the reports that nodes send to each other.
// Heartbeats stop when the system ranges lose their quorum. Reports then still tell which nodes are running.

import { poll } from "../lib/resources.js";
import { median } from "../lib/values.js";

/** Nodes report every five seconds. One lost report is tolerated. */
const REPORT_AGE_MAX = 12;

/** A resource whose data is `{ nodes, regions, local }`. */
export function loadCluster() {
  const resource = poll("cluster", {}, 2);
  return { ...resource, data: resource.data && describeCluster(resource.data) };
}

function describeCluster({ nodes: rows, reports }) {
  const nodes = rows
    .filter((row) => row.membership !== "decommissioned")
    .map((row) => describeNode(row, reports.find((report) => report.node_id === row.node_id)));

  const regions = [...new Set(nodes.map((node) => node.region))].map((name, color) => {
    const members = nodes.filter((node) => node.region === name);
    const label = name || (members.length === nodes.length ? "All nodes" : "Nodes without a region");
    return { name, label, color, nodes: members, isDown: members.every((node) => node.isDown) };
  });
  return { nodes, regions, local: nodes.find((node) => node.lastReport?.is_local) };
}

function describeNode(row, lastReport) {
  const tiers = new Map(row.locality.split(",").map((tier) => tier.split(/=(.*)/s, 2)));
  const report = lastReport?.age < REPORT_AGE_MAX ? lastReport : undefined;
  const isDown = !row.is_live && !report;

  return {
    id: row.node_id,
    address: row.address,
    build: row.build,
    region: tiers.get("region") ?? "",
    zone: tiers.get("zone"),
    bytes: row.bytes,
    replicas: report?.gauges.replicas ?? row.replicas,
    leases: isDown ? 0 : (report?.gauges.leases ?? row.leases),
    requests: isDown ? null : (report?.gauges.requests_per_second ?? row.requests_per_second),
    report,
    lastReport,
    isDown,
    ...(isDown ? { status: "down", tone: "bad" } : runningStatus(row, report)),
  };
}

function runningStatus(row, report) {
  if (report && report.status !== "ok") return { status: report.status, tone: report.status === "draining" ? "warn" : "bad" };
  if (!row.is_live) return { status: "no heartbeat", tone: "warn" };
  if (row.membership !== "active") return { status: row.membership, tone: "warn" };
  return { status: "live", tone: "good" };
}

/** The median of the last measured round trips between the nodes of two regions, in seconds. */
export function roundTrip(one, other) {
  const measured = (from, to) => from.nodes.flatMap((node) => to.nodes.map((peer) => node.lastReport?.round_trips[peer.id]));
  return median([...measured(one, other), ...measured(other, one)].filter(Number.isFinite));
}
