// Jobs, backups and backup schedules.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { pollQuery } from "../lib/resources.js";
import { loadCluster } from "../model/cluster.js";
import { jobActions } from "../ui/job-actions.js";
import { codeColumn, column, filterInput, numberColumn, table, tableState } from "../ui/table.js";
import { badge, bar, choice, facts, heading, loaded, notice, panel } from "../ui/widgets.js";

const jobState = { ...tableState(), type: null };
const scheduleState = tableState();
const proofState = tableState();

const TYPES = [[null, "All"], ["BACKUP", "Backups"], ["RESTORE", "Restores"], ["SCHEMA CHANGE", "Schema changes"]];
const TONES = { running: "busy", succeeded: "good", failed: "bad", paused: "warn", reverting: "warn" };

const JOB_COLUMNS = [
  column("Job", "job_id"),
  codeColumn("Statement", "description"),
  column("Status", "status", (job) => badge(job.status, TONES[job.status])),
  numberColumn("Progress", "fraction_completed", (fraction) => bar(format.percent(fraction), fraction, 1)),
  numberColumn("Created", "created", format.dateTime),
  numberColumn("Finished", "finished", format.dateTime),
  column("", null, jobActions),
];

const SCHEDULE_COLUMNS = [
  column("Schedule", "label"),
  codeColumn("Statement", "command"),
  column("Status", "schedule_status", scheduleBadge),
  column("Recurrence", "recurrence"),
  numberColumn("Last success", "last_success", format.dateTime),
  numberColumn("Next run", "next_run", format.dateTime),
];

const PROOF_COLUMNS = [
  column("Database", "datname"),
  column("Age", "age", ({ age }) => (age === null ? badge("never proven", "warn") : format.seconds(age))),
  numberColumn("Backup taken", "backup_time", format.dateTime),
  column("Subdirectory", "subdirectory"),
];

export const jobsPage = () => [
  heading("Jobs and backups", "Background work of the roles whose privileges you have.",
    filterInput(jobState, "Filter jobs"), choice("Type", jobState, "type", TYPES)),
  panel("Backup schedules", lastBackup(), loaded(pollQuery("schedules", 5), ({ rows }) =>
    table(scheduleState, {
      rows,
      columns: SCHEDULE_COLUMNS,
      emptyText: ["No backups are scheduled. Use ", h("code", "CREATE SCHEDULE FOR BACKUP"), " to add a schedule."],
      key: (schedule) => schedule.id,
      detail: scheduleDetail,
    }))),
  panel("Jobs", "Unfinished, then most recent; up to 500", loaded(pollQuery("jobs", 2), ({ rows }) =>
    table(jobState, {
      rows: rows.filter((job) => !jobState.type || job.job_type === jobState.type),
      columns: JOB_COLUMNS,
      emptyText: "No jobs.",
      key: (job) => job.job_id,
      detail: jobDetail,
    }))),
  panel("Proven backups", "Each database's newest backup that passed verify_restore",
    loaded(pollQuery("backup-proofs", 5), ({ rows }) =>
      table(proofState, { rows, columns: PROOF_COLUMNS, emptyText: "No databases." }))),
];

const jobDetail = (job) => [
  job.error && notice(job.error, "bad"),
  facts({
    Type: job.job_type,
    Owner: job.user_name,
    Phase: job.running_status || "–",
    Rows: format.number(job.rows_done),
    Node: job.coordinator_id ?? "–",
    Attempts: job.num_runs,
    "Last update": format.dateTime(job.modified),
  }),
  h("pre", job.description),
];

function lastBackup() {
  const age = loadCluster().data?.local?.report?.gauges.backup_age_seconds;
  return age !== undefined && `The newest backup is ${format.seconds(age)} old`;
}

function scheduleBadge({ schedule_status: status, state: error }) {
  if (status === "PAUSED") return badge("paused", "warn");
  return error ? badge("failing", "bad") : badge("active", "good");
}

const scheduleDetail = (schedule) => [
  schedule.state && notice(schedule.state, "bad"),
  facts({
    ID: schedule.id,
    Owner: schedule.owner,
    "Full backups": schedule.full_backup ?? "–",
    Retention: schedule.retention ? format.seconds(schedule.retention) : "Unlimited",
  }),
  h("pre", schedule.command),
];
