// The log-in form. It is skipped where the authentication rules ask for no password, as in the demo.

import { currentSession, lastLogOut, logIn } from "../lib/api.js";
import { h, update } from "../lib/dom.js";
import { sentence } from "../lib/format.js";
import { poll } from "../lib/resources.js";
import { loaded, notice } from "../ui/widgets.js";

const DEFAULT_DATABASE = "postgres";

const state = { error: lastLogOut()?.reason, isBusy: false, maySkipForm: !lastLogOut()?.isVoluntary && !currentSession() };

export const loginPage = () =>
  h("main.login",
    h("h1.brand", h("img", { src: "console/logo.svg", alt: "" }), "Meridian"),
    loaded(poll("login-options", {}, 3), form));

async function attempt(credentials) {
  update(state, { isBusy: true, maySkipForm: false });
  try {
    await logIn(credentials);
  } catch (error) {
    state.error = error.message;
  }
  update(state, { isBusy: false });
}

function onsubmit(event) {
  event.preventDefault();
  attempt({ password: "", ...Object.fromEntries(new FormData(event.target)) });
}

function form({ default_user: user, accepts_password: acceptsPassword }) {
  if (user && state.maySkipForm) attempt({ user, database: DEFAULT_DATABASE, password: "" });
  const field = (label, attributes) => h("label", label, h("input", { autocapitalize: "none", ...attributes }));

  return h("form.panel", { onsubmit },
    h("p.muted", "Log in as a SQL user. You will see what that role may see."),
    field("User", { name: "user", value: user, autocomplete: "username", required: true, autofocus: true }),
    acceptsPassword
      ? field("Password or token", { name: "password", type: "password", autocomplete: "current-password" })
      : notice("This connection is not encrypted, so only users who need no password can log in.", "warn"),
    field("Database", { name: "database", value: DEFAULT_DATABASE, required: true }),
    state.error && notice(sentence(state.error), "bad"),
    h("button.primary", { disabled: state.isBusy }, "Log in"));
}
