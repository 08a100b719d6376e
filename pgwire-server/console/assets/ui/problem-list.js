// Problems, each with what to do about it.

import { h } from "../lib/dom.js";
import { sentence } from "../lib/format.js";
import { empty, notice } from "./widgets.js";

/** Text between backticks is shown as code. Used only for the console's own advice. */
const withCode = (text) => text.split("`").map((part, index) => (index % 2 ? h("code", part) : part));

export function problemList({ problems, skipped, isLoading }, { showsRunbook }) {
  const item = ({ alert, tone, title, details, action }) =>
    h("article.problem", { class: tone },
      h("h3", title),
      details.map((detail) => h("p.muted", sentence(detail))),
      h("p", h("b", "What to do: "), withCode(action)),
      showsRunbook && alert && h("small.muted", "Runbook: ", h("code", `docs/operations/runbook.md#${alert.toLowerCase()}`)));

  return h("div.problems",
    problems.length > 0 ? problems.map(item) : empty(isLoading ? "Checking…" : "No problems found."),
    skipped.map((reason) => notice(sentence(reason))));
}
