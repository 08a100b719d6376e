//! One client of TPC-C. Amounts travel as cents.

use clock::Random;

use super::{DISTRICTS, Dice, Size, last_name};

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

/// A parameter or a result.
#[derive(Clone, Debug)]
pub enum Value {
    /// An `integer`.
    Int(i32),
    /// A `boolean`.
    Bool(bool),
    /// A `text`.
    Text(String),
}

/// A connection, as a terminal needs it.
pub trait Session: Send {
    /// Why a statement fails.
    type Error: Send;

    /// Runs a statement that has no parameters.
    fn execute(&mut self, text: &'static str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Runs a statement, and returns the first column of its rows. Only `integer` and text values need to be exact.
    fn first_column(
        &mut self,
        text: &'static str,
        values: &[Value],
    ) -> impl Future<Output = Result<Vec<Value>, Self::Error>> + Send;
}

/// One client.
pub struct Terminal {
    dice: Dice,
    home: i32,
    size: Size,
}

impl Value {
    fn int(&self) -> i32 {
        let Value::Int(number) = self else { panic!("{self:?} is no integer") };
        *number
    }

    fn text(&self) -> &str {
        let Value::Text(text) = self else { panic!("{self:?} is no text") };
        text
    }
}

/// Runs a statement whose parameters are integers.
async fn query<S: Session, const N: usize>(
    session: &mut S,
    text: &'static str,
    numbers: [i32; N],
) -> Result<Vec<Value>, S::Error> {
    session.first_column(text, &numbers.map(Value::Int)).await
}

/// The same with a last parameter of another type.
async fn query_with<S: Session, const N: usize>(
    session: &mut S,
    text: &'static str,
    numbers: [i32; N],
    last: Value,
) -> Result<Vec<Value>, S::Error> {
    let values = Vec::from_iter(numbers.map(Value::Int).into_iter().chain([last]));
    session.first_column(text, &values).await
}

impl Terminal {
    /// Clients take the warehouses in turn.
    pub fn new(number: usize, size: Size, random: Random) -> Self {
        Terminal { dice: Dice(random), home: number as i32 % size.warehouses + 1, size }
    }

    /// Runs one transaction of the mix.
    ///
    /// # Errors
    /// That of any statement. The transaction is then left open.
    ///
    /// # Panics
    /// If a row is missing that the load or an earlier transaction has written.
    pub async fn transact<S: Session>(&self, session: &mut S) -> Result<(), S::Error> {
        let (kind, district) = (self.dice.between(1, 100), self.dice.between(1, DISTRICTS));
        session.execute(if kind > 92 { "BEGIN READ ONLY" } else { "BEGIN" }).await?;
        match kind {
            ..=45 if self.new_order(session, district).await? => {}
            ..=45 => return session.execute("ROLLBACK").await,
            46..=88 => self.payment(session, district).await?,
            89..=92 => self.delivery(session).await?,
            93..=96 => self.order_status(session, district).await?,
            _ => self.stock_level(session, district).await?,
        }
        session.execute("COMMIT").await
    }

    /// Its own, or with this probability another, if there is one.
    fn warehouse(&self, remote: f64) -> i32 {
        let warehouses = self.size.warehouses;
        match warehouses > 1 && self.dice.0.chance(remote) {
            true => (self.home + self.dice.between(0, warehouses - 2)) % warehouses + 1,
            false => self.home,
        }
    }

    /// Mostly the middle one of those that have some name.
    async fn customer<S: Session>(&self, session: &mut S, warehouse: i32, district: i32) -> Result<i32, S::Error> {
        if self.dice.0.chance(0.4) {
            return Ok(self.dice.skewed(1_023, 1, self.size.customers));
        }
        let name = last_name(self.dice.skewed(255, 0, self.size.names() - 1));
        let named = query_with(session, BY_NAME, [warehouse, district], Value::Text(name)).await?;
        Ok(named[(named.len() - 1) / 2].int())
    }

    /// Answers whether all its items exist; one order in a hundred names one that does not.
    async fn new_order<S: Session>(&self, session: &mut S, district: i32) -> Result<bool, S::Error> {
        let Terminal { ref dice, home, size } = *self;
        let (customer, count) = (dice.skewed(1_023, 1, size.customers), dice.between(5, 15));
        let mut lines = Vec::from_iter((0..count).map(|_| (dice.skewed(8_191, 1, size.items), self.warehouse(0.01))));
        if dice.0.chance(0.01) {
            lines[0].0 = size.items + 1;
        }
        lines.sort_unstable();
        let is_local = lines.iter().all(|(_, supplier)| *supplier == home);

        let order = query(session, TAKE_NUMBER, [home, district]).await?[0].int();
        query(session, WAREHOUSE_TAX, [home]).await?;
        query(session, CUSTOMER, [home, district, customer]).await?;
        query_with(session, ADD_ORDER, [home, district, order, customer, count], Value::Bool(is_local)).await?;
        query(session, ADD_NEW_ORDER, [home, district, order]).await?;
        for (number, (item, supplier)) in (1..).zip(lines) {
            let Some(price) = query(session, ITEM, [item]).await?.pop() else { return Ok(false) };
            let quantity = dice.between(1, 10);
            let info = query(session, TAKE_STOCK, [supplier, item, quantity, home, district]).await?.remove(0);
            let line = [home, district, order, number, item, supplier, quantity, quantity * price.int()];
            query_with(session, ADD_LINE, line, info).await?;
        }
        Ok(true)
    }

    async fn payment<S: Session>(&self, session: &mut S, district: i32) -> Result<(), S::Error> {
        let (home, cents, from) = (self.home, self.dice.between(100, 500_000), self.warehouse(0.15));
        let from_district = if from == home { district } else { self.dice.between(1, DISTRICTS) };

        let warehouse_name = query(session, PAY_WAREHOUSE, [home, cents]).await?.remove(0);
        let district_name = query(session, PAY_DISTRICT, [home, district, cents]).await?.remove(0);
        let customer = self.customer(session, from, from_district).await?;
        query(session, PAY_CUSTOMER, [from, from_district, customer, cents]).await?;

        let names = Value::Text(format!("{}    {}", warehouse_name.text(), district_name.text()));
        query_with(session, ADD_HISTORY, [from, from_district, customer, home, district, cents], names).await.map(drop)
    }

    async fn order_status<S: Session>(&self, session: &mut S, district: i32) -> Result<(), S::Error> {
        let (home, customer) = (self.home, self.customer(session, self.home, district).await?);
        query(session, CUSTOMER, [home, district, customer]).await?;
        let order = query(session, LAST_ORDER, [home, district, customer]).await?[0].int();
        query(session, LINES, [home, district, order]).await.map(drop)
    }

    async fn delivery<S: Session>(&self, session: &mut S) -> Result<(), S::Error> {
        let (home, carrier) = (self.home, self.dice.between(1, 10));
        for district in 1..=DISTRICTS {
            let Some(oldest) = query(session, OLDEST_NEW, [home, district]).await?.pop() else { continue };
            let order = oldest.int();
            query(session, REMOVE_NEW, [home, district, order]).await?;
            let customer = query(session, CARRY, [home, district, order, carrier]).await?[0].int();
            let cents = query(session, DELIVER, [home, district, order]).await?.iter().map(Value::int).sum();
            query(session, CHARGE, [home, district, customer, cents]).await?;
        }
        Ok(())
    }

    async fn stock_level<S: Session>(&self, session: &mut S, district: i32) -> Result<(), S::Error> {
        let next = query(session, NEXT_NUMBER, [self.home, district]).await?[0].int();
        query(session, LOW_STOCK, [self.home, district, next, self.dice.between(10, 20)]).await.map(drop)
    }
}
