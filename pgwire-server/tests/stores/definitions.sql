-- One definition of each kind, which the release of format 4 stores as text.
create schema app;
create type app.size as enum ('small', 'large');
create sequence app.numbers;
create function app.twice(n int) returns int immutable language sql as 'select 2 * n';
create function describe(size app.size default 'small') returns text language sql as 'select size::text';
create domain fitting as app.size default 'small' check (value <> 'large');
create table app.box (id int primary key default nextval('app.numbers'), label varchar(9) check (label in ('a', 'b', 'B')),
  size app.size default 'small', weight int default app.twice(2) check (app.twice(box.weight) < 100),
  grams int generated always as (weight * 1000) stored, fit fitting);
create unique index on app.box (lower(label)) where size = 'small';
create table shelf (id int, place text);
insert into app.box (label) values ('a');
insert into shelf values (1, 'top'), (-1, 'floor');
set search_path = app, public;
create view public.placed as select * from box full join shelf using (id) where size is distinct from 'large';
create view public.light as select label, weight from box where twice(weight) < 20 with check option;
create materialized view public.heaviest as select max(weight) from box;
reset search_path;
create function refuse() returns trigger language plpgsql as $$ begin raise division_by_zero; end $$;
create trigger unlucky before insert on app.box for each row when (new.weight = 13) execute function refuse();
create role porter;
create table job (box_id int);
insert into job values (1), (2);
grant select on job, shelf to porter;
alter table job enable row level security;
create policy shelved on job using (exists (select from shelf where id = box_id));
-- These literals are read again on each use.
create table stamped (at timestamptz default 'now', since timestamptz default '2024-01-01');
-- That release does not notice that a default needs this table.
create table gone ();
create table broken (target regclass default 'gone', n int check (n > 0));
drop table gone;
