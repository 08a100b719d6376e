// Buttons that change something. Rows move as data refreshes, so each asks first and names its target.

import { call } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { sentence } from "../lib/format.js";
import { notice } from "./widgets.js";

/** `action` is `{ label, query, id, question, consequence, statement }`. */
export const actionButton = (action) => h("button", { onclick: () => ask(action) }, action.label);

function ask({ label, query, id, question, consequence, statement }) {
  const outcome = h("div");
  const confirmButton = h("button.primary", { onclick: run }, label);
  const dialog = h("dialog", { "aria-label": question },
    h("h2", question),
    h("p", consequence),
    statement && h("pre", statement),
    outcome,
    h("div.controls", h("button", { autofocus: true, onclick: () => dialog.close() }, "Back"), confirmButton));

  async function run() {
    confirmButton.disabled = true;
    try {
      await call("query", { name: query, argument: String(id) });
      dialog.close();
    } catch (error) {
      outcome.replaceChildren(notice(sentence(error.message), "bad"));
      confirmButton.disabled = false;
    }
  }

  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}
