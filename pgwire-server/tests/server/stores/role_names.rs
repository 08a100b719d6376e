//! An ordinary role's objects keep their precedence if they predate cluster version 6, and gain none afterwards.

use anyhow::{Context, Result};

use super::{fixtures, rows, tar};
use crate::support::Node;

const AT_VERSION_5: &str = "
    create role author; create schema lab; create schema authorization author; grant all on schema lab to author;
    set search_path = lab;
    set role author;
    create view pg_jobs as select 'old' as status;
    create view author.pg_statement_statistics as select 'old' as query;
    create function upper(varchar) returns text immutable language sql as $$select $1 || '!'$$;
    create function helper(text) returns text immutable language sql as 'select $1';
    reset role;
    create function fold(t varchar) returns text immutable language plpgsql
        as 'begin return upper(t) || lower(t) || helper(t); end';
    create table words (word varchar);
    insert into words values ('A');
    create unique index on words (fold(word))";

/// Statements that run after finalization, and their results.
const AT_VERSION_6: &[(&str, &str)] = &[
    ("select status, upper('a'::varchar) from pg_jobs", "old|a!"),
    ("set role author", ""),
    ("create or replace view pg_jobs as select 'replaced' as status", ""),
    ("alter view author.pg_statement_statistics set schema lab", ""),
    ("create function lower(varchar) returns text immutable language plpgsql as $$begin raise 'called'; end$$", ""),
    ("create function helper(varchar) returns text immutable language plpgsql as $$begin raise 'called'; end$$", ""),
    ("reset role", ""),
    ("select status, lower('A'::varchar) from pg_jobs", "replaced|a"),
    ("select count(*) from pg_statement_statistics where query = 'old'", "0"),
    ("update words set word = 'B'", ""),
    ("set role author", ""),
    ("drop function helper(varchar), helper(text)", ""),
    ("create function helper(text) returns text immutable language sql as 'select $1 || $1'", ""),
    ("reset role", ""),
    ("delete from words where fold(word) = 'B!bBB' returning word", "B"),
];

#[tokio::test]
async fn only_older_objects_replace_built_in_ones() -> Result<()> {
    let directory = tempfile::tempdir()?;
    tar(directory.path(), "-xf", &fixtures().join("format-5.tar.xz"), &[])?;
    let node = Node::start(&directory.path().join("data")).await?;
    let client = node.connect().await?;
    client.batch_execute("set cluster setting cluster.preserve_downgrade_option = '5'").await?;
    client.batch_execute(AT_VERSION_5).await?;

    client.batch_execute("reset cluster setting cluster.preserve_downgrade_option").await?;
    client.batch_execute("set cluster setting version = '6'").await?;
    for (statement, result) in AT_VERSION_6 {
        assert_eq!(rows(&client, statement).await.context(*statement)?.concat(), *result, "{statement}");
    }
    drop(client);
    node.stop().await
}
