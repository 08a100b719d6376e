//! Conflicts in the words of their users: the layers below know keys as bytes, and transactions by numbers.

use futures::future::join_all;
use sql_catalog::KeyFormatter;
use sql_context::names::quote_identifier;
use sql_error::{RetryScope, SqlError, code};
use txn::{Conflict, Isolation, TxnId};

use super::Session;

/// An error that no statement can be executed again for.
pub(super) fn of_whole_transaction(error: SqlError) -> SqlError {
    if error.retry == RetryScope::Statement { error.retrying(RetryScope::Transaction) } else { error }
}

impl Session {
    /// The error with what stood in the way put in words, if nobody has done that yet. Every error of a session goes through here, those
    /// of streams of rows by whoever reads them.
    pub async fn in_words(&self, mut error: SqlError) -> SqlError {
        error = super::outage::name_unavailable(&self.shared.manager, error);
        if let Some(id) = error.schema_id {
            let catalog = self.catalog();
            error = catalog.schema_by_id(id).into_iter().fold(error, |error, schema| error.schema(&schema.name));
        }
        let Some(conflict) = error.take_conflict() else {
            // Where an error arises, types that users have made may be known only by their OIDs.
            let view = self.view();
            return error.reworded(|text| view.types.name_types(text));
        };
        super::conflict_counts::count_failed(self, &conflict);
        let (sentences, table) = match error.code {
            code::DEADLOCK_DETECTED => self.deadlock(&conflict).await,
            code::LOCK_NOT_AVAILABLE => self.lock_in_time(&conflict, &self.other_words(&conflict).await),
            _ => self.serialization(&conflict, &self.other_words(&conflict).await),
        };
        if !sentences.is_empty() {
            error = error.detail(sentences.join(" "));
        }
        let default_level = self.settings.frequent().default_modes.isolation;
        if error.code == code::SERIALIZATION_FAILURE && default_level.runs_as == Isolation::Serializable {
            error = error.hint(read_committed_hint(&self.settings.base().database));
        }
        match table {
            Some(table) => error.table(table),
            None => error,
        }
    }

    async fn other_words(&self, conflict: &Conflict) -> String {
        match conflict.other {
            Some(other) => self.transaction_words(other).await,
            None => "another transaction".to_owned(),
        }
    }

    /// A sentence for each wait of the cycle.
    async fn deadlock(&self, conflict: &Conflict) -> (Vec<String>, Option<String>) {
        let Some((_, for_others)) = conflict.cycle.split_last() else { return (Vec::new(), None) };
        let mut blockers = join_all(for_others.iter().map(|wait| self.transaction_words(wait.blocker))).await;
        blockers.push("this transaction".to_owned());
        let sentences = conflict.cycle.iter().zip(blockers).enumerate().map(|(place, (wait, blocker))| {
            let waiter = if place == 0 { "The transaction" } else { "That one" };
            format!("{waiter} waited for {}, blocked by {blocker}.", self.key_words(&wait.key).0)
        });
        (sentences.collect(), self.key_words(&conflict.key).1)
    }

    fn lock_in_time(&self, conflict: &Conflict, holder: &str) -> (Vec<String>, Option<String>) {
        let (key, table) = self.key_words(&conflict.key);
        (vec![format!("It waited for {key}, held by {holder}.")], table)
    }

    fn serialization(&self, conflict: &Conflict, other: &str) -> (Vec<String>, Option<String>) {
        let (mut sentences, mut table) = (Vec::new(), None);
        if let Some(changed) = &conflict.changed {
            let (key, of) = self.key_words(changed);
            sentences.push(format!("The transaction has read {key}, which was written since."));
            table = of;
        }
        if !conflict.key.is_empty() && conflict.changed.as_ref() != Some(&conflict.key) {
            let (key, of) = self.key_words(&conflict.key);
            sentences.push(format!("The conflict was met at {key}."));
            table = table.or(of);
        }
        if conflict.other.is_some() {
            sentences.push(format!("It was with {other}."));
        }
        (sentences, table)
    }

    pub(super) fn key_words(&self, key: &[u8]) -> (String, Option<String>) {
        KeyFormatter::new(&self.shared.manager.current(), self.settings.base()).in_words(key)
    }

    /// Another transaction, by what it runs.
    async fn transaction_words(&self, other: TxnId) -> String {
        sql_catalog::describe_transaction(&self.shared.manager, self.settings.base(), other).await
    }
}

/// Applications written for PostgreSQL's default level often do not retry.
fn read_committed_hint(database: &str) -> String {
    format!(
        "Roll back, and try the transaction again. If the application cannot retry, run this and reconnect: \
         ALTER DATABASE {} SET default_transaction_isolation = 'read committed';",
        quote_identifier(database)
    )
}
