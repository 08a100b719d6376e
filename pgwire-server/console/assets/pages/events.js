// The log of changes to nodes, settings and tables.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { poll } from "../lib/resources.js";
import { column, filterInput, table, tableState } from "../ui/table.js";
import { badge, choice, heading, loaded, panel } from "../ui/widgets.js";

const state = { ...tableState(), topic: null };

const TOPICS = [[null, "All"], ["node", "Nodes"], ["setting", "Settings"], ["schema", "Tables"]];

const COLUMNS = [
  column("Noticed", "time", (event) => format.dateTime(event.time)),
  column("Topic", "topic", (event) => badge(event.topic)),
  { ...column("Subject", "subject", (event) => h("span.clamp", event.subject)), style: "third" },
  { ...column("Change", null, change), style: "wide" },
];

function change({ topic, before, after }) {
  if ((before && after) || topic === "setting") return [h("span.muted", `${before || "''"} → `), after || "''"];
  if (topic !== "schema" || after === "changed") return after;
  return after ? "created" : "dropped";
}

export const eventsPage = () => [
  heading("Events", "Changes to nodes, cluster settings, tables and indexes, as this node has seen them while it ran.",
    filterInput(state, "Filter events"), choice("Topic", state, "topic", TOPICS)),
  eventPanel(state, (event) => state.topic === null || event.topic === state.topic),
];

/** The events that pass a test. */
export const eventPanel = (tableChoices, isShown) =>
  panel("Event log", "Newest first", loaded(poll("events", {}, 5), ({ rows }) =>
    table(tableChoices, { rows: rows.filter(isShown), columns: COLUMNS, emptyText: "Nothing has changed." })));
