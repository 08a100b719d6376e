create table searched (id int primary key, j jsonb, n int);
create index searched_j on searched using gin (j);
insert into searched values (1, '{"a": 1}'), (2, '{"a": 2, "b": 2, "c": 2}'),
  (3, jsonb_set('{"a": 1}', '{b}', (repeat('[', 127) || repeat(']', 127))::jsonb));
create table sorted (id int primary key, j jsonb unique, n int);
insert into sorted select * from searched;
create table keyed (id int unique, j jsonb primary key, n int);
insert into keyed select * from searched;
create table shallow (id int primary key, j jsonb, n int);
create index shallow_j on shallow using gin (j);
insert into shallow select * from searched where id < 3;
