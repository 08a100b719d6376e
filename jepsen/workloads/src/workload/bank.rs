//! Money moves between accounts; the total never changes.
//!
//! A transfer reads two accounts and writes both, in one transaction; with the accounts split over several ranges it commits in two
//! phases. Readers read all accounts in one statement, and every such read must have the total, also one as of a time that is past. At READ COMMITTED a transfer that
//! sets what it computed from its reads loses updates, so that a database that promises less than serializability fails here.
//!
//! As `bank-joins`, half of the clients read, by hash joins of the accounts with themselves, which Meridian runs over all nodes that hold their leases.

use std::time::Duration;

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::clients::{self, Clients, Done, Step, Transaction, Trouble, number};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Dialect, Failure, Rows, run_anywhere, split};
use crate::history::{History, Kind, Recorder};

/// The bank.
#[derive(Clone, Copy, Debug)]
pub struct Bank {
    /// How many accounts.
    pub accounts: u64,
    /// What each starts with.
    pub balance: u64,
    /// Split the table into this many ranges.
    pub ranges: u64,
    /// Readers join.
    pub joins: bool,
}

impl Default for Bank {
    fn default() -> Self {
        Bank { accounts: 30, balance: 100, ranges: 3, joins: false }
    }
}

const READ_ALL: &str = "SELECT id, balance FROM bank ORDER BY id";

/// Each gives the same. Of the first one side is broadcast, of the second both are shuffled, and the third shuffles groups too.
const JOINS: [&str; 3] = [
    "SELECT id, balance FROM bank JOIN (SELECT count(*) AS n FROM bank) AS total ON id * 0 = n * 0 ORDER BY id + 0",
    "SELECT a.id, b.balance FROM bank a LEFT JOIN bank b ON a.id + 0 = b.id + 0 ORDER BY a.id + 0",
    "SELECT a.id + 0, sum(b.balance) FROM bank a JOIN bank b ON a.id + 0 = b.id + 0 GROUP BY 1",
];

/// The accounts are too few for that otherwise.
const OVER_NODES: &str = "SET vectorize = 'always'; SET distsql = 'always'; SET max_parallel_workers_per_gather =";

#[async_methods]
impl Workload for Bank {
    fn name(&self) -> &'static str {
        if self.joins { "bank-joins" } else { "bank" }
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        run_anywhere(database, "DROP TABLE IF EXISTS bank").await?;
        let create =
            "CREATE TABLE IF NOT EXISTS bank (id int PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0))";
        run_anywhere(database, create).await?;
        for part in 1..self.ranges {
            split(database, "bank", part * self.accounts / self.ranges).await?;
        }
        let rows: Vec<String> = (0..self.accounts).map(|id| format!("({id}, {})", self.balance)).collect();
        let insert = format!("INSERT INTO bank VALUES {} ON CONFLICT DO NOTHING", rows.join(", "));
        run_anywhere(database, &insert).await?;
        Ok(())
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        clients::work(&*self.clients(database.dialect(), 1), database, load, recorder).await;
    }

    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        clients::final_read(database, recorder, READ_ALL, balances).await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        for operation in history.operations() {
            let event = operation.last_event();
            if event.kind != Kind::Ok || !event.is_read() {
                continue;
            }
            if let Err(problem) = self.check_read(&event.value) {
                verdict.found("wrong total", problem, vec![event.index]);
            }
        }
        clients::require_final_read(history, &mut verdict);
        verdict
    }
}

/// `[[id, balance], …]`
fn balances(rows: &Rows) -> Value {
    rows.iter().map(|row| json!([number(row, 0), number(row, 1)])).collect()
}

impl Bank {
    /// Clients for accounts that are spread over so many tables. With several, `bank` must be a view of them all.
    pub(super) fn clients(self, dialect: Dialect, tables: u64) -> Box<dyn Clients> {
        let is_meridian = dialect == Dialect::Meridian;
        Box::new(Bankers { bank: self, tables, is_meridian, begun: tokio::time::Instant::now() })
    }

    fn check_read(&self, read: &Value) -> Result<(), String> {
        let accounts = read.as_array().map(Vec::as_slice).unwrap_or_default();
        let total: i64 = accounts.iter().filter_map(|account| account[1].as_i64()).sum();
        let expected = (self.accounts * self.balance) as i64;
        if accounts.len() as u64 == self.accounts && total == expected {
            return Ok(());
        }
        let accounts = accounts.len();
        Err(format!("read {accounts} accounts with a total of {total}, expected {} with {expected}", self.accounts))
    }
}

struct Bankers {
    bank: Bank,
    tables: u64,
    is_meridian: bool,
    begun: tokio::time::Instant,
}

/// A node's clock may be this far behind the one by which the accounts were made.
const CLOCKS_APART: Duration = Duration::from_millis(600);

impl Bankers {
    /// A moment since the beginning, as so many milliseconds ago.
    fn ago(&self, random: &Random) -> Option<u64> {
        let most = self.begun.elapsed().min(Duration::from_secs(4)).checked_sub(CLOCKS_APART)?;
        (self.is_meridian && random.chance(0.25)).then(|| random.range(0, most.as_millis() as u64 + 1))
    }
}

#[async_methods]
impl Clients for Bankers {
    /// One client in four reads: mostly now, and sometimes as of a time that is past, by the milliseconds that are its value.
    fn next(&self, number: usize, random: &Random) -> Step {
        if self.bank.joins && number % 2 == 1 {
            let (join, workers) = (random.range(0, JOINS.len() as u64), random.range(1, 3));
            return Step { f: "read", value: json!({ "join": join, "workers": workers }) };
        }
        if number % 4 == 3 {
            return match self.ago(random) {
                Some(ago) => Step { f: "past-read", value: json!(ago) },
                None => Step { f: "read", value: Value::Null },
            };
        }
        let from = random.range(0, self.bank.accounts);
        let to = (from + random.range(1, self.bank.accounts)) % self.bank.accounts;
        Step { f: "transfer", value: json!({ "from": from, "to": to, "amount": random.range(1, 6) }) }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        if step.f == "read" {
            let join = step.value["join"].as_u64().map(|join| JOINS[join as usize]);
            if join.is_some() && self.is_meridian {
                client.run(&format!("{OVER_NODES} {}", step.value["workers"])).await?;
            }
            return Ok(Done::Ok(balances(&client.run(join.unwrap_or(READ_ALL)).await?)));
        }
        if step.f == "past-read" {
            let ago = &step.value;
            let sql = format!("SELECT id, balance FROM bank AS OF SYSTEM TIME '-{ago}ms' ORDER BY id");
            return Ok(Done::Ok(balances(&client.run(&sql).await?)));
        }
        let (from, to) = (&step.value["from"], &step.value["to"]);
        let amount = step.value["amount"].as_i64().expect("a transfer has an amount");
        let table = |id: &Value| clients::table_of("bank", id, self.tables);
        let read = |id: &Value| format!("SELECT balance FROM {} WHERE id = {id}", table(id));
        let mut transaction = Transaction::begin(client).await?;
        let balance_of = |rows: Rows| rows.first().and_then(|row| number(row, 0)).unwrap_or(0);
        let rich = balance_of(transaction.run(&read(from)).await?);
        if rich < amount {
            transaction.roll_back().await?;
            return Ok(Done::Nothing("too poor"));
        }
        let other = balance_of(transaction.run(&read(to)).await?);
        for (id, balance) in [(from, rich - amount), (to, other + amount)] {
            transaction.run(&format!("UPDATE {} SET balance = {balance} WHERE id = {id}", table(id))).await?;
        }
        transaction.commit().await?;
        Ok(Done::Ok(step.value.clone()))
    }
}

#[cfg(test)]
mod tests;
