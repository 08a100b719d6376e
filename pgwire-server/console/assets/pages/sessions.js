// Sessions and lock waits on all nodes, with cancellation.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { pollQuery } from "../lib/resources.js";
import { isRunning, lockOwner, lockWaits } from "../model/locks.js";
import { actionButton } from "../ui/action.js";
import { codeColumn, column, filterInput, numberColumn, table, tableState } from "../ui/table.js";
import { badge, heading, loaded, panel } from "../ui/widgets.js";

const sessionState = tableState();
const waitState = tableState();

const BLOCKED = "waiting for a lock";

/** Any client can set the application name, so sessions are hidden only while they look like one of our own polls. */
const isConsolePoll = (session) =>
  session.application_name === "meridian console" && /^(SHOW [A-Z ]+)?$/.test(session.statement) && session.statement_age < 1;

const SESSION_COLUMNS = [
  column("PID", "pid"),
  column("Node", "node_id"),
  column("User", "user_name"),
  column("Database", "database"),
  column("Application", "application_name"),
  column("State", "state", stateBadge),
  codeColumn("Last statement", "statement"),
  numberColumn("Statement age", "statement_age", format.seconds),
  column("", null, (session) => h("div.actions", isRunning(session) && cancelButton(session), terminateButton(session))),
];

const pollSessions = () => pollQuery("sessions", 2);
const pollLocks = () => pollQuery("locks", 2);

/** The server reports a blocked session as active, like PostgreSQL. */
function markBlocked(sessions) {
  const waiting = new Set(pollLocks().data?.rows.filter((lock) => !lock.granted).map((lock) => lock.pid));
  return sessions.map((session) => (isRunning(session) && waiting.has(session.pid) ? { ...session, state: BLOCKED } : session));
}

export function lockWaitPanel() {
  const sessions = markBlocked(pollSessions().data?.rows ?? []);
  return panel("Lock waits", null, loaded(pollLocks(), ({ rows }) => waitTable(rows, sessions)));
}

export function sessionsPage() {
  return [
    heading("Sessions", "Clients of all nodes, and the locks that they wait for.", filterInput(sessionState, "Filter sessions")),
    lockWaitPanel(),
    panel("Open sessions", "Statement age is the time since the last statement started", loaded(pollSessions(), ({ rows }) =>
      table(sessionState, {
        rows: markBlocked(rows.filter((session) => !isConsolePoll(session))),
        columns: SESSION_COLUMNS,
        emptyText: "No clients are connected.",
        key: (session) => session.pid,
        detail: (session) => h("pre", session.statement),
      }))),
  ];
}

function stateBadge(session) {
  if (isRunning(session)) return badge(session.state, session.state === BLOCKED ? "bad" : "busy");
  return badge(session.state, session.state !== "idle" && "warn");
}

function waitTable(locks, sessions) {
  const byPid = new Map(sessions.map((session) => [session.pid, session]));
  const party = (lock, button) => {
    const session = byPid.get(lock.pid);
    if (!session) return h("p", lockOwner(lock));
    return h("div.party",
      h("div", h("b", session.pid), ` ${session.user_name} `, stateBadge(session), h("code.clamp", session.statement)),
      button(session));
  };

  const blockers = (wait) => (wait.blockers.length > 0 ? wait.blockers.map((lock) => party(lock, terminateButton)) : "–");

  return table(waitState, {
    rows: lockWaits(locks),
    columns: [
      { ...column("Waiting", "pid", (wait) => party(wait, cancelButton)), style: "third" },
      { ...column("Blocked by", null, blockers), style: "third" },
      { ...column("Lock", "table_name", (wait) => [wait.table_name, " ", badge(wait.mode), h("code.clamp", wait.key)]), style: "third" },
      numberColumn("Wait", "age", format.seconds),
    ],
    emptyText: "No session is waiting for a lock.",
  });
}

const cancelButton = ({ pid, user_name, statement }) =>
  actionButton({
    label: "Cancel query",
    query: "cancel-query",
    id: pid,
    question: `Cancel the query of session ${pid} (${user_name})?`,
    consequence: "Whichever statement the session is running when you confirm will fail. The client stays connected.",
    statement,
  });

const terminateButton = ({ pid, user_name, statement }) =>
  actionButton({
    label: "End session",
    query: "cancel-session",
    id: pid,
    question: `End session ${pid} (${user_name})?`,
    consequence: "The client is disconnected. Its open transaction rolls back and releases its locks.",
    statement,
  });
