// The spans of a trace as bars on one time axis. A bar is solid during the span's self time, and pale otherwise.

import { h, svg } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { OPERATIONS } from "../model/operations.js";
import { KINDS } from "../model/trace.js";
import { colorClass } from "./chart.js";
import { nodeLink } from "./links.js";
import { column, numberColumn, table, tableState } from "./table.js";

/** No column sorts, because the order of the rows is the tree. All rows are shown, because the slow one may be last. */
const state = { ...tableState(), limit: Infinity };

const kindClass = ({ color }) => (color === undefined ? "muted" : colorClass(color));

export const waterfallLegend = (spans) =>
  h("div.waterfall-legend", KINDS.filter((kind) => spans.some((span) => span.kind === kind)).map((kind) =>
    h("span", h("span.swatch", { class: kindClass(kind) }), kind.label)));

export function waterfall(spans) {
  const end = Math.max(...spans.map((span) => span.end_ms));
  const ticks = h("div.ticks", [0, end / 2, end].map((time) => h("span", format.milliseconds(time))));
  const timeColumn = (title, field) => ({ ...numberColumn(title, field, format.milliseconds), field: null });

  return h("div.waterfall", table(state, {
    rows: spans,
    columns: [
      column("Operation", null, operationName),
      column("Node", null, (span) => nodeLink(span.node_id, span.node_id)),
      timeColumn("Duration", "duration_ms"),
      timeColumn("Self time", "self_ms"),
      { ...column(ticks, null, (span) => spanBar(span, end)), style: "timeline" },
      { ...column("Details", null, ({ details }) => h("code.clamp", { title: details }, details)), style: "third" },
    ],
  }));
}

const operationName = ({ ancestors, kind, operation }) =>
  [ancestors.map(() => h("span.indent")), h(kind.isWait ? "b.wait" : "span", { title: OPERATIONS[operation] }, operation)];

function spanBar(span, axisEnd) {
  // The clock of another node can place a span slightly before the statement's start.
  const x = (time) => ((100 * Math.max(time, 0)) / (axisEnd || 1)).toFixed(2);
  const box = ({ start, end }) => `M${x(start)},4H${x(end)}V14H${x(start)}Z`;

  return svg("svg", { class: kindClass(span.kind), viewBox: "0 0 100 18", preserveAspectRatio: "none", role: "img" },
    svg("title", `Starts after ${format.milliseconds(span.start_ms)}`),
    svg("path.grid", { d: "M0,-4V22M50,-4V22M100,-4V22" }),
    svg("path.total", { d: box({ start: span.start_ms, end: span.end_ms }) }),
    svg("path.self", { d: span.selfIntervals.map(box).join("") }));
}
