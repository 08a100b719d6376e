// Links to the pages of single objects.

import { h } from "../lib/dom.js";

export const nodeLink = (id, text = `Node ${id}`) => h("a", { href: `#/nodes/${id}` }, text);

export const tableLink = (id, name) => h("a", { href: `#/tables/${id}` }, name);

export const traceLink = (id, text) => h("a", { href: `#/traces/${id}` }, text);
