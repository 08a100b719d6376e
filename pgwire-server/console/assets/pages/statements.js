// Statement statistics of the whole cluster, with plans.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { pollQuery } from "../lib/resources.js";
import { codeColumn, column, filterInput, numberColumn, table, tableState } from "../ui/table.js";
import { bar, choice, facts, heading, loaded, panel } from "../ui/widgets.js";

const state = { ...tableState(), top: "total_exec_time" };

const RANKINGS = [
  ["total_exec_time", "Total time"], ["calls", "Calls"], ["p99_exec_time", "p99"], ["retries", "Retries"], ["errors", "Errors"],
];

export const statementsPage = () => [
  heading("Statements", "Statistics from all nodes. Expand a row to see its plan.",
    filterInput(state, "Filter statements"), choice("Rank by", state, "top", RANKINGS)),
  panel("Top statements", "Up to 500; only your own without pg_monitor", loaded(pollQuery("statements", 10, state.top), statementTable)),
];

function statementTable({ rows }) {
  const longest = Math.max(...rows.map((row) => row.total_exec_time));

  return table(state, {
    rows: rows.map((row) => ({ ...row, trips_per_call: row.calls ? row.round_trips / row.calls : null })),
    columns: [
      codeColumn("Statement", "query"),
      column("Database", "datname"),
      numberColumn("Total time", "total_exec_time", (time) => bar(format.milliseconds(time), time, longest)),
      numberColumn("Calls", "calls"),
      numberColumn("p50", "p50_exec_time", format.milliseconds),
      numberColumn("p99", "p99_exec_time", format.milliseconds),
      numberColumn("Round trips/call", "trips_per_call"),
      numberColumn("Retries", "retries"),
      numberColumn("Errors", "errors"),
    ],
    emptyText: "No statements have been recorded for the roles that you can see.",
    key: (row) => [row.userid, row.dbid, row.toplevel, row.queryid].join(),
    detail,
  });
}

const detail = (row) => [
  facts({
    User: row.usename,
    Rows: format.number(row.rows),
    Mean: format.milliseconds(row.mean_exec_time),
    p95: format.milliseconds(row.p95_exec_time),
    Slowest: format.milliseconds(row.max_exec_time),
    "Last call": format.dateTime(row.last_call),
    "Query ID": row.queryid,
  }),
  h("pre", row.query),
  h("h3", "Plan"),
  row.plan ? h("pre.plan", row.plan) : h("p.muted", "No plan was recorded for this statement."),
];
