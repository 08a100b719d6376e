// One page for "why is it slow?": nodes that stand out, blocked sessions, hot keys and conflicts.

import * as format from "../lib/format.js";
import { poll } from "../lib/resources.js";
import { median } from "../lib/values.js";
import { loadCluster } from "../model/cluster.js";
import { conflictPanel } from "../ui/conflicts.js";
import { hotKeyPanel } from "../ui/hot-keys.js";
import { nodeLink } from "../ui/links.js";
import { column, numberColumn, table, tableState } from "../ui/table.js";
import { meanVital } from "../ui/vitals.js";
import { badge, heading, loaded, panel } from "../ui/widgets.js";
import { lockWaitPanel } from "./sessions.js";

const state = tableState();

const FIGURES = ["cpu", "scheduler_delay", "sync_latency", "requests", "statement_latency", "admission_queue"];

/** Each label applies if its test passes for a node, given the median of the other nodes. */
const FINDINGS = [
  ["slow disk", (node, usual) => node.sync_latency > 0.05 || node.sync_latency > Math.max(0.01, 4 * usual("sync_latency"))],
  ["short of CPU", (node) => node.cpu > 0.9 * node.cpus || node.scheduler_delay > 0.02],
  ["uneven load", (node, usual) => node.requests > Math.max(1000, 3 * usual("requests"))],
  ["queueing", (node) => node.admission_queue >= 1],
];

const COLUMNS = [
  column("Node", "id", (node) => nodeLink(node.id)),
  { ...column("Findings", null, (node) => (node.findings.length > 0 ? node.findings.map((label) => [badge(label, "warn"), " "]) : "–")), style: "wide" },
  numberColumn("CPU cores", "cpu"),
  numberColumn("CPU wait", "scheduler_delay", format.seconds),
  numberColumn("Disk sync", "sync_latency", format.seconds),
  numberColumn("Requests/s", "requests"),
  numberColumn("Statement time", "statement_latency", format.seconds),
];

export const bottlenecksPage = () => [
  heading("Bottlenecks", "Where time goes right now. For single slow statements, see Statements and Traces; for what has changed, Events."),
  panel("Nodes", "Means of the last 30 seconds", loaded(poll("vitals", { seconds: 30 }, 4), nodeTable)),
  lockWaitPanel(),
  hotKeyPanel((row) => row.table_id || row.waiting > 0),
  conflictPanel(() => true),
];

function nodeTable(history) {
  const nodes = (loadCluster().data?.nodes ?? []).map(({ id, report }) => ({
    id,
    cpus: report?.gauges.process_cpus,
    ...Object.fromEntries(FIGURES.map((name) => [name, meanVital(history, name, id)])),
  }));
  const rows = nodes.map((node) => {
    const usual = (name) => median(nodes.filter((other) => other !== node).map((other) => other[name]).filter(Number.isFinite));
    return { ...node, findings: FINDINGS.filter(([, applies]) => applies(node, usual)).map(([label]) => label) };
  });

  rows.sort((a, b) => b.findings.length - a.findings.length);
  return table(state, { rows, columns: COLUMNS, emptyText: "No node has reported yet." });
}
