// Charts of SQL traffic and of the nodes, for a chosen period and region.

import { h } from "../lib/dom.js";
import { poll } from "../lib/resources.js";
import { loadCluster } from "../model/cluster.js";
import { trafficCharts } from "../ui/traffic.js";
import { vitalCharts } from "../ui/vitals.js";
import { choice, heading, loaded, periodChoice } from "../ui/widgets.js";

const state = { seconds: 300, region: null };

export function metricsPage() {
  const regions = loadCluster().data?.regions ?? [];
  const shown = regions.filter(({ name }) => state.region === null || name === state.region);
  const regionOptions = [[null, "All regions"], ...regions.map(({ name, label }) => [name, label])];

  return [
    heading("Metrics", "SQL traffic by the region that clients are connected to, and each node's CPU, disk and storage engine.",
      regions.length > 1 && choice("Region", state, "region", regionOptions), periodChoice(state)),
    loaded(poll("history", state, 4), (history) => h("div.chart-row", trafficCharts(history, shown))),
    loaded(poll("vitals", { seconds: state.seconds }, 4), (history) => vitalCharts(history, shown.flatMap(({ nodes }) => nodes))),
  ];
}
