-- Release 0.3 (3652390e) ran this in psql on a new single node. The archive holds the node's directory extern/shop.
create role clerk;
create database shop;
\connect shop
create extension unaccent;
create extension citext;
create extension pg_trgm;
create extension hstore;
create extension vector;
create collation swedish (provider = icu, locale = 'sv');
create collation caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
create type mood as enum ('sad', 'fine', 'glad');
create domain price as numeric(8, 2) check (value > 0);
create function plain(text) returns text language sql immutable as $$ select public.unaccent('public.unaccent', $1) $$;

create table pages (id serial primary key, body text, tags hstore, embedding vector(2));
create index on pages using gin (to_tsvector('english', plain(body)));
create index on pages using gin (body gin_trgm_ops);
create unique index on pages (lower(plain(body)));
insert into pages (body, tags, embedding) values ('Cafés', 'a=>1', '[1,0]'), ('crème brûlée', 'b=>2', '[0,1]');

create table people (email citext primary key, town text collate swedish unique, nick text collate caseless unique);
insert into people values ('Ann@example.org', 'Örebro', 'Ann'), ('bob@example.org', 'Ystad', 'Bob');
alter table people enable row level security;
create policy only_ann on people to clerk using (email = 'ann@example.org');
grant select on people to clerk;

create table orders (
    id int, day date, email citext references people, total price, twice numeric generated always as (2 * total) stored,
    primary key (id, day)
) partition by range (day);
create table orders_2026 partition of orders for values from ('2026-01-01') to ('2027-01-01');
create table orders_other partition of orders default;
insert into orders values (1, '2026-05-01', 'ANN@example.org', 10), (2, '2027-05-01', 'bob@example.org', 20);
create view ann_orders as select id from orders where email = 'ann@EXAMPLE.org';
create materialized view revenue as select sum(total) from orders;

create table votes (mood mood, town text collate swedish, primary key (mood, town)) partition by hash (mood, town);
create table votes_0 partition of votes for values with (modulus 2, remainder 0);
create table votes_1 partition of votes for values with (modulus 2, remainder 1);
insert into votes select mood, town from unnest(enum_range(null::mood)) mood, people;
create table marks (at timestamptz);
backup into 'nodelocal://1/shop' with revision_history;

create table drafts as select 'dropped later' as note;
update orders set total = 11 where id = 1;
insert into marks values (now());
drop table drafts;
update orders set total = 12 where id = 1;
delete from orders where id = 2;
backup into latest in 'nodelocal://1/shop' with revision_history;
