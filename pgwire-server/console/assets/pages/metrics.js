// Large charts, for a chosen period and region.

import { regionName } from "../lib/format.js";
import { poll } from "../lib/resources.js";
import { loadCluster } from "../model/cluster.js";
import { trafficCharts } from "../ui/traffic.js";
import { choice, heading, loaded } from "../ui/widgets.js";

const state = { seconds: 300, region: null };

export function metricsPage() {
  const regions = loadCluster().data?.regions ?? [];
  const shown = regions.filter(({ name }) => state.region === null || name === state.region);
  const regionOptions = [[null, "All regions"], ...regions.map(({ name }) => [name, regionName(name)])];

  return [
    heading("Metrics", "SQL traffic, by the region of the node that the client is connected to.",
      regions.length > 1 && choice("Region", state, "region", regionOptions),
      choice("Period", state, "seconds", [[300, "5 min"], [900, "15 min"], [3600, "1 hour"]])),
    loaded(poll("history", state, 4), (history) => trafficCharts(history, shown)),
  ];
}
