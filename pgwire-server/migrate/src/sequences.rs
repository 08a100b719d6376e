//! Copies the states of sequences, which logical replication omits.
//!
//! On both servers, `last_value` includes the values that sessions or nodes have reserved under a `CACHE` clause, and a
//! dump gives every sequence that clause. So the copy continues above all reserved blocks. On Meridian, `setval` also
//! revokes the blocks that its nodes hold from an earlier time as the primary.

use anyhow::Result;
use sql_upstream::quote_literal;

use crate::inventory;
use crate::migration::Migration;
use crate::session::Session;

const SEQUENCES_PER_QUERY: usize = 100;

/// The sequences, with the `last_value` and `is_called` that were last copied.
pub(crate) struct Sequences {
    names: Vec<String>,
    copied: Vec<Option<[String; 2]>>,
}

impl Sequences {
    pub async fn list(primary: &mut Session) -> Result<Sequences> {
        let names = inventory::relations(primary, "relkind = 'S'").await?;
        Ok(Sequences { copied: vec![None; names.len()], names })
    }

    /// Sets the standby's sequences. A second call sets only those that have moved, and so is quick.
    pub async fn copy(&mut self, migration: &mut Migration) -> Result<()> {
        for (names, copied) in self.names.chunks(SEQUENCES_PER_QUERY).zip(self.copied.chunks_mut(SEQUENCES_PER_QUERY)) {
            let reads =
                String::from_iter(names.iter().map(|name| format!("SELECT last_value, is_called FROM {name};")));
            let states = migration.primary.session.rows::<2>(&reads).await?;

            let mut writes = String::new();
            for ((name, copied), state) in names.iter().zip(copied).zip(states) {
                if copied.as_ref() != Some(&state) {
                    let [name, value, is_called] = [name, &state[0], &state[1]].map(|text| quote_literal(text));
                    writes += &format!("SELECT setval({name}, {value}::int8, {is_called});");
                    *copied = Some(state);
                }
            }
            migration.standby.session.execute(&writes).await?;
        }
        Ok(())
    }
}
