create table documents (id int primary key, edits int, body text);
insert into documents select g, 0, repeat(md5(g::text), 300 * g) from generate_series(1, 3) g;
insert into documents values (4, 0, repeat('a value in a blob file ', 15000));
update documents set edits = 1 where id > 1;
update documents set body = body || '!' where id = 2;
create table readings (id int primary key, level int);
insert into readings select g, g % 7 from generate_series(1, 5000) g;
begin; delete from readings where level < 4; update readings set level = 9 where id > 4990; commit;
