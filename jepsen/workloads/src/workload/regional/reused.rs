//! The ordinary workloads that also run over regions. Key `k` is in table `k % 3`.

use async_methods::async_methods;
use clock::Random;
use serde_json::Value;

use super::variant::{TABLES, Variant};
use crate::checker::Verdict;
use crate::client::{Database, Dialect};
use crate::history::{History, Recorder};
use crate::workload::Workload;
use crate::workload::bank::Bank;
use crate::workload::clients::Clients;
use crate::workload::comments::Comments;
use crate::workload::register::Registers;
use crate::workload::transactions::{Model, Transactions};

pub(super) const REGISTERS: Registers = Registers { keys: 9 };
pub(super) const APPEND: Transactions = Transactions { model: Model::Append, keys: 12, writes_a_key: 8, steps_max: 3 };
pub(super) const BANK: Bank = Bank { accounts: 30, balance: 100, ranges: 1, joins: false };
pub(super) const COMMENTS: Comments = Comments { tables: TABLES, comments_a_thread: 20 };

impl Variant for Registers {
    fn table(&self, table: u64) -> String {
        format!("registers{table}")
    }

    fn columns(&self, _table: u64) -> &'static str {
        "id int PRIMARY KEY, value bigint NOT NULL"
    }

    fn contents(&self) -> Vec<String> {
        initial_rows(self, self.keys, 0)
    }

    fn new_clients(&self, _regions: &[String], _random: &Random) -> Box<dyn Clients> {
        self.clients(TABLES)
    }

    fn written_tables(&self, f: &str, value: &Value) -> Vec<u64> {
        if f == "read" { Vec::new() } else { tables_of([&value[0]]) }
    }

    fn check_history(&self, history: &History) -> Verdict {
        self.check(history)
    }
}

impl Variant for Transactions {
    fn table(&self, table: u64) -> String {
        format!("append{table}")
    }

    fn columns(&self, _table: u64) -> &'static str {
        "id bigint PRIMARY KEY, other bigint NOT NULL, value text NOT NULL"
    }

    fn contents(&self) -> Vec<String> {
        // Only this table is read through its index.
        vec!["CREATE INDEX ON append1 (other)".to_owned()]
    }

    fn new_clients(&self, _regions: &[String], _random: &Random) -> Box<dyn Clients> {
        self.clients()
    }

    fn written_tables(&self, _f: &str, value: &Value) -> Vec<u64> {
        let steps = value.as_array().into_iter().flatten();
        tables_of(steps.filter(|step| step[0] == "append").map(|step| &step[1]))
    }

    fn needs_real_time_order(&self) -> bool {
        true
    }

    fn check_history(&self, history: &History) -> Verdict {
        self.check(history)
    }
}

#[async_methods]
impl Variant for Bank {
    fn table(&self, table: u64) -> String {
        format!("bank{table}")
    }

    fn columns(&self, _table: u64) -> &'static str {
        "id int PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0)"
    }

    fn contents(&self) -> Vec<String> {
        let parts = Vec::from_iter((0..TABLES).map(|table| format!("SELECT * FROM {}", self.table(table))));
        let mut statements = initial_rows(self, self.accounts, self.balance);
        statements.push(format!("CREATE VIEW bank AS {}", parts.join(" UNION ALL ")));
        statements
    }

    fn new_clients(&self, _regions: &[String], _random: &Random) -> Box<dyn Clients> {
        self.clients(Dialect::Meridian, TABLES)
    }

    fn written_tables(&self, _f: &str, value: &Value) -> Vec<u64> {
        tables_of([&value["from"], &value["to"]])
    }

    async fn read_final_state(&self, database: &dyn Database, recorder: &Recorder) {
        self.finish(database, recorder).await;
    }

    fn check_history(&self, history: &History) -> Verdict {
        self.check(history)
    }
}

impl Variant for Comments {
    fn table(&self, table: u64) -> String {
        format!("comments{table}")
    }

    fn columns(&self, _table: u64) -> &'static str {
        "thread bigint, id bigint, PRIMARY KEY (thread, id)"
    }

    fn new_clients(&self, _regions: &[String], _random: &Random) -> Box<dyn Clients> {
        self.clients()
    }

    fn written_tables(&self, _f: &str, value: &Value) -> Vec<u64> {
        tables_of([&value[1]])
    }

    fn needs_real_time_order(&self) -> bool {
        true
    }

    fn check_history(&self, history: &History) -> Verdict {
        self.check(history)
    }
}

fn initial_rows(variant: &dyn Variant, keys: u64, value: u64) -> Vec<String> {
    let insert = |table: u64| {
        let rows = Vec::from_iter((0..keys).filter(|key| key % TABLES == table).map(|key| format!("({key}, {value})")));
        format!("INSERT INTO {} VALUES {}", variant.table(table), rows.join(", "))
    };
    (0..TABLES).map(insert).collect()
}

/// The tables of those values that are keys.
fn tables_of<'a>(keys: impl IntoIterator<Item = &'a Value>) -> Vec<u64> {
    keys.into_iter().filter_map(Value::as_u64).map(|key| key % TABLES).collect()
}
