//! Databases and tables of cluster version 5 keep their case folding and partition order. New ones follow their locale.

use anyhow::{Context, Result};
use tokio_postgres::Client;

use super::{answers, fixtures, read_everything, rows, tar};
use crate::support::Node;

const FOLDS_ACCENTS: &str = "create extension if not exists citext; select 'É'::citext = 'é'";
const ANY_CASE: &str = "create collation any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false)";
const PATTERNS: &str = "
    create function slug(t text) returns text immutable language sql as $$ select regexp_replace(t, '[ıİ]', 'i', 'gi') $$;
    create table towns (name text, motto text check (motto ~* 'οσ$'), is_dotless bool generated always as (name ~* 'ı') stored);
    create unique index on towns (slug(name));
    insert into towns values ('Izmir', 'λόγος');
    create table marks (mark text) partition by list ((mark ~* 'ı'));
    create table plain_marks partition of marks for values in (false);
    insert into marks values ('I')";

#[tokio::test]
async fn text_rules_change_only_for_new_objects() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let root = directory.path();
    tar(root, "-xf", &fixtures().join("format-5-text-rules.tar.xz"), &[])?;
    let node = Node::start(&root.join("data")).await?;
    let client = node.connect().await?;

    run(&client, &["set cluster setting cluster.preserve_downgrade_option = '5'", "create database held locale 'C'"])
        .await?;
    assert_eq!(partition_of_books(&client, "held").await?, ["held_rest"]);
    assert_eq!(aliased_row(&client, "before").await?, [r#"{"x":null}"#]);
    run(&client, &[ANY_CASE, &hashed_table("old_hash"), PATTERNS]).await?;

    run(&client, &["reset cluster setting cluster.preserve_downgrade_option", "set cluster setting version = '6'"])
        .await?;
    run(&client, &["create database fresh locale 'C'", "create database copied template plain locale 'C'"]).await?;
    assert_eq!(partition_of_books(&client, "fresh").await?, ["fresh_early"]);
    assert_eq!(aliased_row(&client, "after").await?, [r#"{"id":null}"#]);
    for (database, expected) in [("plain", "t"), ("held", "t"), ("copied", "t"), ("fresh", "f")] {
        assert_eq!(rows(&node.connect_to(database).await?, FOLDS_ACCENTS).await?, [expected], "{database}");
    }

    assert_eq!(answers(&node, "text-rules").await?, std::fs::read_to_string(root.join("answers"))?);
    assert_eq!(rows(&client, "select query from searches where query < 'c' order by 1").await?, ["'d'", "'a'"]);
    assert_eq!(rows(&client, "select pg_stat_get_live_tuples(0::oid)").await?, ["-7"]);

    check_hashes(&client).await?;
    check_patterns(&client).await?;
    check_restore(&node).await?;
    read_everything(&node).await?;
    drop(client);
    node.stop().await
}

fn hashed_table(name: &str) -> String {
    format!(
        "create table {name} (name text collate any_case) partition by hash (name);
         create table {name}_0 partition of {name} for values with (modulus 2, remainder 0);
         create table {name}_1 partition of {name} for values with (modulus 2, remainder 1)"
    )
}

/// Older tables keep their routing, and pg_dump is told to load them through their roots.
async fn check_hashes(client: &Client) -> Result<()> {
    run(
        client,
        &[&hashed_table("new_hash"), "insert into old_hash_0 values ('a')", "insert into new_hash_1 values ('a')"],
    )
    .await?;

    let through_root =
        "select partrelid::regclass::text from pg_partitioned_table where 10070 = any (partclass) order by 1";
    assert_eq!(rows(client, through_root).await?, ["held", "new_hash", "old_hash", "searches", "shelves"]);
    Ok(())
}

/// Keys, checks, generated columns and partitions that depend on the case pairs of regular expressions stay valid.
async fn check_patterns(client: &Client) -> Result<()> {
    let duplicate = "insert into towns values ('Izmir') on conflict do nothing returning name";
    assert_eq!(rows(client, duplicate).await?, Vec::<String>::new());
    let update = "update towns set name = name, motto = motto where slug(name) = 'Izmir' returning is_dotless";
    assert_eq!(rows(client, update).await?, ["f"]);

    // A dump loads the rows of a partition into a new table.
    let reload = "create table reloaded (mark text) partition by list ((mark ~* 'ı'));
        create table plain_reloaded partition of reloaded for values in (false);
        insert into plain_reloaded table plain_marks returning mark";
    assert_eq!(rows(client, reload).await?, ["I"]);
    Ok(())
}

async fn aliased_row(client: &Client, name: &str) -> Result<Vec<String>> {
    let script = format!(
        "create table {name}_rows as select null::int as id;
         create view {name}_view as select to_json(a) from {name}_rows a (x); table {name}_view"
    );
    Ok(rows(client, &script).await?)
}

async fn partition_of_books(client: &Client, table: &str) -> Result<Vec<String>> {
    let script = format!(
        "create table {table} (label label) partition by range (label);
         create table {table}_early partition of {table} for values from ('(a)') to ('(d)');
         create table {table}_rest partition of {table} default;
         insert into {table} values ('(Books)') returning tableoid::regclass"
    );
    Ok(rows(client, &script).await?)
}

/// A restored table takes the rules of its new database, unless rows would have to move or keys would collide.
async fn check_restore(node: &Node) -> Result<()> {
    let client = node.connect_to("fresh").await?;
    let restore = |table: &str, database: &str| {
        format!("restore table {table} from latest in 'nodelocal://1/rules' with into_db = '{database}'")
    };
    let backup = "backup database plain, fresh into 'nodelocal://1/rules'";
    let related =
        "create table staff (name citext primary key, boss citext references staff, nick citext unique deferrable);
        insert into staff values ('Émile', 'ÉMILE', 'É');
        create table orphans (name citext primary key, boss citext references orphans);
        insert into orphans values ('Émile', 'émile')";
    run(&node.connect_to("plain").await?, &[related]).await?;

    run(&client, &[backup, &restore("plain.public.names", "fresh"), "insert into names values ('émile')", backup])
        .await?;
    assert_eq!(rows(&client, "select name from names where name = 'ÉMILE' and note % 'l phant'").await?, ["Émile"]);

    run(&client, &[&restore("plain.public.staff", "fresh")]).await?;
    assert_eq!(rows(&client, "select nick from staff where name = boss").await?, ["É"]);

    for (table, database, code) in [
        ("plain.public.orphans", "fresh", "23514"),
        ("plain.public.hashed", "fresh", "23514"),
        ("fresh.public.names", "held", "23505"),
    ] {
        let error = client.batch_execute(&restore(table, database)).await.expect_err(table);
        assert_eq!(error.code().map(|state| state.code()), Some(code), "{error:?}");
    }
    Ok(())
}

async fn run(client: &Client, statements: &[&str]) -> Result<()> {
    for statement in statements {
        client.batch_execute(statement).await.with_context(|| (*statement).to_owned())?;
    }
    Ok(())
}
