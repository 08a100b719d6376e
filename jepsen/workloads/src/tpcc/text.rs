//! TPC-C over a [`Client`], whose statements and values are text.

use anyhow::{Context, Result, ensure};

use super::{ANALYZE, PRELUDE, Session, Size, Value, conditions, population, schema};
use crate::client::{Client, Failure};

/// A connection that prepares each statement when it first meets it.
pub struct TextSession {
    client: Box<dyn Client>,
    prepared: Vec<&'static str>,
}

impl TextSession {
    /// # Errors
    /// When the client's settings cannot be made.
    pub async fn new(mut client: Box<dyn Client>) -> Result<Self, Failure> {
        client.run(PRELUDE).await?;
        Ok(TextSession { client, prepared: Vec::new() })
    }

    /// Makes and fills the tables.
    ///
    /// # Errors
    /// Those of any statement.
    pub async fn fill(&mut self, size: Size) -> Result<()> {
        self.client.run(&schema()).await?;
        for (table, rows) in population(size) {
            let copy = format!("COPY {table} FROM STDIN (DELIMITER '|')");
            self.client.copy_in(&copy, &(rows.join("\n") + "\n")).await.with_context(|| format!("loading {table}"))?;
        }
        Ok(self.client.run(ANALYZE).await.map(drop)?)
    }

    /// # Errors
    /// When a condition of consistency does not hold.
    pub async fn audit(&mut self) -> Result<()> {
        for (condition, query) in conditions() {
            let breaches = self.client.run(query).await.with_context(|| format!("condition {condition}"))?.len();
            ensure!(breaches == 0, "{breaches} rows break TPC-C's condition {condition}");
        }
        Ok(())
    }
}

impl Session for TextSession {
    type Error = Failure;

    async fn execute(&mut self, text: &'static str) -> Result<(), Failure> {
        self.client.run(text).await.map(drop)
    }

    async fn first_column(&mut self, text: &'static str, values: &[Value]) -> Result<Vec<Value>, Failure> {
        let number = self.prepared.iter().position(|known| *known == text).unwrap_or(self.prepared.len());
        if number == self.prepared.len() {
            self.client.run(&format!("PREPARE tpcc_{number} AS {text}")).await?;
            self.prepared.push(text);
        }

        let literals = values.iter().map(|value| match value {
            Value::Int(number) => number.to_string(),
            Value::Bool(flag) => flag.to_string(),
            Value::Text(text) => format!("'{}'", text.replace('\'', "''")),
        });
        let rows = self.client.run(&format!("EXECUTE tpcc_{number} ({})", Vec::from_iter(literals).join(", "))).await?;

        // TPC-C's texts consist of letters.
        let texts = rows.into_iter().map(|row| row.into_iter().next().flatten().unwrap_or_default());
        Ok(texts.map(|text| text.parse().map_or(Value::Text(text), Value::Int)).collect())
    }
}
