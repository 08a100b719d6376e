// A table that can be sorted and filtered, and whose rows can expand.

import { h, update } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { empty } from "./widgets.js";

const PAGE_ROWS = 100;

/** What the user has chosen in one table. */
export const tableState = () => ({ filter: "", sortBy: null, isDescending: true, expanded: null, limit: PAGE_ROWS });

export const filterInput = (state, label) =>
  h("input", {
    type: "search",
    placeholder: label,
    "aria-label": label,
    value: state.filter,
    oninput: (event) => update(state, { filter: event.target.value }),
  });

/** A column shows and sorts by `row[field]`, unless `cell(row)` draws it. */
export const column = (title, field, cell = (row) => row[field] ?? "–") => ({ title, field, cell });

export const numberColumn = (title, field, unit = format.number) =>
  ({ title, field, cell: (row) => unit(row[field]), style: "number" });

/** A column of SQL or keys, which takes the spare width. */
export const codeColumn = (title, field) => ({ title, field, cell: (row) => h("code.clamp", row[field]), style: "wide" });

/** With `detail(row)` and a unique `key(row)`, rows can be expanded. */
export function table(state, { rows, columns, emptyText, key, detail }) {
  const shown = arrange(state, rows);
  if (shown.length === 0) return empty(rows.length > 0 ? "Nothing matches the filter." : emptyText);

  const tableRow = (row) => {
    const isOpen = Boolean(detail) && state.expanded === key(row);
    const onclick = () => update(state, { expanded: isOpen ? null : key(row) });
    return [
      h("tr",
        detail && h("td.toggle", h("button", { "aria-label": "Details", "aria-expanded": String(isOpen), onclick })),
        columns.map(({ cell, style }) => h("td", { class: style }, cell(row)))),
      isOpen && h("tr.detail", h("td", { colspan: columns.length + 1 }, detail(row))),
    ];
  };
  const showMore = () => update(state, { limit: state.limit + PAGE_ROWS });

  return h("div.scroll",
    h("table",
      h("thead", h("tr", detail && h("td"), columns.map((each) => header(state, each)))),
      h("tbody", shown.slice(0, state.limit).map(tableRow))),
    shown.length > state.limit && empty(h("button", { onclick: showMore }, `Show more of ${format.number(shown.length)}`)));
}

function arrange({ filter, sortBy, isDescending }, rows) {
  const text = filter.trim().toLowerCase();
  const matching = rows.filter((row) => !text || Object.values(row).join("\n").toLowerCase().includes(text));
  if (!sortBy) return matching;

  const compare = (a, b) => (typeof (a ?? b) === "string" ? String(a ?? "").localeCompare(b ?? "") : (a ?? -1) - (b ?? -1));
  return matching.sort((a, b) => (isDescending ? -1 : 1) * compare(a[sortBy], b[sortBy]));
}

function header(state, { title, field, style }) {
  const isSorted = Boolean(field) && state.sortBy === field;
  const onclick = () => update(state, { sortBy: field, isDescending: isSorted ? !state.isDescending : style === "number" });

  return h("th", { class: style, scope: "col", "aria-sort": isSorted && (state.isDescending ? "descending" : "ascending") },
    field ? h("button", { onclick }, title) : title);
}
