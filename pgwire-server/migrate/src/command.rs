//! The command line, and the loop that starts again from the stored state after a failure.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use clap::Args;
use tokio::time::{Instant, sleep};
use topology::parse_duration;

use crate::address::Address;
use crate::interrupt::Interrupt;
use crate::migration::Migration;
use crate::output::{remark, report};
use crate::server::{Endpoint, Server, Side};
use crate::session::is_transient;
use crate::state::{self, State, Step};
use crate::{check, copy, cutover, fence, inventory, setup, status, verify};

const POSTGRESQL_PORT: &str = "5432";
const MERIDIAN_PORT: &str = "7432";
const OLDEST_SOURCE: u32 = 15;
/// The command gives up after this many transient failures, counted since the last attempt that ran for long.
const FAILURES_MAX: u32 = 15;
const LONG_ATTEMPT: Duration = Duration::from_secs(300);
const BACKOFF_STEP: Duration = Duration::from_millis(500);

/// The arguments of `meridian migrate`.
#[derive(Debug, Args)]
pub struct Migrate {
    /// The PostgreSQL database, as a libpq URL with a superuser. PGUSER, PGPASSWORD and PGSSLMODE apply to both URLs.
    #[arg(long, value_name = "URL", env = "MERIDIAN_MIGRATE_FROM", hide_env_values = true)]
    from: String,
    /// The Meridian database, likewise. It is created if it is missing. List several nodes to survive the loss of one.
    #[arg(long, value_name = "URL", env = "MERIDIAN_MIGRATE_TO", hide_env_values = true)]
    to: String,
    /// The URL at which Meridian's nodes reach the source. It inherits the role, password, database and sslmode. [default: --from]
    #[arg(long, value_name = "URL", env = "MERIDIAN_MIGRATE_ADVERTISE_FROM", hide_env_values = true)]
    advertise_from: Option<String>,
    /// The URL at which PostgreSQL reaches the target, likewise. [default: --to]
    #[arg(long, value_name = "URL", env = "MERIDIAN_MIGRATE_ADVERTISE_TO", hide_env_values = true)]
    advertise_to: Option<String>,
    /// The program that dumps the schema. It must be at least as new as the source.
    #[arg(long, value_name = "FILE", default_value = "pg_dump")]
    pg_dump: PathBuf,
    /// How long writes may be held up at a time. A switch that needs longer is undone.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration)]
    max_pause: Duration,
    /// Compare all tables again while writes are paused for a switch, instead of as many as fit into one second.
    #[arg(long)]
    verify_all: bool,
    /// Go on after you have made the same schema change on both sides. The data must then be verified again.
    #[arg(long, conflicts_with = "Action")]
    accept_schema_changes: bool,
    #[command(flatten)]
    action: Action,
}

#[derive(Debug, Args)]
#[group(multiple = false)]
#[command(next_help_heading = "Actions (without one: check, copy, catch up and verify)")]
struct Action {
    /// List every obstacle with its remedy, and change nothing.
    #[arg(long)]
    check: bool,
    /// Show the step and the lag, and change nothing. It can run beside another copy of the command.
    #[arg(long)]
    status: bool,
    /// Move writes to Meridian, and replicate them back to PostgreSQL.
    #[arg(long)]
    switch_over: bool,
    /// Move writes back to PostgreSQL, and replicate them to Meridian.
    #[arg(long)]
    fall_back: bool,
    /// End replication for good, and clean up. Before a switch, this abandons the migration.
    #[arg(long)]
    finish: bool,
}

impl Migrate {
    /// Continues the migration from its stored state.
    ///
    /// # Errors
    /// When there is an obstacle or a difference, the action does not fit the state, or a server stays unavailable.
    pub async fn run(&self) -> Result<()> {
        ensure!(self.max_pause >= Duration::from_millis(100), "--max-pause must be at least 100ms");

        let interrupt = Interrupt::default();
        tokio::select! {
            biased;
            result = interrupt.listen(), if self.action.switch_over || self.action.fall_back => result,
            result = self.retry(&interrupt) => result,
        }
    }

    async fn retry(&self, interrupt: &Interrupt) -> Result<()> {
        let from = endpoint(Side::Source, &self.from, self.advertise_from.as_deref())?;
        let to = endpoint(Side::Target, &self.to, self.advertise_to.as_deref())?;
        let mut run = Run { arguments: self, interrupt, from, to, has_connected: false, switch_failure: None };

        let mut failures = 0;
        loop {
            let started = Instant::now();
            let error = match Box::pin(run.attempt()).await {
                Ok(Attempt::Done) => return Ok(()),
                Ok(Attempt::MustUndo) => continue,
                Err(error) => error,
            };

            failures = if started.elapsed() > LONG_ATTEMPT { 1 } else { failures + 1 };
            if !run.has_connected || !is_transient(&error) {
                return Err(error);
            }
            if failures > FAILURES_MAX {
                return Err(error.context("giving up; run the same command again to resume"));
            }
            remark!("Trying again after an error: {error:#}");
            sleep(BACKOFF_STEP * (failures - 1)).await;
        }
    }
}

fn endpoint(side: Side, url: &str, advertised: Option<&str>) -> Result<Endpoint> {
    let (flag, port) = if side == Side::Source { ("from", POSTGRESQL_PORT) } else { ("to", MERIDIAN_PORT) };
    let address = Address::parse(&format!("--{flag}"), url, port)?;
    let advertised = address.advertised(&format!("--advertise-{flag}"), advertised, port)?;
    Ok(Endpoint { side, address, advertised })
}

enum Attempt {
    Done,
    /// A switch has failed, and may have left the primary fenced.
    MustUndo,
}

/// What outlives the connections of one attempt.
struct Run<'a> {
    arguments: &'a Migrate,
    interrupt: &'a Interrupt,
    from: Endpoint,
    to: Endpoint,
    /// Until then, a failure to connect is a mistake in a URL rather than an outage.
    has_connected: bool,
    /// Reported once the switch is undone.
    switch_failure: Option<anyhow::Error>,
}

impl Run<'_> {
    async fn attempt(&mut self) -> Result<Attempt> {
        let action = &self.arguments.action;
        let mut source = Server::connect(&self.from).await?;
        ensure!(!source.is_meridian, "--from must name the PostgreSQL database, also to fall back");
        ensure!(
            source.version >= OLDEST_SOURCE,
            "the source is PostgreSQL {}: upgrade it, or use pg_dump",
            source.version
        );

        if action.check || action.status {
            source.session.execute("SET default_transaction_read_only = on").await?;
            match action.check {
                true => self.check(&mut source).await?,
                false => status::print(&mut source, &self.to).await?,
            }
            return Ok(Attempt::Done);
        }

        source.lock().await?;
        let state = match State::load(&mut source.session).await? {
            Some(state) if state.step == Step::Finished => {
                ensure!(action.finish, "this migration has finished, and the source is retired");
                report!("The migration has finished already.");
                return Ok(Attempt::Done);
            }
            Some(state) if state.step != Step::Schema => state,
            state if action.finish => return abandon(&mut source, state.is_some()).await,
            _ if action.switch_over || action.fall_back => {
                bail!("nothing has been copied: run without an action first")
            }
            state => self.create_target(&mut source, state).await?,
        };

        if matches!(state.step, Step::Switching | Step::Admitting) {
            self.interrupt.begin_switch();
        }

        // The application need not wait for a target that may be down.
        if state.step == Step::Switching && state.primary == Side::Source {
            fence::open(&mut source).await?;
        }

        let mut target = Server::connect_target(&self.to, &source).await?;
        self.has_connected = true;
        target.lock().await?;
        state.require_own_target(&mut target).await?;

        let mut migration = Migration::new(source, target, state, self.arguments.max_pause);
        cutover::recover(&mut migration).await?;
        match self.switch_failure.take() {
            Some(error) => Err(error),
            None => self.act(&mut migration).await,
        }
    }

    async fn act(&mut self, migration: &mut Migration) -> Result<Attempt> {
        let action = &self.arguments.action;
        let primary = migration.state.primary;
        if action.finish {
            cutover::finish(migration).await?;
            report!(
                "Finished. The {primary} accepts writes. The {} gets no more changes, and stays fenced.",
                primary.other()
            );
            return Ok(Attempt::Done);
        }
        ensure!(migration.state.step != Step::Finishing, "the migration is being finished: run it with --finish again");

        if action.switch_over || action.fall_back {
            let wanted = if action.switch_over { Side::Target } else { Side::Source };
            if primary != wanted
                && let Err(error) = cutover::exchange(migration, self.arguments.verify_all, self.interrupt).await
            {
                // Past the decision, the next attempt completes the switch.
                if is_transient(&error) || migration.state.step != Step::Switching {
                    return Err(error);
                }
                self.switch_failure = Some(error);
                return Ok(Attempt::MustUndo);
            }
            let address = &migration.primary.endpoint.address;
            report!("The {wanted} accepts writes, and the {} follows it. Use {address}.", wanted.other());
            return Ok(Attempt::Done);
        }

        if self.arguments.accept_schema_changes {
            migration.accept_schema_changes().await?;
        }
        if migration.state.step == Step::Copy {
            copy::run(migration).await?;
        }
        verify::while_running(migration).await?;
        let next = if primary == Side::Source { "--switch-over" } else { "--finish, or --fall-back" };
        report!("The {} keeps following the {primary}. Next: {next}.", primary.other());
        Ok(Attempt::Done)
    }

    async fn check(&self, source: &mut Server) -> Result<()> {
        let state = State::load(&mut source.session).await?;
        ensure!(
            state.is_none_or(|state| state.step == Step::Schema),
            "the migration has started already: see --status"
        );
        let mut nearest = setup::connect_nearest(&self.to, source).await?;
        check::run(source, &mut nearest, &self.to, &self.arguments.pg_dump).await.map(drop)
    }

    /// Completes [`Step::Schema`].
    async fn create_target(&mut self, source: &mut Server, state: Option<State>) -> Result<State> {
        let mut target = setup::connect_nearest(&self.to, source).await?;
        self.has_connected = true;
        let is_reached = setup::is_reached(&target, &self.to.address);
        if is_reached {
            target.lock().await?;
        }

        let loaded = state::target_id(&mut target.session).await?;
        let mut state = match state {
            Some(state) if loaded.as_ref() == Some(&state.id) => state,
            state => {
                // Taken before the dump, so that any change which the dump may have missed is noticed.
                let fingerprint = inventory::fingerprint(&mut source.session).await?;
                let plan = check::run(source, &mut target, &self.to, &self.arguments.pg_dump).await?;
                let state = match state {
                    Some(state) => State { fingerprint, ..state },
                    None => State::create(&mut source.session, fingerprint).await?,
                };
                state.save(&mut source.session).await?;

                if !is_reached {
                    target.session.execute(&plan.locale.create_database(self.to.address.database())).await?;
                    target = Server::connect_target(&self.to, source).await?;
                    target.lock().await?;
                }
                setup::load(&mut target, &state.id, &plan.definitions).await?;
                report!("Created the roles and the schema in {}.", self.to.address);
                state
            }
        };

        state.step = Step::Copy;
        state.save(&mut source.session).await?;
        Ok(state)
    }
}

/// `--finish` before anything replicates.
async fn abandon(source: &mut Server, has_state: bool) -> Result<Attempt> {
    if has_state {
        source.session.execute("DROP SCHEMA meridian_migration CASCADE").await?;
    }
    report!("The source has no migration.");
    Ok(Attempt::Done)
}
