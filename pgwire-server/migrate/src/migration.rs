//! A migration whose target has its schema: both locked servers, and the state.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use sql_upstream::quote_literal;

use crate::fence;
use crate::inventory::{self, Table};
use crate::server::{Server, Side};
use crate::state::{State, Step, Verification};

pub(crate) struct Migration {
    pub primary: Server,
    pub standby: Server,
    pub state: State,
    /// How long the application's writes may wait or fail, at a time.
    pub max_pause: Duration,
}

impl Migration {
    pub fn new(source: Server, target: Server, state: State, max_pause: Duration) -> Migration {
        let (primary, standby) = if state.primary == Side::Source { (source, target) } else { (target, source) };
        Migration { primary, standby, state, max_pause }
    }

    pub fn server(&mut self, side: Side) -> &mut Server {
        if self.primary.side() == side { &mut self.primary } else { &mut self.standby }
    }

    /// Makes the state durable.
    pub async fn save(&mut self) -> Result<()> {
        let source = if self.primary.side() == Side::Source { &mut self.primary } else { &mut self.standby };
        self.state.save(&mut source.session).await
    }

    pub async fn advance(&mut self, step: Step) -> Result<()> {
        self.state.step = step;
        self.save().await
    }

    /// Makes the next verification compare all tables.
    pub async fn forget_verified_tables(&mut self) -> Result<()> {
        self.server(Side::Source).session.execute("DELETE FROM meridian_migration.verified").await
    }

    pub async fn require_unchanged(&mut self) -> Result<()> {
        self.state.require_unchanged(&mut self.primary).await
    }

    /// The tables, which must have the same columns on both sides.
    pub async fn tables(&mut self) -> Result<Vec<Table>> {
        let (tables, copies) = tokio::try_join!(
            inventory::tables(&mut self.primary.session),
            inventory::tables(&mut self.standby.session)
        )?;

        for (these, those) in [(&tables, &copies), (&copies, &tables)] {
            for table in these {
                match those.binary_search_by(|other| other.name.cmp(&table.name)) {
                    Ok(at) if those[at].columns == table.columns => {}
                    Ok(_) => bail!("table {} has different columns on the source and the target", table.label),
                    Err(_) => bail!("table {} exists on only one of the source and the target", table.label),
                }
            }
        }
        Ok(tables)
    }

    /// The same, once each is published and subscribed. Otherwise one could be equal now, and miss later changes.
    pub async fn replicated_tables(&mut self) -> Result<Vec<Table>> {
        let tables = self.tables().await?;
        let name = self.state.replication_name();
        let is_published = format!(
            "r.oid IN (SELECT prrelid FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = '{name}')"
        );
        let is_subscribed = format!(
            "r.oid IN (SELECT srrelid FROM pg_subscription_rel JOIN pg_subscription s ON s.oid = srsubid
                WHERE subname = '{name}' AND srsubstate = 'r')"
        );
        let published = BTreeSet::from_iter(inventory::relations(&mut self.primary.session, &is_published).await?);
        let subscribed = BTreeSet::from_iter(inventory::relations(&mut self.standby.session, &is_subscribed).await?);

        let refresh = format!(
            "ALTER SUBSCRIPTION {name} REFRESH PUBLICATION on the {}, with default_transaction_read_only off and \
             session_replication_role = replica, and wait for the table's copy",
            self.standby.side()
        );
        for Table { name: table, label, .. } in &tables {
            ensure!(
                published.contains(table),
                "table {label} is not published: run ALTER PUBLICATION {name} ADD TABLE {label} on the {}, then {refresh}",
                self.primary.side()
            );
            ensure!(subscribed.contains(table), "table {label} is not subscribed: run {refresh}");
        }
        Ok(tables)
    }

    /// The quoted names of the tables that have a new file since they were verified. `ALTER TABLE … TYPE … USING` can
    /// change their rows without a trace in the stream or in the schema.
    pub async fn rewritten_tables(&mut self) -> Result<Vec<String>> {
        let condition = format!("relkind = 'r' AND relfilenode <> ALL ({}::oid[])", quote_literal(&self.state.files));
        inventory::relations(&mut self.primary.session, &condition).await
    }

    /// Takes the primary's schema as the expected one.
    pub async fn accept_schema_changes(&mut self) -> Result<()> {
        self.tables().await?;
        fence::extend(&mut self.standby).await?;
        self.state.fingerprint = inventory::fingerprint(&mut self.primary.session).await?;
        self.state.verification = Verification::NotRun;
        self.forget_verified_tables().await?;
        self.save().await
    }
}
