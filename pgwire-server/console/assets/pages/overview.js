// The first page: the cluster's state at a glance.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { poll } from "../lib/resources.js";
import { sum } from "../lib/values.js";
import { loadCluster } from "../model/cluster.js";
import { loadProblems } from "../model/problems.js";
import { nodeLink } from "../ui/links.js";
import { clusterMap } from "../ui/map.js";
import { problemList } from "../ui/problem-list.js";
import { column, numberColumn, table, tableState } from "../ui/table.js";
import { trafficCharts } from "../ui/traffic.js";
import { badge, facts, heading, loaded, notice, panel } from "../ui/widgets.js";

const nodeTable = tableState();

const NODE_COLUMNS = [
  column("Node", "id", (node) => nodeLink(node.id)),
  column("Status", "status", (node) => badge(node.status, node.tone)),
  column("SQL address", "address"),
  column("Region", "region"),
  column("Build", "build"),
  numberColumn("Connections", "sql_connections"),
  numberColumn("Data", "bytes", format.bytes),
  numberColumn("Free disk", "disk_free_bytes", format.bytes),
  numberColumn("Memory", "memory_resident_bytes", format.bytes),
  numberColumn("Clock error", "clock_error_seconds", format.seconds),
];

export function overviewPage() {
  const resource = loadCluster();
  if (resource.error?.status === 403) {
    const advice = "The cluster map needs the role pg_monitor. Your own statements, sessions and jobs are on the other pages.";
    return [heading("Overview", advice), notice(format.sentence(resource.error.message))];
  }

  return loaded(resource, (cluster) => {
    const history = poll("history", { seconds: 180 }, 2);
    const findings = loadProblems(cluster);
    const rows = cluster.nodes.map((node) => ({ ...node.report?.gauges, ...node }));

    return [
      summary(cluster, verdict(resource, findings), history.data?.points.at(-1)),
      h("div.overview", clusterMap(cluster), panel("Problems", null, problemList(findings, { showsRunbook: false }))),
      loaded(history, (data) => h("div.chart-row", trafficCharts(data, cluster.regions))),
      panel("Nodes", null, table(nodeTable, { rows, columns: NODE_COLUMNS })),
    ];
  });
}

function verdict({ data, error }, { problems, skipped, isLoading }) {
  if (error) return { title: "The cluster's state is unknown" };
  if (problems.length > 0) return problems[0];
  if (isLoading) return { title: "Checking the cluster…" };

  const unusual = data.nodes.find((node) => node.tone !== "good");
  if (unusual) return { title: `Node ${unusual.id}: ${unusual.status}`, tone: unusual.tone };
  return skipped.length > 0 ? { title: "Some checks could not run" } : { title: "The cluster is healthy", tone: "good" };
}

function summary({ nodes }, { title, tone }, latest) {
  const total = (rates) => format.number(rates && sum(Object.values(rates)));

  return h("div.heading",
    h("h1.status", { class: tone }, title),
    facts({
      "Nodes up": `${nodes.filter((node) => !node.isDown).length} of ${nodes.length}`,
      "Statements/s": total(latest?.statements),
      "Median latency": format.seconds(latest?.p50),
      "Errors/s": total(latest?.errors),
    }));
}
