// The cluster's current problems. Each is `{ alert, tone, title, details, action }`; `alert` names its runbook entry, if any.

import * as format from "../lib/format.js";
import { pollQuery } from "../lib/resources.js";
import { sum } from "../lib/values.js";
import { isRunning, lockOwner, lockWaits } from "./locks.js";
import { NODE_CHECKS } from "./node-checks.js";

const HOUR = 3600;
const BACKUP_AGE_MAX = 26 * HOUR;
const LOCK_WAIT_SECONDS_MAX = 10;

/** The problems, worst first; the checks that could not run; and whether some are still loading. */
export function loadProblems(cluster) {
  const skipped = [];
  let isLoading = false;
  const rows = (subject, { data, error }) => {
    if (error) skipped.push(`${subject} could not be checked: ${error.message}`);
    else if (!data) isLoading = true;
    return error || !data ? [] : data.rows;
  };

  const silent = cluster.nodes.filter((node) => !node.isDown && !node.report);
  if (silent.length > 0) skipped.push(`${nodeList(silent)} could not be checked: no recent report`);

  // Every page runs these checks, and there can be many locks, so they are listed only if a statement may be stuck.
  const sessions = rows("Lock waits", pollQuery("sessions", 5));
  const mayBeStuck = sessions.some((session) => isRunning(session) && session.statement_age > LOCK_WAIT_SECONDS_MAX);

  const problems = [
    ...cluster.regions.map(nodesDown),
    unavailableRanges(rows("Ranges", pollQuery("unavailable-ranges", 5)), cluster),
    underreplicatedRanges(cluster),
    ...nodeProblems(cluster.nodes, cluster),
    mayBeStuck && longLockWaits(rows("Lock waits", pollQuery("locks", 5)), sessions),
    failedJobs(rows("Jobs", pollQuery("jobs", 20)), cluster),
    missingBackups(cluster.local?.report?.gauges ?? {}),
    oldProofs(rows("Proven backups", pollQuery("backup-proofs", 20))),
    lostSlots(rows("Replication slots", pollQuery("slots", 20))),
    blockedSequencer(pollQuery("slots", 20).data?.warnings ?? []),
    failingSubscriptions(rows("Subscriptions", pollQuery("subscriptions", 20))),
    failingChangefeeds(rows("Changefeeds", pollQuery("changefeeds", 20))),
  ].filter(Boolean);
  problems.sort((a, b) => (b.tone === "bad") - (a.tone === "bad"));
  return { problems, skipped, isLoading };
}

const nodeList = (nodes) => `${nodes.length === 1 ? "Node" : "Nodes"} ${format.list(nodes.map((node) => node.id))}`;
const rangesAre = (count) => `${format.count(count, "range")} ${count === 1 ? "is" : "are"}`;

function nodesDown(region) {
  const down = region.nodes.filter((node) => node.isDown);
  const lastSeen = Math.max(...down.map((node) => node.lastReport?.time ?? 0));

  return down.length > 0 && {
    alert: "NodeDown",
    tone: "bad",
    title: region.isDown && region.name
      ? `Region ${region.name} is unreachable`
      : `${nodeList(down)} ${down.length === 1 ? "is" : "are"} down`,
    details: [`${nodeList(down)}: ${lastSeen ? `last heard at ${format.time(lastSeen)}` : "no heartbeat"}`],
    action: "Check the machines and the network, and restart stopped nodes. For a node that will not return, run `meridian node decommission`.",
  };
}

/** The query names the tables, but needs a replica of the range directory. The gauge is the fallback. */
function unavailableRanges(rows, cluster) {
  const listed = new Set(rows.map((row) => row.range_id)).size;
  const count = listed || Math.max(...cluster.nodes.map((node) => node.report?.gauges.ranges_unavailable ?? 0));
  const tables = rows.filter((row) => row.table_name).map((row) => `${row.database_name}.${row.table_name}`);

  return count > 0 && {
    alert: "RangesUnavailable",
    tone: "bad",
    title: `${listed ? "" : "At least "}${rangesAre(count)} unavailable`,
    details: [tables.length > 0 ? `No quorum for data in ${format.list(tables)}` : "Too few voters are reachable for a quorum"],
    action: "Bring back the missing nodes; the ranges then recover by themselves. If the nodes are lost for good, follow the disaster recovery guide.",
  };
}

function underreplicatedRanges(cluster) {
  const count = sum(cluster.nodes.map((node) => node.report?.gauges.ranges_underreplicated));

  // A single node has nowhere to put more replicas.
  return count > 0 && cluster.nodes.length > 1 && {
    alert: "RangesUnderreplicated",
    tone: "warn",
    title: `${rangesAre(count)} under-replicated`,
    details: ["Fewer voters are live than configured"],
    action: "Stop no more nodes. Restart the missing ones or add new ones; `SHOW ZONE VIOLATIONS` lists unmet constraints.",
  };
}

/** The failed checks of some of the cluster's nodes. */
export const nodeProblems = (nodes, cluster) => NODE_CHECKS.map((check) => checkNodes(check, nodes, cluster)).filter(Boolean);

/** One problem for all nodes that fail a check, with a line for each distinct finding. */
function checkNodes({ find, ...problem }, nodes, cluster) {
  const otherReports = (node) => cluster.nodes.filter((other) => other !== node && other.report).map((other) => other.report);
  const findings = Map.groupBy(nodes, (node) => node.report && find(node.report, otherReports(node)));
  const details = [...findings].filter(([finding]) => finding).map(([finding, nodes]) => `${nodeList(nodes)}: ${finding}`);
  return details.length > 0 && { ...problem, details };
}

/** Advisory locks are left out, because applications wait for them on purpose, as in a leader election. */
function longLockWaits(locks, sessions) {
  const waits = lockWaits(locks).filter((wait) => wait.age > LOCK_WAIT_SECONDS_MAX && !wait.key.startsWith("advisory lock"));
  const blocker = (lock) => {
    const state = sessions.find((session) => session.pid === lock.pid)?.state;
    return lockOwner(lock) + (state ? ` (${state})` : "");
  };
  const describe = (wait) =>
    `${lockOwner(wait)} has waited ${format.seconds(wait.age)}` +
    (wait.table_name ? ` on table ${wait.table_name}` : "") +
    (wait.blockers.length > 0 ? `, blocked by ${format.list(wait.blockers.map(blocker), 3)}` : "");

  return waits.length > 0 && {
    tone: "warn",
    title: waits.length === 1 ? "A session is blocked by a lock" : `${format.number(waits.length)} sessions are blocked by locks`,
    details: waits.slice(0, 3).map(describe),
    action: "Finish the blocking transaction, or end its session on the Sessions page.",
  };
}

function failedJobs(jobs, cluster) {
  const failed = jobs.filter((job) => job.status === "failed" && job.finished > cluster.local?.lastReport.time - HOUR);

  return failed.length > 0 && {
    alert: "JobFailed",
    tone: "warn",
    title: `${format.count(failed.length, "job")} failed in the last hour`,
    details: failed.slice(0, 3).map((job) => `Job ${job.job_id}: ${job.error}`),
    action: "A failed job has been reverted. Correct the cause shown on the Jobs page, and run its statement again.",
  };
}

function missingBackups({ backup_age_seconds: age, backup_schedules_failing: failing }) {
  return (failing > 0 || age > BACKUP_AGE_MAX) && {
    alert: failing > 0 ? "BackupScheduleFailing" : "BackupTooOld",
    tone: "warn",
    title: failing > 0 ? `${format.count(failing, "backup schedule")} failed` : "The newest backup is old",
    details: [age === undefined ? "No backup has succeeded" : `The newest backup is ${format.seconds(age)} old`],
    action: "Find failing or paused schedules on the Jobs page. Check the destination and its credentials, then run `BACKUP`.",
  };
}

function oldProofs(databases) {
  const old = databases.filter(({ age }) => age > BACKUP_AGE_MAX);

  return old.length > 0 && {
    alert: "ProvenBackupTooOld",
    tone: "warn",
    title: `No recent proven backup of ${format.count(old.length, "database")}`,
    details: old.slice(0, 3).map(({ datname, age }) => `${datname}: ${format.seconds(age)} old`),
    action: "Look for failed trial restores on the Jobs page, then run `BACKUP` with `verify_restore`.",
  };
}

function lostSlots(slots) {
  const lost = slots.filter((slot) => slot.wal_status === "lost");

  return lost.length > 0 && {
    alert: "SlotLost",
    tone: "bad",
    title: `${format.count(lost.length, "replication slot")} lost changes`,
    details: [format.list(lost.map((slot) => slot.slot_name))],
    action: "Drop each slot with `pg_drop_replication_slot`. Its consumer needs a new slot and a new copy of the tables.",
  };
}

/** `pg_replication_slots` warns while the change log is blocked. */
function blockedSequencer(warnings) {
  return warnings.length > 0 && {
    alert: "SequencerBlocked",
    tone: "bad",
    title: "Replication slots and changefeeds receive no changes",
    details: warnings,
    action: "Commit or roll back the prepared transaction, or resume the change log's job.",
  };
}

function failingSubscriptions(subscriptions) {
  const failing = subscriptions.filter((subscription) => subscription.error_code);

  return failing.length > 0 && {
    alert: "SubscriptionFailing",
    tone: "bad",
    title: `${format.count(failing.length, "subscription")} cannot apply changes`,
    details: failing.slice(0, 3).map(({ subname, error, error_code: code }) => `${subname}: ${error ?? code}`),
    action: "Correct the cause shown on the Replication page. The publisher retains its changes meanwhile.",
  };
}

function failingChangefeeds(changefeeds) {
  const failing = changefeeds.filter((changefeed) => changefeed.status === "running" && changefeed.error);

  return failing.length > 0 && {
    alert: "ChangefeedFailing",
    tone: "warn",
    title: `${format.count(failing.length, "changefeed")} cannot deliver changes`,
    details: failing.slice(0, 3).map((changefeed) => `Job ${changefeed.job_id}: ${changefeed.error}`),
    action: "Repair the sink or its credentials. The changefeed then continues by itself.",
  };
}
