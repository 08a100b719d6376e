//! Runs the steps of a script.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clock::Random;
use futures::channel::{mpsc, oneshot};
use futures::future::{LocalBoxFuture, try_join};
use futures::{StreamExt, TryStreamExt};
use jepsen_workloads::client::{Client, Database, Failure, Rows};
use tokio::time::{Instant, sleep};

use super::expectation::Answer;
use super::script::{Step, duration, first_word, loop_values, substitute};
use super::{checks, faults};
use crate::cluster::SimCluster;

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(120);

/// The pause between the attempts of `eventually`.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn run(cluster: &SimCluster, steps: &[Step], seed: u64, prints_steps: bool) -> Result<()> {
    let (spawner, spawned) = mpsc::unbounded();
    let environment = Environment {
        cluster,
        database: cluster.database_with_timeout(STATEMENT_TIMEOUT).into(),
        random: Random::from_seed(seed).fork("scenario"),
        variables: BTreeMap::new(),
        prints_steps,
        spawner,
    };

    // The channel closes when the last thread has ended.
    let others = spawned.map(Ok).try_for_each_concurrent(None, |thread| thread);
    try_join(Thread::run(environment, steps), others).await.map(drop)
}

/// The state that a `spawn` block inherits.
#[derive(Clone)]
struct Environment<'a> {
    cluster: &'a SimCluster,
    database: Arc<dyn Database>,
    random: Random,
    variables: BTreeMap<String, String>,
    prints_steps: bool,
    spawner: mpsc::UnboundedSender<LocalBoxFuture<'a, Result<()>>>,
}

/// The script itself, or one `spawn` block.
struct Thread<'a> {
    environment: Environment<'a>,
    /// By name and by the life of their node, so that a restart leads to a new log-in.
    sessions: BTreeMap<(String, u64), Box<dyn Client>>,
    children: Vec<oneshot::Receiver<()>>,
}

impl<'a> Thread<'a> {
    async fn run(environment: Environment<'a>, steps: &'a [Step]) -> Result<()> {
        Thread { environment, sessions: BTreeMap::new(), children: Vec::new() }.block(steps).await
    }

    fn block(&mut self, steps: &'a [Step]) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(async move {
            for step in steps {
                let text = substitute(&step.text, &self.environment.variables);
                self.step(step, &text).await.with_context(|| format!("line {} ({text:.80})", step.line))?;
            }
            Ok(())
        })
    }

    async fn step(&mut self, step: &'a Step, text: &str) -> Result<()> {
        let begun = Instant::now();
        match first_word(text) {
            (keyword @ ("for" | "pick"), rest) => {
                let (name, mut values) = loop_values(rest)?;
                if keyword == "pick" {
                    let choice = self.environment.random.range(0, values.len() as u64);
                    values = vec![values.swap_remove(choice as usize)];
                }
                for value in values {
                    self.environment.variables.insert(name.to_owned(), value.clone());
                    self.block(&step.body).await.with_context(|| format!("{name} = {value}"))?;
                }
            }
            ("within", limit) => {
                self.block(&step.body).await?;
                ensure!(begun.elapsed() <= duration(limit)?, "the block took {:?}", begun.elapsed());
            }
            ("spawn", "") => self.spawn(&step.body),
            ("wait", "") => {
                for child in self.children.drain(..) {
                    child.await?;
                }
            }
            ("eventually", rest) => {
                let (limit, action) = first_word(rest);
                let output = self.retry(step, action, duration(limit)?).await?;
                self.print(text, begun, &output);
            }
            _ => {
                let output = self.action(step, text).await?;
                self.print(text, begun, &output);
            }
        }
        Ok(())
    }

    fn spawn(&mut self, steps: &'a [Step]) {
        let (done, child) = oneshot::channel();
        self.children.push(child);

        let environment = self.environment.clone();
        let thread = Box::pin(async move {
            Thread::run(environment, steps).await?;
            // The parent need not wait.
            let _ = done.send(());
            anyhow::Ok(())
        });
        self.environment.spawner.unbounded_send(thread).expect("the receiver outlives all threads");
    }

    async fn retry(&mut self, step: &Step, action: &str, limit: Duration) -> Result<String> {
        let begun = Instant::now();
        loop {
            match self.action(step, action).await {
                Ok(output) => {
                    ensure!(begun.elapsed() <= limit, "it held only after {:?}", begun.elapsed());
                    return Ok(output);
                }
                Err(error) if begun.elapsed() >= limit => return Err(error),
                Err(_) => sleep(RETRY_INTERVAL).await,
            }
        }
    }

    /// Runs a step that has no block, and returns its output.
    async fn action(&mut self, step: &Step, text: &str) -> Result<String> {
        let cluster = self.environment.cluster;
        let (command, rest) = first_word(text);
        if let Some(session) = command.strip_suffix(':') {
            return self.statement(session, rest, &step.expectations).await;
        }

        cluster.monitor().note(text);
        match command {
            "sleep" => {
                let (least, most) = rest.split_once("..").unwrap_or((rest, rest));
                let (least, most) = (duration(least)?.as_micros() as u64, duration(most)?.as_micros() as u64);
                sleep(Duration::from_micros(self.environment.random.range(least, most))).await;
            }
            "close" => self.sessions.retain(|(name, _), _| name != rest),
            "check" => {
                let (name, arguments) = first_word(rest);
                checks::run(cluster, name, arguments).await?;
            }
            _ => faults::apply(cluster, command, rest).await?,
        }
        Ok(String::new())
    }

    async fn statement(&mut self, session: &str, sql: &str, expectations: &[String]) -> Result<String> {
        let cluster = self.environment.cluster;
        let node = faults::nodes_of(cluster, session)
            .or_else(|error| faults::nodes_of(cluster, session.trim_end_matches(char::is_alphabetic)).or(Err(error)))?
            [0];

        let begun = Instant::now();
        let answer = Answer::new(self.send(session, node, sql).await, begun.elapsed());

        let variables = &mut self.environment.variables;
        let expectations: Vec<String> = expectations.iter().map(|line| substitute(line, variables)).collect();
        answer.check(&expectations)?;
        for name in expectations.iter().filter_map(|line| line.strip_prefix("save ")) {
            variables.insert(name.to_owned(), answer.text.clone());
        }
        Ok(answer.text)
    }

    async fn send(&mut self, session: &str, node: usize, sql: &str) -> Result<Rows, Failure> {
        let key = (session.to_owned(), self.environment.cluster.life(node).0);
        let mut client = match self.sessions.remove(&key) {
            Some(client) => client,
            None => self.environment.database.connect(node).await?,
        };

        let result = match sql.split_once("<<<") {
            Some((copy, data)) => {
                let data = format!("{}\n", data.trim().replace("\\n", "\n"));
                client.copy_in(copy, &data).await.map(|()| Rows::new())
            }
            None => client.run(sql).await,
        };
        if !result.as_ref().is_err_and(|failure| failure.code.is_none()) {
            self.sessions.insert(key, client);
        }
        result
    }

    fn print(&self, text: &str, begun: Instant, output: &str) {
        if !self.environment.prints_steps {
            return;
        }
        println!(
            "{:8.3} s {:6} ms  {text}",
            self.environment.cluster.elapsed().as_secs_f64(),
            begun.elapsed().as_millis()
        );
        for row in output.split_terminator("; ") {
            println!("{:26}{row}", "");
        }
    }
}
