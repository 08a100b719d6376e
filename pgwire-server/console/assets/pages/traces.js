// Recent statement traces of the whole cluster, and the page of one trace.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { pollQuery } from "../lib/resources.js";
import { OPERATIONS } from "../model/operations.js";
import { analyzeTrace } from "../model/trace.js";
import { nodeLink, traceLink } from "../ui/links.js";
import { column, filterInput, numberColumn, table, tableState } from "../ui/table.js";
import { waterfall, waterfallLegend } from "../ui/waterfall.js";
import { badge, bar, choice, empty, facts, glossary, heading, loaded, panel } from "../ui/widgets.js";

const listState = { ...tableState(), sortBy: "started" };
const traceState = { id: null, minShare: 0 };

/** A trace with more spans opens with its short spans hidden. */
const MANY_SPANS = 200;

/** The summary names a second and a third operation only if they took this share of the time. */
const NOTABLE_SHARE = 0.1;

const pollTraces = () => pollQuery("traces", 5);

const statementText = (trace) => trace.statement ?? "(no statement text)";

const outcome = ({ error_code }) => (error_code ? badge(`error ${error_code}`, "bad") : badge("succeeded", "good"));

export const tracesPage = () => [
  heading("Traces", "Open a statement to see where its time went. Sort by duration to find the slowest.",
    filterInput(listState, "Filter traces")),
  panel("Recent traces", "Up to 1,000; only your own without pg_read_all_stats",
    loaded(pollTraces(), ({ rows }) => (rows.length > 0 ? traceTable(rows) : instructions()))),
];

function traceTable(rows) {
  const longest = Math.max(...rows.map((row) => row.duration_ms));

  return table(listState, {
    rows,
    columns: [
      numberColumn("Started", "started", format.dateTime),
      { ...column("Statement", "statement", (row) => traceLink(row.trace_id, h("code.clamp", statementText(row)))), style: "wide" },
      numberColumn("Duration", "duration_ms", (time) => bar(format.milliseconds(time), time, longest)),
      column("Result", "error_code", outcome),
      column("User", "user_name"),
      column("Database", "database_name"),
      column("Node", "node_id"),
    ],
  });
}

const instructions = () =>
  h("div.instructions",
    h("p", "There are no traces for the roles that you can see. Tracing is off by default. To turn it on for a session:"),
    h("pre", "SET statement_trace.enabled = on;"),
    h("p", "To trace the slow statements of an application, in its new connections:"),
    h("pre", "ALTER ROLE app SET statement_trace.enabled = on;\nALTER ROLE app SET statement_trace.min_duration = '100ms';"));

export function tracePage(id) {
  const resource = pollQuery("trace", 30, id);
  const trace = resource.data?.rows.length > 0 && analyzeTrace(resource.data.rows);
  const listed = pollTraces().data?.rows.find((row) => row.trace_id === id);
  if (trace && traceState.id !== id) Object.assign(traceState, { id, minShare: trace.spans.length > MANY_SPANS ? 0.01 : 0 });

  return [
    heading("Trace", id, choice("Spans", traceState, "minShare", [[0, "All spans"], [0.01, "At least 1% of the time"]])),
    listed && panel("Statement", null, statementFacts(listed)),
    panel("Waterfall", trace && waterfallLegend(trace.spans), loaded(resource, () =>
      (trace ? [summary(trace), longSpans(trace, traceState.minShare)] : empty("The trace has no spans.")))),
  ];
}

const statementFacts = (trace) =>
  h("div.padded.traced-statement",
    h("pre", statementText(trace)),
    facts({
      Started: format.dateTime(trace.started),
      Duration: format.milliseconds(trace.duration_ms),
      Result: outcome(trace),
      User: trace.user_name,
      Database: trace.database_name,
      Session: [`PID ${trace.pid} on `, nodeLink(trace.node_id, `node ${trace.node_id}`)],
    }));

/** Names and explains the operations with the most self time. */
function summary({ duration, operations }) {
  const notable = operations.slice(0, 3).filter(({ self_ms }, rank) => rank === 0 || self_ms > NOTABLE_SHARE * duration);
  const describe = ({ operation, kind, self_ms, spans }) => [
    h("b", { class: kind.isWait && "wait" }, operation),
    ` (${format.milliseconds(self_ms)}, ${format.percent(self_ms / duration)}`,
    spans.length > 1 && `, ${format.count(spans.length, "span")}`,
    ")",
  ];

  return [
    h("p.padded", `Of ${format.milliseconds(duration)}, the largest share went to `,
      notable.map((each, rank) => [rank > 0 && ", then ", describe(each)]), ". Point at any operation below for its meaning."),
    glossary(notable.map(({ operation }) => [operation, OPERATIONS[operation]]).filter(([, text]) => text)),
  ];
}

/** A waterfall of the spans that lasted at least a share of the statement's duration, and their ancestors. */
function longSpans({ spans, duration }, minShare) {
  const shown = new Set(spans.filter((span) => span.duration_ms >= minShare * duration).flatMap((span) => [span, ...span.ancestors]));
  return [
    waterfall(spans.filter((span) => shown.has(span))),
    shown.size < spans.length && empty(`Not shown: ${format.count(spans.length - shown.size, "shorter span")}.`),
  ];
}
