//! Runs scripts: the prefix of a command is its transaction; `bg=<name>` runs it beside, `await <name>` waits for it.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::{Hlc, Random, SimulatedTime, Tasks, Timestamp, VolatileCeiling};
use goldenscript::{Argument, Command, Context};
use tokio::task::JoinHandle;

use crate::api::*;
use crate::settings::Settings;

pub struct Runner {
    runtime: tokio::runtime::Runtime,
    hlc: Arc<Hlc>,
    sender: Arc<dyn Sender>,
    txns: BTreeMap<String, TxnMeta>,
    running: BTreeMap<String, JoinHandle<String>>,
}

type Outcome = Result<String, Box<dyn Error>>;

fn key(name: &str) -> Bytes {
    Bytes::from([&[crate::keys::TABLE], name.as_bytes()].concat())
}

fn name(key: &[u8]) -> String {
    key.get(1..).unwrap_or_default().escape_ascii().to_string()
}

impl Runner {
    pub fn new() -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime starts");
        let entered = runtime.enter();
        let time = SimulatedTime::starting_at(1_000_000_000_000, Duration::ZERO);
        let hlc = Arc::new(Hlc::new(Arc::new(time), Duration::ZERO, Arc::new(VolatileCeiling), Timestamp::MIN));
        let tasks = Tasks::deterministic(runtime.handle().clone());
        let sender = crate::local_range(hlc.clone(), tasks, Random::from_seed(7), Settings::default());
        drop(entered);
        Runner { runtime, hlc, sender, txns: BTreeMap::new(), running: BTreeMap::new() }
    }

    fn begin(&mut self, txn: &str, command: &Command) -> Outcome {
        let mut args = command.consume_args();
        let now = self.hlc.now()?;
        let priority = args.take_key("priority").map_or(Ok(1), str::parse)?;
        let isolation =
            if args.take_key("weak").is_some() { Isolation::ReadCommitted } else { Isolation::Serializable };
        let meta = TxnMeta {
            isolation: isolation as i32,
            id: TxnId::from_random(txn.trim_start_matches('t').parse::<u64>()?.into()),
            anchor: key(args.take_key("anchor").unwrap_or("a")),
            priority,
            sequence: 9,
            read_timestamp: now,
            write_timestamp: now,
            uncertainty_limit: now,
            begin_timestamp: now,
            ..TxnMeta::default()
        };
        self.txns.insert(txn.to_owned(), meta);
        Ok(String::new())
    }

    fn requests(&mut self, txn: Option<&str>, command: &Command) -> Result<Vec<Request>, Box<dyn Error>> {
        let mut args = command.consume_args();
        let lock = strength(args.take_key("lock"))? as i32;
        let sequence = args.take_key("sequence").map_or(Ok(1), str::parse)?;
        // When the named transaction began.
        let read_at = args.take_key("read_at").map(|txn| self.txns[txn].begin_timestamp);
        let only_deletions = args.take_key("only_deletions").is_some();
        let words: Vec<String> = std::iter::from_fn(|| args.next_pos()).map(str::to_owned).collect();
        let puts: Vec<(String, String)> = command.args.iter().filter_map(write_of).collect();
        let mut kinds: Vec<RequestKind> = Vec::new();
        match command.name.as_str() {
            "get" => kinds.extend(words.iter().map(|k| RequestKind::Get(Get { key: key(k), lock }))),
            "scan" => {
                let (start, end) = (key(&words[0]), key(&words[1]));
                kinds.push(RequestKind::Scan(Scan { start, end, lock, ..Scan::default() }));
            }
            "del" => kinds.extend(
                words.iter().map(|k| RequestKind::Delete(Delete { key: key(k), sequence, ..Delete::default() })),
            ),
            "add" => kinds.push(increment(&words)?),
            "refresh" => {
                let from = txn.and_then(|txn| self.txns.get(txn)).ok_or("whose reads?")?.begin_timestamp;
                let span = Span { start: key(&words[0]), end: key(&words[1]) };
                kinds.push(RequestKind::Refresh(Refresh { span, from, only_deletions, locked_at: None }));
            }
            "gc" => {
                let threshold = self.hlc.now()?;
                kinds.push(RequestKind::CollectGarbage(CollectGarbage { key: key(""), threshold }));
            }
            // Goes back over what was written above a sequence number: intents in which nothing else is left are removed.
            "go_back" => {
                let meta = txn.and_then(|txn| self.txns.get(txn)).ok_or("whose writes?")?;
                kinds.extend(words.iter().map(|name| go_back(meta, key(name), sequence)));
            }
            // What its coordinator says once it has committed in parallel: at once, and later.
            "mark" | "resolve" => {
                let TxnMeta { id: txn, write_timestamp: timestamp, .. } = self.txns[&words[0]];
                kinds.extend(words[1..].iter().map(|name| committed(&command.name, key(name), txn, timestamp)));
            }
            // By somebody who met an intent of it once, and knows no more.
            "push" => {
                let pushee = self.txns.get(&words[0]).ok_or("push whom?")?.clone();
                kinds.push(RequestKind::PushTxn(Box::new(PushTxn { pushee, ..PushTxn::default() })));
            }
            name @ ("heartbeat" | "withdraw" | "committing") => {
                kinds.push(RequestKind::HeartbeatTxn(HeartbeatTxn {
                    now: self.hlc.now()?,
                    withdraw: name == "withdraw",
                    committing: name == "committing",
                }));
            }
            "acquire" => kinds.extend(words.iter().map(|k| {
                RequestKind::AcquireLock(AcquireLock {
                    key: key(k),
                    strength: lock,
                    sequence,
                    skip_if_written_after: read_at,
                })
            })),
            "put" | "insert" | "commit" | "rollback" => {}
            other => return Err(format!("no command {other}").into()),
        }
        let put = |(k, value): (String, String)| Put {
            key: key(&k),
            value: value.into(),
            sequence,
            read_at,
            expects_absent: command.name == "insert",
            ..Put::default()
        };
        kinds.extend(puts.into_iter().map(put).map(RequestKind::Put));
        if matches!(command.name.as_str(), "commit" | "rollback") {
            kinds.push(RequestKind::EndTxn(self.end(command)));
        }
        Ok(kinds.into_iter().map(Request::from).collect())
    }

    fn end(&self, command: &Command) -> EndTxn {
        let mut args = command.consume_args();
        let spans = |keys: Option<&str>| {
            let keys = keys.into_iter().flat_map(|keys| keys.split('/'));
            keys.map(|name| Span { start: key(name), end: Bytes::new() }).collect()
        };
        EndTxn {
            commit: command.name == "commit",
            intents: spans(args.take_key("intents")),
            locks: spans(args.take_key("locks")),
            can_forward_timestamp: args.take_key("forward").is_some(),
            one_phase: args.take_key("one_phase").is_some(),
            stage: args.take_key("stage").is_some(),
            prepare: None,
            all_written: args.take_key("all_written").is_some(),
            // When the named transaction began.
            deadline: args.take_key("deadline").map(|txn| self.txns[txn].begin_timestamp),
        }
    }

    fn send(&mut self, txn: Option<&str>, command: &Command) -> Outcome {
        let requests = self.requests(txn, command)?;
        let mut args = command.consume_args();
        let meta = match txn {
            Some(txn) => Some(self.txns.get(txn).ok_or("begin it first")?.clone()),
            None => None,
        };
        let header = BatchHeader {
            txn: meta,
            non_blocking: args.take_key("non_blocking").is_some(),
            no_wait: args.take_key("no_wait").is_some(),
            timeout_ms: args.take_key("timeout_ms").map_or(Ok(0), str::parse)?,
            ..BatchHeader::default()
        };
        let batch = BatchRequest { header, requests };
        let (sender, before) = (self.sender.clone(), batch.header.txn.as_ref().map(|txn| txn.write_timestamp));
        let work = async move {
            match sender.send(batch).await {
                Ok(response) => (tell(&response, before), response.write_timestamp),
                Err(error) => (format!("{}\n", tell_error(&error)), Timestamp::MIN),
            }
        };
        match args.take_key("bg") {
            Some(name) => {
                let running = self.runtime.handle().spawn(async move { work.await.0 });
                self.running.insert(name.to_owned(), running);
                self.runtime.block_on(tokio::time::sleep(Duration::from_millis(1)));
                Ok(String::new())
            }
            None => {
                let (told, stands) = self.runtime.block_on(work);
                if let Some(meta) = txn.and_then(|txn| self.txns.get_mut(txn)) {
                    meta.write_timestamp = meta.write_timestamp.max(stands);
                }
                Ok(told)
            }
        }
    }
}

/// An argument with a name of one letter is a key and its value.
fn write_of(argument: &Argument) -> Option<(String, String)> {
    match argument {
        Argument::KeyValue(key, value) if key.len() == 1 => Some((key.clone(), value.clone())),
        _ => None,
    }
}

/// The words are a key, what to add, and optionally how many positions a bound may cover.
fn increment(words: &[String]) -> Result<RequestKind, Box<dyn Error>> {
    let reserve_max = words.get(2).map_or(Ok(0), |word| word.parse())?;
    Ok(RequestKind::Increment(Increment { key: key(&words[0]), by: words[1].parse()?, reserve_max }))
}

fn strength(word: Option<&str>) -> Result<LockStrength, Box<dyn Error>> {
    Ok(match word {
        None => LockStrength::None,
        Some("key_share") => LockStrength::KeyShare,
        Some("share") => LockStrength::Share,
        Some("update") => LockStrength::NoKeyUpdate,
        Some("true") => LockStrength::Exclusive,
        Some(other) => return Err(format!("no lock {other}").into()),
    })
}

fn committed(command: &str, key: Bytes, txn: TxnId, timestamp: Timestamp) -> RequestKind {
    let (span, status) = (Span { start: key.clone(), end: Bytes::new() }, TxnStatus::Committed as i32);
    match command {
        "mark" => RequestKind::MarkCommitted(MarkCommitted { key, txn, timestamp }),
        _ => RequestKind::ResolveIntents(ResolveIntents { span, txn, status, timestamp, ..ResolveIntents::default() }),
    }
}

/// Takes back what a transaction wrote to a key above a sequence number.
fn go_back(meta: &TxnMeta, start: Bytes, above: u32) -> RequestKind {
    let (span, status) = (Span { start, end: Bytes::new() }, TxnStatus::Pending as i32);
    let ignored = vec![SequenceSpan { above, through: meta.sequence }];
    RequestKind::ResolveIntents(ResolveIntents { span, txn: meta.id, status, ignored, ..ResolveIntents::default() })
}

fn tell_error(error: &KvError) -> String {
    match error {
        KvError::Deadlock(deadlock) => {
            let own = &deadlock.cycle[0];
            format!("error: {} (t{} at {})", what(error), own.blocker.low, name(&own.key))
        }
        KvError::LockUnavailable(conflict) => {
            let other = conflict.other.map_or("-".into(), |other| format!("t{}", other.low));
            format!("error: {} ({} at {})", what(error), other, name(&conflict.key))
        }
        other => format!("error: {}", what(other)),
    }
}

fn what(error: &KvError) -> &'static str {
    match error {
        KvError::WriteTooOld(_) => "write too old",
        KvError::Overwritten(_) => "overwritten",
        KvError::KeyExists(_) => "key exists",
        KvError::RefreshFailed(_) => "refresh failed",
        KvError::CommitPushed(_) => "commit pushed",
        KvError::TxnAborted(_) => "aborted",
        KvError::AlreadyCommitted(_) => "already committed",
        KvError::Deadlock(_) => "deadlock",
        KvError::LockUnavailable(_) => "lock unavailable",
        KvError::NotOnePhase(_) => "not one phase",
        KvError::Uncertain(_) => "uncertain",
        KvError::BelowGcThreshold(_) => "below the gc threshold",
        KvError::Forgotten(_) => "forgotten",
        KvError::Invalid(_) => "invalid",
        _ => "other",
    }
}

fn tell(response: &BatchResponse, before: Option<Timestamp>) -> String {
    let mut out = String::new();
    for response in &response.responses {
        let line = match response.kind.as_ref().expect("a response says what it is") {
            ResponseKind::Value(Value { value: Some(value) }) => value.escape_ascii().to_string(),
            ResponseKind::Value(Value { value: None }) => "none".to_owned(),
            ResponseKind::Rows(rows) => {
                let row = |row: &KeyValue| format!("{}={}", name(&row.key), row.value.escape_ascii());
                rows.rows.iter().map(row).collect::<Vec<_>>().join(" ")
            }
            ResponseKind::Ended(ended) if ended.status == TxnStatus::Committed as i32 => {
                format!("committed{}", if ended.one_phase { " in one phase" } else { "" })
            }
            ResponseKind::Ended(ended) if ended.status() == TxnStatus::Aborted => "rolled back".to_owned(),
            ResponseKind::Ended(ended) => format!("{:?}", ended.status()),
            ResponseKind::Counter(counter) => counter.value.to_string(),
            ResponseKind::Record(record) => {
                let presumed = if record.presumed_at.is_some() { "presumed " } else { "" };
                format!("{presumed}{:?}", record.status())
            }
            _ => "done".to_owned(),
        };
        out.push_str(&line);
        out.push('\n');
    }
    if before.is_some_and(|before| response.write_timestamp > before) {
        out.push_str("pushed\n");
    }
    out
}

impl goldenscript::Runner for Runner {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Outcome {
        let prefix = context.prefix.as_deref();
        let handle = self.runtime.handle().clone();
        let _entered = handle.enter();
        match command.name.as_str() {
            "begin" => self.begin(prefix.ok_or("whose?")?, command),
            "sleep" => {
                let ms: u64 = command.consume_args().next_pos().ok_or("how many ms?")?.parse()?;
                self.runtime.block_on(tokio::time::sleep(Duration::from_millis(ms)));
                Ok(String::new())
            }
            "restart" => {
                let now = self.hlc.now()?;
                let meta = self.txns.get_mut(prefix.ok_or("whose?")?).ok_or("begin it first")?;
                (meta.read_timestamp, meta.write_timestamp, meta.uncertainty_limit) = (now, now, now);
                Ok(String::new())
            }
            "done" => {
                let name = command.consume_args().next_pos().ok_or("which?")?.to_owned();
                let running = self.running.get(&name).ok_or("nothing runs by that name")?;
                Ok(format!("{}\n", if running.is_finished() { "done" } else { "waiting" }))
            }
            "await" => {
                let name = command.consume_args().next_pos().ok_or("which?")?.to_owned();
                let running = self.running.remove(&name).ok_or("nothing runs by that name")?;
                Ok(self.runtime.block_on(running)?)
            }
            _ => self.send(prefix, command),
        }
    }
}
