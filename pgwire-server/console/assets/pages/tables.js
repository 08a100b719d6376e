// The tables of the database that the user has logged in to, and the page of one table.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { pollQuery } from "../lib/resources.js";
import { conflictPanel } from "../ui/conflicts.js";
import { hotKeyPanel } from "../ui/hot-keys.js";
import { tableLink } from "../ui/links.js";
import { codeColumn, column, filterInput, numberColumn, table, tableState } from "../ui/table.js";
import { facts, heading, loaded, panel } from "../ui/widgets.js";

const listState = tableState();
const indexState = tableState();

const COUNTS = [
  ["Rows, estimated", "n_live_tup"], ["Full scans", "seq_scan"], ["Rows scanned", "seq_tup_read"], ["Index scans", "idx_scan"],
  ["Inserted", "n_tup_ins"], ["Updated", "n_tup_upd"], ["Deleted", "n_tup_del"],
];

const TABLE_COLUMNS = [
  column("Schema", "schemaname"),
  { ...column("Table", "relname", (row) => tableLink(row.table_id, row.relname)), style: "wide" },
  ...COUNTS.map(([title, field]) => numberColumn(title, field)),
];

const INDEX_COLUMNS = [
  column("Index", "indexrelname"),
  codeColumn("Definition", "definition"),
  numberColumn("Scans", "idx_scan"),
  numberColumn("Entries read", "idx_tup_read"),
];

export const tablesPage = () => [
  heading("Tables", "The tables of the database that you logged in to. Each node counts since it started.",
    filterInput(listState, "Filter tables")),
  panel("Busiest tables", "Up to 500", loaded(pollQuery("tables", 10), ({ rows }) =>
    table(listState, { rows, columns: TABLE_COLUMNS, emptyText: "This database has no tables." }))),
];

export const tablePage = (id) =>
  loaded(pollQuery("table", 10, id), ({ rows: [row] }) => {
    const hotKeys = hotKeyPanel((key) => key.table_id === id);
    if (!row) return [heading("Table", "It was dropped, or belongs to another database: log in to that one to see more."), hotKeys];

    return [
      heading(row.relname, `Schema ${row.schemaname}`),
      panel("Summary", null, h("div.padded", facts({
        ...Object.fromEntries(COUNTS.map(([title, field]) => [title, format.number(row[field])])),
        Analyzed: format.dateTime(row.last_analyze),
      }))),
      panel("Size", "Measured every ten minutes", loaded(pollQuery("table-size", 600, id), ({ rows: [size] }) =>
        h("div.padded", facts({ Rows: format.bytes(size?.row_bytes), Indexes: format.bytes(size?.index_bytes) })))),
      panel("Indexes", null, loaded(pollQuery("table-indexes", 10, id), ({ rows }) =>
        table(indexState, { rows, columns: INDEX_COLUMNS, emptyText: "The table has no indexes." }))),
      hotKeys,
      conflictPanel(({ statements, last_key }) => mentions(`${statements} ${last_key}`, row.relname)),
    ];
  });

/** Whether a name stands in a text, other than as a part of a longer one. */
function mentions(text, name) {
  const parts = text.toLowerCase().split(name.toLowerCase());
  return parts.slice(1).some((after, index) => !/^\w/.test(after) && !/\w$/.test(parts[index]));
}
