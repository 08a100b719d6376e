//! `pg_subscription`.

use sql_catalog::SubscriptionDescriptor;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::{PostgresVersion, Row};
use sql_subscribe_state::{Status, format_lsn};
use sql_types::Datum;

use super::{Rows, char, oid, optional, text, texts};

/// The subscriptions of all databases. Only superusers see connection strings, which may contain passwords.
pub(super) fn pg_subscription(
    table: &SystemTable,
    context: &Context,
    all: &[(&SubscriptionDescriptor, Status)],
) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "oid",
            "subdbid",
            "subskiplsn",
            "subname",
            "subowner",
            "subenabled",
            "subbinary",
            "substream",
            "subtwophasestate",
            "subdisableonerr",
            "subpasswordrequired",
            "subrunasowner",
            "subfailover",
            "subconninfo",
            "subslotname",
            "subsynccommit",
            "subpublications",
            "suborigin",
        ],
    );

    let is_superuser = context.roles().is_superuser;
    for (subscription, status) in all {
        let options = &subscription.options;
        rows.push([
            oid(subscription.id),
            oid(subscription.database_id),
            text(format_lsn(status.control.pending_skip(&status.progress).unwrap_or(0))),
            text(&subscription.name),
            oid(subscription.owner),
            Datum::Bool(subscription.is_enabled),
            Datum::Bool(options.is_binary),
            match table.since {
                PostgresVersion::V15 => Datum::Bool(options.streaming != 'f'),
                _ => char(options.streaming),
            },
            char(if options.is_two_phase { 'p' } else { 'd' }),
            Datum::Bool(options.disables_on_error),
            Datum::Bool(options.requires_password),
            Datum::Bool(options.runs_as_owner),
            Datum::Bool(options.fails_over),
            optional(is_superuser.then_some(subscription.connection.as_str())),
            optional(subscription.slot_name.as_deref()),
            text(&options.synchronous_commit),
            texts(subscription.publications.iter().cloned()),
            text(if options.omits_replicated { "none" } else { "any" }),
        ]);
    }
    rows.finish()
}
