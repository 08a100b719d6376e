// Hot, unavailable and all ranges, with the placement of their replicas.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { pollQuery } from "../lib/resources.js";
import { integers } from "../lib/values.js";
import { loadCluster } from "../model/cluster.js";
import { pollHotKeys } from "../ui/hot-keys.js";
import { tableLink } from "../ui/links.js";
import { codeColumn, column, filterInput, numberColumn, table, tableState } from "../ui/table.js";
import { bar, choice, heading, loaded, panel } from "../ui/widgets.js";

const state = { ...tableState(), query: "hot-ranges" };
const decisionTable = tableState();

const VIEWS = [["hot-ranges", "Hot"], ["unavailable-ranges", "Unavailable"], ["ranges", "All"]];

const UNAVAILABLE_COLUMNS = [
  column("Range", "range_id"),
  column("Database", "database_name"),
  column("Table", "table_name"),
  column("Index", "index_name"),
  codeColumn("Start key", "start_key"),
  column("Missing nodes", "missing_nodes"),
  column("Missing regions", "missing_regions"),
];

const DECISION_COLUMNS = [
  column("Placement decision", "action"),
  column("Time", "at", (row) => (row.at ? format.dateTime(row.at) : "now")),
  column("By node", "node_id"),
  { ...column("Reason", "reason"), style: "wide" },
];

export const rangesPage = () => [
  heading("Ranges", "Where the requests go, and where each range's replicas and lease are.",
    filterInput(state, "Filter ranges"), choice("Ranges", state, "query", VIEWS)),
  state.query === "unavailable-ranges" ? unavailablePanel() : rangePanel(),
];

const unavailablePanel = () =>
  panel("Unavailable ranges", "One row per index", loaded(pollQuery(state.query, 5), ({ rows }) =>
    table(state, { rows, columns: UNAVAILABLE_COLUMNS, emptyText: "Every range has a quorum." })));

function rangePanel() {
  const legend = [
    h("span.replica.lease", "leaseholder"), h("span.replica.voter", "voter"),
    h("span.replica", "non-voter"), h("span.replica.is-down", "down"),
  ];
  return panel(state.query === "ranges" ? "All ranges" : "Hot ranges", legend, loaded(pollQuery(state.query, 10), rangeTable));
}

function rangeTable({ rows }) {
  const nodes = new Map(loadCluster().data?.nodes.map((node) => [node.id, node]));
  const busiest = Math.max(...rows.map((row) => row.requests_per_second));
  const hotKeys = Map.groupBy((pollHotKeys().data?.rows ?? []).filter((key) => key.table_id), (key) => key.range_id);
  const busyTables = (range) => new Map(hotKeys.get(range.range_id)?.map((key) => [key.table_id, key.table_name]));
  const links = (range) => [...busyTables(range)].slice(0, 3).map(([id, name], index) => [index > 0 && ", ", tableLink(id, name)]);

  return table(state, {
    rows: rows.map((range) => ({ ...range, tables: [...busyTables(range).values()].join() })),
    columns: [
      column("Range", "range_id"),
      column("Busiest tables", "tables", (range) => (range.tables ? links(range) : "–")),
      codeColumn("Start key", "start_key"),
      numberColumn("Requests/s", "requests_per_second", (rate) => bar(format.number(rate), rate, busiest)),
      column("Lease region", null, (range) => nodes.get(range.leaseholder)?.region || "–"),
      column("Replicas, by node", "leaseholder", (range) => replicas(range, nodes)),
      numberColumn("Size", "bytes", format.bytes),
      numberColumn("Keys", "keys"),
    ],
    emptyText: "No range serves one request per second or more.",
    key: (range) => range.range_id,
    detail,
  });
}

function replicas(range, nodes) {
  const style = (id) => {
    if (nodes.get(id)?.isDown) return "is-down";
    if (id === range.leaseholder) return "lease";
    return integers(range.voting_replicas).includes(id) && "voter";
  };
  return integers(range.replicas).sort((a, b) => a - b)
    .map((id) => h("span.replica", { class: style(id), title: nodes.get(id)?.region }, id));
}

const detail = (range) => [
  h("pre", `from ${range.start_key}\nto   ${range.end_key}`),
  loaded(pollQuery("range-decisions", 10, range.range_id), ({ rows }) =>
    table(decisionTable, { rows, columns: DECISION_COLUMNS, emptyText: "No recent placement decisions." })),
];
