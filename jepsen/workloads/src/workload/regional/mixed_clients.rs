//! Adds operations to a workload that must not change its results: row moves, changes of locality, splits, and changes of
//! the `consistency` setting.

use async_methods::async_methods;
use clock::Random;
use serde_json::json;

use super::layout::Layout;
use super::variant::{Variant, choose};
use crate::client::Client;
use crate::workload::clients::{Clients, Done, Step, Transaction, Trouble, any_level, number};

/// The operation that moves a row to another region.
pub(super) const MOVE: &str = "move";

/// The operation that changes a table's locality or ranges.
pub(super) const ALTER: &str = "alter";

pub(super) struct MixedClients<'a> {
    inner: Box<dyn Clients>,
    variant: &'a dyn Variant,
    layout: &'a Layout,
    random: Random,
    changes_localities: bool,
    mixes_consistency: bool,
}

impl<'a> MixedClients<'a> {
    pub fn new(variant: &'a dyn Variant, layout: &'a Layout, seed: u64) -> Self {
        let random = Random::from_seed(seed).fork("regional clients");
        let inner = variant.new_clients(&layout.regions, &random);
        let changes_localities = random.chance(0.25);
        let mixes_consistency = random.chance(0.6);
        MixedClients { inner, variant, layout, random, changes_localities, mixes_consistency }
    }

    fn alteration(&self, random: &Random) -> String {
        let table = if random.chance(0.6) { &self.layout.global_table } else { &self.layout.homed_table };
        let action = match random.range(0, if self.changes_localities { 8 } else { 2 }) {
            0 => format!("SPLIT AT VALUES ({})", random.range(1, 9)),
            1 => "UNSPLIT ALL".to_owned(),
            2..=4 => "SET LOCALITY GLOBAL".to_owned(),
            _ => format!("SET LOCALITY REGIONAL BY TABLE IN \"{}\"", choose(random, &self.layout.regions)),
        };
        format!("ALTER TABLE {table} {action}")
    }

    /// Whether the checker's guarantees hold if this operation gives up commit wait. Readers of strict writes and writers
    /// of GLOBAL tables have to wait regardless.
    fn may_relax(&self, step: &Step) -> bool {
        if !self.variant.needs_real_time_order() {
            return true;
        }
        let written = self.variant.written_tables(step.f, &step.value);
        let writes_global = written.iter().any(|table| self.variant.table(*table) == self.layout.global_table);
        step.f != MOVE && (written.is_empty() || (writes_global && !self.changes_localities))
    }

    /// Moves one of the newest rows, which are the ones in use.
    async fn move_row(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let table = &self.layout.by_row_table;
        let region = step.value["to"].as_str().expect("a move has a destination");
        let rows = client
            .run(&format!("SELECT id FROM {table} WHERE crdb_region <> '{region}' ORDER BY id DESC LIMIT 5"))
            .await?;
        let ids = Vec::from_iter(rows.iter().filter_map(|row| number(row, 0)));
        if ids.is_empty() {
            return Ok(Done::Nothing("no row to move"));
        }

        let id = *choose(&self.random, &ids);
        let mut transaction = Transaction::begin_at(client, &step.value["level"]).await?;
        let update = format!("UPDATE {table} SET crdb_region = '{region}' WHERE id = {id} RETURNING id");
        let moved = transaction.run(&update).await?.len();
        transaction.commit().await?;

        if moved == 0 && self.variant.deletes_rows() {
            return Ok(Done::Nothing("the row is gone"));
        }
        Ok(Done::Ok(json!({ "id": id, "to": region, "rows": moved })))
    }
}

#[async_methods]
impl Clients for MixedClients<'_> {
    /// Otherwise a region that was killed would never serve a client again.
    fn returns_home(&self) -> bool {
        true
    }

    fn next(&self, number: usize, random: &Random) -> Step {
        if number == 1 && random.chance(0.15) {
            return Step { f: ALTER, value: json!(self.alteration(random)) };
        }
        if random.chance(0.1) {
            let value = json!({ "to": choose(random, &self.layout.regions), "level": any_level(random) });
            return Step { f: MOVE, value };
        }
        self.inner.next(number, random)
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        if self.mixes_consistency {
            let consistency = if self.may_relax(step) && self.random.chance(0.5) { "linearizable" } else { "strict" };
            client.run(&format!("SET consistency = '{consistency}'")).await?;
        }

        match step.f {
            MOVE => self.move_row(client, step).await,
            ALTER => {
                client.run(step.value.as_str().expect("an alteration is its SQL")).await?;
                Ok(Done::Ok(step.value.clone()))
            }
            _ => self.inner.execute(client, step).await,
        }
    }
}
