-- Objects whose names were free in cluster version 4 and are built in since.
create function hashtext(text) returns int immutable language sql as 'select length($1)';
create function hashint8(numeric) returns int immutable language sql as 'select 8';
create function txid_current() returns bigint language plpgsql as 'begin return 42; end';
create function setseed(seed float8) returns text language sql as $$select 'seeded'$$;
create function ts_stat(text) returns setof int language sql as 'values (1), (2)';
create function row_to_json(anyelement, boolean) returns text language sql as $$select 'own'$$;
create function pg_table_size(text, text) returns int language sql as 'select 7';
create function bucket(text) returns int immutable language sql as 'select hashtext($1) + 100';
create function looped(t text) returns bigint language plpgsql as 'begin return hashtext(t) + txid_current(); end';
create extension pg_trgm;
create function word_similarity(text, text) returns real language sql as 'select 9::real';
create function lower(text) returns text language sql as $$select 'always hidden'$$;
create domain xid8 as text check (value like 'x%');
create type refcursor as enum ('open', 'closed');
create function declared() returns text language plpgsql as $$declare c xid8 := 'x5'; begin return c; end$$;
create table events (
    name text check (hashtext(name) between 1 and 5),
    txn bigint default txid_current(),
    slot int default bucket('ab'),
    tag xid8 default 'x1'::xid8,
    state refcursor default 'open'
);
create index on events (name) where state = 'open'::refcursor;
insert into events (name) values ('abc');
create view hashed as select hashtext(name), txid_current(), 'x2'::xid8 as tag from events;
create table pg_jobs (title text);
insert into pg_jobs values ('cook');
create view titles as select * from pg_jobs;
create database template1;
