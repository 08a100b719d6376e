//! The regions, survival goal and localities of one run, drawn from its seed.

use std::collections::BTreeSet;

use clock::Random;

use super::variant::{TABLES, Variant, choose};
use crate::client::{Database, Failure, run_anywhere};

/// See the module.
pub(super) struct Layout {
    /// The region of each node.
    pub node_regions: Vec<String>,
    /// The primary region comes first.
    pub regions: Vec<String>,
    pub global_table: String,
    pub by_row_table: String,
    pub homed_table: String,
    /// The region of `homed_table`.
    pub home: String,
    survives_region: bool,
}

impl Layout {
    pub async fn draw(variant: &dyn Variant, database: &dyn Database, seed: u64) -> Result<Layout, Failure> {
        let mut node_regions: Vec<String> = Vec::new();
        for node in 0..database.nodes() {
            let rows = database.connect(node).await?.run("SELECT gateway_region()").await?;
            node_regions.push(rows.into_iter().flatten().flatten().collect());
        }
        let mut regions = Vec::from_iter(BTreeSet::from_iter(node_regions.iter().cloned()));
        if regions.len() < 2 {
            return Err(Failure {
                code: None,
                message: "this workload needs nodes in at least two regions".to_owned(),
            });
        }

        let random = Random::from_seed(seed).fork("layout");
        let primary = random.range(0, regions.len() as u64) as usize;
        regions.swap(0, primary);

        // The goals differ most where there is room for five voters, at most two of them in one region.
        let voters = |region: &String| node_regions.iter().filter(|own| *own == region).count().min(2);
        let share = if regions.iter().map(voters).sum::<usize>() >= 5 { 0.8 } else { 0.3 };
        let survives_region = regions.len() >= 3 && random.chance(share);

        let (by_row, step) = (variant.by_row_table(&random), random.range(1, TABLES));
        Ok(Layout {
            by_row_table: variant.table(by_row),
            global_table: variant.table((by_row + step) % TABLES),
            homed_table: variant.table((by_row + 2 * step) % TABLES),
            home: choose(&random, &regions).clone(),
            node_regions,
            regions,
            survives_region,
        })
    }

    /// Gives the database its regions, and replaces the tables.
    pub async fn create(&self, variant: &dyn Variant, database: &dyn Database) -> Result<(), Failure> {
        let rows = run_anywhere(database, "SELECT quote_ident(current_database())").await?;
        let name: String = rows.into_iter().flatten().flatten().collect();
        let alter = |action: String| format!("ALTER DATABASE {name} {action}");

        let mut statements = vec![alter(format!("PRIMARY REGION \"{}\"", self.regions[0]))];
        statements
            .extend(self.regions[1..].iter().map(|region| alter(format!("ADD REGION IF NOT EXISTS \"{region}\""))));
        statements.push(alter(format!("SURVIVE {} FAILURE", if self.survives_region { "REGION" } else { "ZONE" })));

        for number in 0..TABLES {
            let table = variant.table(number);
            statements.push(format!("DROP TABLE IF EXISTS {table} CASCADE"));
            statements.push(format!(
                "CREATE TABLE {table} ({}) LOCALITY {}",
                variant.columns(number),
                self.locality(&table)
            ));
        }
        statements.extend(variant.contents());

        // One transaction, since each commit of DDL takes several round trips between regions.
        run_anywhere(database, &statements.join("; ")).await.map(drop)
    }

    fn locality(&self, table: &str) -> String {
        if table == self.global_table {
            "GLOBAL".to_owned()
        } else if table == self.by_row_table {
            "REGIONAL BY ROW".to_owned()
        } else {
            format!("REGIONAL BY TABLE IN \"{}\"", self.home)
        }
    }
}
