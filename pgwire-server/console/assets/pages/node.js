// One node: its state, problems, charts, hot keys and events.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { poll } from "../lib/resources.js";
import { assessNodes, pollRecentVitals } from "../model/bottlenecks.js";
import { loadCluster } from "../model/cluster.js";
import { meanCommitWait } from "../model/node-checks.js";
import { nodeProblems } from "../model/problems.js";
import { hotKeyPanel } from "../ui/hot-keys.js";
import { problemList } from "../ui/problem-list.js";
import { tableState } from "../ui/table.js";
import { vitalCharts } from "../ui/vitals.js";
import { badge, facts, heading, loaded, notice, panel, periodChoice } from "../ui/widgets.js";
import { findingBadges } from "./bottlenecks.js";
import { eventPanel } from "./events.js";

const state = { ...tableState(), seconds: 300 };

export const nodePage = (id) =>
  loaded(loadCluster(), (cluster) => {
    const node = cluster.nodes.find((node) => node.id === id);
    if (!node) return notice(`The cluster has no node ${id}.`);

    const recent = pollRecentVitals().data;
    const findings = recent ? assessNodes(cluster.nodes, recent).find((row) => row.id === id).findings : [];
    const problems = nodeProblems([node], cluster);

    return [
      heading(`Node ${id}`, [badge(node.status, node.tone), " ", findingBadges(findings), node.report?.reason], periodChoice(state)),
      problems.length > 0 && panel("Problems", null, problemList({ problems, skipped: [] }, { showsRunbook: true })),
      panel("Summary", null, h("div.padded", summary(node))),
      loaded(poll("vitals", { seconds: state.seconds, node: id }, 4), (history) => vitalCharts(history, [node])),
      hotKeyPanel((row) => row.node_id === id),
      eventPanel(state, ({ topic, subject }) => topic === "node" && subject.split(" ")[1] === String(id)),
    ];
  });

function summary({ address, region, zone, build, replicas, bytes, report }) {
  const gauges = report?.gauges ?? {};
  return facts({
    "SQL address": address,
    Locality: [region, zone].filter(Boolean).join(", ") || "–",
    Build: build,
    CPUs: format.number(gauges.process_cpus),
    "Memory limit": format.bytes(gauges.memory_limit_bytes),
    "Free disk": format.bytes(gauges.disk_free_bytes),
    Replicas: format.number(replicas),
    Data: format.bytes(bytes),
    Connections: format.number(gauges.sql_connections),
    "Clock error": format.seconds(gauges.clock_error_seconds),
    "Commit wait": format.seconds(report && meanCommitWait(report)),
  });
}
