// One page for "why is it slow?": nodes that stand out, blocked sessions, hot keys and conflicts.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { assessNodes, FINDINGS, pollRecentVitals } from "../model/bottlenecks.js";
import { loadCluster } from "../model/cluster.js";
import { conflictPanel } from "../ui/conflicts.js";
import { hotKeyPanel } from "../ui/hot-keys.js";
import { nodeLink } from "../ui/links.js";
import { column, numberColumn, table, tableState } from "../ui/table.js";
import { badge, glossary, heading, loaded, panel } from "../ui/widgets.js";
import { lockWaitPanel } from "./sessions.js";

const state = tableState();

export const findingBadges = (findings) =>
  findings.map(({ label, explanation }) => [h("span", { title: explanation }, badge(label, "warn")), " "]);

const COLUMNS = [
  column("Node", "id", (node) => nodeLink(node.id)),
  { ...column("Findings", null, ({ findings }) => (findings.length > 0 ? findingBadges(findings) : "–")), style: "wide" },
  numberColumn("CPU cores", "cpu"),
  numberColumn("CPU wait", "scheduler_delay", format.seconds),
  numberColumn("Disk sync", "sync_latency", format.seconds),
  numberColumn("Requests/s", "requests"),
  numberColumn("Clock error", "clock_error", format.seconds),
  numberColumn("Commit wait", "commit_wait", format.seconds),
  numberColumn("Statement time", "statement_latency", format.seconds),
];

export const bottlenecksPage = () => [
  heading("Bottlenecks", "Where time goes right now. For single slow statements, see Statements and Traces; for what has changed, Events."),
  panel("Nodes", "Means of the last 30 seconds; commit wait is per transaction that waited in the last minute",
    loaded(pollRecentVitals(), nodeTable)),
  lockWaitPanel(),
  hotKeyPanel((row) => row.table_id || row.waiting > 0),
  conflictPanel(() => true),
];

function nodeTable(history) {
  const rows = assessNodes(loadCluster().data?.nodes ?? [], history).sort((a, b) => b.findings.length - a.findings.length);
  const found = FINDINGS.filter((finding) => rows.some((row) => row.findings.includes(finding)));

  return [
    table(state, { rows, columns: COLUMNS, emptyText: "No node has reported yet." }),
    glossary(found.map(({ label, explanation }) => [label, explanation])),
  ];
}
