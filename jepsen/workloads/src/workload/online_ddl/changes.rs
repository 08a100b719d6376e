//! The schema changes of the workload.

/// A property of the schema that the workload switches on and off. All are off at the start.
pub(super) struct Change {
    /// The FROM clause of a query that has a row while the property is on.
    pub probe: &'static str,
    /// Switches it on. Statements before a semicolon prepare that, and may have been run before.
    pub on: &'static str,
    /// Switches it off. `None` if `on` must always fail, because of rows 0 and 1.
    pub off: Option<&'static str>,
}

pub(super) const CHANGES: &[Change] = &[
    Change {
        probe: "indexes WHERE name = 'evolving_a'",
        on: "CREATE INDEX evolving_a ON evolving (a)",
        off: Some("DROP INDEX evolving_a"),
    },
    Change {
        probe: "indexes WHERE name = 'evolving_b'",
        on: "CREATE UNIQUE INDEX CONCURRENTLY evolving_b ON evolving (b)",
        off: Some("DROP INDEX CONCURRENTLY evolving_b"),
    },
    Change {
        probe: "pg_constraint WHERE conname = 'evolving_unique' AND convalidated",
        on: "ALTER TABLE evolving ADD CONSTRAINT evolving_unique UNIQUE (b, a)",
        off: Some("ALTER TABLE evolving DROP CONSTRAINT evolving_unique"),
    },
    Change {
        probe: "pg_constraint WHERE conname = 'evolving_check' AND convalidated",
        on: "ALTER TABLE evolving ADD CONSTRAINT evolving_check CHECK (a < 5)",
        off: Some("ALTER TABLE evolving DROP CONSTRAINT evolving_check"),
    },
    Change {
        probe: "pg_constraint WHERE conname = 'evolving_fk' AND convalidated",
        on: "ALTER TABLE evolving ADD CONSTRAINT evolving_fk FOREIGN KEY (a) REFERENCES classes",
        off: Some("ALTER TABLE evolving DROP CONSTRAINT evolving_fk"),
    },
    Change {
        probe: "pg_constraint WHERE conname = 'evolving_late' AND convalidated",
        on: "ALTER TABLE evolving ADD CONSTRAINT evolving_late CHECK (a <> 5) NOT VALID; \
             ALTER TABLE evolving VALIDATE CONSTRAINT evolving_late",
        off: Some("ALTER TABLE evolving DROP CONSTRAINT evolving_late"),
    },
    Change {
        probe: "columns WHERE attname = 'b' AND attnotnull",
        on: "ALTER TABLE evolving ALTER b SET NOT NULL",
        off: Some("ALTER TABLE evolving ALTER b DROP NOT NULL"),
    },
    Change {
        probe: "columns WHERE attname = 'c'",
        on: "ALTER TABLE evolving ADD c int GENERATED ALWAYS AS (a + 1) STORED",
        off: Some("ALTER TABLE evolving DROP c"),
    },
    Change {
        probe: "columns WHERE attname = 'd'",
        on: "ALTER TABLE evolving ADD d int NOT NULL DEFAULT floor(random()) - 1",
        off: Some("ALTER TABLE evolving DROP d"),
    },
    Change {
        probe: "columns WHERE attname = 'b' AND atttypid = 'numeric'::regtype",
        on: "ALTER TABLE evolving ALTER b TYPE numeric",
        off: Some("ALTER TABLE evolving ALTER b TYPE int"),
    },
    Change {
        probe: "pg_constraint WHERE conname = 'evolving_pkey' AND conkey[1] = 2",
        on: "ALTER TABLE evolving DROP CONSTRAINT evolving_pkey, ADD PRIMARY KEY (k)",
        off: Some("ALTER TABLE evolving DROP CONSTRAINT evolving_pkey, ADD PRIMARY KEY (id)"),
    },
    Change {
        probe: "indexes WHERE name = 'evolving_duplicate'",
        on: "CREATE UNIQUE INDEX evolving_duplicate ON evolving (greatest(id, 1))",
        off: None,
    },
    Change {
        probe: "pg_constraint WHERE conname = 'evolving_violated' AND convalidated",
        on: "ALTER TABLE evolving ADD CONSTRAINT evolving_violated CHECK (id <> 0)",
        off: None,
    },
    Change {
        probe: "columns WHERE attname = 'k' AND atttypid = 'bigint'::regtype",
        on: "ALTER TABLE evolving ALTER k TYPE bigint USING k + 0 / id",
        off: None,
    },
];

/// Returns one row, with 1 for each property that is on and 0 for the others.
pub(super) fn schema_query() -> String {
    let probes: Vec<String> = CHANGES.iter().map(|change| format!("(SELECT count(*) FROM {})", change.probe)).collect();
    format!(
        "WITH columns AS MATERIALIZED (SELECT * FROM pg_attribute WHERE attrelid = 'evolving'::regclass), \
         indexes AS (SELECT indexrelid::regclass::text AS name FROM pg_index WHERE indisvalid) SELECT {}",
        probes.join(", ")
    )
}
