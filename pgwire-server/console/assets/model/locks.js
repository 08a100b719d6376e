// Lock waits, from the rows of SHOW LOCKS and SHOW SESSIONS.

import { integers } from "../lib/values.js";

export const isRunning = (session) => !session.state.startsWith("idle");

/** The locks that are waited for, longest wait first, each with the granted locks that block it as `blockers`. */
export function lockWaits(locks) {
  const holders = locks.filter((lock) => lock.granted && lock.waiters !== "{}");
  const blockers = (wait) => holders.filter((lock) => lock.key === wait.key && integers(lock.waiters).includes(wait.pid));

  return locks.filter((lock) => !lock.granted).map((wait) => ({ ...wait, blockers: blockers(wait) })).sort((a, b) => b.age - a.age);
}

/** A prepared transaction has no PID. */
export const lockOwner = (lock) => (lock.pid ? `PID ${lock.pid}` : `transaction ${lock.transaction_id}`);
