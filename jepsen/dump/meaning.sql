-- Definitions and partitions whose meaning depends on the search path or on the server. A copy must give the same `answers`.
CREATE SCHEMA ext;
CREATE EXTENSION citext SCHEMA ext;
CREATE EXTENSION ltree SCHEMA ext;
CREATE EXTENSION pg_trgm SCHEMA ext;
SET search_path = public, ext;

CREATE TABLE pairs (id int, a citext, b citext, team ltree, EXCLUDE USING gist (team WITH =));
INSERT INTO pairs VALUES (1, 'a', 'A', 'x'), (2, 'B', 'aa', 'y'), (3, NULL, 'c', NULL), (4, NULL, NULL, NULL);
CREATE OPERATOR ext.=== (leftarg = int, rightarg = int, function = int4eq);

CREATE VIEW tests AS
SELECT id, a IS DISTINCT FROM b AS differs, nullif(a, b), CASE a WHEN b THEN 1 END AS chosen, (a, id) < (b, 2) AS precedes,
    a IN (SELECT b FROM pairs) AS listed, (a, id) IN (SELECT b, id FROM pairs) AS paired, a::text % ANY ('{a}') AS resembles,
    id === ANY (SELECT 2) AS second
FROM pairs;
CREATE VIEW totals AS SELECT max(a), string_agg(DISTINCT a, ',' ORDER BY a) FROM pairs;
CREATE VIEW joined AS SELECT * FROM pairs FULL JOIN (SELECT b AS a FROM pairs) other USING (a);

CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TYPE stage AS ENUM ('open', 'closed');
CREATE TABLE tasks (name text COLLATE any_case, stages stage[]) PARTITION BY HASH (name, stages);
CREATE TABLE tasks_0 PARTITION OF tasks FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE tasks_1 PARTITION OF tasks FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO tasks SELECT 'task ' || n, '{open}' FROM generate_series(1, 30) n;

CREATE VIEW answers (line) AS
SELECT tests::text FROM tests UNION ALL SELECT totals::text FROM totals
UNION ALL SELECT joined::text FROM joined UNION ALL SELECT tasks::text FROM tasks;
