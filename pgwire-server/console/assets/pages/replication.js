// Replication slots, subscriptions and changefeeds.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { pollQuery } from "../lib/resources.js";
import { jobActions } from "../ui/job-actions.js";
import { codeColumn, column, numberColumn, table, tableState } from "../ui/table.js";
import { badge, facts, heading, loaded, notice, panel } from "../ui/widgets.js";

const subscriptionState = tableState();
const changefeedState = tableState();
const slotState = tableState();

const TONES = { streaming: "good", running: "good", copying: "busy", "catching up": "busy", paused: "warn", retrying: "bad", stopped: "bad", failed: "bad" };
const stateBadge = (state) => badge(state, TONES[state]);

const SUBSCRIPTION_COLUMNS = [
  column("Subscription", "subname"),
  column("Database", "datname"),
  column("State", "state", ({ state }) => stateBadge(state)),
  numberColumn("Lag", "lag", format.seconds),
  codeColumn("Error", "error"),
];

const CHANGEFEED_COLUMNS = [
  column("Job", "job_id"),
  codeColumn("Statement", "description"),
  column("Status", "status", ({ status, error }) => stateBadge(status === "running" && error ? "retrying" : status)),
  numberColumn("Lag", "lag", format.seconds),
  numberColumn("Messages", "messages"),
  column("", null, jobActions),
];

const SLOT_COLUMNS = [
  column("Slot", "slot_name"),
  column("Database", "database"),
  column("Plugin", "plugin"),
  column("State", "wal_status", slotBadge),
  column("Confirmed", "confirmed_flush_lsn"),
  numberColumn("Retained", "retained_bytes", format.bytes),
  numberColumn("Room left", "safe_wal_size", format.bytes),
];

export const replicationPage = () => [
  heading("Replication", "Changes that enter and leave the cluster."),
  panel("Subscriptions", "Of all databases", loaded(pollQuery("subscriptions", 2), ({ rows }) =>
    table(subscriptionState, {
      rows,
      columns: SUBSCRIPTION_COLUMNS,
      emptyText: "No subscriptions.",
      key: (subscription) => subscription.subid,
      detail: subscriptionDetail,
    }))),
  panel("Changefeeds", "Those of the roles whose privileges you have", loaded(pollQuery("changefeeds", 2), ({ rows }) =>
    table(changefeedState, {
      rows,
      columns: CHANGEFEED_COLUMNS,
      emptyText: "No changefeeds.",
      key: (changefeed) => changefeed.job_id,
      detail: changefeedDetail,
    }))),
  panel("Replication slots", "A slot without room left is lost", loaded(pollQuery("slots", 5), slotTable)),
];

/** The end of the log has a query of its own, because that waits while the sequencer is blocked. */
function slotTable({ rows, warnings }) {
  const sizes = rows.length > 0 && warnings.length === 0 ? pollQuery("slot-sizes", 5) : {};
  const retained = (slot) => sizes.data?.rows.find((size) => size.slot_name === slot.slot_name)?.retained_bytes;
  return table(slotState, {
    rows: rows.map((slot) => ({ ...slot, retained_bytes: sizes.error ? null : retained(slot) })),
    columns: SLOT_COLUMNS,
    emptyText: "No replication slots.",
  });
}

function slotBadge({ wal_status: status, active: isActive }) {
  if (status === "lost") return badge("lost", "bad");
  return isActive ? badge("active", "good") : badge("inactive", "warn");
}

const subscriptionDetail = (subscription) => [
  subscription.error && notice(subscription.error, "bad"),
  facts({
    Job: subscription.job_id ?? "–",
    Received: subscription.received_lsn ?? "–",
    Applied: subscription.applied_lsn ?? "–",
    SQLSTATE: subscription.error_code ?? "–",
    "Failing transaction": subscription.error_lsn ?? "–",
    "Failed at": format.dateTime(subscription.error_time),
  }),
];

const changefeedDetail = (changefeed) => [
  changefeed.error && notice(changefeed.error, "bad"),
  facts({
    Owner: changefeed.user_name,
    Slot: changefeed.slot_name ?? "–",
    "Delivered up to": format.dateTime(changefeed.high_water_timestamp),
  }),
  h("pre", changefeed.description),
];
