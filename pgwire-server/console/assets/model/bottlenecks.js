// Each node's recent figures, and the findings about those that stand out.

import { poll } from "../lib/resources.js";
import { median } from "../lib/values.js";
import { hasHighClockError, isSlowSync, meanCommitWait } from "./node-checks.js";
import { OPERATIONS } from "./operations.js";
import { meanVital } from "./vitals.js";

const VITALS = ["cpu", "scheduler_delay", "sync_latency", "requests", "statement_latency", "admission_queue"];

/** `applies` gets a node's figures, and a function that returns a figure's median over the other nodes. */
export const FINDINGS = [
  {
    label: "high clock error",
    applies: ({ report }) => report && hasHighClockError(report),
    explanation: OPERATIONS["commit wait"],
  },
  {
    label: "slow disk",
    applies: (node, usual) => isSlowSync(node.sync_latency, usual("sync_latency")),
    explanation: "A write needs a disk sync on a majority of its replicas. In a trace, that time is Raft replication, not commit wait.",
  },
  {
    label: "short of CPU",
    applies: (node) => node.cpu > 0.9 * node.report?.gauges.process_cpus || node.scheduler_delay > 0.02,
    explanation: "Work that is ready waits for a core. Look for expensive statements, or add CPUs.",
  },
  {
    label: "uneven load",
    applies: (node, usual) => node.requests > Math.max(1000, 3 * usual("requests")),
    explanation: "The node serves far more requests than the others. Look for hot keys.",
  },
  {
    label: "queueing",
    applies: (node) => node.admission_queue >= 1,
    explanation: "The node is overloaded, so transactions wait before they start.",
  },
];

export const pollRecentVitals = () => poll("vitals", { seconds: 30 }, 4);

/** `{ id, findings, ...figures }` for each node. */
export function assessNodes(nodes, history) {
  const rows = nodes.map(({ id, report }) => ({
    id,
    report,
    clock_error: report?.gauges.clock_error_seconds,
    commit_wait: report && meanCommitWait(report),
    ...Object.fromEntries(VITALS.map((name) => [name, meanVital(history, name, id)])),
  }));

  return rows.map((row) => {
    const usual = (name) => median(rows.filter((other) => other !== row).map((other) => other[name]).filter(Number.isFinite));
    return { ...row, findings: FINDINGS.filter(({ applies }) => applies(row, usual)) };
  });
}
