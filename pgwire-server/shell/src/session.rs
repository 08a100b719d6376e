//! A connection that speaks the simple query protocol. The driver only logs in, because it hides command tags, column
//! types and the transaction status.

use std::io::{self, BufRead};

use anyhow::{Context, Result, ensure};
use bytes::BytesMut;
use meridian_client::{Socket, Target};
use postgres_protocol::message::backend::{DataRowBody, Message, RowDescriptionBody};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_postgres::CancelToken;
use tokio_postgres::fallible_iterator::FallibleIterator;
use tokio_postgres::types::Type;

use crate::report::{Report, printable};

const BUFFER_BYTES: usize = 64 << 10;

pub(crate) type Row = Vec<Option<String>>;

pub(crate) struct Column {
    pub name: String,
    pub kind: Type,
}

/// A part of a statement's result.
pub(crate) enum Event<'a> {
    Columns(Vec<Column>),
    Row(Row),
    CopyOut(&'a [u8]),
    Complete(&'a str),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Idle,
    InTransaction,
    InFailedTransaction,
    /// The last request did not run to its end, so the connection is unusable.
    Lost,
}

pub(crate) struct Session {
    pub target: Target,
    pub status: Status,
    /// Ctrl-C cancels the statement. Otherwise it ends the process.
    pub catches_interrupts: bool,
    socket: Box<dyn Socket>,
    token: CancelToken,
    received: BytesMut,
    unsent: BytesMut,
}

/// The presses of Ctrl-C during one request.
struct Interrupts {
    signal: Option<Signal>,
    count: usize,
}

impl Session {
    pub async fn open(mut target: Target) -> Result<Session> {
        let (socket, token) = target.connect_raw().await?;
        let (received, unsent) = Default::default();
        Ok(Session { target, status: Status::Idle, catches_interrupts: false, socket, token, received, unsent })
    }

    pub async fn close(&mut self) {
        if matches!(self.status, Status::InTransaction | Status::InFailedTransaction) {
            eprintln!("The open transaction is rolled back.");
        }
        frontend::terminate(&mut self.unsent);
        // The server may be gone.
        let _ = self.flush().await;
    }

    /// The presses of Ctrl-C from now on, unless they end the process.
    pub fn listen_for_interrupts(&self) -> io::Result<Option<Signal>> {
        self.catches_interrupts.then(|| signal(SignalKind::interrupt())).transpose()
    }

    /// Runs a query for the shell's own use.
    pub async fn rows(&mut self, sql: &str) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        let collect = |event: Event<'_>| {
            if let Event::Row(row) = event {
                rows.push(row);
            }
            Ok(())
        };
        self.run(sql, &mut io::empty(), collect).await?;
        Ok(rows)
    }

    /// Runs a request. `COPY FROM STDIN` reads from `input`.
    pub async fn run(
        &mut self,
        sql: &str,
        input: &mut dyn BufRead,
        mut on_event: impl FnMut(Event<'_>) -> io::Result<()>,
    ) -> Result<()> {
        ensure!(self.status != Status::Lost, "not connected; the statement was not sent");
        ensure!(!sql.contains('\0'), "the statement contains a zero byte");
        let mut interrupts = Interrupts { signal: self.listen_for_interrupts()?, count: 0 };
        self.status = Status::Lost;
        frontend::query(sql, &mut self.unsent)?;
        self.flush().await?;

        let mut outcome = Ok(());
        while self.status == Status::Lost {
            let message = match self.receive(&mut interrupts).await {
                Ok(message) => message,
                // A fatal error says more than the closed connection that follows it.
                Err(error) => return outcome.and(Err(error.context("the statement's outcome is unknown"))),
            };
            match message {
                Message::RowDescription(body) => on_event(Event::Columns(columns(&body)?))?,
                Message::DataRow(body) => on_event(Event::Row(row(&body)?))?,
                Message::CommandComplete(body) => on_event(Event::Complete(body.tag()?))?,
                Message::CopyOutResponse(_) => on_event(Event::CopyOut(&[]))?,
                Message::CopyData(body) => on_event(Event::CopyOut(body.data()))?,
                Message::CopyInResponse(body) => self.copy_in(input, body.format() == 0).await?,
                Message::ErrorResponse(body) => outcome = Err(Report::new(body.fields(), sql)?.into()),
                Message::NoticeResponse(body) => eprintln!("{}", Report::new(body.fields(), sql)?),
                Message::NotificationResponse(body) => {
                    eprintln!("Notification on {:?}: {}", body.channel()?, printable(body.message()?));
                }
                Message::ReadyForQuery(body) => {
                    self.status = match body.status() {
                        b'T' => Status::InTransaction,
                        b'E' => Status::InFailedTransaction,
                        _ => Status::Idle,
                    };
                }
                _ => {}
            }
        }
        outcome?;
        ensure!(interrupts.count == 0, "interrupted after the statement had completed");
        Ok(())
    }

    async fn receive(&mut self, interrupts: &mut Interrupts) -> Result<Message> {
        loop {
            if let Some(message) = Message::parse(&mut self.received)? {
                return Ok(message);
            }
            self.received.reserve(BUFFER_BYTES);
            tokio::select! {
                read = self.socket.read_buf(&mut self.received) => ensure!(read? > 0, "the server closed the connection"),
                Some(()) = async { interrupts.signal.as_mut()?.recv().await } => {
                    interrupts.count += 1;
                    ensure!(interrupts.count == 1, "interrupted twice");
                    self.target.cancel(&self.token).await.context("cannot cancel the statement")?;
                }
            }
        }
    }

    async fn copy_in(&mut self, input: &mut dyn BufRead, is_text: bool) -> Result<()> {
        let mut line = Vec::new();
        while input.read_until(b'\n', &mut line)? > 0 {
            if is_text && matches!(&line[..], b"\\." | b"\\.\n" | b"\\.\r\n") {
                break;
            }
            frontend::CopyData::new(&line[..])?.write(&mut self.unsent);
            line.clear();
            if self.unsent.len() >= BUFFER_BYTES {
                self.flush().await?;
            }
        }
        frontend::copy_done(&mut self.unsent);
        self.flush().await
    }

    /// Keeps reading meanwhile, or a server that sends many notices during a `COPY` would block.
    async fn flush(&mut self) -> Result<()> {
        let (mut reader, mut writer) = tokio::io::split(&mut self.socket);
        let write = async {
            writer.write_all_buf(&mut self.unsent).await?;
            writer.flush().await
        };
        let read = async {
            while reader.read_buf(&mut self.received).await.is_ok_and(|count| count > 0) {}
            std::future::pending().await
        };
        tokio::select! {
            biased;
            written = write => written.context("the connection is lost"),
            never = read => never,
        }
    }
}

fn columns(body: &RowDescriptionBody) -> io::Result<Vec<Column>> {
    let kind = |oid| Type::from_oid(oid).unwrap_or(Type::TEXT);
    body.fields().map(|field| Ok(Column { name: field.name().to_owned(), kind: kind(field.type_oid()) })).collect()
}

fn row(body: &DataRowBody) -> io::Result<Row> {
    let text = |bytes: &[u8]| {
        String::from_utf8(bytes.to_vec()).map_err(|_| io::Error::other("the shell prints only text in UTF8"))
    };
    body.ranges().map(|range| range.map(|range| text(&body.buffer()[range])).transpose()).collect()
}
