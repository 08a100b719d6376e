// The keys with the most requests and lock waits.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { pollQuery } from "../lib/resources.js";
import { nodeLink, tableLink } from "./links.js";
import { column, numberColumn, table, tableState } from "./table.js";
import { bar, loaded, panel } from "./widgets.js";

const state = tableState();

/** Less than this is background work. */
const isNotable = (row) => row.requests_per_second >= 1 || row.waiting >= 0.01;

export const pollHotKeys = () => pollQuery("hot-keys", 5);

/** The rows of SHOW HOT KEYS that pass a test. */
export const hotKeyPanel = (isShown) =>
  panel("Hot keys", "The last 15 to 30 seconds. One key cannot be split over nodes.",
    loaded(pollHotKeys(), ({ rows }) => hotKeyTable(rows.filter(isNotable).filter(isShown))));

function hotKeyTable(rows) {
  const busiest = Math.max(...rows.map((row) => row.requests_per_second));

  return table(state, {
    rows,
    columns: [
      column("Table", "table_name", (row) => (row.table_id ? tableLink(row.table_id, row.table_name) : "–")),
      column("Database", "database_name"),
      { ...column("Key", "key", (row) => (row.key ? h("code.clamp", row.key) : h("span.muted", `Other keys of ${row.index_name}`))), style: "wide" },
      numberColumn("Requests/s", "requests_per_second", (rate) => bar(format.number(rate), rate, busiest)),
      numberColumn("Mean lock queue", "waiting"),
      column("Range", "range_id"),
      column("Served by", "node_id", (row) => nodeLink(row.node_id)),
    ],
    emptyText: "No table serves one request per second or more.",
  });
}
