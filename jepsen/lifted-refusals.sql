-- Statements of the releases' corpora that failed with an error other than 0A000, and now work. One on each line.

-- PostgreSQL 16 to 18 accept these.
select min(p) from t
select 0x1F
select 1_000
ALTER TABLE ONLY sales DROP CONSTRAINT paid
alter table sales add foreign key (n) references shops not valid
COPY not_yet (one) TO STDOUT

-- An UPDATE can shift or swap unique keys in any row order.
UPDATE rank SET place = place + 1
UPDATE rank SET place = place + 1 WHERE id > 1900
UPDATE rank SET id = 3 - id WHERE id < 3

-- Programs for 0.2 rely on these, which 0.3 refused.
select 1 collate "C"
create table numbers (n int collate "C")
select 'a' collate "C" < 'b' collate "POSIX"
SELECT * FROM whole()
SELECT * FROM pairs($$SELECT 1.6, 'x'$$)
SELECT rounded()
CREATE INDEX ON shift ((length::text))
CREATE INDEX ON shift ((note || length))
ALTER TABLE shift ADD parsed interval GENERATED ALWAYS AS (note::interval) STORED
create index on t (w) with (no_such_option = 1)
create index on t (w) with (fastupdate = off)
create index on t using gin (tags) with (fillfactor = 50)
alter table t set (fillfactor)
alter table t set (fillfactor = 20, fillfactor = 30)
alter table t set ("Fillfactor" = 20)
alter table t set (autovacuum_nonsense = 1)
alter table t set (autovacuum_enabled = maybe)
alter table t set (autovacuum_analyze_scale_factor = 101)
alter table t set (toast.fillfactor = 50)
alter table posts alter room set statistics -2
create unlogged table pg_temp.scratch (n int)
vacuum (analyze maybe) t
vacuum (parallel 5000) t
reindex (tablespace nowhere) table t
explain (wal) select 1
create index on t (w nowhere.text_pattern_ops)
create index on t (w public.text_pattern_ops)
create extension pg_trgm schema public schema public
