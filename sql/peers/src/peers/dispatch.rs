//! Spreads the tasks of a job over the nodes.
//!
//! A task is a request and a response. A node that seems lost may still be running its task
//! when another node repeats it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use sql_error::{SqlError, code, known_sqlstate};
use sql_jobs::{Waits, waiting_for};
use tokio_util::task::AbortOnDropHandle;
use xxhash_rust::xxh3::xxh3_64;

use super::{PeerHandler, Peers, Service};

/// How long a live node may take for a task, by default.
const TASK_TIMEOUT: Duration = Duration::from_secs(300);

/// How often a node is asked whether it still has a task, and how long it has to answer.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// The first probe comes sooner, so that a job soon shows what its task is waiting for.
const FIRST_PROBE_DELAY: Duration = Duration::from_millis(1_500);

/// The first byte of a probe. A task begins with its length, which is never zero.
const PROBE: u8 = 0;

/// Asks whether a node still has this task. If not, the answer is empty. Otherwise it is the probe itself, followed by
/// the reason why the task waits, if it does. Nodes before cluster version 6 neither send nor read the reason.
fn probe_for(request: &[u8]) -> Bytes {
    std::iter::once(PROBE).chain(xxh3_64(request).to_be_bytes()).collect()
}

/// A task's response or, if it has a SQLSTATE, its error.
#[derive(Clone, PartialEq, Message)]
struct TaskReply {
    #[prost(bytes = "bytes", tag = "1")]
    response: Bytes,
    #[prost(string, optional, tag = "2")]
    sqlstate: Option<String>,
    #[prost(string, tag = "3")]
    message: String,
    #[prost(string, optional, tag = "4")]
    detail: Option<String>,
    #[prost(string, optional, tag = "5")]
    hint: Option<String>,
}

/// Makes this node run the tasks of a service, for as long as `node` exists. `run` must limit how many work at a time.
pub fn serve_tasks<Node, Task, Response, Running>(
    peers: &Peers,
    service: Service,
    node: &Arc<Node>,
    run: fn(Arc<Node>, Task) -> Running,
) where
    Node: Send + Sync + 'static,
    Task: Message + Default + 'static,
    Response: Message + 'static,
    Running: Future<Output = Result<Response, SqlError>> + Send + 'static,
{
    let (weak, tasks) = (Arc::downgrade(node), peers.tasks.clone());
    // The probes and the waits of the tasks that are queued or running.
    let probes = Mutex::new(Vec::<Weak<(Bytes, Waits)>>::new());

    let handler: PeerHandler = Box::new(move |request| {
        let mut probes = probes.lock();
        probes.retain(|probe| probe.strong_count() > 0);
        if request.first() == Some(&PROBE) {
            let task = probes.iter().filter_map(Weak::upgrade).find(|task| task.0 == request);
            let answer = task.map(|task| [&request[..], task.1.current().unwrap_or_default().as_bytes()].concat());
            return Box::pin(std::future::ready(Ok(Bytes::from(answer.unwrap_or_default()))));
        }
        let waits = Waits::default();
        let probe = Arc::new((probe_for(&request), waits.clone()));
        probes.push(Arc::downgrade(&probe));

        let (node, tasks) = (weak.upgrade(), tasks.clone());
        Box::pin(async move {
            let node = node.ok_or("it has stopped")?;
            let task = Task::decode_length_delimited(request).map_err(|error| error.to_string())?;
            let running = tasks.spawn("job task", async move {
                let _probe = probe;
                TaskReply::new(waits.scope(Box::pin(run(node, task))).await)
            });
            let reply = AbortOnDropHandle::new(running).await.map_err(|error| error.to_string())?;
            Ok(Bytes::from(reply.encode_to_vec()))
        })
    });
    peers.serve(service, handler);
}

/// Assigns the tasks of one attempt of a job.
pub struct Dispatcher {
    peers: Arc<Peers>,
    service: Service,
    timeout: Duration,
    loads: Mutex<BTreeMap<u64, Load>>,
}

/// The node with the least gets the next task.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Load {
    has_failed: bool,
    running: usize,
    assigned: u64,
}

impl Dispatcher {
    /// A dispatcher to the handlers that [`serve_tasks`] has installed.
    pub fn new(peers: &Arc<Peers>, service: Service) -> Dispatcher {
        Dispatcher { peers: peers.clone(), service, timeout: TASK_TIMEOUT, loads: Mutex::default() }
    }

    /// Allows each task this long.
    pub fn with_timeout(self, timeout: Duration) -> Dispatcher {
        Dispatcher { timeout, ..self }
    }

    /// The number of live nodes.
    pub fn node_count(&self) -> usize {
        self.live_nodes().len()
    }

    /// Runs a task on the least busy of the live candidates, and on the next one if that does not answer. The others come
    /// last, because a late heartbeat is enough to make a node suspect. Without candidates, any live node will do.
    ///
    /// # Errors
    /// The task's error; 58000 if no candidate answers.
    pub async fn call<Response: Message + Default>(
        &self,
        candidates: &[u64],
        task: &impl Message,
    ) -> Result<Response, SqlError> {
        let request = Bytes::from(task.encode_length_delimited_to_vec());
        let mut nodes = self.live_nodes();
        nodes.retain(|node_id| candidates.is_empty() || candidates.contains(node_id));
        let mut suspects = Vec::from_iter(candidates.iter().copied().filter(|node_id| !nodes.contains(node_id)));

        let mut failure = String::new();
        while let Some(node_id) = self.assign(&mut nodes).or_else(|| self.assign(&mut suspects)) {
            let answer = tokio::select! {
                biased;
                answer = self.peers.call(node_id, self.service, request.clone(), self.timeout) => answer,
                reason = self.lost(node_id, probe_for(&request)) => Err(reason),
            };
            self.loads.lock().entry(node_id).and_modify(|load| {
                load.running -= 1;
                load.has_failed = answer.is_err();
            });

            match answer {
                Ok(reply) => return decode(decode::<TaskReply>(reply)?.into_result()?),
                Err(reason) => failure = format!("node {node_id} did not complete a task: {reason}"),
            }
        }
        Err(SqlError::new(code::SYSTEM_ERROR, failure))
    }

    /// Removes the least busy node from the list, and counts a task for it.
    fn assign(&self, nodes: &mut Vec<u64>) -> Option<u64> {
        let mut loads = self.loads.lock();
        let chosen = *nodes.iter().min_by_key(|node_id| loads.get(*node_id).copied().unwrap_or_default())?;
        nodes.retain(|node_id| *node_id != chosen);

        let load = loads.entry(chosen).or_default();
        load.running += 1;
        load.assigned += 1;
        Some(chosen)
    }

    /// Returns the reason once a node fails to answer a probe, or no longer has the task. Meanwhile it declares the
    /// task's wait as the job's.
    async fn lost(&self, node_id: u64, probe: Bytes) -> String {
        // At the first miss, the task or its reply may just be in transit.
        let mut was_missing = false;
        let mut reported = String::new();
        let mut _wait = None;

        tokio::time::sleep(FIRST_PROBE_DELAY).await;
        loop {
            let answer = match self.peers.call(node_id, self.service, probe.clone(), PROBE_INTERVAL).await {
                Err(reason) => return reason,
                Ok(answer) if answer.is_empty() && was_missing => {
                    return "the task or its reply was lost".to_owned();
                }
                Ok(answer) => answer,
            };
            was_missing = answer.is_empty();

            let reason = String::from_utf8_lossy(answer.get(probe.len()..).unwrap_or_default());
            if reason != reported {
                _wait = (!reason.is_empty()).then(|| waiting_for(format!("{reason} (on node {node_id})")));
                reported = reason.into_owned();
            }
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
    }

    fn live_nodes(&self) -> Vec<u64> {
        let own = self.peers.node_id;
        let others = self.peers.network.peers().into_iter().filter(|peer| peer.is_live && peer.node_id != own);
        std::iter::once(own).chain(others.map(|peer| peer.node_id)).collect()
    }
}

impl TaskReply {
    fn new(result: Result<impl Message, SqlError>) -> TaskReply {
        match result {
            Ok(response) => TaskReply { response: response.encode_to_vec().into(), ..TaskReply::default() },
            Err(error) => TaskReply {
                response: Bytes::new(),
                sqlstate: Some(error.sqlstate().to_owned()),
                message: error.message.clone(),
                detail: error.detail.clone(),
                hint: error.hint.clone(),
            },
        }
    }

    fn into_result(self) -> Result<Bytes, SqlError> {
        let Some(sqlstate) = self.sqlstate else { return Ok(self.response) };
        let error = SqlError::new(known_sqlstate(&sqlstate).unwrap_or(code::INTERNAL_ERROR), self.message);
        let error = self.detail.into_iter().fold(error, SqlError::detail);
        Err(self.hint.into_iter().fold(error, SqlError::hint))
    }
}

fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, SqlError> {
    M::decode(bytes).map_err(|error| SqlError::internal(format!("malformed reply to a task: {error}")))
}

#[cfg(test)]
mod formats;
