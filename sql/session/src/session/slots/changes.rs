//! `pg_logical_slot_get_changes` and its variants, which return whole transactions up to the last acknowledged commit.

use std::sync::Arc;

use sql_catalog::pg_catalog::{Context, SessionFunction, SlotFunction};
use sql_changes::Lsn;
use sql_decoding::{Output, PluginOption};
use sql_error::{SqlError, code};
use sql_execute::KeptRows;
use sql_slots::{Claim, Event};
use sql_types::{Datum, Field, Special};

use super::moves;
use crate::session::Session;

/// One call.
pub(super) struct Request {
    function: SlotFunction,
    fields: Arc<[Field]>,
    /// Only transactions that commit below it are returned.
    limit: Lsn,
    /// No transaction is begun after so many rows.
    rows_max: usize,
    options: Vec<PluginOption>,
}

impl Request {
    /// `args` are `upto_lsn`, `upto_nchanges` and the options, one by one or as an array. Zero means no limit.
    pub fn new(function: SlotFunction, fields: Arc<[Field]>, args: &[Datum]) -> Result<Self, SqlError> {
        let limit = match args[0].as_special() {
            Some(Special::Lsn(lsn @ 1..)) => Lsn(*lsn),
            _ => Lsn(u64::MAX),
        };
        let rows_max = match args[1].as_i64() {
            None | Some(0) => usize::MAX,
            Some(count) => usize::try_from(count).unwrap_or(0),
        };

        let words = match &args[2..] {
            [Datum::Null] => return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "options array must not be null")),
            [array @ Datum::Array(_)] => array.elements(),
            words => words,
        };
        let refuse = |message: &str| SqlError::new(code::FEATURE_NOT_SUPPORTED, message);
        let words: Vec<&str> = words
            .iter()
            .map(Datum::as_str)
            .collect::<Option<_>>()
            .ok_or_else(|| refuse("array must not contain nulls"))?;
        let (pairs, []) = words.as_chunks::<2>() else { return Err(refuse("array must have even number of elements")) };

        let options = pairs.iter().map(|[name, value]| ((*name).to_owned(), Some((*value).to_owned()))).collect();
        Ok(Request { function, fields, limit, rows_max, options })
    }

    /// Adds the changes from `start` on to `rows`. The slot moves only after all of them have been decoded.
    pub async fn read(
        &self,
        session: &mut Session,
        claim: &Arc<Claim>,
        start: Lsn,
        rows: &mut KeptRows,
    ) -> Result<(), SqlError> {
        let slot = claim.slot();
        let limit = self.limit.min(session.shared.slots.current_lsn().await?);

        // The catalog must be as new as the changes, even in an older snapshot.
        session.shared.manager.refresh().await?;
        let catalog = session.shared.manager.current();
        let view = session.settings.view(session.view().types.transaction_micros, &catalog);
        let context = Context { catalog, session: Arc::new(view) };

        let mut plugin = sql_decoding::open(&slot.plugin, &self.options, &context, &session.memory)?;
        if plugin.is_binary() && !self.is_binary() {
            let function = SessionFunction::Slot(self.function).name();
            let message = format!(
                "logical decoding output plugin \"{}\" produces binary output, but function \"{function}(name,pg_lsn,integer,text[])\" expects textual data",
                slot.plugin
            );
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }

        let mut reader = claim.read(start);
        let mut consumed = start;
        let mut outputs = Vec::new();
        let mut is_full = self.rows_max == 0;
        while !is_full {
            let event = match reader.next().await? {
                None if reader.position() < limit => {
                    reader.wait().await;
                    continue;
                }
                Some(Event::Begin(commit)) if commit.commit_lsn >= limit => break,
                Some(event) => event,
                None => break,
            };

            plugin.decode(&event, &context, &mut outputs)?;
            outputs.drain(..).try_for_each(|output| rows.push(vec![self.record(output)?]))?;
            if let Event::Commit(commit) = event {
                consumed = commit.end_lsn;
                is_full = rows.rows().len() >= self.rows_max;
            }
            tokio::task::yield_now().await;
        }

        let consumed = if is_full { consumed } else { consumed.max(limit) };
        if matches!(self.function, SlotFunction::GetChanges | SlotFunction::GetBinaryChanges) && consumed > start {
            moves::move_to(session, claim, consumed).await?;
        }
        Ok(())
    }

    fn is_binary(&self) -> bool {
        matches!(self.function, SlotFunction::PeekBinaryChanges | SlotFunction::GetBinaryChanges)
    }

    fn record(&self, output: Output) -> Result<Datum, SqlError> {
        let data = if self.is_binary() {
            Datum::Bytea(output.data)
        } else {
            Datum::Text(String::from_utf8(output.data).map_err(|_| SqlError::internal("a plugin's text is not UTF-8"))?)
        };
        Datum::record(self.fields.clone(), vec![Special::Lsn(output.lsn.0).into(), Datum::Oid(output.xid), data])
    }
}
