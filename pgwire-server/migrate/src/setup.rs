//! Creates the target: its database, and then in one transaction its roles, settings, schema and fence.
//!
//! The check rehearses the same [`Definition`]s in a transaction that it rolls back.

pub(crate) mod database;
pub(crate) mod dump;
pub(crate) mod roles;

use anyhow::{Context, Result};

use crate::address::Address;
use crate::server::{Endpoint, Server};
use crate::session::Session;
use crate::{fence, state};

/// A database that every cluster has, and that is normally empty.
const SPARE_DATABASE: &str = "template1";

/// The statements that create one object. They may contain a password's verifier, and are never printed.
pub(crate) struct Definition {
    /// For messages, such as "TABLE public.orders".
    pub object: String,
    pub statements: String,
    /// The migration goes on without it, after a warning.
    pub is_optional: bool,
}

impl Definition {
    pub fn required(object: String, statements: String) -> Definition {
        Definition { object, statements, is_optional: false }
    }

    /// Runs it in a transaction that survives its failure. Returns the server's refusal.
    pub async fn attempt(&self, session: &mut Session) -> Result<Option<anyhow::Error>> {
        session.execute("SAVEPOINT definition").await?;
        let refusal = session.attempt(&self.statements).await?;
        let end = if refusal.is_some() { "ROLLBACK TO definition; RELEASE definition" } else { "RELEASE definition" };
        session.execute(end).await?;
        Ok(refusal)
    }
}

/// Connects to the target's database, or to a spare one if that does not exist yet.
pub(crate) async fn connect_nearest(endpoint: &Endpoint, source: &Server) -> Result<Server> {
    let spare = Endpoint { address: endpoint.address.with_database(SPARE_DATABASE), ..endpoint.clone() };
    let mut cluster = Server::connect_target(&spare, source).await?;
    if database::exists(&mut cluster.session, endpoint.address.database()).await? {
        return Server::connect_target(endpoint, source).await;
    }
    Ok(cluster)
}

/// Whether [`connect_nearest`] has reached the target's own database.
pub(crate) fn is_reached(nearest: &Server, address: &Address) -> bool {
    nearest.endpoint.address.database() == address.database()
}

/// Fills an empty database, completely or not at all.
pub(crate) async fn load(target: &mut Server, id: &str, definitions: &[Definition]) -> Result<()> {
    target.session.execute("BEGIN").await?;
    for definition in definitions {
        if definition.is_optional {
            definition.attempt(&mut target.session).await?;
        } else {
            let context = || format!("cannot create {}", definition.object);
            target.session.execute(&definition.statements).await.with_context(context)?;
        }
    }

    target.session.execute(&state::target_objects(id)).await?;
    fence::install_closed(target).await?;
    target.session.execute("COMMIT").await
}
