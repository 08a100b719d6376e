// Small parts that all pages share. A tone is "good", "warn", "bad" or "busy"; without one, a part is grey.

import { h, update } from "../lib/dom.js";
import * as format from "../lib/format.js";

export const badge = (text, tone) => h("span.badge", { class: tone }, text);

export const notice = (text, tone) => h("p.notice", { class: tone, role: "status" }, text);

export const empty = (text) => h("p.empty", text);

export const heading = (title, summary, ...controls) =>
  h("div.heading", h("div", h("h1", title), h("p.muted", summary)), h("div.controls", controls));

export const panel = (title, aside, ...content) =>
  h("section.panel", { "aria-label": title }, h("header", h("h2", title), h("div.muted", aside)), content);

/** Labelled values, from an object. */
export const facts = (values) =>
  h("dl.facts", Object.entries(values).map(([label, value]) => h("div", h("dt", label), h("dd", value))));

/** Explanations, from `[term, text]` pairs. */
export const glossary = (entries) =>
  entries.length > 0 && h("dl.glossary.padded", entries.map(([term, text]) => [h("dt", term), h("dd", text)]));

/** A value with a bar for its share of the largest. */
export const bar = (text, value, max) => h("span.bar", text, h("progress", { value: value ?? 0, max: max || 1 }));

/** Buttons that set `state[field]`. Options are `[value, label]`. */
export function choice(label, state, field, options) {
  const button = ([value, text]) =>
    h("button", { "aria-pressed": String(state[field] === value), onclick: () => update(state, { [field]: value }) }, text);
  return h("div.choice", { role: "group", "aria-label": label }, options.map(button));
}

export const periodChoice = (state) => choice("Period", state, "seconds", [[300, "5 min"], [900, "15 min"], [3600, "1 hour"]]);

/** One line for all warnings. Their causes, which follow a colon, are in its tooltip. */
const incomplete = (warnings) =>
  h("div", { title: warnings.join("\n") },
    notice(`May be incomplete: ${format.list(warnings.map((warning) => warning.split(": ")[0]), 3)}.`, "warn"));

/** Shows a polled resource: `view(data)`, below any error or warnings. */
export function loaded({ data, error, loadedAt }, view) {
  const staleness = data ? ` Showing data from ${format.time(loadedAt)}.` : "";
  const notices = h("div.notices",
    error && notice(format.sentence(error.message) + staleness, error.status === 403 ? null : "bad"),
    data?.warnings?.length > 0 && incomplete(data.warnings));

  return [notices, data ? view(data) : !error && empty("Loading…")];
}
