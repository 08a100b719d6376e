//! One connection of a program. It uses protocol messages directly, because the driver ends every statement with a Sync
//! and so cannot send a pipeline.

use anyhow::{Context, Result, anyhow, ensure};
use bytes::BytesMut;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::{ErrorResponseBody, Message};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_postgres::fallible_iterator::FallibleIterator;

use super::outcome::{Answer, Failure};
use super::turn::{Batch, Request};

pub(super) struct Session {
    stream: TcpStream,
    input: BytesMut,
    /// Requests whose ReadyForQuery has not arrived.
    unanswered: usize,
    is_in_transaction: bool,
    is_in_failed_transaction: bool,
    /// Set by an error, until the caller clears it.
    pub has_failed: bool,
    /// The lines of the running statement.
    lines: Vec<String>,
    /// One for each statement that has ended, until the caller takes them.
    pub answers: Vec<Answer>,
    pub pid: i32,
}

impl Session {
    pub async fn connect(port: u16, database: &str) -> Result<Self> {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream.set_nodelay(true)?;
        let mut output = BytesMut::new();
        frontend::startup_message([("user", "postgres"), ("database", database)], &mut output)?;
        stream.write_all(&output).await?;

        let mut session = Self {
            stream,
            input: BytesMut::new(),
            unanswered: 1,
            is_in_transaction: false,
            is_in_failed_transaction: false,
            has_failed: false,
            lines: Vec::new(),
            answers: Vec::new(),
            pid: 0,
        };
        session.finish().await?;
        Ok(session)
    }

    pub fn is_busy(&self) -> bool {
        self.unanswered > 0
    }

    pub fn is_idle_in_transaction(&self) -> bool {
        !self.is_busy() && self.is_in_transaction
    }

    /// Whether a query would run at once, instead of waiting for an earlier one or failing with 25P02.
    pub fn accepts_queries(&self) -> bool {
        !self.is_busy() && !self.is_in_failed_transaction
    }

    /// Runs one statement. REQUIRES: the session is not busy.
    pub async fn query(&mut self, sql: &str) -> Result<Answer> {
        self.send(&Request::Query(sql)).await?;
        self.finish().await?;
        self.answers.pop().context("the statement has no answer")
    }

    /// Sends a request, which the server runs after any earlier ones.
    pub async fn send(&mut self, request: &Request<'_>) -> Result<()> {
        let mut output = BytesMut::new();
        match request {
            Request::Query(sql) => frontend::query(sql, &mut output)?,
            // A server that refuses the statement ignores the data.
            Request::Copy { sql, lines } => {
                frontend::query(sql, &mut output)?;
                for line in lines {
                    frontend::CopyData::new(format!("{line}\n").as_bytes())?.write(&mut output);
                }
                frontend::copy_done(&mut output);
            }
            Request::Pipeline(batches) => encode_pipeline(batches, &mut output)?,
        }

        self.unanswered += 1;
        Ok(self.stream.write_all(&output).await?)
    }

    /// Reads the answers to all requests. It can be cancelled and called again.
    pub async fn finish(&mut self) -> Result<()> {
        while self.is_busy() {
            if let Some(message) = Message::parse(&mut self.input)? {
                self.receive(message)?;
            } else {
                let count = self.stream.read_buf(&mut self.input).await?;
                ensure!(count > 0, "the server closed the connection after {:?}", self.answers.last());
            }
        }
        Ok(())
    }

    fn receive(&mut self, message: Message) -> Result<()> {
        match message {
            Message::BackendKeyData(body) => self.pid = body.process_id(),
            Message::RowDescription(body) => {
                let names: Vec<String> = body.fields().map(|field| Ok(field.name().to_owned())).collect()?;
                self.lines.push(format!("columns [{}]", names.join("|")));
            }
            Message::DataRow(body) => {
                let text = |range: std::ops::Range<usize>| String::from_utf8_lossy(&body.buffer()[range]).into_owned();
                let values: Vec<String> = body.ranges().map(|range| Ok(range.map_or("\\N".into(), text))).collect()?;
                self.lines.push(format!("row [{}]", values.join("|")));
            }
            Message::CommandComplete(body) => {
                let count = body.tag()?.rsplit(' ').next().and_then(|word| word.parse::<u64>().ok());
                self.lines.extend(count.map(|count| format!("count {count}")));
                self.lines.sort();
                self.answers.push(Ok(as_unbatched(std::mem::take(&mut self.lines))));
            }
            Message::EmptyQueryResponse => self.answers.push(Ok(Vec::new())),
            Message::ErrorResponse(body) => {
                self.lines.clear();
                self.has_failed = true;
                let detail = field(&body, b'D').map(|detail| format!(": {}", detail.replace('\n', " ")));
                let message = field(&body, b'M')? + detail.as_deref().unwrap_or_default();
                self.answers.push(Err(Failure { state: field(&body, b'C')?, message }));
            }
            Message::ReadyForQuery(body) => {
                self.unanswered -= 1;
                self.is_in_transaction = body.status() != b'I';
                self.is_in_failed_transaction = body.status() == b'E';
            }
            _ => {}
        }
        Ok(())
    }
}

/// The rows among the lines of an answer.
pub(super) fn rows(lines: &[String]) -> impl Iterator<Item = &str> {
    lines.iter().filter_map(|line| line.strip_prefix("row [")?.strip_suffix(']'))
}

/// Reduces the result of a BATCH statement, which describes its job, to that of the plain statement.
fn as_unbatched(lines: Vec<String>) -> Vec<String> {
    let is_job = lines.iter().any(|line| line == "columns [job_id|status|fraction_completed|rows]");
    let rows = lines.iter().find_map(|line| line.strip_prefix("row [")?.strip_suffix(']')?.rsplit('|').next());
    match rows.filter(|_| is_job) {
        Some(rows) => vec![format!("count {rows}")],
        None => lines,
    }
}

/// Prepares all statements first, so that their executions follow each other directly. The first one is unnamed.
fn encode_pipeline(batches: &[Batch<'_>], output: &mut BytesMut) -> Result<()> {
    let name = |index: usize| if index == 0 { String::new() } else { format!("pipelined_{index}") };
    for (index, batch) in batches.iter().enumerate() {
        frontend::close(b'S', &name(index), output)?;
        let count = batch.executions.first().map_or(0, Vec::len);
        frontend::parse(&name(index), batch.sql, vec![tokio_postgres::types::Type::INT4.oid(); count], output)?;
    }

    for (index, batch) in batches.iter().enumerate() {
        for parameters in &batch.executions {
            let write = |value: &&str, buffer: &mut BytesMut| {
                buffer.extend_from_slice(value.as_bytes());
                Ok(IsNull::No)
            };
            frontend::bind("", &name(index), [], parameters, write, [], output)
                .map_err(|_| anyhow!("cannot encode the parameters {parameters:?}"))?;
            frontend::describe(b'P', "", output)?;
            frontend::execute("", 0, output)?;
        }
    }

    frontend::sync(output);
    Ok(())
}

fn field(error: &ErrorResponseBody, code: u8) -> Result<String> {
    let field = error.fields().find(|field| Ok(field.type_() == code))?.context("an error lacks a required field")?;
    Ok(String::from_utf8_lossy(field.value_bytes()).into_owned())
}
