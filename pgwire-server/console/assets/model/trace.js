// The spans of one trace as a tree, and the time that each is responsible for.
//
// A span's self time is the time during which none of its descendants runs. Spans that run in parallel share it
// equally, so the self times add up to the statement's duration.

import { sum } from "../lib/values.js";

/** A kind without a colour is grey. */
const WAIT = { label: "Waiting", color: 3, isWait: true, operations: ["contention queue"] };
const OTHER = { label: "Other", operations: [] };

export const KINDS = [
  WAIT,
  { label: "SQL", color: 0, operations: ["statement", "parse", "plan", "execute", "send rows"] },
  { label: "Requests", color: 1, operations: ["range lookup", "range request", "node request", "remote handler"] },
  { label: "Storage and replication", color: 5, operations: ["evaluate", "Raft replication"] },
  { label: "Transaction", color: 2, operations: ["retry", "refresh", "commit"] },
  OTHER,
];

const kindOf = (operation) =>
  KINDS.find(({ operations }) => operations.includes(operation)) ?? (operation.endsWith(" wait") ? WAIT : OTHER);

/** Pages are drawn every second, so each answer is analyzed only once. */
const analyzed = new WeakMap();

/** `{ spans, duration, operations }` for the rows of `SHOW TRACE`, of which there is at least one. Times are in ms. */
export function analyzeTrace(rows) {
  if (!analyzed.has(rows)) {
    const spans = buildTree(rows);
    assignSelfTime(spans);
    analyzed.set(rows, { spans, duration: spans[0].duration_ms, operations: rankOperations(spans) });
  }
  return analyzed.get(rows);
}

/** Rows are in depth-first order, so a parent precedes its children. */
function buildTree(rows) {
  const byId = new Map();
  return rows.map((row) => {
    const parent = byId.get(row.parent_id);
    const operation = row.operation.trimStart();
    const span = {
      ...row,
      operation,
      kind: kindOf(operation),
      ancestors: parent ? [...parent.ancestors, parent] : [],
      end_ms: row.start_ms + row.duration_ms,
      self_ms: 0,
      selfIntervals: [],
    };
    byId.set(row.span_id, span);
    return span;
  });
}

/** Sweeps over the starts and ends of spans. Work that outlasts the root did not delay the client, and is not counted. */
function assignSelfTime(spans) {
  const [root] = spans;
  const clip = (time) => Math.min(Math.max(time, root.start_ms), root.end_ms);
  const edges = spans.flatMap((span) => [[clip(span.start_ms), span, 1], [clip(span.end_ms), span, -1]]);
  const running = new Set();
  const runningDescendants = new Map(spans.map((span) => [span, 0]));
  let previous = root.start_ms;

  for (const [time, span, change] of edges.sort(([a], [b]) => a - b)) {
    if (time > previous) {
      const innermost = [...running].filter((each) => runningDescendants.get(each) === 0);
      for (const each of innermost) addSelfTime(each, previous, time, innermost.length);
      previous = time;
    }

    if (change > 0) running.add(span);
    else running.delete(span);
    for (const ancestor of span.ancestors) runningDescendants.set(ancestor, runningDescendants.get(ancestor) + change);
  }
}

function addSelfTime(span, start, end, parallelSpans) {
  span.self_ms += (end - start) / parallelSpans;

  const last = span.selfIntervals.at(-1);
  if (last?.end === start) last.end = end;
  else span.selfIntervals.push({ start, end });
}

/** `{ operation, kind, self_ms, spans }` for each operation, the most self time first. */
function rankOperations(spans) {
  return [...Map.groupBy(spans, (span) => span.operation)]
    .map(([operation, spans]) => ({ operation, kind: spans[0].kind, self_ms: sum(spans.map((span) => span.self_ms)), spans }))
    .sort((a, b) => b.self_ms - a.self_ms);
}
