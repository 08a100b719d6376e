// The transactions that wait for locks or lose conflicts most.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { pollQuery } from "../lib/resources.js";
import { codeColumn, column, numberColumn, table, tableState } from "./table.js";
import { facts, loaded, panel } from "./widgets.js";

const state = tableState();

const COLUMNS = [
  codeColumn("Statements of the transaction", "statements"),
  numberColumn("Errors", "errors"),
  numberColumn("Retries", "retries"),
  numberColumn("Lock waits", "lock_waits"),
  numberColumn("Time waited", "lock_wait_time", format.seconds),
  { ...codeColumn("Last lost at", "last_key"), style: "third" },
  column("Last seen", "last_seen", (row) => format.time(row.last_seen)),
];

/** The rows of SHOW CONFLICTS that pass a test. */
export const conflictPanel = (isShown) =>
  panel("Conflicting transactions", "Ended transactions, of the kinds that had a conflict in the last hour",
    loaded(pollQuery("conflicts", 5), ({ rows }) =>
      table(state, {
        rows: rows.filter(isShown),
        columns: COLUMNS,
        emptyText: "None so far. A transaction appears here only after it ends; for those that are waiting now, see Lock waits on the Sessions page.",
        key: (row) => [row.database_name, row.user_name, row.statements].join(),
        detail: (row) => [facts({ Database: row.database_name, User: row.user_name }), h("pre", row.statements)],
      })));
