// Data that is polled for as long as a page asks for it. Each resource loads and fails independently of the others.

import { call } from "./api.js";
import { redraw } from "./dom.js";

/** A resource that has been due for this long is loaded from scratch, so that old data does not pass for current. */
const FORGET_AFTER_MS = 30_000;

const resources = new Map();

/** The latest `{ data, error, loadedAt }` of an API call. After an error, `data` is the last good answer. */
export function poll(name, body, intervalSeconds) {
  for (const [key, { dueAt }] of resources) {
    if (Date.now() > dueAt + FORGET_AFTER_MS) resources.delete(key);
  }

  const key = JSON.stringify([name, body, intervalSeconds]);
  if (!resources.has(key)) resources.set(key, { dueAt: 0 });
  const resource = resources.get(key);
  if (Date.now() >= resource.dueAt) load(resource, call(name, body), intervalSeconds);
  return resource;
}

/** Polls one of the queries of `src/queries.rs`. Its data is `{ rows, warnings }`. */
export const pollQuery = (name, intervalSeconds, argument = "") =>
  poll("query", { name, argument: String(argument) }, intervalSeconds);

async function load(resource, request, intervalSeconds) {
  resource.dueAt = Infinity;
  try {
    Object.assign(resource, { data: await request, error: null, loadedAt: Date.now() / 1000 });
  } catch (error) {
    resource.error = error;
    if (error.status === 403) resource.data = null;
  }
  resource.dueAt = Date.now() + 1000 * intervalSeconds;
  redraw();
}
