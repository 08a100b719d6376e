//! The extended query protocol: prepared statements and portals.

mod cursors;
mod pipeline;

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{BindComplete, CloseComplete, ParseComplete, PortalSuspended};
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};
use sql::types::{self, Datum, PgType, TypeSettings};
use sql::{Column, Hold, Outcome, Prepared, RowStream, Rows, RowsTag, SqlError, Statement, TransactionStatus};
use tokio::io::{AsyncRead, AsyncWrite};

use super::rows::{Formats, append_rows, next_batch};
use super::{Connection, Failure, PROTOCOL_VIOLATION, watched};
use crate::wire::{Bind, Parse, Target};

/// What a portal takes, beside its name and its parameters.
const PORTAL_BYTES: usize = 512;

/// A statement with its parameters, and how far it has run.
pub(super) struct Portal {
    prepared: Arc<Prepared>,
    params: Vec<Datum>,
    formats: Vec<i16>,
    progress: Progress,
    /// What the name and the parameters take.
    _hold: Hold,
}

#[allow(clippy::large_enum_variant, reason = "boxing would cost every query an allocation")]
enum Progress {
    /// It was not executed yet.
    Bound,
    /// It returns rows, and some may be left.
    Running(Running),
    /// The session has its rows, as a cursor.
    Adopted(RowsTag),
    /// It was executed, and returns no rows.
    Done,
}

struct Running {
    columns: Arc<[Column]>,
    formats: Formats,
    rows: RowStream,
    /// The batch that was taken from the stream last, and how many of its rows are sent.
    held: Rows,
    sent: usize,
    /// How many rows were sent in all.
    returned: u64,
    is_exhausted: bool,
    tag: RowsTag,
    /// Its statistics so far, while it is suspended.
    measured: Option<sql::SuspendedStatement>,
}

impl Running {
    fn new(columns: Arc<[Column]>, formats: &[i16], rows: RowStream, tag: RowsTag) -> Result<Self, SqlError> {
        let formats = Formats::of(formats, columns.len())?;
        Ok(Running {
            columns,
            formats,
            rows,
            held: Rows::default(),
            sent: 0,
            returned: 0,
            is_exhausted: false,
            tag,
            measured: None,
        })
    }
}

impl Portal {
    /// Whether it has run to its end.
    pub fn is_finished(&self) -> bool {
        matches!(self.progress, Progress::Done | Progress::Running(Running { is_exhausted: true, .. }))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    pub(super) async fn parse(&mut self, parse: Parse) -> Result<(), Failure> {
        let types = self
            .by_catalog(|settings| {
                parse.types.iter().map(|oid| parameter_type(*oid, settings)).collect::<Result<Vec<_>, _>>()
            })
            .await?;
        let mut statements = self.parse_text(parse.query).await?;
        if statements.len() > 1 {
            return Err(SqlError::new("42601", "cannot insert multiple commands into a prepared statement").into());
        }
        let statement = statements.pop().unwrap_or_else(Statement::empty);
        self.session.trace_statement(&statement);
        let cancel = self.begin_cancellable();
        let options = self.options(false, &cancel);
        let prepared =
            watched(&mut self.framed, &cancel, pin!(self.session.prepare(&statement, &types, &options))).await;
        self.end_cancellable();
        let prepared = prepared?;
        if parse.name.is_empty() {
            // Each Parse replaces the unnamed statement; a named one must be closed first.
            self.session.close_prepared("");
            self.unnamed_types = parse.types;
        }
        self.session.store_prepared(&parse.name, prepared)?;
        self.framed.send(&ParseComplete::new());
        Ok(())
    }

    /// Reads something that may be of a type which another node has made or changed a moment ago: once more, if it fails.
    async fn by_catalog<T>(&mut self, read: impl Fn(&TypeSettings) -> Result<T, SqlError>) -> Result<T, SqlError> {
        match self.read_within_limits(&read) {
            Err(error)
                if !matches!(
                    error.code,
                    sql::code::QUERY_CANCELED | sql::code::TRANSACTION_TIMEOUT | sql::code::OUT_OF_MEMORY
                ) => {}
            result => return result,
        }
        Box::pin(self.session.catch_up(&self.options(false, &Default::default()))).await?;
        self.read_within_limits(&read)
            .map_err(|error| error.reworded(|text| self.session.view().types.name_types(text)))
    }

    fn read_within_limits<T>(
        &mut self,
        read: impl FnOnce(&TypeSettings) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let cancel = self.begin_cancellable();
        let view = self.session.view();
        let result = self.session.compute(&self.options(false, &cancel), || read(&view.types));
        self.end_cancellable();
        result
    }

    pub(super) async fn bind(&mut self, bind: Bind) -> Result<(), Failure> {
        let prepared = self.session.prepared(&bind.statement)?;
        self.session.trace_statement(&prepared.statement);
        let given: usize = bind.parameters.iter().flatten().map(Bytes::len).sum();
        let params_bytes = 2 * given + bind.parameters.len() * size_of::<Datum>();
        let mut hold = self.session.memory().hold(PORTAL_BYTES + bind.portal.len() + params_bytes)?;
        // A few bytes of numeric, such as `1e100000`, can be a large value.
        let is_plain = prepared.params.iter().all(|ty| ty.is_timeless() && *ty != PgType::Numeric);
        let params = match is_plain
            .then(|| decode_parameters(&bind, &prepared.params, &self.session.timeless_view().types))
        {
            Some(Ok(params)) => params,
            _ => {
                let params =
                    Box::pin(self.by_catalog(|settings| decode_parameters(&bind, &prepared.params, settings))).await?;
                hold.grow(types::row_bytes(&params).saturating_sub(params_bytes))?;
                params
            }
        };
        let portal = Portal { prepared, params, formats: bind.result_formats, progress: Progress::Bound, _hold: hold };
        if let Some(columns) = &portal.prepared.columns {
            Formats::of(&portal.formats, columns.len())?;
        }
        if !bind.portal.is_empty() {
            self.session.register_portal(&bind.portal, &portal.prepared)?;
        }
        self.portals.insert(bind.portal, portal);
        self.framed.send(&BindComplete::new());
        Ok(())
    }

    pub(super) fn describe(&mut self, target: &Target) -> Result<(), Failure> {
        let (columns, formats) = match target {
            Target::Statement(name) => {
                let prepared = self.session.prepared(name)?;
                let oids = prepared.params.iter().map(|ty| ty.oid()).collect();
                self.framed.send(&ParameterDescription::new(oids));
                (self.session.columns_of(&prepared), &[][..])
            }
            Target::Portal(name) => match self.portals.get(name) {
                Some(portal) => (self.session.columns_of(&portal.prepared), &portal.formats[..]),
                // To the protocol, a cursor is a portal.
                None => (Some(self.session.cursor_columns(name).ok_or_else(|| no_portal(name))?), &[][..]),
            },
        };
        match &columns {
            Some(columns) => {
                let formats = Formats::of(formats, columns.len())?;
                self.send_row_description(columns, &formats);
            }
            None => self.framed.send(&NoData::new()),
        }
        Ok(())
    }

    pub(super) async fn execute_portal(&mut self, name: &str, max_rows: u32) -> Result<(), Failure> {
        // The portal is taken out while it runs: an error must not leave it half run.
        let mut portal = self.portals.remove(name);
        let is_failed = self.session.transaction_status() == TransactionStatus::Failed;
        if !is_failed && portal.is_none() && self.session.cursor_columns(name).is_none() {
            return Err(no_portal(name).into());
        }

        if let Some(portal) = &portal {
            self.session.trace_statement(&portal.prepared.statement);
        }

        let cancel = self.begin_cancellable();
        let is_refused =
            is_failed && !portal.as_ref().is_some_and(|portal| portal.prepared.statement.ends_transaction());
        let result = match &mut portal {
            _ if is_refused => Err(SqlError::in_failed_transaction().into()),
            None => Box::pin(self.run_cursor(name, &[], &RowsTag::Counted("SELECT"), max_rows, &cancel)).await,
            Some(Portal { progress: Progress::Adopted(tag), formats, .. }) => {
                Box::pin(self.run_cursor(name, formats, tag, max_rows, &cancel)).await
            }
            Some(Portal { progress: Progress::Done, .. }) => {
                Err(SqlError::new("55000", format!("portal \"{name}\" cannot be run")).into())
            }
            Some(portal) => self.run_portal(portal, max_rows, &cancel).await,
        };
        self.end_cancellable();

        if let Some(portal) = portal.filter(|_| result.is_ok() || is_refused) {
            self.portals.insert(name.to_owned(), portal);
        }
        self.drop_closed_portals();
        result?;
        self.framed.flush_if_full().await?;

        if name.is_empty()
            && self.framed.peek_kind().is_some_and(|kind| kind != b'S')
            && let count @ 1.. = self.session.lookahead()
        {
            // The group's work goes into the trace of its first statement.
            let span = self.session.trace_span();
            traces::Instrument::instrument(Box::pin(self.execute_ahead(count)), span).await?;
        }
        Ok(())
    }

    async fn run_portal(
        &mut self,
        portal: &mut Portal,
        max_rows: u32,
        cancel: &sql::CancelToken,
    ) -> Result<(), Failure> {
        if matches!(portal.progress, Progress::Bound) && self.needs_admission(&portal.prepared.statement) {
            Box::pin(self.wait_for_admission(cancel)).await?;
        }

        if let Progress::Running(running) = &mut portal.progress
            && let Some(measured) = running.measured.take()
        {
            self.session.resume_statement(measured);
        }

        // A statement that is directly followed by Sync may commit with its own work, in one round.
        let end_of_implicit = self.framed.peek_kind() == Some(b'S');
        let row_limit = (max_rows > 0).then_some(max_rows as usize);
        let options =
            sql::ExecuteOptions { row_limit, precedes_sync: end_of_implicit, ..self.options(end_of_implicit, cancel) };
        if let Progress::Running(Running { rows, .. }) = &mut portal.progress
            && rows.suspended.is_some()
        {
            Box::pin(self.shield_portals(cancel)).await?;
            watched(&mut self.framed, cancel, Box::pin(self.session.resume(rows, &options)).as_mut()).await?;
        }
        if let Progress::Running(running) = &mut portal.progress {
            self.session.renew_deadline(&mut running.rows, &options);
        }

        if matches!(portal.progress, Progress::Bound) {
            if !self.portals.is_empty() {
                Box::pin(self.ready_portals_for(&portal.prepared, cancel)).await?;
            }
            let params = std::mem::take(&mut portal.params);
            portal.progress = Progress::Done;
            let outcome =
                watched(&mut self.framed, cancel, pin!(self.session.execute(&portal.prepared, params, options))).await;
            let tag = match outcome? {
                Outcome::Rows { columns, rows, tag } => {
                    portal.progress = Progress::Running(Running::new(columns, &portal.formats, rows, tag)?);
                    return self.run_rows(portal, max_rows, end_of_implicit, cancel).await;
                }
                Outcome::Empty => {
                    portal.progress = Progress::Bound;
                    self.framed.send(&EmptyQueryResponse::new());
                    return Ok(());
                }
                Outcome::Command { tag } => tag,
                Outcome::CopyIn(copy) => {
                    let tag = Box::pin(self.copy_in(*copy, cancel)).await?;
                    let precedes_sync = Box::pin(self.is_sync_after_copy(end_of_implicit, cancel)).await?;
                    self.commit_if(precedes_sync).await?;
                    tag
                }
                Outcome::CopyOut { columns, data } => {
                    Box::pin(self.copy_out(columns, data, end_of_implicit, cancel)).await?
                }
            };
            self.complete(tag);
            return Ok(());
        }
        self.run_rows(portal, max_rows, end_of_implicit, cancel).await
    }

    /// Sends up to `max_rows` rows of a portal (0: all), then says whether more are left.
    async fn run_rows(
        &mut self,
        portal: &mut Portal,
        max_rows: u32,
        end_of_implicit: bool,
        cancel: &sql::CancelToken,
    ) -> Result<(), Failure> {
        let Progress::Running(running) = &mut portal.progress else {
            return Err(SqlError::internal("the portal has no rows to send").into());
        };
        let view = self.session.timeless_view();
        let (mut left, mut count) = (if max_rows == 0 { u64::MAX } else { u64::from(max_rows) }, 0);
        let span = traces::span!("send rows");
        while left > 0 {
            if running.held.is_empty() {
                match next_batch(&mut self.framed, &mut running.rows, cancel).await? {
                    Some(batch) => (running.held, running.sent) = (batch, 0),
                    None => break,
                }
            }
            let end = running.held.len().min(running.sent.saturating_add(usize::try_from(left).unwrap_or(usize::MAX)));
            let some = (&running.held, std::mem::replace(&mut running.sent, end)..end);
            let limits = (&self.session, &self.options(false, cancel));
            let room = (&mut self.scratch, &view.types);
            let sent = append_rows(&mut self.framed, room, some, &running.columns, &running.formats, limits).await?;
            if end == running.held.len() {
                running.held = Rows::default();
            }
            count += sent;
            left -= sent;
        }
        drop(span);
        running.returned += count;
        if left == 0 {
            running.measured = self.session.suspend_statement(count);
            self.session.end_trace(None);
            self.framed.send(&PortalSuspended::new());
            return Ok(());
        }
        let tag = running.tag.render(count);
        running.rows = RowStream::empty();
        running.is_exhausted = true;
        self.commit_if(end_of_implicit).await?;
        self.complete(tag);
        Ok(())
    }

    /// Commits before the end of a statement's result, if Sync is next. Some drivers take that end for success, and never look
    /// at the answer to Sync.
    pub(super) async fn commit_if(&mut self, precedes_sync: bool) -> Result<(), Failure> {
        if precedes_sync && self.session.may_commit_before_sync() {
            self.session.sync().await?;
        }
        Ok(())
    }

    pub(super) fn complete(&mut self, tag: String) {
        let now = tokio::time::Instant::now();
        self.session.complete_statement(&tag, now);
        self.session.end_trace(None);
        self.send_notices();
        self.framed.send(&CommandComplete::new(tag));
        self.shared.metrics.statement_done(now - self.begun);
    }

    pub(super) fn close(&mut self, target: Target) {
        match target {
            Target::Statement(name) => self.session.close_prepared(&name),
            Target::Portal(name) => {
                self.portals.remove(&name);
                self.session.close_cursor(&name);
            }
        }
        self.framed.send(&CloseComplete::new());
    }
}

fn no_portal(name: &str) -> SqlError {
    SqlError::new("34000", format!("portal \"{name}\" does not exist"))
}

/// The type a client declares for a parameter; `None` when it leaves that to us (OID 0, or `unknown`).
fn parameter_type(oid: u32, settings: &TypeSettings) -> Result<Option<PgType>, SqlError> {
    const UNKNOWN: u32 = 705;
    match oid {
        0 | UNKNOWN => Ok(None),
        oid => {
            settings.user_types.by_oid(oid).map(Some).ok_or_else(|| {
                SqlError::new("0A000", format!("parameters of the type with OID {oid} are not supported"))
            })
        }
    }
}

fn decode_parameters(bind: &Bind, types: &[PgType], settings: &TypeSettings) -> Result<Vec<Datum>, SqlError> {
    if bind.parameters.len() != types.len() {
        let message = format!(
            "bind message supplies {} parameters, but prepared statement \"{}\" requires {}",
            bind.parameters.len(),
            bind.statement,
            types.len()
        );
        return Err(SqlError::new(PROTOCOL_VIOLATION, message));
    }
    let formats = &bind.parameter_formats;
    if formats.len() > 1 && formats.len() != types.len() {
        let message = format!("bind message has {} parameter formats but {} parameters", formats.len(), types.len());
        return Err(SqlError::new(PROTOCOL_VIOLATION, message));
    }
    let format_of = |index: usize| formats.get(if formats.len() == 1 { 0 } else { index }).copied().unwrap_or(0);
    let mut params = Vec::with_capacity(types.len());
    for (index, (value, ty)) in bind.parameters.iter().zip(types).enumerate() {
        params.push(match value {
            None => Datum::Null,
            Some(bytes) => types::decode(bytes, format_of(index) == 1, *ty, -1, settings)?,
        });
    }
    Ok(params)
}
