//! `--status`. It takes no lock and writes nothing, and fails if the migration needs the operator.

use anyhow::{Context, Result};

use crate::output::report;
use crate::server::{Endpoint, Server, Side};
use crate::state::{State, Step, Verification};
use crate::{copy, inventory, replication};

pub(crate) async fn print(source: &mut Server, to: &Endpoint) -> Result<()> {
    let state = State::load(&mut source.session).await?.context("the source has no migration")?;
    let (primary, standby) = (state.primary, state.primary.other());
    match state.step {
        Step::Schema => report!("The target's schema is being created."),
        Step::Copy | Step::Follow => report!("The {primary} accepts writes, and the {standby} follows it."),
        Step::Aligning => {
            report!("The target is stopped briefly for verification. If that command has died, run it again now.");
        }
        Step::Switching | Step::Admitting => {
            report!("A switch is under way, and writes may be paused. If its command has died, run it again now.");
        }
        Step::Finishing => report!("The migration is being finished."),
        Step::Finished => report!("The migration has finished, and the source is retired."),
    }
    if !matches!(state.step, Step::Copy | Step::Follow) {
        return Ok(());
    }

    let name = state.replication_name();
    let mut target = Server::connect_target(to, source).await?;
    state.require_own_target(&mut target).await?;
    if state.step == Step::Copy {
        if !replication::has_subscription(&mut target, &name).await? {
            report!("The copy has not started.");
            return Ok(());
        }
        let sizes = inventory::sizes(&mut source.session).await?;
        for bar in copy::bars(&mut target, &name, &sizes).await?.unwrap_or_default() {
            report!("{}.", bar.message);
        }
    }

    let (publisher, subscriber) = if primary == Side::Source { (source, &mut target) } else { (&mut target, source) };
    match state.verification {
        Verification::NotRun => report!("The data has not been verified."),
        Verification::Equal => report!("Verification has found no difference."),
        Verification::Different => report!("Verification has found a difference."),
    }
    report!("{}.", replication::health(publisher, subscriber, &name).await?);
    state.require_unchanged(publisher).await
}
