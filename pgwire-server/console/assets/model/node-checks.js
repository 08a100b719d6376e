// Checks of a single node's report. Each is named after its Prometheus alert, which is also its runbook entry.
// `find` gets the node's report and those of the others, and returns a description if the node has the problem.
// Increases cover the last minute.

import * as format from "../lib/format.js";
import { median } from "../lib/values.js";

const DAY = 86400;

/** The series of a labelled metric, as `{ label, value }` with the value of the first label. */
const series = (values, metric) =>
  Object.entries(values)
    .filter(([name]) => name.startsWith(`${metric}{`))
    .map(([name, value]) => ({ label: name.split('"')[1], value }));

const hasStatus = (...statuses) => ({ status, reason }) => statuses.includes(status) && reason;

const nearLimit = (used, limit, fraction, unit = format.number) => ({ gauges }) =>
  gauges[limit] > 0 && gauges[used] > fraction * gauges[limit] && `${unit(gauges[used])} of ${unit(gauges[limit])} in use`;

const meanSync = ({ increases }) => increases.raft_log_sync_seconds_sum / increases.raft_log_sync_seconds_count;

/** `usual` is the median sync time of the other nodes, if there are any. */
export const isSlowSync = (seconds, usual) => seconds > 0.05 || seconds > Math.max(0.01, 4 * usual);

/** Per transaction that waited. */
export const meanCommitWait = ({ increases }) => increases.txn_commit_wait_seconds_total / increases.txn_commit_waits_total || 0;

/** Nodes that share one clock do not wait, whatever the bound. */
export const hasHighClockError = ({ gauges: { clock_error_seconds: error }, increases }) =>
  error > 0.05 && increases.txn_commit_wait_seconds_total > error;

export const NODE_CHECKS = [
  {
    alert: "NodeNotReady",
    tone: "bad",
    title: "Nodes cannot run statements",
    find: hasStatus("unavailable", "failed"),
    action: "Bring back the missing nodes or repair the network. Restarting a running node does not restore a quorum.",
  },
  {
    alert: "DiskStalled",
    tone: "bad",
    title: "A disk is stalled",
    find: hasStatus("disk stalled"),
    action: "Check the volume and the kernel log. The node rejoins when the disk responds; otherwise replace its store.",
  },
  {
    alert: "DiskFull",
    tone: "bad",
    title: "A disk is full",
    find: hasStatus("disk full"),
    action: "Enlarge the volume or remove other files from it. Do not delete files in the data directory.",
  },
  {
    alert: "ClockFenced",
    tone: "bad",
    title: "A clock is unreliable",
    find: hasStatus("clock fenced"),
    action: "Repair time synchronization on the machine, then restart the node.",
  },
  {
    alert: "ReplicasInconsistent",
    tone: "bad",
    title: "Replicas differ",
    find: ({ gauges }) => gauges['replica_checks{result="inconsistent"}'] > 0 && "a consistency check has failed since startup",
    action: "Run `CHECK REPLICAS`. Keep a copy of the differing node's data, then replace its store.",
  },
  {
    alert: "LinkDown",
    tone: "warn",
    title: "A network link is down",
    find: ({ gauges }) => format.list(series(gauges, "link_relayed").map(({ label }) => `no direct link to node ${label}`)),
    action: "Repair the network between these nodes. Until then, do not stop the nodes that relay for them.",
  },
  {
    alert: "DiskLow",
    tone: "warn",
    title: "Disk space is low",
    find: ({ gauges: { disk_free_bytes: free, disk_capacity_bytes: capacity } }) =>
      free < 0.15 * capacity && `${format.percent(free / capacity)} free`,
    action: "Enlarge the volume or add nodes. Paused jobs and a long `gc.ttlseconds` keep old row versions on disk.",
  },
  {
    alert: "ClockErrorHigh",
    tone: "warn",
    title: "The clock error bound is high",
    find: (report) =>
      hasHighClockError(report) && `commits wait up to ${format.seconds(2 * report.gauges.clock_error_seconds)}, twice the bound`,
    action: "Run `SHOW CLOCK` to see where the bound comes from, and check the machine's time synchronization.",
  },
  {
    alert: "SlowLogSync",
    tone: "warn",
    title: "Disk syncs are slow",
    find: (report, others) =>
      isSlowSync(meanSync(report), median(others.map(meanSync).filter(Number.isFinite))) &&
      `${format.seconds(meanSync(report))} per sync in the last minute`,
    action: "Look for other users of the disk, and check the volume's IOPS limit.",
  },
  {
    alert: "MemoryHigh",
    tone: "warn",
    title: "Memory is nearly exhausted",
    find: nearLimit("memory_resident_bytes", "memory_limit_bytes", 0.9, format.bytes),
    action: "Cancel large statements on the Sessions page, or give the node more memory.",
  },
  {
    alert: "CertificateExpiring",
    tone: "warn",
    title: "A certificate needs renewal",
    find: ({ gauges, time }) =>
      format.list(series(gauges, "certificate_expiry_timestamp_seconds")
        .filter(({ value }) => value < time + 30 * DAY)
        .map(({ label, value }) => `${label}.crt is valid until ${format.dateTime(value)}`)),
    action: "Issue a new certificate with `meridian cert`, install it, and send the node SIGHUP.",
  },
  {
    alert: "ReloadFailed",
    tone: "warn",
    title: "A configuration reload failed",
    find: ({ gauges }) => gauges.config_reload_failed > 0 && "the previous certificates or rules are still in use",
    action: "The node's log names the invalid file. Correct it, and send SIGHUP again.",
  },
  {
    alert: "ConnectionsNearLimit",
    tone: "warn",
    title: "Connections are near the limit",
    find: nearLimit("sql_connections", "sql_connections_max", 0.9),
    action: "Look for idle sessions, shrink the clients' pools, or raise `--max-connections`.",
  },
  {
    alert: "OpenFilesNearLimit",
    tone: "warn",
    title: "Open files are near the limit",
    find: nearLimit("open_files", "open_files_max", 0.9),
    action: "Raise the hard limit (`ulimit -n`, or `LimitNOFILE` in systemd), and restart the node.",
  },
  {
    alert: "Overloaded",
    tone: "warn",
    title: "Nodes are overloaded",
    find: ({ increases: { admission_sql_wait_seconds_total: waited } }) =>
      waited > 60 && `transactions queued for a total of ${format.seconds(waited)} in the last minute`,
    action: "Find the expensive statements and the hot ranges. Reduce the load or add nodes.",
  },
  {
    alert: "InternalErrors",
    tone: "warn",
    title: "Statements hit internal errors",
    find: ({ increases }) =>
      format.list(series(increases, "sql_errors_total")
        .filter(({ label }) => label.startsWith("XX"))
        .map(({ label, value }) => `${format.count(value, "error")} with SQLSTATE ${label} in the last minute`)),
    action: "Report a bug, with the node's log and the output of `meridian debug zip`.",
  },
  {
    alert: "TimeZoneRulesDiffer",
    tone: "warn",
    title: "Time zone rules differ",
    find: ({ gauges }) => gauges.time_zone_rules_mismatches > 0 && "other nodes use different rules",
    action: "Run `SHOW TIME ZONE RULES`, and give all nodes the same version.",
  },
];
