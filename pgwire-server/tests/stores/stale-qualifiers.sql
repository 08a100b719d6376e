-- The release of format 4 ignored the schema in schema.table.column, and left it in stored text after a rename or a move.
create schema before;
create schema after;
create table before.t (id int primary key, tags int[] check (before.t.tags[1] > 0));
insert into before.t values (1, '{1}'), (2, '{2}');
create view moved as select before.t.* from before.t where before.t.id > 0;
create role reader;
grant usage on schema after to reader;
grant select on before.t to reader;
alter table before.t enable row level security;
create policy first on before.t using (before.t.id = 1);
alter table before.t set schema after;
create table r (n int);
insert into r values (5);
create view renamed as select public.r.n, elsewhere.nowhere.r.n as again from r;
alter table r rename to s;
create table k (n int check (nowhere.k.n > 0), g int generated always as (nowhere.k.n * 2) stored);
create unique index on k ((nowhere.k.n % 10)) where nowhere.k.n > 1;
insert into k values (2);
