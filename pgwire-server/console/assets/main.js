// The frame around the pages, and routing by the URL's fragment.
//
// A page is a function that returns DOM nodes for the current data. It is called again whenever anything changes.

import { currentSession, logOut } from "./lib/api.js";
import { h, mount, redraw } from "./lib/dom.js";
import { loadCluster } from "./model/cluster.js";
import { loadProblems } from "./model/problems.js";
import { bottlenecksPage } from "./pages/bottlenecks.js";
import { eventsPage } from "./pages/events.js";
import { jobsPage } from "./pages/jobs.js";
import { loginPage } from "./pages/login.js";
import { metricsPage } from "./pages/metrics.js";
import { nodePage } from "./pages/node.js";
import { overviewPage } from "./pages/overview.js";
import { problemsPage } from "./pages/problems.js";
import { rangesPage } from "./pages/ranges.js";
import { replicationPage } from "./pages/replication.js";
import { sessionsPage } from "./pages/sessions.js";
import { statementsPage } from "./pages/statements.js";
import { tablePage, tablesPage } from "./pages/tables.js";
import { tracePage, tracesPage } from "./pages/traces.js";
import { badge } from "./ui/widgets.js";

const PAGES = [
  { path: "#/", title: "Overview", view: overviewPage },
  { path: "#/metrics", title: "Metrics", view: metricsPage },
  { path: "#/bottlenecks", title: "Bottlenecks", view: bottlenecksPage },
  { path: "#/tables", title: "Tables", view: tablesPage },
  { path: "#/ranges", title: "Ranges", view: rangesPage },
  { path: "#/statements", title: "Statements", view: statementsPage },
  { path: "#/traces", title: "Traces", view: tracesPage },
  { path: "#/sessions", title: "Sessions", view: sessionsPage },
  { path: "#/jobs", title: "Jobs", view: jobsPage },
  { path: "#/replication", title: "Replication", view: replicationPage },
  { path: "#/events", title: "Events", view: eventsPage },
  { path: "#/problems", title: "Problems", view: problemsPage },
];

/** The pages of one object, whose ID ends the path: a number, or a trace's 32 hex digits. */
const OBJECT_PAGES = [
  { path: "#/nodes/", title: "Node", view: (id) => nodePage(Number(id)) },
  { path: "#/tables/", title: "Table", view: (id) => tablePage(Number(id)) },
  { path: "#/traces/", title: "Trace", view: tracePage },
];

function app() {
  const session = currentSession();
  if (!session) return loginPage();

  const [, path, id] = location.hash.match(/^(.*?)([\da-f]{32}|\d*)$/s);
  const page = (id ? OBJECT_PAGES : PAGES).find((page) => page.path === path) ?? PAGES[0];
  document.title = `${page.title} · Meridian`;
  return [topBar(page, session), h("main", { key: page.path + id }, page.view(id))];
}

function topBar(current, session) {
  const cluster = loadCluster().data;
  const problems = cluster ? loadProblems(cluster).problems : [];
  const link = (page) =>
    h("a", { href: page.path, "aria-current": page === current && "page" }, page.title,
      page.view === problemsPage && problems.length > 0 && badge(problems.length, problems[0].tone));

  return h("header.top-bar",
    h("a.brand", { href: "#/" }, h("img", { src: "console/logo.svg", alt: "" }), "Meridian"),
    h("nav", PAGES.map(link)),
    h("div.account",
      h("span.muted", session.user, cluster?.local && ` on node ${cluster.local.id}`),
      h("button", { onclick: logOut }, "Log out")));
}

mount(document.getElementById("app"), app);
addEventListener("hashchange", redraw);
// Drawing refreshes the data that is due. A hidden tab is not drawn, so it sends no requests.
setInterval(redraw, 1000);
