//! The five transactions of TPC-C in their mix, at SERIALIZABLE, with its rows and its conditions of consistency. Figures count
//! transactions of all five kinds, and are no TPC results.
//!
//! Source: TPC Benchmark C, revision 5.11: clause 2 for the transactions, 3.3.2 for the conditions, 4.3 for the rows.

mod terminal;
mod text;

use clock::Random;

pub use terminal::{Session, Terminal, Value};
pub use text::TextSession;

/// What each of its connections says first.
pub const PRELUDE: &str = "SET search_path = tpcc; SET default_transaction_isolation = serializable";

/// What follows the load.
pub const ANALYZE: &str = "ANALYZE item, warehouse, district, customer, history, orders, new_order, order_line, stock";

const DISTRICTS: i32 = 10;

/// How many rows there are at first.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// Each has ten districts.
    pub warehouses: i32,
    /// Each warehouse has all of them in stock.
    pub items: i32,
    /// Of a district. It begins with as many orders, of which seven in ten are delivered.
    pub customers: i32,
}

impl Size {
    /// As the specification has it.
    pub fn specified(warehouses: i32) -> Self {
        Size { warehouses, items: 100_000, customers: 3_000 }
    }

    /// Each district has all these last names.
    fn names(self) -> i32 {
        self.customers.min(1_000)
    }
}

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

/// A table's name, and some of its rows with `|` between their fields.
pub type TableRows = (&'static str, Vec<String>);

/// The statements that create the tables, in a schema of their own.
pub fn schema() -> String {
    format!("CREATE SCHEMA tpcc; {PRELUDE}; {}", include_str!("tpcc/tables.sql"))
}

/// The first rows of all tables, a warehouse at a time.
pub fn population(size: Size) -> impl Iterator<Item = TableRows> {
    let dice = Dice(Random::from_seed(0));
    let item = |id| {
        let (image, name, cents) = (dice.between(1, 10_000), dice.text(14, 24), dice.between(100, 10_000));
        format!("{id}|{image}|{name}|{cents}e-2|{}", dice.text(26, 50))
    };
    let items = ("item", (1..=size.items).map(item).collect());
    std::iter::once(items).chain((1..=size.warehouses).flat_map(move |id| warehouse_rows(size, id, &dice)))
}

fn warehouse_rows(size: Size, warehouse: i32, dice: &Dice) -> [TableRows; 8] {
    let place = || format!("{}|{}|{}e-4", dice.text(6, 10), dice.text(41, 71), dice.between(0, 2_000));
    let stock =
        |id| format!("{warehouse}|{id}|{}|{}|0|0|0|{}", dice.between(10, 100), dice.text(240, 240), dice.text(26, 50));
    let mut tables = ["warehouse", "stock", "district", "customer", "history", "orders", "order_line", "new_order"]
        .map(|name| (name, Vec::new()));
    let [warehouses, stocks, districts, customers, history, orders, lines, new_orders] =
        tables.each_mut().map(|(_, rows)| rows);

    // Each customer has paid 10.
    let paid = 10 * size.customers;
    warehouses.push(format!("{warehouse}|{}|{}", place(), paid * DISTRICTS));
    stocks.extend((1..=size.items).map(stock));
    for key in (1..=DISTRICTS).map(|district| format!("{warehouse}|{district}")) {
        districts.push(format!("{key}|{}|{paid}|{}", place(), size.customers + 1));
        customers.extend((1..=size.customers).map(|id| customer_row(size, &key, id, dice)));
        history.extend((1..=size.customers).map(|id| format!("{key}|{id}|{key}|{DAY}|10|{}", dice.text(12, 24))));

        let mut buyers = Vec::from_iter(1..=size.customers);
        buyers.sort_by_cached_key(|_| dice.0.next_u64());
        for (id, buyer) in (1..).zip(buyers) {
            let (count, is_new) = (dice.between(5, 15), id > size.customers * 7 / 10);
            let (carrier, day) =
                if is_new { (r"\N".to_owned(), r"\N") } else { (dice.between(1, 10).to_string(), DAY) };
            orders.push(format!("{key}|{id}|{buyer}|{DAY}|{carrier}|{count}|t"));
            new_orders.extend(is_new.then(|| format!("{key}|{id}")));
            for line in 1..=count {
                let (item, cents) = (dice.between(1, size.items), if is_new { dice.between(1, 999_999) } else { 0 });
                lines.push(format!("{key}|{id}|{line}|{item}|{warehouse}|{day}|5|{cents}e-2|{}", dice.text(24, 24)));
            }
        }
    }
    tables
}

/// `district` is the first two fields of the row.
fn customer_row(size: Size, district: &str, id: i32, dice: &Dice) -> String {
    let name = last_name(if id <= size.names() { id - 1 } else { dice.skewed(255, 0, size.names() - 1) });
    let (credit, discount) = (if dice.0.chance(0.1) { "BC" } else { "GC" }, dice.between(0, 5_000));
    let (first, address, data) = (dice.text(8, 16), dice.text(57, 87), dice.text(300, 500));
    format!("{district}|{id}|{first}|{name}|{address}|{DAY}|{credit}|50000|{discount}e-4|-10|10|1|0|{data}")
}

/// Each condition's description, and a query for the rows that break it. The eleventh holds only until the first delivery, and is
/// left out.
pub fn conditions() -> impl Iterator<Item = (&'static str, &'static str)> {
    let describe = |query: &'static str| query.trim_start_matches(['\n', '-', ' ']).lines().next().unwrap_or_default();
    include_str!("tpcc/audit.sql").split(';').map(move |query| (describe(query), query))
}
