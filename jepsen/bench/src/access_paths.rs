//! What users expect an index to do, on a table of a million rows.

use anyhow::Result;
use jepsen_harness::cluster::connect;
use tokio_postgres::Client;

use super::queries::{Answer, ask, copy};

pub(super) const TITLE: &str = "Access paths on a table of 1,000,000 rows";

const ROWS: u64 = 1_000_000;

const TABLES: &str = "
    CREATE TABLE big (id int PRIMARY KEY, a int NOT NULL, b int NOT NULL, day date NOT NULL, name text COLLATE \"C\" NOT NULL);
    CREATE TABLE few (id int PRIMARY KEY, kind int, big_id int);
    INSERT INTO few SELECT g, g * 1000, g * 100000 FROM generate_series(1, 5) g;
    PREPARE wide (int8, int8) AS SELECT count(*) FROM big WHERE id BETWEEN $1 AND $2;
    PREPARE page (int, int) AS SELECT a, b FROM big WHERE (a, b) > ($1, $2) ORDER BY a, b LIMIT 10;
    PREPARE next (int) AS SELECT name FROM big WHERE id = $1 + 1";

const INDEXES: [&str; 3] = ["a, b", "day", "name"];

const QUERIES: [(&str, &str); 12] = [
    ("parameters of a wider type", "EXECUTE wide(500000, 500099)"),
    ("integer against numeric", "SELECT name FROM big WHERE id = 5.0"),
    ("date against timestamp", "SELECT count(*) FROM big WHERE day = timestamp '2500-01-01'"),
    ("LIKE with a prefix", "SELECT count(*) FROM big WHERE name LIKE 'n012345%'"),
    ("OR over two indexes", "SELECT id FROM big WHERE a = 77 OR name = 'n0000005'"),
    ("ORDER BY DESC LIMIT", "SELECT name FROM big ORDER BY name DESC LIMIT 3"),
    ("max", "SELECT max(day) FROM big"),
    ("keyset pagination", "EXECUTE page(5000, 3)"),
    ("key from an expression", "EXECUTE next(41)"),
    ("join to an indexed column", "SELECT few.id, big.id FROM few JOIN big ON big.a = few.kind WHERE few.id < 9"),
    ("IN (subquery)", "SELECT name FROM big WHERE id IN (SELECT big_id FROM few)"),
    ("LEFT JOIN", "SELECT few.id, big.name FROM few LEFT JOIN big ON big.id = few.big_id"),
];

/// Makes the tables, and asks each query.
pub(super) async fn measure(ports: &[u16], runs: u16) -> Result<Vec<Vec<Answer>>> {
    let mut clients = Vec::new();
    for port in ports {
        clients.push(load(*port).await?);
    }
    ask(&clients, &QUERIES, runs).await
}

async fn load(port: u16) -> Result<Client> {
    let client = connect(port).await?;
    client.batch_execute(TABLES).await?;
    let row = |id: u64| {
        format!("{id}|{}|{}|{}-{}-1|n{id:07}", id % 100_000, id / 100_000, 2000 + id % 5_000, 1 + id / 5_000 % 12)
    };
    copy(&client, "big", (0..ROWS).map(row)).await?;
    for columns in INDEXES {
        client.batch_execute(&format!("CREATE INDEX ON big ({columns})")).await?;
    }
    client.batch_execute("VACUUM ANALYZE").await?;
    Ok(client)
}
