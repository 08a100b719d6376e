//! Traces a client's statements, as the `statement_trace` settings ask for.
//!
//! A trace starts with the first message of a statement and ends with its answer. The connection calls both, because parsing,
//! admission and sending rows happen there.

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::Catalog;
use sql_parser::{Statement, without_constants};
use sql_stats::{StatementTrace, TraceSummary};
use traces::{Attribute, Finished, Span, Trace};

use super::Session;

/// The part of a statement's text that is kept.
const TEXT_BYTES_MAX: usize = 2 << 10;

/// The tracing state of a session.
#[derive(Default)]
pub(super) struct Tracer {
    running: Option<Box<RunningTrace>>,
    /// The latest trace that was kept.
    pub latest: Option<Arc<StatementTrace>>,
}

struct RunningTrace {
    /// `None` if the statement was not sampled.
    trace: Option<Trace>,
    statement: Option<Statement>,
    /// As of the start: the end of a transaction may restore other settings.
    min_duration: Duration,
}

impl Session {
    /// The span for the work on the client's current statement. Starts a trace if one is wanted and none has started.
    #[inline]
    pub fn trace_span(&mut self) -> Span {
        if self.settings.frequent().traces_statements { start(self) } else { Span::none() }
    }

    /// Names the statement that is being traced.
    pub fn trace_statement(&mut self, statement: &Statement) {
        if let Some(running) = &mut self.tracer.running {
            running.statement = Some(statement.clone());
        }
    }

    /// Whether a trace is running, and has been given its statement.
    pub fn is_tracing_statement(&self) -> bool {
        self.tracer.running.as_ref().is_some_and(|running| running.statement.is_some())
    }

    /// Ends the current trace, if there is one, with the SQLSTATE of a failed statement.
    #[inline]
    pub fn end_trace(&mut self, error_code: Option<&str>) {
        if let Some(running) = self.tracer.running.take() {
            finish(self, *running, error_code);
        }
    }
}

#[cold]
fn start(session: &mut Session) -> Span {
    let running = session.tracer.running.get_or_insert_with(|| {
        let settings = &session.settings.base().settings;
        let min_duration = Duration::from_millis(settings.integer("statement_trace.min_duration").unwrap_or(0) as u64);
        let rate = settings.changed("statement_trace.sample_rate");
        let is_sampled = rate.and_then(|rate| rate.parse().ok()).is_none_or(|rate| session.shared.random.chance(rate));
        // The rollback of a failed transaction would replace the trace that explains the failure.
        let trace = (is_sampled && !session.open.failed).then(|| Trace::start(session.shared.database.gateway()));
        Box::new(RunningTrace { trace, statement: None, min_duration })
    });
    running.trace.as_ref().map_or_else(Span::none, Trace::span)
}

#[cold]
fn finish(session: &mut Session, running: RunningTrace, error_code: Option<&str>) {
    let RunningTrace { trace, statement, min_duration } = running;
    let is_wanted = statement.as_ref().is_none_or(|statement| statement.properties().is_traced);
    let Some(trace) = trace.filter(|trace| is_wanted && trace.elapsed() >= min_duration) else { return };

    let Finished { mut spans, omitted } = trace.finish("statement");
    if statement.is_none() && error_code.is_none() && spans.len() == 1 {
        // Messages such as Sync and Close, which had nothing to do.
        return;
    }

    let catalog = session.shared.manager.current();
    spans.iter_mut().flat_map(|span| &mut span.attributes).for_each(|attribute| name_table(&catalog, attribute));
    if omitted > 0 {
        spans[0].attributes.push(Attribute { name: "omitted_spans".to_owned(), value: omitted.to_string() });
    }

    let duration_micros = spans[0].duration_micros;
    let summary = TraceSummary {
        // Zero is not a valid ID in OpenTelemetry.
        id: format!("{:032x}", session.shared.random.next_u128().max(1)),
        node_id: spans[0].node_id,
        backend_pid: session.activity.backend_pid,
        user_id: session.activity.user.id,
        user: session.activity.user.name.to_string(),
        database: session.settings.base().database.to_string(),
        started_micros: session.now_micros().unwrap_or(0).saturating_sub_unsigned(duration_micros),
        duration_micros,
        statement: statement.as_ref().map(without_values),
        error_code: error_code.map(str::to_owned),
    };
    let trace = Arc::new(StatementTrace { summary, spans });
    session.shared.resources.stats.traces.record(trace.clone());
    session.tracer.latest = Some(trace);
}

/// In `ALTER ROLE … SET` and the like, a bare word can be a value. Such a statement is cut off at its SET.
fn without_values(statement: &Statement) -> String {
    let text = without_constants(&statement.sql, TEXT_BYTES_MAX);
    let words = || text.split_inclusive(|character: char| !character.is_alphanumeric() && character != '_');
    let is = |word: &str, keyword: &str| {
        word.trim_end_matches(|end: char| !end.is_alphanumeric()).eq_ignore_ascii_case(keyword)
    };
    match words().position(|word| is(word, "set")) {
        Some(set) if words().take(set).any(|word| is(word, "alter") || is(word, "create")) => {
            String::from_iter(words().take(set + 1)) + "..."
        }
        _ => text,
    }
}

/// The layers below SQL know a table only by its ID.
fn name_table(catalog: &Catalog, attribute: &mut Attribute) {
    if attribute.name == "table_id"
        && let Some(table) = attribute.value.parse().ok().and_then(|id| catalog.table(id))
    {
        *attribute = Attribute { name: "table".to_owned(), value: table.name.clone() };
    }
}
