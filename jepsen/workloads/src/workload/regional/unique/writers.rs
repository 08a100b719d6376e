//! The operations of the uniqueness workload. Consecutive ones form a *round*, and compete for its number as a value.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::super::variant::choose;
use crate::client::{Client, Rows};
use crate::workload::clients::{Clients, Done, Step, Transaction, Trouble, any_level, number};

pub(super) const TEAMS: u64 = 0;
pub(super) const MEMBERS: u64 = 1;
pub(super) const POSTS: u64 = 2;

/// Returns rows of table number, ID, token, parent, email and badge. The checker looks for duplicates itself, because the
/// planner may assume that there are none.
pub(super) const READ_ALL: &str = "SELECT 1, id, token, team, email, badge FROM members \
    UNION ALL SELECT 0, id, token, NULL, NULL, NULL FROM teams \
    UNION ALL SELECT 2, id, token, member, NULL, NULL FROM posts";

const BUILD: &str = "CREATE UNIQUE INDEX members_badge ON members (badge)";

const CLEAR_DUPLICATE_BADGES: &str =
    "UPDATE members SET badge = NULL WHERE badge IN (SELECT badge FROM members GROUP BY badge HAVING count(*) > 1)";

const OPERATIONS_PER_ROUND: u64 = 8;

pub(super) struct Writers {
    regions: Vec<String>,
    next_token: AtomicU64,
    /// The share of members that get their round's badge. The higher it is, the more index builds must fail.
    badge_share: f64,
    wants_index: AtomicBool,
}

impl Writers {
    pub fn new(regions: &[String], random: &Random) -> Writers {
        Writers {
            regions: regions.to_vec(),
            next_token: AtomicU64::new(0),
            badge_share: *choose(random, &[0.3, 0.9]),
            wants_index: AtomicBool::new(random.chance(0.6)),
        }
    }

    /// Writes a member whose ID, email or badge others want too. `creates` is an ID that exists if the write succeeds.
    fn new_member(&self, token: u64, round: u64, random: &Random) -> Value {
        let (id, email) =
            *choose(random, &[(round, token), (round, token), (token, round), (token, round), (token, token)]);
        let team = random.range(0, 10);
        let badge = if random.chance(self.badge_share) { round } else { token };
        let row = format!("{id},{token},{team},{email},{badge}");
        let insert = format!("INSERT INTO members VALUES ({row})");

        match random.range(0, 7) {
            0 => json!({ "creates": id, "sql": insert }),
            1 => {
                let region = choose(random, &self.regions);
                let columns = "id, token, team, email, badge, crdb_region";
                json!({ "creates": id, "sql": format!("INSERT INTO members ({columns}) VALUES ({row}, '{region}')") })
            }
            2 => json!({ "sql": format!("{insert} ON CONFLICT DO NOTHING") }),
            3 => json!({ "sql": format!("{insert} ON CONFLICT (email) DO UPDATE SET token = {token}") }),
            4 => {
                let sql = format!("{insert} ON CONFLICT (id) DO UPDATE SET token = {token}, email = {email}");
                json!({ "creates": id, "sql": sql })
            }
            5 => {
                let sql = format!(
                    "MERGE INTO members USING (VALUES ({id})) AS source (id) ON members.id = source.id \
                     WHEN MATCHED THEN UPDATE SET token = {token} WHEN NOT MATCHED THEN INSERT VALUES ({row})"
                );
                json!({ "creates": id, "sql": sql })
            }
            _ => json!({ "creates": id, "sql": "COPY members FROM STDIN (FORMAT csv)", "data": format!("{row}\n") }),
        }
    }
}

#[async_methods]
impl Clients for Writers {
    fn next(&self, number: usize, random: &Random) -> Step {
        let token = self.next_token.fetch_add(1, Ordering::Relaxed);
        let round = token - token % OPERATIONS_PER_ROUND;
        let recent = round.saturating_sub(OPERATIONS_PER_ROUND * random.range(1, 4));
        if number == 0 && round > OPERATIONS_PER_ROUND && self.wants_index.load(Ordering::Relaxed) {
            let value = json!({ "table": MEMBERS, "clears": random.chance(0.6), "online": random.chance(0.6) });
            return Step { f: "build", value };
        }

        let team = random.range(7, 10);
        let update =
            |column: &str| format!("UPDATE members SET {column} = {round}, token = {token} WHERE id = {recent}");
        let (table, mut value) = match random.range(0, 26) {
            0 | 1 => return Step { f: "read", value: Value::Null },
            2 | 3 => return Step { f: "key-read", value: json!(recent) },
            4 => (TEAMS, json!({ "sql": format!("DELETE FROM teams WHERE id = {team}") })),
            5 | 6 => {
                let sql = format!("INSERT INTO teams VALUES ({team}) ON CONFLICT (id) DO UPDATE SET token = {token}");
                (TEAMS, json!({ "sql": sql }))
            }
            7..=10 => (POSTS, json!({ "sql": format!("INSERT INTO posts VALUES ({token}, {token}, {recent})") })),
            11 => (MEMBERS, json!({ "removes": recent, "sql": format!("DELETE FROM members WHERE id = {recent}") })),
            12 => (MEMBERS, json!({ "removes": recent, "sql": update("id") })),
            13 => (MEMBERS, json!({ "sql": update("email") })),
            _ => (MEMBERS, self.new_member(token, round, random)),
        };

        value["table"] = json!(table);
        value["token"] = json!(token);
        // Without a level, it is an implicit transaction, which may commit in one phase.
        value["level"] = json!(random.chance(0.7).then(|| any_level(random)));
        Step { f: "write", value }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let value = &step.value;
        match step.f {
            "read" => return Ok(Done::Ok(numbers(&client.run(READ_ALL).await?))),
            "key-read" => {
                let sql = format!("SELECT 1, id, token FROM members WHERE id = {value}");
                return Ok(Done::Ok(numbers(&client.run(&sql).await?)));
            }
            "build" => {
                build_index(client, value).await?;
                self.wants_index.store(false, Ordering::Relaxed);
            }
            _ => write(client, value).await?,
        }
        Ok(Done::Ok(value.clone()))
    }
}

async fn build_index(client: &mut dyn Client, value: &Value) -> Result<(), Trouble> {
    if value["clears"] == true {
        client.run(CLEAR_DUPLICATE_BADGES).await?;
    }
    if value["online"] == true {
        return Ok(client.run(BUILD).await.map(drop)?);
    }

    let mut transaction = Transaction::begin(client).await?;
    transaction.run(BUILD).await?;
    transaction.commit().await
}

async fn write(client: &mut dyn Client, value: &Value) -> Result<(), Trouble> {
    let sql = value["sql"].as_str().expect("a write has a statement");
    let data = value["data"].as_str();
    if value["level"].is_null() {
        match data {
            Some(data) => client.copy_in(sql, data).await?,
            None => drop(client.run(sql).await?),
        }
        return Ok(());
    }

    let mut transaction = Transaction::begin_at(client, &value["level"]).await?;
    match data {
        Some(data) => transaction.copy_in(sql, data).await?,
        None => drop(transaction.run(sql).await?),
    }
    transaction.commit().await
}

pub(super) fn numbers(rows: &Rows) -> Value {
    rows.iter().map(|row| Value::from_iter((0..row.len()).map(|column| number(row, column)))).collect()
}
