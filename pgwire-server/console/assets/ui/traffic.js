// The charts of SQL throughput, latency and errors.

import * as format from "../lib/format.js";
import { latencyAxis } from "./axes.js";
import { chart } from "./chart.js";
import { panel } from "./widgets.js";

/** The SQLSTATEs that an operator meets most. Others appear by code alone. */
const ERROR_NAMES = {
  23505: "duplicate key",
  40001: "serialization",
  40003: "outcome unknown",
  "40P01": "deadlock",
  53000: "overload",
  57014: "canceled",
  58000: "unavailable",
  XX000: "internal",
};

export function trafficCharts(history, regions) {
  const draw = (title, description, options) => panel(title, description, chart(history, { title, ...options }));
  // Lost regions go on top, so that the layers below keep their shape.
  const throughput = regions.toSorted((a, b) => a.isDown - b.isDown).map(({ name, label, color }) =>
    ({ label, color, value: (point) => point.statements[name] }));
  const latency = ["p50", "p95", "p99"].map((label, index) => ({ label, color: 5 - index, value: (point) => point[label] }));

  return [
    draw("Throughput", "Statements per second", { series: throughput, unit: format.number, isStacked: true }),
    draw("Latency", "Successful statements, log scale", { series: latency, unit: format.seconds, axis: latencyAxis }),
    draw("Errors", "Failed statements per second", { series: errorSeries(history), unit: format.number, isStacked: true }),
  ];
}

function errorSeries({ points }) {
  const codes = [...new Set(points.flatMap((point) => Object.keys(point.errors)))].sort();
  if (codes.length === 0) return [{ label: "All errors", color: 0, value: () => 0 }];

  return codes.map((code, index) =>
    ({ label: `${code} ${ERROR_NAMES[code] ?? ""}`, color: 3 + index, value: (point) => point.errors[code] ?? 0 }));
}
