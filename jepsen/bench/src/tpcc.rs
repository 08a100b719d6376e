//! [TPC-C](jepsen_workloads::tpcc) at its specified size, over prepared statements and without time to think.

use anyhow::{Context, Result, ensure};
use clock::Random;
pub(super) use jepsen_workloads::tpcc::PRELUDE;
use jepsen_workloads::tpcc::{self, Size, Value};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Error, Row};

use super::closed_loop::{Connection, Operation};
use super::queries::copy;

/// One client. After a conflict it repeats the same transaction, or the mix would drift toward those that never conflict.
pub(super) struct Terminal {
    number: usize,
    size: Size,
    random: Random,
    /// Determines the transaction that is to succeed next.
    seed: u64,
}

impl Terminal {
    pub fn new(number: usize, warehouses: i32, random: Random) -> Self {
        Terminal { number, size: Size::specified(warehouses), seed: random.next_u64(), random }
    }
}

impl Operation for Terminal {
    async fn once(&mut self, connection: &mut Connection) -> Result<(), Error> {
        tpcc::Terminal::new(self.number, self.size, Random::from_seed(self.seed)).transact(connection).await?;
        self.seed = self.random.next_u64();
        Ok(())
    }
}

impl tpcc::Session for Connection {
    type Error = Error;

    async fn execute(&mut self, text: &'static str) -> Result<(), Error> {
        self.client.batch_execute(text).await
    }

    async fn first_column(&mut self, text: &'static str, values: &[Value]) -> Result<Vec<Value>, Error> {
        let values = Vec::from_iter(values.iter().map(|value| -> &(dyn ToSql + Sync) {
            match value {
                Value::Int(number) => number,
                Value::Bool(flag) => flag,
                Value::Text(text) => text,
            }
        }));
        let first = |row: &Row| match *row.columns()[0].type_() {
            Type::INT4 => row.try_get(0).map(Value::Int),
            Type::TEXT | Type::VARCHAR => row.try_get(0).map(Value::Text),
            _ => Ok(Value::Text(String::new())),
        };
        self.query(text, &values).await?.iter().map(first).collect()
    }
}

/// Makes and fills the tables, in a schema of their own.
pub(super) async fn fill(client: &Client, warehouses: i32) -> Result<()> {
    client.batch_execute(&tpcc::schema()).await?;
    for (table, rows) in tpcc::population(Size::specified(warehouses)) {
        copy(client, table, rows).await?;
    }
    Ok(client.batch_execute(tpcc::ANALYZE).await?)
}

/// # Errors
/// When a condition of consistency does not hold.
pub(super) async fn audit(client: &Client) -> Result<()> {
    for (condition, query) in tpcc::conditions() {
        let breaches = client.query(query, &[]).await.with_context(|| format!("condition {condition}"))?.len();
        ensure!(breaches == 0, "{breaches} rows break TPC-C's condition {condition}");
    }
    println!("  TPC-C's conditions of consistency hold");
    Ok(())
}
