//! Objects of an earlier release whose names have since been built in.

use std::fs;

use anyhow::{Context, Result};

use super::{answers, fixtures, migrate, read_everything, rows, tar};
use crate::support::Node;

/// Statements that run after the migration, and their results.
const CHANGES: &[(&str, &str)] = &[
    ("create or replace function hashtext(text) returns int immutable language sql as 'select 2'", ""),
    ("select hashtext('a'), pg_catalog.hashtext('a'), hashint2(1::int2)", "2|1075015857|1"),
    ("create table mixed (t text check (pg_catalog.hashtext(t) > 2), id pg_catalog.xid8)", ""),
    ("create index on mixed (hashtext(t), bucket(t), pg_catalog.hashtext(t))", ""),
    ("insert into mixed values ('a', '1')", ""),
    ("alter table mixed alter t type varchar(5)", ""),
    ("select t from mixed where hashtext(t) = 2 and bucket(t) = 102", "a"),
    ("select format_type('pg_catalog.xid8'::regtype, null)", "pg_catalog.xid8"),
    ("create view jobs as select 1 from pg_catalog.pg_jobs", ""),
    ("select pg_get_viewdef('jobs') like '%pg_catalog.pg_jobs%'", "t"),
    ("alter function hashint8(numeric) rename to hashint4", ""),
    ("select hashint4(1) = pg_catalog.hashint4(1)", "t"),
    ("drop function setseed(float8)", ""),
    ("create function setseed(float8) returns int language sql as 'select 1'", ""),
    ("select pg_typeof(setseed(0)), public.setseed(0)", "void|1"),
];

#[tokio::test]
async fn older_objects_keep_their_names() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let root = directory.path();
    tar(root, "-xf", &fixtures().join("format-4-taken-names.tar.xz"), &[])?;
    let expected = fs::read_to_string(root.join("answers"))?;

    let node = Node::start(&root.join("data")).await?;
    let client = node.connect().await?;
    client.batch_execute("set cluster setting cluster.preserve_downgrade_option = '4'").await?;
    client.batch_execute("create function hashint2(int2) returns int language sql as 'select 1'").await?;
    assert_eq!(answers(&node, "taken-names").await?, expected);

    let refused = client.batch_execute("create view sizes as select pg_column_size(1)").await;
    assert_eq!(refused.expect_err("version 4 lacks it").code().map(|state| state.code()), Some("0A000"));

    migrate(&client).await?;
    assert_eq!(answers(&node, "taken-names").await?, expected);
    for (statement, result) in CHANGES {
        assert_eq!(rows(&client, statement).await.context(*statement)?.concat(), *result, "{statement}");
    }
    read_everything(&node).await?;
    drop(client);
    node.stop().await
}
