//! The 22 queries of TPC-H with the values of its validation run. The figures are no TPC results.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::connect;
use tokio_postgres::{Client, SimpleQueryMessage};
use tpchgen::generators::{
    CustomerGenerator, LineItemGenerator, NationGenerator, OrderGenerator, PartGenerator, PartSuppGenerator,
    RegionGenerator, SupplierGenerator,
};

use super::load::with_values;
use super::queries::{Answer, ask, compare, copy_at_once};
use super::subject::Subject;

/// Creates the eight tables.
pub const TABLES: &str = "
    CREATE TABLE region (r_regionkey int PRIMARY KEY, r_name char(25), r_comment varchar(152));
    CREATE TABLE nation (n_nationkey int PRIMARY KEY, n_name char(25), n_regionkey int, n_comment varchar(152));
    CREATE TABLE part (p_partkey int PRIMARY KEY, p_name varchar(55), p_mfgr char(25), p_brand char(10), p_type varchar(25),
        p_size int, p_container char(10), p_retailprice numeric(15, 2), p_comment varchar(23));
    CREATE TABLE supplier (s_suppkey int PRIMARY KEY, s_name char(25), s_address varchar(40), s_nationkey int, s_phone char(15),
        s_acctbal numeric(15, 2), s_comment varchar(101));
    CREATE TABLE partsupp (ps_partkey int, ps_suppkey int, ps_availqty int, ps_supplycost numeric(15, 2), ps_comment varchar(199),
        PRIMARY KEY (ps_partkey, ps_suppkey));
    CREATE TABLE customer (c_custkey int PRIMARY KEY, c_name varchar(25), c_address varchar(40), c_nationkey int, c_phone char(15),
        c_acctbal numeric(15, 2), c_mktsegment char(10), c_comment varchar(117));
    CREATE TABLE orders (o_orderkey int PRIMARY KEY, o_custkey int, o_orderstatus char(1), o_totalprice numeric(15, 2),
        o_orderdate date, o_orderpriority char(15), o_clerk char(15), o_shippriority int, o_comment varchar(79));
    CREATE TABLE lineitem (l_orderkey int, l_partkey int, l_suppkey int, l_linenumber int, l_quantity numeric(15, 2),
        l_extendedprice numeric(15, 2), l_discount numeric(15, 2), l_tax numeric(15, 2), l_returnflag char(1), l_linestatus char(1),
        l_shipdate date, l_commitdate date, l_receiptdate date, l_shipinstruct char(25), l_shipmode char(10), l_comment varchar(44),
        PRIMARY KEY (l_orderkey, l_linenumber))";

/// Without it PostgreSQL takes minutes for the correlated subqueries of Q17 and Q20.
const INDEX: &str = "CREATE INDEX ON lineitem (l_partkey, l_suppkey)";

/// What stands for the marks of each query, parted by commas. SF is the scale factor.
const VALUES: [&str; 22] = [
    "90",
    "15,BRASS,EUROPE",
    "BUILDING,1995-03-15",
    "1993-07-01",
    "ASIA,1994-01-01",
    "1994-01-01,0.06,24",
    "FRANCE,GERMANY",
    "BRAZIL,AMERICA,ECONOMY ANODIZED STEEL",
    "green",
    "1993-10-01",
    "GERMANY,0.0001 / SF",
    "MAIL,SHIP,1994-01-01",
    "special,requests",
    "1995-09-01",
    "1996-01-01",
    "Brand#45,MEDIUM POLISHED,49,14,23,45,19,3,36,9",
    "Brand#23,MED BOX",
    "300",
    "Brand#12,Brand#23,Brand#34,1,10,20",
    "forest,1994-01-01,CANADA",
    "SAUDI ARABIA",
    "13,31,23,29,30,18,17",
];

/// Makes the tables, and asks each query.
pub(super) async fn measure(subjects: &[&Subject], scale: f64, runs: u16) -> Result<Vec<Vec<Answer>>> {
    let mut clients = Vec::new();
    for subject in subjects {
        clients.push(load(subject.port(), scale).await?);
        subject.wait_until_idle().await?;
    }
    ask(&clients, &queries(scale)?, runs).await
}

async fn load(port: u16, scale: f64) -> Result<Client> {
    let client = connect(port).await?;
    let begun = Instant::now();
    client.batch_execute(&format!("BEGIN; {TABLES}")).await?;
    copy_at_once(&client, "region", RegionGenerator::new(scale, 1, 1)).await?;
    copy_at_once(&client, "nation", NationGenerator::new(scale, 1, 1)).await?;
    copy_at_once(&client, "part", PartGenerator::new(scale, 1, 1)).await?;
    copy_at_once(&client, "supplier", SupplierGenerator::new(scale, 1, 1)).await?;
    copy_at_once(&client, "partsupp", PartSuppGenerator::new(scale, 1, 1)).await?;
    copy_at_once(&client, "customer", CustomerGenerator::new(scale, 1, 1)).await?;
    copy_at_once(&client, "orders", OrderGenerator::new(scale, 1, 1)).await?;
    copy_at_once(&client, "lineitem", LineItemGenerator::new(scale, 1, 1)).await?;
    client.batch_execute("COMMIT").await?;
    let loaded = begun.elapsed();
    client.batch_execute(INDEX).await?;
    println!(
        "  TPC-H was loaded in {loaded:.1?}, in the transaction that made its tables; its index took {:.1?}",
        begun.elapsed() - loaded
    );
    client.batch_execute("VACUUM ANALYZE").await?;
    Ok(client)
}

/// Gives each of three regions the leases of a third of the two large tables, and asks each query with `distsql` and without.
/// REQUIRES: the tables are there.
pub(super) async fn over_nodes(port: u16, scale: f64, regions: [&str; 3], runs: u16) -> Result<()> {
    const ORDER_KEYS_A_SCALE: f64 = 6e6;
    let client = connect(port).await?;
    let [one, two] = [1.0, 2.0].map(|thirds| (scale * ORDER_KEYS_A_SCALE * thirds / 3.0).round());
    for (table, key) in [("orders", "o_orderkey"), ("lineitem", "l_orderkey")] {
        let partition = format!(
            "ALTER TABLE {table} PARTITION BY RANGE ({key}) (PARTITION p0 VALUES FROM (MINVALUE) TO ({one}),
                PARTITION p1 VALUES FROM ({one}) TO ({two}), PARTITION p2 VALUES FROM ({two}) TO (MAXVALUE))"
        );
        client.batch_execute(&partition).await?;
        for (third, region) in regions.iter().enumerate() {
            let zone = format!("CONFIGURE ZONE USING lease_preferences = '[[+region={region}]]'");
            client.batch_execute(&format!("ALTER PARTITION p{third} OF TABLE {table} {zone}")).await?;
        }
        wait_for_three_leaseholders(&client, table).await?;
    }
    let undistributed = connect(port).await?;
    undistributed.batch_execute("SET distsql = off").await?;
    let answers = ask(&[client, undistributed], &queries(scale)?, runs).await?;
    let title = format!("TPC-H at scale factor {scale}, the leases of orders and lineitem on three nodes");
    compare(&title, &answers[0], "with distsql = off", &answers[1])
}

/// And until no lease has moved for a while.
async fn wait_for_three_leaseholders(client: &Client, table: &str) -> Result<()> {
    const PATIENCE: Duration = Duration::from_secs(120);
    let holder = |message| match message {
        SimpleQueryMessage::Row(row) => row.get("leaseholder").map(str::to_owned),
        _ => None,
    };
    let (begun, mut former) = (Instant::now(), Vec::new());
    loop {
        // A range that nobody reads has no lease.
        client.batch_execute(&format!("SELECT count(*) FROM {table}")).await?;
        let ranges = client.simple_query(&format!("SHOW RANGES FROM TABLE {table}")).await?;
        let leases = Vec::from_iter(ranges.into_iter().filter_map(holder));
        if leases == former && BTreeSet::from_iter(&leases).len() == 3 {
            return Ok(());
        }
        ensure!(begun.elapsed() < PATIENCE, "the leases of {table} stay at {leases:?}");
        former = leases;
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
}

/// The name and text of each query.
/// The name and text of each query at this scale factor.
pub fn queries(scale: f64) -> Result<Vec<(String, String)>> {
    let mut queries = Vec::new();
    for (number, values) in (1..).zip(VALUES) {
        let template = tpchgen::q_and_a::queries::query(number).context("TPC-H has 22 queries")?;
        let values = values.replace("SF", &scale.to_string());
        let query = with_values(&as_one_query(template), ':', &values.split(',').collect::<Vec<_>>());
        queries.push((format!("Q{number}"), query));
    }
    Ok(queries)
}

/// Q15's view becomes a WITH query, as in the specification's variant; Q1's interval loses a precision that PostgreSQL does not read.
fn as_one_query(template: &str) -> String {
    match template.split(';').collect::<Vec<_>>()[..] {
        [view, query, _, _] => {
            let view = view.replacen("create view", "with", 1).replacen(" as", " as (", 1);
            format!("{view}) {query}").replace("revenue:s", "revenue")
        }
        _ => template.replace("day (3)", "day"),
    }
}
