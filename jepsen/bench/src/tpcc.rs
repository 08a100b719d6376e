//! The five transactions of TPC-C in their mix, at SERIALIZABLE and without time to think, and its conditions of consistency. The figures
//! count transactions of all five kinds, and are no TPC results.
//!
//! Source: TPC Benchmark C, revision 5.11: clause 2 for the transactions, 3.3.2 for the conditions, 4.3 for the rows.

mod terminal;

use anyhow::{Context, Result, ensure};
use clock::Random;
use tokio_postgres::Client;

use super::queries::copy;
pub(super) use terminal::Terminal;

/// What each of its connections says first.
pub(super) const PRELUDE: &str = "SET search_path = tpcc; SET default_transaction_isolation = serializable";

const ITEMS: i32 = 100_000;
const DISTRICTS: i32 = 10;
/// Of a district; it begins with as many orders, of which the first ones are delivered.
const CUSTOMERS: i32 = 3_000;
const DELIVERED: i32 = 2_100;

const DAY: &str = "2026-01-01";

/// The specification's ways to draw.
struct Dice(Random);

impl Dice {
    /// Both bounds may come.
    fn between(&self, least: i32, most: i32) -> i32 {
        self.0.range(least as u64, most as u64 + 1) as i32
    }

    /// Its NURand.
    fn skewed(&self, mask: i32, least: i32, most: i32) -> i32 {
        (self.between(0, mask) | self.between(least, most)) % (most - least + 1) + least
    }

    fn text(&self, least: i32, most: i32) -> String {
        let length = self.between(least, most) as usize;
        let bytes = std::iter::repeat_with(|| self.0.next_u64().to_le_bytes()).flatten();
        bytes.take(length).map(|byte| char::from(b'a' + byte % 26)).collect()
    }
}

/// Of a number below 1,000.
fn last_name(number: i32) -> String {
    const SYLLABLES: [&str; 10] = ["BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"];
    [100, 10, 1].map(|unit| SYLLABLES[(number / unit % 10) as usize]).concat()
}

/// Makes and fills the tables, in a schema of their own.
pub(super) async fn fill(client: &Client, warehouses: i32) -> Result<()> {
    client.batch_execute(&format!("CREATE SCHEMA tpcc; {PRELUDE}; {}", include_str!("tpcc/tables.sql"))).await?;
    let dice = Dice(Random::from_seed(0));
    let (number, text) = (|least, most| dice.between(least, most), |least, most| dice.text(least, most));
    let item = |id| format!("{id}|{}|{}|{}e-2|{}", number(1, 10_000), text(14, 24), number(100, 10_000), text(26, 50));
    copy(client, "item", (1..=ITEMS).map(item)).await?;
    for warehouse in 1..=warehouses {
        let place = || format!("{}|{}|{}e-4", text(6, 10), text(41, 71), number(0, 2_000));
        copy(client, "warehouse", [format!("{warehouse}|{}|300000", place())]).await?;
        let stock = |id| format!("{warehouse}|{id}|{}|{}|0|0|0|{}", number(10, 100), text(240, 240), text(26, 50));
        copy(client, "stock", (1..=ITEMS).map(stock)).await?;
        for district in (1..=DISTRICTS).map(|district| format!("{warehouse}|{district}")) {
            copy(client, "district", [format!("{district}|{}|30000|{}", place(), CUSTOMERS + 1)]).await?;
            fill_district(client, warehouse, &district, &dice).await?;
        }
    }
    let tables = "item, warehouse, district, customer, history, orders, new_order, order_line, stock";
    Ok(client.batch_execute(&format!("ANALYZE {tables}")).await?)
}

/// `key` is the first two fields of its rows.
async fn fill_district(client: &Client, warehouse: i32, key: &str, dice: &Dice) -> Result<()> {
    let customer = |id| {
        let name = last_name(if id <= 1_000 { id - 1 } else { dice.skewed(255, 0, 999) });
        let (credit, discount) = (if dice.0.chance(0.1) { "BC" } else { "GC" }, dice.between(0, 5_000));
        let (first, address, data) = (dice.text(8, 16), dice.text(57, 87), dice.text(300, 500));
        format!("{key}|{id}|{first}|{name}|{address}|{DAY}|{credit}|50000|{discount}e-4|-10|10|1|0|{data}")
    };
    copy(client, "customer", (1..=CUSTOMERS).map(customer)).await?;
    copy(client, "history", (1..=CUSTOMERS).map(|id| format!("{key}|{id}|{key}|{DAY}|10|{}", dice.text(12, 24))))
        .await?;
    let (mut customers, mut orders, mut lines) = (Vec::from_iter(1..=CUSTOMERS), Vec::new(), Vec::new());
    customers.sort_by_cached_key(|_| dice.0.next_u64());
    for (id, customer) in (1..).zip(customers) {
        let (count, is_new) = (dice.between(5, 15), id > DELIVERED);
        let (carrier, day) = if is_new { (r"\N".to_owned(), r"\N") } else { (dice.between(1, 10).to_string(), DAY) };
        orders.push(format!("{key}|{id}|{customer}|{DAY}|{carrier}|{count}|t"));
        for line in 1..=count {
            let (item, cents) = (dice.between(1, ITEMS), if is_new { dice.between(1, 999_999) } else { 0 });
            lines.push(format!("{key}|{id}|{line}|{item}|{warehouse}|{day}|5|{cents}e-2|{}", dice.text(24, 24)));
        }
    }
    copy(client, "orders", orders).await?;
    copy(client, "order_line", lines).await?;
    copy(client, "new_order", (DELIVERED + 1..=CUSTOMERS).map(|id| format!("{key}|{id}"))).await
}

/// Checks the conditions but the eleventh, which holds only until the first delivery.
///
/// # Errors
/// When one does not hold.
pub(super) async fn audit(client: &Client) -> Result<()> {
    for query in include_str!("tpcc/audit.sql").split(';') {
        let condition = query.trim_start_matches(['\n', '-', ' ']).lines().next().unwrap_or_default();
        let breaches = client.query(query, &[]).await.with_context(|| format!("condition {condition}"))?.len();
        ensure!(breaches == 0, "{breaches} rows break TPC-C's condition {condition}");
    }
    println!("  TPC-C's conditions of consistency hold");
    Ok(())
}
