-- Each statement returns true, at any time that the backup covers.
select array_agg(id) = '{1}' from pages where to_tsvector('english', plain(body)) @@ 'cafe';
select array_agg(id) = '{2}' from pages where body like '%brûl%';
select tags -> 'b' = '2' from pages order by embedding <-> '[0,2]' limit 1;
insert into pages (body) values ('CAFES'), ('new') on conflict do nothing returning id > 2 and body = 'new';
select bool_and(indisvalid) from pg_index;
select count(*) = 5 from pg_extension where extname <> 'plpgsql';
select array_agg(town order by town) = '{Ystad,Örebro}' from people;
select email = 'BOB@example.org' from people where nick = 'BOB';
select roles = '{clerk}' from pg_policies;
select id = 1 from ann_orders;
select sum = 30 from revenue;
insert into orders values (3, '2026-06-01', 'BOB@example.org', 4) returning twice = 8;
select count(*) = 2 from orders_2026;
with repeated as (insert into votes table votes on conflict do nothing returning 1) select count(*) = 0 from repeated;
select count(*) = 6 from votes;
