//! One client of TPC-C. Amounts travel as cents.

use clock::Random;
use tokio_postgres::Error;

use super::{CUSTOMERS, DISTRICTS, Dice, ITEMS, last_name};
use crate::closed_loop::{Connection, Operation};

const WAREHOUSE_TAX: &str = "SELECT w_tax FROM warehouse WHERE w_id = $1";
const TAKE_NUMBER: &str = "UPDATE district SET d_next_o_id = d_next_o_id + 1 WHERE d_w_id = $1 AND d_id = $2 RETURNING d_next_o_id - 1, d_tax";
const CUSTOMER: &str = "SELECT c_first, c_last, c_credit, c_discount, c_balance FROM customer
    WHERE c_w_id = $1 AND c_d_id = $2 AND c_id = $3";
const ADD_ORDER: &str = "INSERT INTO orders VALUES ($1, $2, $3, $4, localtimestamp, NULL, $5, $6)";
const ADD_NEW_ORDER: &str = "INSERT INTO new_order VALUES ($1, $2, $3)";
const ITEM: &str = "SELECT (i_price * 100)::int, i_name, i_data FROM item WHERE i_id = $1";
const TAKE_STOCK: &str =
    "UPDATE stock SET s_quantity = s_quantity - $3 + CASE WHEN s_quantity < $3 + 10 THEN 91 ELSE 0 END,
    s_ytd = s_ytd + $3, s_order_cnt = s_order_cnt + 1, s_remote_cnt = s_remote_cnt + (s_w_id <> $4)::int
    WHERE s_w_id = $1 AND s_i_id = $2 RETURNING substr(s_dists, 24 * $5 - 23, 24), s_data";
const ADD_LINE: &str = "INSERT INTO order_line VALUES ($1, $2, $3, $4, $5, $6, NULL, $7, $8::int * 0.01, $9)";

const PAY_WAREHOUSE: &str =
    "UPDATE warehouse SET w_ytd = w_ytd + $2::int * 0.01 WHERE w_id = $1 RETURNING w_name, w_address";
const PAY_DISTRICT: &str =
    "UPDATE district SET d_ytd = d_ytd + $3::int * 0.01 WHERE d_w_id = $1 AND d_id = $2 RETURNING d_name, d_address";
const BY_NAME: &str = "SELECT c_id FROM customer WHERE c_w_id = $1 AND c_d_id = $2 AND c_last = $3 ORDER BY c_first";
const PAY_CUSTOMER: &str = "UPDATE customer SET c_balance = c_balance - $4::int * 0.01, c_ytd_payment = c_ytd_payment + $4 * 0.01,
    c_payment_cnt = c_payment_cnt + 1,
    c_data = CASE c_credit WHEN 'BC' THEN left(concat_ws(' ', c_id, c_d_id, c_w_id, $4, c_data), 500) ELSE c_data END
    WHERE c_w_id = $1 AND c_d_id = $2 AND c_id = $3 RETURNING c_first, c_last, c_address, c_since, c_credit_lim, c_balance";
const ADD_HISTORY: &str = "INSERT INTO history VALUES ($1, $2, $3, $4, $5, localtimestamp, $6::int * 0.01, $7)";

const LAST_ORDER: &str = "SELECT o_id, o_entry_d, o_carrier_id FROM orders
    WHERE o_w_id = $1 AND o_d_id = $2 AND o_c_id = $3 ORDER BY o_id DESC LIMIT 1";
const LINES: &str = "SELECT ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d FROM order_line
    WHERE ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id = $3";

const OLDEST_NEW: &str = "SELECT no_o_id FROM new_order WHERE no_w_id = $1 AND no_d_id = $2 ORDER BY no_o_id LIMIT 1";
const REMOVE_NEW: &str = "DELETE FROM new_order WHERE no_w_id = $1 AND no_d_id = $2 AND no_o_id = $3";
const CARRY: &str =
    "UPDATE orders SET o_carrier_id = $4 WHERE o_w_id = $1 AND o_d_id = $2 AND o_id = $3 RETURNING o_c_id";
const DELIVER: &str = "UPDATE order_line SET ol_delivery_d = localtimestamp
    WHERE ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id = $3 RETURNING (ol_amount * 100)::int";
const CHARGE: &str = "UPDATE customer SET c_balance = c_balance + $4::int * 0.01, c_delivery_cnt = c_delivery_cnt + 1
    WHERE c_w_id = $1 AND c_d_id = $2 AND c_id = $3";

const NEXT_NUMBER: &str = "SELECT d_next_o_id FROM district WHERE d_w_id = $1 AND d_id = $2";
const LOW_STOCK: &str = "SELECT count(DISTINCT s_i_id) FROM order_line JOIN stock ON s_w_id = $1 AND s_i_id = ol_i_id
    WHERE ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id BETWEEN $3 - 20 AND $3 - 1 AND s_quantity < $4";

pub(crate) struct Terminal {
    dice: Dice,
    home: i32,
    warehouses: i32,
}

impl Operation for Terminal {
    async fn once(&mut self, connection: &mut Connection) -> Result<(), Error> {
        let (kind, district) = (self.dice.between(1, 100), self.dice.between(1, DISTRICTS));
        connection.client.batch_execute(if kind > 92 { "BEGIN READ ONLY" } else { "BEGIN" }).await?;
        match kind {
            ..=45 if self.new_order(connection, district).await? => {}
            ..=45 => return connection.client.batch_execute("ROLLBACK").await,
            46..=88 => self.payment(connection, district).await?,
            89..=92 => self.delivery(connection).await?,
            93..=96 => self.order_status(connection, district).await?,
            _ => self.stock_level(connection, district).await?,
        }
        connection.client.batch_execute("COMMIT").await
    }
}

impl Terminal {
    /// Clients take the warehouses in turn.
    pub fn new(number: usize, warehouses: i32, random: Random) -> Self {
        Terminal { dice: Dice(random), home: number as i32 % warehouses + 1, warehouses }
    }

    /// Its own, or with this probability another, if there is one.
    fn warehouse(&self, remote: f64) -> i32 {
        match self.warehouses > 1 && self.dice.0.chance(remote) {
            true => (self.home + self.dice.between(0, self.warehouses - 2)) % self.warehouses + 1,
            false => self.home,
        }
    }

    /// Mostly the middle one of those that have some name.
    async fn customer(&self, connection: &mut Connection, warehouse: i32, district: i32) -> Result<i32, Error> {
        if self.dice.0.chance(0.4) {
            return Ok(self.dice.skewed(1_023, 1, CUSTOMERS));
        }
        let named =
            connection.query(BY_NAME, &[&warehouse, &district, &last_name(self.dice.skewed(255, 0, 999))]).await?;
        named[(named.len() - 1) / 2].try_get(0)
    }

    /// Answers whether all its items exist; one order in a hundred names one that does not.
    async fn new_order(&self, connection: &mut Connection, district: i32) -> Result<bool, Error> {
        let Terminal { dice, home, .. } = self;
        let (customer, count) = (dice.skewed(1_023, 1, CUSTOMERS), dice.between(5, 15));
        let mut lines = Vec::from_iter((0..count).map(|_| (dice.skewed(8_191, 1, ITEMS), self.warehouse(0.01))));
        if dice.0.chance(0.01) {
            lines[0].0 = ITEMS + 1;
        }
        lines.sort_unstable();
        let is_local = lines.iter().all(|(_, supplier)| supplier == home);
        let order: i32 = connection.query(TAKE_NUMBER, &[home, &district]).await?[0].try_get(0)?;
        connection.query(WAREHOUSE_TAX, &[home]).await?;
        connection.query(CUSTOMER, &[home, &district, &customer]).await?;
        connection.query(ADD_ORDER, &[home, &district, &order, &customer, &count, &is_local]).await?;
        connection.query(ADD_NEW_ORDER, &[home, &district, &order]).await?;
        for (number, (item, supplier)) in (1_i32..).zip(lines) {
            let Some(found) = connection.query(ITEM, &[&item]).await?.pop() else { return Ok(false) };
            let quantity = dice.between(1, 10);
            let stock = connection.query(TAKE_STOCK, &[&supplier, &item, &quantity, home, &district]).await?;
            let (cents, info) = (quantity * found.try_get::<_, i32>(0)?, stock[0].try_get::<_, &str>(0)?);
            connection
                .query(ADD_LINE, &[home, &district, &order, &number, &item, &supplier, &quantity, &cents, &info])
                .await?;
        }
        Ok(true)
    }

    async fn payment(&self, connection: &mut Connection, district: i32) -> Result<(), Error> {
        let (home, cents, from) = (&self.home, self.dice.between(100, 500_000), self.warehouse(0.15));
        let from_district = if from == *home { district } else { self.dice.between(1, DISTRICTS) };
        let mut names: String = connection.query(PAY_WAREHOUSE, &[home, &cents]).await?[0].try_get(0)?;
        names.extend(["    ", connection.query(PAY_DISTRICT, &[home, &district, &cents]).await?[0].try_get(0)?]);
        let customer = self.customer(connection, from, from_district).await?;
        connection.query(PAY_CUSTOMER, &[&from, &from_district, &customer, &cents]).await?;
        connection
            .query(ADD_HISTORY, &[&from, &from_district, &customer, home, &district, &cents, &names])
            .await
            .map(drop)
    }

    async fn order_status(&self, connection: &mut Connection, district: i32) -> Result<(), Error> {
        let (home, customer) = (&self.home, self.customer(connection, self.home, district).await?);
        connection.query(CUSTOMER, &[home, &district, &customer]).await?;
        let order: i32 = connection.query(LAST_ORDER, &[home, &district, &customer]).await?[0].try_get(0)?;
        connection.query(LINES, &[home, &district, &order]).await.map(drop)
    }

    async fn delivery(&self, connection: &mut Connection) -> Result<(), Error> {
        let (home, carrier) = (&self.home, self.dice.between(1, 10));
        for district in 1..=DISTRICTS {
            let Some(oldest) = connection.query(OLDEST_NEW, &[home, &district]).await?.pop() else { continue };
            let order: i32 = oldest.try_get(0)?;
            connection.query(REMOVE_NEW, &[home, &district, &order]).await?;
            let customer: i32 = connection.query(CARRY, &[home, &district, &order, &carrier]).await?[0].try_get(0)?;
            let lines = connection.query(DELIVER, &[home, &district, &order]).await?;
            let cents = lines.iter().map(|line| line.try_get::<_, i32>(0)).sum::<Result<i32, _>>()?;
            connection.query(CHARGE, &[home, &district, &customer, &cents]).await?;
        }
        Ok(())
    }

    async fn stock_level(&self, connection: &mut Connection, district: i32) -> Result<(), Error> {
        let next: i32 = connection.query(NEXT_NUMBER, &[&self.home, &district]).await?[0].try_get(0)?;
        connection.query(LOW_STOCK, &[&self.home, &district, &next, &self.dice.between(10, 20)]).await.map(drop)
    }
}
