-- Every kind of catalog object.
create role staff;
create role ann login password 'not a secret' connection limit 5 valid until '2999-01-01 00:00+00';
grant staff to ann with admin option;
alter role ann set statement_timeout = '1min';
create database archive owner ann;
alter database archive set timezone = 'Europe/Berlin';
alter database archive configure zone using gc.ttlseconds = 900;
create extension pg_trgm;
create schema hotel;
grant usage on schema hotel to staff;
alter default privileges in schema hotel grant select on tables to staff;
set search_path = hotel, public;
create type grade as enum ('low', 'high');
alter type grade add value 'middle' before 'high';
create domain beds as int default 2 not null check (value > 0);
create type feature as (name text, grade grade);
create sequence ticket as int start 100 increment 5 cycle;
alter sequence ticket restart with 200;
select nextval('ticket');
create table room (region text, id int generated always as identity, name text, grade grade, beds beds,
  features feature[], guests int generated always as (beds * 2) stored, primary key (region, id),
  unique nulls not distinct (name)) with (fillfactor = 70);
alter table room partition by list (region) (partition eu values in ('de', 'fr'));
create index on room using gin (name gin_trgm_ops);
create index on room using hash (name);
create index on room (grade desc nulls last) include (beds);
create index on room (lower(name)) where beds > 1;
create table booking (id int primary key using hash with (bucket_count = 2), region text, room int, during int4range,
  code int unique deferrable initially deferred, exclude using gist (during with &&),
  foreign key (region, room) references room on delete set null (room) on update cascade);
insert into room (region, name, grade, features) values ('de', 'Garden', 'middle', '{"(view,high)"}'), ('us', null, 'low', null);
insert into booking values (1, 'de', 1, '[1,5)', -1);
alter table booking add check (code > 0) not valid;
alter table booking add column paid boolean default true;
create statistics room_stats on region, grade from room;
analyze room;
create function rooms(wanted grade default 'middle') returns setof room language sql stable strict security definer
  set search_path = hotel cost 5 rows 2 as $$select * from room where grade = wanted$$;
create procedure double_it(inout n int) language plpgsql as $$begin n := n * 2; end$$;
create function mark() returns trigger language plpgsql as $$begin new.name := new.name || tg_argv[0]; return new; end$$;
create trigger mark before update of beds on room for each row when (new.beds > 2) execute function mark('+');
create view german as select * from room where region = 'de' with check option;
create materialized view capacity as select sum(guests) from room;
alter table room enable row level security;
create policy abroad on room to staff using (region = 'us') with check (beds < 9);
grant update (beds) on room to staff;
comment on schema hotel is 'a schema';
comment on table room is 'a table';
comment on column room.region is 'a column';
comment on type grade is 'a type';
create table dropped as select 1 as n;
drop table dropped;
notify news, 'hello';
