// The charts of CPU, disk and storage engine, with a line for each node.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { meanVital, vital } from "../model/vitals.js";
import { byteAxis } from "./axes.js";
import { chart } from "./chart.js";
import { panel } from "./widgets.js";

/** As many as there are colours. */
const LINES_MAX = 6;

const NUMBER = { unit: format.number };
const SECONDS = { unit: format.seconds };
const BYTES = { unit: format.bytes, axis: byteAxis };

/** The name in `src/monitor/vitals.rs`, the title, the description and the options of each chart. */
const CHARTS = [
  ["cpu", "CPU", "Cores in use", NUMBER],
  ["scheduler_delay", "CPU wait", "Delay of a task that is ready", SECONDS],
  ["memory", "Memory", "Resident", BYTES],
  ["sync_latency", "Disk sync", "Mean time to flush the Raft log", SECONDS],
  ["disk_reads", "Disk reads", "Per second", BYTES],
  ["disk_writes", "Disk writes", "Per second", BYTES],
  ["statements", "Statements", "Per second, of its clients", NUMBER],
  ["statement_latency", "Statement time", "Mean", SECONDS],
  ["admission_queue", "Admission queue", "Transactions waiting to start", NUMBER],
  ["requests", "Requests", "Per second, as leaseholder", NUMBER],
  ["leases", "Leases", "Of ranges that are not idle", NUMBER],
  ["disk_used", "Disk space", "Share in use", { unit: format.percent }],
  ["engine_bytes", "Engine size", "Data files", BYTES],
  ["level0_runs", "Level 0", "Runs awaiting their first compaction", NUMBER],
  ["pending_compaction", "Compaction backlog", "RocksDB only", BYTES],
];

export function vitalCharts(history, nodes) {
  const draw = ([name, title, description, options]) => {
    const level = (node) => meanVital(history, name, node.id) || 0;
    const isCut = nodes.length > LINES_MAX;
    const shown = isCut ? nodes.toSorted((a, b) => level(b) - level(a)).slice(0, LINES_MAX) : nodes;
    const series = shown.map(({ id }, color) => ({ label: `Node ${id}`, color, value: vital(history, name, id) }));

    return panel(title, description + (isCut ? `; the ${LINES_MAX} highest nodes` : ""), chart(history, { title, series, ...options }));
  };
  return h("div.chart-row", CHARTS.map(draw));
}
