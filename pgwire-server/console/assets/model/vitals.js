// The history of the nodes' figures, which `src/monitor/vitals.rs` lists.

import { mean } from "../lib/values.js";

/** Reads one figure of one node from a point of a `vitals` history. */
export const vital = ({ names }, name, nodeId) => (point) => point.nodes[nodeId]?.[names.indexOf(name)];

/** Its mean over the whole history. */
export const meanVital = (history, name, nodeId) => mean(history.points.map(vital(history, name, nodeId)));
