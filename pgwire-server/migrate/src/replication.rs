//! One direction of replication: a publication and a slot on one side, and a subscription on the other.
//!
//! A *marker* is a random token in a published table. Changes arrive in commit order, so a standby that shows a marker
//! has everything that committed before it. That holds on both kinds of server, whatever their LSNs mean.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use indicatif::HumanBytes;
use sql_upstream::quote_literal;
use tokio::time::{Instant, sleep};

use crate::inventory::{self, Table};
use crate::migration::Migration;
use crate::output::remark;
use crate::progress::{Bar, Progress};
use crate::server::Server;
use crate::session::{printable, sqlstate};
use crate::state::Step;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// How long a slot may stay active after its subscription is gone.
const RELEASE_WAIT: Duration = Duration::from_secs(30);
/// The settings that keep PostgreSQL from logging a statement's text.
const NO_LOGGING: [(&str, &str); 5] = [
    ("log_statement", "none"),
    ("log_min_error_statement", "panic"),
    ("log_min_duration_statement", "-1"),
    ("log_min_duration_sample", "-1"),
    ("log_transaction_sample_rate", "0"),
];

/// Publishes exactly these tables. `FOR ALL TABLES` would break updates of a table that is created later without a key.
pub(crate) async fn publish(publisher: &mut Server, name: &str, tables: &[Table]) -> Result<()> {
    if publisher.session.exists(&format!("pg_publication WHERE pubname = '{name}'")).await? {
        return Ok(());
    }
    let list = String::from_iter(tables.iter().map(|table| format!(", ONLY {}", table.name)));
    publisher.session.execute(&format!("CREATE PUBLICATION {name} FOR TABLE meridian_migration.marker{list}")).await
}

pub(crate) async fn has_subscription(subscriber: &mut Server, name: &str) -> Result<bool> {
    subscriber.session.exists(&format!("pg_subscription WHERE subname = '{name}'")).await
}

pub(crate) async fn subscribe(subscriber: &mut Server, publisher: &Server, name: &str, options: &str) -> Result<()> {
    // Otherwise changes are applied as each table's owner, whom forced row security would stop.
    let knows_run_as_owner = subscriber.is_meridian || subscriber.version >= 16;
    let has_forced_policies = !inventory::relations(&mut subscriber.session, "relforcerowsecurity").await?.is_empty();
    let owner = if knows_run_as_owner && has_forced_policies { ", run_as_owner = true" } else { "" };

    let address = &publisher.endpoint.advertised;
    let statement = format!(
        "CREATE SUBSCRIPTION {name} CONNECTION {} PUBLICATION {name} WITH (streaming = off, {options}{owner})",
        quote_literal(&address.secret_string())
    );
    let flag = publisher.endpoint.advertise_flag();
    let context = format!("the {} cannot subscribe to {address}, which {flag} can change", subscriber.side());

    // Meridian redacts the password. PostgreSQL would log it with the statement.
    let logging: &[_] = if address.password().is_some() && !subscriber.is_meridian { &NO_LOGGING } else { &[] };
    let session = &mut subscriber.session;
    session.execute(&String::from_iter(logging.iter().map(|(name, value)| format!("SET {name} = {value};")))).await?;
    session.execute(&statement).await.context(context)?;
    session.execute(&String::from_iter(logging.iter().map(|(name, _)| format!("RESET {name};")))).await
}

pub(crate) async fn set_enabled(subscriber: &mut Server, name: &str, is_enabled: bool) -> Result<()> {
    let action = if is_enabled { "ENABLE" } else { "DISABLE" };
    subscriber.session.execute(&format!("ALTER SUBSCRIPTION {name} {action}")).await
}

/// Makes the target, as the standby, wait before the first transaction that commits at or above `lsn`.
pub(crate) async fn stop_at(migration: &mut Migration, lsn: &str) -> Result<()> {
    if migration.state.step != Step::Aligning {
        migration.advance(Step::Aligning).await?;
    }
    let name = migration.state.replication_name();
    migration.standby.session.execute(&format!("ALTER SUBSCRIPTION {name} SET (stop_lsn = '{lsn}')")).await
}

/// Undoes [`stop_at`].
pub(crate) async fn resume(migration: &mut Migration) -> Result<()> {
    let name = migration.state.replication_name();
    if has_subscription(&mut migration.standby, &name).await? {
        migration.standby.session.execute(&format!("ALTER SUBSCRIPTION {name} SET (stop_lsn = NONE)")).await?;
    }
    migration.advance(Step::Follow).await
}

pub(crate) async fn has_slot(publisher: &mut Server, name: &str) -> Result<bool> {
    publisher.session.exists(&format!("pg_replication_slots WHERE slot_name = '{name}'")).await
}

pub(crate) async fn create_slot(publisher: &mut Server, name: &str) -> Result<()> {
    publisher.session.execute(&format!("SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')")).await
}

pub(crate) async fn drop_slot(publisher: &mut Server, name: &str) -> Result<()> {
    let slot = format!("pg_replication_slots WHERE slot_name = '{name}'");
    let deadline = Instant::now() + RELEASE_WAIT;
    loop {
        match publisher.session.execute(&format!("SELECT pg_drop_replication_slot(slot_name) FROM {slot}")).await {
            Err(error) if sqlstate(&error) == "55006" && Instant::now() < deadline => {}
            result => return result,
        }
        publisher.session.execute(&format!("SELECT pg_terminate_backend(active_pid) FROM {slot}")).await?;
        sleep(Duration::from_millis(100)).await;
    }
}

/// Removes whatever exists of a direction. The two servers need not reach each other.
pub(crate) async fn remove(publisher: &mut Server, subscriber: &mut Server, name: &str) -> Result<()> {
    if has_subscription(subscriber, name).await? {
        set_enabled(subscriber, name, false).await?;
        subscriber.session.execute(&format!("ALTER SUBSCRIPTION {name} SET (slot_name = NONE)")).await?;
        subscriber.session.execute(&format!("DROP SUBSCRIPTION {name}")).await?;
    }
    drop_slot(publisher, name).await?;
    publisher.session.execute(&format!("DROP PUBLICATION IF EXISTS {name}")).await
}

/// Commits a new marker on the primary, and returns it.
pub(crate) async fn write_marker(migration: &mut Migration) -> Result<String> {
    let statement = "UPDATE meridian_migration.marker SET token = gen_random_uuid()::text RETURNING token";
    Ok(migration.primary.session.row::<1>(statement).await?.concat())
}

pub(crate) async fn await_marker(migration: &mut Migration, marker: &str) -> Result<()> {
    await_row(migration, &format!("meridian_migration.marker WHERE token = '{marker}'")).await
}

/// Waits until `SELECT FROM {source}` has a row on the standby, and shows the lag meanwhile.
pub(crate) async fn await_row(migration: &mut Migration, source: &str) -> Result<()> {
    let name = migration.state.replication_name();
    let mut progress = Progress::new();
    let mut reported = Instant::now();
    while !migration.standby.session.exists(source).await? {
        if reported.elapsed() > REPORT_INTERVAL {
            let message = health(&mut migration.primary, &mut migration.standby, &name).await?;
            progress.show(vec![Bar { message, done: 0, total: None }]);
            reported = Instant::now();
        }
        sleep(POLL_INTERVAL.max(reported.elapsed() / 10)).await;
    }
    Ok(())
}

/// Waits until a change reaches the standby in half of the time that writes may pause.
pub(crate) async fn catch_up(migration: &mut Migration) -> Result<()> {
    loop {
        let started = Instant::now();
        let marker = write_marker(migration).await?;
        await_marker(migration, &marker).await?;
        if started.elapsed() <= migration.max_pause / 2 {
            return Ok(());
        }
        remark!("The {} is {:.1} s behind.", migration.standby.side(), started.elapsed().as_secs_f64());
    }
}

/// Describes the lag and any outage. Fails if replication will not go on without the operator.
pub(crate) async fn health(publisher: &mut Server, subscriber: &mut Server, name: &str) -> Result<String> {
    let query = format!(
        "SELECT wal_status, greatest(pg_current_wal_lsn() - confirmed_flush_lsn, 0)::int8
        FROM pg_replication_slots WHERE slot_name = '{name}'"
    );
    let slot = publisher.session.rows::<2>(&query).await?.pop().filter(|[status, _]| status != "lost");
    let Some([_, lag_bytes]) = slot else {
        bail!("the {} has lost the slot {name}, and changes with it: use --finish, and start again", publisher.side());
    };

    let side = subscriber.side();
    let lag = format!("The {side} is {} behind", HumanBytes(lag_bytes.parse().unwrap_or(0)));
    let [state, problem] = subscription_state(subscriber, name).await?;
    match state.as_str() {
        "missing" => bail!("the {side} has lost the subscription {name}: use --finish, and start again"),
        "disabled" => bail!("the subscription {name} of the {side} is disabled: enable it"),
        "paused" => bail!("the job of the subscription {name} is paused: resume it"),
        "stopped" => bail!("the subscription {name} of the {side} has stopped: {problem}"),
        "retrying" => Ok(format!("{lag}, and retrying: {problem}")),
        _ => Ok(lag),
    }
}

/// A `state` as in Meridian's `pg_subscription_status`, and the error.
async fn subscription_state(subscriber: &mut Server, name: &str) -> Result<[String; 2]> {
    let query = match subscriber.is_meridian {
        true => format!("SELECT state, error FROM pg_subscription_status WHERE subname = '{name}'"),
        false => format!(
            "SELECT CASE WHEN NOT subenabled THEN 'disabled' WHEN pid IS NULL THEN 'retrying' ELSE 'streaming' END,
                'no worker runs, and the server''s log has ' || apply_error_count || ' errors of this subscription. '
                'If they repeat, correct their cause on that server'
            FROM pg_subscription s JOIN pg_stat_subscription w ON w.subid = s.oid
            JOIN pg_stat_subscription_stats e ON e.subid = s.oid WHERE s.subname = '{name}'"
        ),
    };
    let state = subscriber.session.rows::<2>(&query).await?.pop();
    Ok(state.map_or(["missing".to_owned(), String::new()], |row| row.map(|text| printable(&text))))
}
