//! The fence, which makes a database refuse the application's writes and DDL with SQLSTATE 25006.
//!
//! `default_transaction_read_only` alone would miss open sessions, and any session can override it. So every table has
//! a statement trigger, and an event trigger guards DDL. The table triggers are created ahead of the pause and call one
//! function, so that replacing it closes or opens the fence without locking a table.
//!
//! The default is set too: it stops `nextval`, and steers clients that connect with `target_session_attrs=read-write`.
//! Subscriptions and this command pass the triggers, because they run with `session_replication_role = replica`.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use sql_upstream::quote_identifier;
use tokio::time::{Instant, sleep};

use crate::inventory;
use crate::output::remark;
use crate::progress::listed;
use crate::server::Server;
use crate::session::{Session, printable, sqlstate};

const REFUSAL: &str = "RAISE EXCEPTION 'cannot execute % in a database that meridian migrate has fenced', COMMAND
    USING ERRCODE = 'read_only_sql_transaction', HINT = 'Connect to the other database of the migration.'";
const HAS_TRIGGER: &str = "r.oid IN (SELECT tgrelid FROM pg_trigger WHERE tgname = 'meridian_migration')";
const OTHER_CLIENTS: &str = r"pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'
    AND pid <> pg_backend_pid() AND coalesce(application_name, '') NOT LIKE 'meridian\_migration%'";
/// How long running write transactions may take to commit before their sessions are ended.
const GRACE: Duration = Duration::from_millis(500);
/// Queued DDL blocks the application, so it waits only briefly, and tries again later.
const DDL_LOCK_TIMEOUT: &str = "500ms";
const DDL_ATTEMPTS: u32 = 20;

/// Fails if the database has a writer that [`close`] would wait for in vain, or would not stop.
pub(crate) async fn require_closable(server: &mut Server) -> Result<()> {
    let query = "SELECT 'the old prepared transaction ' || gid FROM pg_prepared_xacts
            WHERE database = current_database() AND prepared < now() - interval '1 minute'
        UNION ALL SELECT 'the enabled subscription ' || subname::text FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
            WHERE datname = current_database() AND subenabled";
    let writers = server.session.column(query).await?;
    ensure!(writers.is_empty(), "the {} cannot be fenced while it has {}", server.side(), printable(&listed(&writers)));
    Ok(())
}

/// Gives each table its trigger, while the application runs. The fence stays open.
pub(crate) async fn install(server: &mut Server) -> Result<()> {
    server.session.execute(&write_function("")).await?;
    extend(server).await
}

/// Adds the tables that the fence lacks, whether it is open or closed.
pub(crate) async fn extend(server: &mut Server) -> Result<()> {
    for table in unguarded_tables(&mut server.session).await? {
        match alter_table(&mut server.session, &table, &create_trigger(&table)).await {
            // Not transient, because each further attempt would hold up the table's writers again.
            Err(error) if sqlstate(&error) == "55P03" => {
                bail!("a long or prepared transaction is using table {}: try again after it", printable(&table))
            }
            result => result?,
        }
    }
    Ok(())
}

/// Installs and closes the fence, in the transaction that creates the tables.
pub(crate) async fn install_closed(server: &mut Server) -> Result<()> {
    server.session.execute(&closing_statements(server)).await?;
    for table in unguarded_tables(&mut server.session).await? {
        server.session.execute(&create_trigger(&table)).await?;
    }
    Ok(())
}

/// Returns once the application can commit no more changes of `tables`. Ends its sessions, so that it reconnects.
pub(crate) async fn close(server: &mut Server, tables: &[inventory::Table]) -> Result<()> {
    server.session.execute(&closing_statements(server)).await?;

    let writers = format!("pg_locks WHERE mode = 'RowExclusiveLock' AND pid IN (SELECT pid FROM {OTHER_CLIENTS})");
    let deadline = Instant::now() + GRACE;
    while Instant::now() < deadline && server.session.exists(&writers).await? {
        sleep(Duration::from_millis(10)).await;
    }
    end_sessions(&mut server.session).await?;

    // A terminated session may still be committing, and prepared transactions and background workers are not terminated.
    let locks = String::from_iter(tables.iter().map(|table| format!("LOCK TABLE ONLY {} IN SHARE MODE;", table.name)));
    server.session.execute(&format!("BEGIN; {locks} COMMIT")).await
}

pub(crate) async fn is_closed(server: &mut Server) -> Result<bool> {
    server.session.exists("pg_event_trigger WHERE evtname = 'meridian_migration'").await
}

/// Admits the application's writes.
pub(crate) async fn open(server: &mut Server) -> Result<()> {
    if !is_closed(server).await? {
        return Ok(());
    }

    // Sessions keep the default that they started with. They are ended while none of them can have written yet.
    let database = quote_identifier(server.endpoint.address.database());
    server.session.execute(&format!("ALTER DATABASE {database} RESET default_transaction_read_only")).await?;
    end_sessions(&mut server.session).await?;

    server.session.execute(&format!("{}; DROP EVENT TRIGGER meridian_migration", write_function(""))).await
}

/// Drops the triggers of an open fence, which would slow the application down.
pub(crate) async fn remove(server: &mut Server) -> Result<()> {
    for table in inventory::relations(&mut server.session, HAS_TRIGGER).await? {
        match alter_table(&mut server.session, &table, &format!("DROP TRIGGER meridian_migration ON {table}")).await {
            Err(error) if sqlstate(&error) == "55P03" => {
                remark!("Leaving a harmless trigger for the next run: {error:#}")
            }
            result => result?,
        }
    }
    Ok(())
}

/// A statement fires only the triggers of the table that it names, so partitioned tables need one too.
async fn unguarded_tables(session: &mut Session) -> Result<Vec<String>> {
    inventory::relations(session, &format!("relkind IN ('r', 'p') AND NOT {HAS_TRIGGER}")).await
}

fn create_trigger(table: &str) -> String {
    format!(
        "CREATE TRIGGER meridian_migration BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON {table}
        FOR EACH STATEMENT EXECUTE FUNCTION meridian_migration.guard_write()"
    )
}

fn write_function(statement: &str) -> String {
    format!(
        "CREATE OR REPLACE FUNCTION meridian_migration.guard_write() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN {statement} RETURN NULL; END $$"
    )
}

fn closing_statements(server: &Server) -> String {
    format!(
        "{};
        CREATE OR REPLACE FUNCTION meridian_migration.guard_ddl() RETURNS event_trigger LANGUAGE plpgsql
            AS $$ BEGIN {}; END $$;
        CREATE EVENT TRIGGER meridian_migration ON ddl_command_start EXECUTE FUNCTION meridian_migration.guard_ddl();
        ALTER DATABASE {} SET default_transaction_read_only = on",
        write_function(&format!("{};", REFUSAL.replace("COMMAND", "TG_OP"))),
        REFUSAL.replace("COMMAND", "TG_TAG"),
        quote_identifier(server.endpoint.address.database())
    )
}

async fn end_sessions(session: &mut Session) -> Result<()> {
    session.execute(&format!("SELECT pg_terminate_backend(pid) FROM {OTHER_CLIENTS}")).await
}

async fn alter_table(session: &mut Session, table: &str, statement: &str) -> Result<()> {
    let statements = format!("SET LOCAL lock_timeout = '{DDL_LOCK_TIMEOUT}'; {statement}");
    let mut attempts = 1;
    loop {
        match session.execute(&statements).await {
            Err(error) if sqlstate(&error) == "55P03" && attempts < DDL_ATTEMPTS => attempts += 1,
            result => return result.with_context(|| format!("cannot change the fence's trigger on table {table}")),
        }
        sleep(Duration::from_millis(500)).await;
    }
}
