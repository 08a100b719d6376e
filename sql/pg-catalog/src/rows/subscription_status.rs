//! The views of what subscriptions are doing.

use sql_catalog::SubscriptionDescriptor;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::Row;
use sql_subscribe_state::{Phase, Status, TablePhase, TableState, format_lsn};
use sql_types::{Datum, Interval, Special};

use super::{Rows, char, int8, oid, optional, text};

/// Builds a view's rows from each subscription of the cluster and its status.
pub type SubscriptionsMaker = fn(&SystemTable, &Context, &[(&SubscriptionDescriptor, Status)]) -> Vec<Row>;

/// The row builder of a view that shows the stored state of subscriptions.
pub fn subscriptions_view(table: &SystemTable) -> Option<SubscriptionsMaker> {
    Some(match table.name {
        "pg_subscription" => super::subscription::pg_subscription,
        "pg_subscription_rel" => pg_subscription_rel,
        "pg_subscription_tables" => pg_subscription_tables,
        "pg_subscription_status" => pg_subscription_status,
        "pg_stat_subscription" => pg_stat_subscription,
        "pg_stat_subscription_stats" => pg_stat_subscription_stats,
        _ => return None,
    })
}

type Subscriptions<'a> = [(&'a SubscriptionDescriptor, Status)];

fn pg_subscription_rel(table: &SystemTable, context: &Context, all: &Subscriptions<'_>) -> Vec<Row> {
    let mut rows = Rows::new(table, ["srsubid", "srrelid", "srsubstate", "srsublsn"]);
    for (subscription, status) in all.iter().filter(|(own, _)| own.database_id == context.session.database_id) {
        for (id, state) in tables(context, status) {
            rows.push([
                oid(subscription.id),
                oid(id),
                char(state.phase.code()),
                optional(state.copy_lsn.map(format_lsn)),
            ]);
        }
    }
    rows.finish()
}

fn pg_subscription_tables(table: &SystemTable, context: &Context, all: &Subscriptions<'_>) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        ["subid", "subname", "relid", "schemaname", "tablename", "state", "rows_copied", "bytes_copied", "copy_lsn"],
    );
    for (subscription, status) in all.iter().filter(|(own, _)| own.database_id == context.session.database_id) {
        for (id, state) in tables(context, status) {
            let Some(subscribed) = context.catalog.table(id) else { continue };
            let phase = match state.phase {
                TablePhase::Waiting => "waiting",
                TablePhase::Copying => "copying",
                TablePhase::Copied => "copied",
                TablePhase::Ready => "ready",
            };
            rows.push([
                oid(subscription.id),
                text(&subscription.name),
                oid(id),
                optional(context.catalog.schema_by_id(subscribed.schema_id).map(|schema| &schema.name)),
                text(&subscribed.name),
                text(phase),
                int8(state.rows_copied),
                int8(state.bytes_copied),
                lsn(state.copy_lsn),
            ]);
        }
    }
    rows.finish()
}

/// An error may show rows and addresses, so only those who may see the owner's statements get its text.
fn pg_subscription_status(table: &SystemTable, context: &Context, all: &Subscriptions<'_>) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "subid",
            "subname",
            "datname",
            "job_id",
            "state",
            "applied_lsn",
            "received_lsn",
            "lag",
            "error_code",
            "error",
            "error_lsn",
            "error_time",
        ],
    );

    let roles = context.roles();
    for (subscription, Status { phase, control, progress, lag, .. }) in all {
        let failure = progress.failure.as_ref();
        let lag =
            lag.map(|lag| Interval { months: 0, days: 0, micros: i64::try_from(lag.as_micros()).unwrap_or(i64::MAX) });
        rows.push([
            oid(subscription.id),
            text(&subscription.name),
            optional(context.catalog.database_by_id(subscription.database_id).map(|database| &database.name)),
            control.job.map_or(Datum::Null, |job| int8(job.0)),
            text(phase.name()),
            lsn(Some(progress.applied_lsn)),
            lsn(Some(progress.received_lsn)),
            lag.map_or(Datum::Null, Datum::Interval),
            optional(failure.map(|failure| &failure.sqlstate)),
            optional(failure.filter(|_| roles.sees_sessions_of(subscription.owner)).map(|failure| &failure.message)),
            lsn(failure.and_then(|failure| failure.lsn)),
            timestamp(failure.map(|failure| failure.micros)),
        ]);
    }
    rows.finish()
}

/// As in PostgreSQL, a subscription without a worker has a row of nulls.
fn pg_stat_subscription(table: &SystemTable, _: &Context, all: &Subscriptions<'_>) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "subid",
            "subname",
            "worker_type",
            "pid",
            "received_lsn",
            "last_msg_send_time",
            "last_msg_receipt_time",
            "latest_end_lsn",
            "latest_end_time",
        ],
    );
    for (subscription, Status { phase, progress, .. }) in all {
        let live =
            Some(progress).filter(|_| matches!(phase, Phase::CatchingUp | Phase::Streaming) && progress.pid.is_some());
        rows.push([
            oid(subscription.id),
            text(&subscription.name),
            optional(live.map(|_| "apply")),
            live.and_then(|live| live.pid).map_or(Datum::Null, Datum::Int4),
            lsn(live.map(|live| live.received_lsn)),
            timestamp(live.and_then(|live| live.sent_micros)),
            timestamp(live.and_then(|live| live.received_micros)),
            lsn(live.map(|live| live.applied_lsn)),
            timestamp(live.and_then(|live| live.applied_micros)),
        ]);
    }
    rows.finish()
}

/// Rows have no origin here, so the conflicts that depend on it are never counted.
fn pg_stat_subscription_stats(table: &SystemTable, _: &Context, all: &Subscriptions<'_>) -> Vec<Row> {
    let row = |(subscription, Status { progress, .. }): &(&SubscriptionDescriptor, Status)| {
        super::statistics_row(table, |column| match column {
            "subid" => Some(oid(subscription.id)),
            "subname" => Some(text(&subscription.name)),
            "apply_error_count" => Some(int8(progress.apply_errors)),
            "sync_error_count" => Some(int8(progress.copy_errors)),
            "confl_insert_exists" => Some(int8(progress.inserts_existing)),
            "confl_update_exists" => Some(int8(progress.updates_existing)),
            "confl_update_missing" => Some(int8(progress.updates_missing)),
            "confl_delete_missing" => Some(int8(progress.deletes_missing)),
            _ => None,
        })
    };
    all.iter().map(row).collect()
}

/// The subscribed tables that still exist.
fn tables<'a>(context: &'a Context, status: &'a Status) -> impl Iterator<Item = (u32, &'a TableState)> {
    status.tables.iter().map(|(id, state)| (*id, state)).filter(|(id, _)| context.catalog.table(*id).is_some())
}

/// NULL for the invalid LSN, 0.
fn lsn(value: Option<u64>) -> Datum {
    value.filter(|lsn| *lsn > 0).map_or(Datum::Null, |lsn| Special::Lsn(lsn).into())
}

fn timestamp(micros: Option<i64>) -> Datum {
    micros.map_or(Datum::Null, Datum::TimestampTz)
}
