CREATE TABLE p (id int PRIMARY KEY, name text, boss int, pay numeric(8,2), tags text[], c char(4), v varchar(6));
CREATE TABLE q (id serial PRIMARY KEY, p int, n int, at timestamp, doc jsonb);
CREATE INDEX ON q (p, at);
INSERT INTO p VALUES (1, 'Ann', NULL, 10, '{x,y}', 'a', 'a'), (2, 'Bo b', 1, 7.5, '{}', 'bc', 'bc '), (3, '', 1, NULL, NULL, NULL, NULL), (4, NULL, 2, 7.50, '{y}', 'a', 'z');
INSERT INTO q (p, n, at, doc) SELECT 1 + i % 3, nullif(i % 4, 0), timestamp '2020-01-01' + i * interval '7 hours', jsonb_build_object('k', i, 'l', ARRAY[i, 0]) FROM generate_series(1, 9) i;

-- Rows as values
SELECT ROW(1, 'a b', NULL, '', ROW(2, 'x"y'), ARRAY[1, 2]), ROW(), (1, 2)::text;
SELECT p::text, (p).name, row_to_json(p), to_jsonb(p.*) FROM p ORDER BY p;
SELECT (r).*, (r).b FROM (SELECT s AS r FROM (SELECT 1 AS a, 'x' AS b) s) t;
SELECT ROW(p.*, 1) FROM p WHERE id = 1;
SELECT ROW(NULL, NULL) IS NULL, ROW(1, NULL) IS NULL, ROW(1, NULL) IS NOT NULL, (1, NULL) = (2, 1), (1, NULL) = (1, 1), (1, 2) < (1, NULL), (1, 2) < (2, NULL);
SELECT a = b, a IS DISTINCT FROM b FROM p a, p b WHERE a.id = 3 AND b.id = 3;
SELECT p.id, count(q), count(q.*), json_agg(s) FROM p LEFT JOIN q ON q.p = p.id AND q.n = 1 LEFT JOIN (SELECT NULL::int AS z) s ON p.id = 1 GROUP BY 1 ORDER BY 1;
SELECT array_agg((id, name) ORDER BY id DESC), count(DISTINCT (boss, pay)) FROM p;
SELECT (1, 'Ann') = (SELECT id, name FROM p WHERE id = 1), (1, 2) < (SELECT 1, 3), (1, 2) = (SELECT 1, 2 WHERE false), (2, 1) >= ALL (SELECT boss, 1 FROM p WHERE id > 1);
SELECT id FROM p WHERE (id, boss) IN ((2, 1), (4, 1), (3, 1)) ORDER BY 1;
SELECT (1, 2) = (1, 2, 3);
SELECT (id).x FROM p;

-- Names
SELECT id FROM p, q;
SELECT 1 FROM p, q p;
SELECT p.nothing FROM p;
SELECT x.id FROM p;
SELECT * FROM p AS a(a, b, c, d, e, f, g, h);
SELECT * FROM (SELECT id, name FROM p) a FULL JOIN (SELECT id + 2::int8 AS id, n FROM q WHERE id < 4) b USING (id) ORDER BY 1;
SELECT j.id, j.n FROM (p NATURAL JOIN q) j ORDER BY 1;
SELECT * FROM p JOIN q USING (name);
SELECT id AS boss, boss AS id FROM p ORDER BY id, boss + 0, 1;
SELECT id AS x, boss AS x FROM p ORDER BY x;
SELECT id FROM p ORDER BY 2;
SELECT true, 1::int8, (SELECT 1 AS one), (ARRAY[1])[1], coalesce(1), CASE WHEN true THEN 1 END, - 1, EXISTS (SELECT);
SELECT 123abc;

-- Types
SELECT 1 UNION SELECT '2' UNION ALL SELECT 2.5 ORDER BY 1;
SELECT NULL UNION ALL SELECT NULL UNION ALL SELECT 1;
VALUES (1, 'NaN', NULL), (2.5, 1::float8, '2020-01-01'::date);
SELECT CASE WHEN id = 1 THEN id ELSE name END FROM p;
SELECT c = v, c || '|', length(c), c LIKE 'a', v || 1, 1 || name, tags || 'z'::text, tags || '{w}', coalesce(c, v) IS NULL FROM p ORDER BY id;
SELECT '1' + '2';
SELECT name + 1 FROM p;
SELECT id = name FROM p;
SELECT 1 || 2;
SELECT ARRAY[];
SELECT ARRAY[]::int[], ARRAY[1, 2.5], ARRAY['1', '2']::int[], ARRAY[1] || 2.5, (ARRAY[1, 2, 3])[2:], (ARRAY[1])[0];
SELECT '{}'::json = '{}'::json;
SELECT DISTINCT '{}'::json;
SELECT 1 WHERE 1;
SELECT 0.1::float4 = 0.1, 2 ^ '3', interval '1 day' * '2', timestamp '2020-01-01' + '1 day', date '2020-01-02' - '2020-01-01', 1::int2 & 3::int2 = 1;
SELECT interval '1 2:03:04' day to hour, interval '1 2:03' minute to second, interval '14 months' year, interval '90' minute, interval '1.567' second(1);
SELECT 1 IS DISTINCT FROM 2 AND false, NOT 1 IS NOT DISTINCT FROM 2 OR false, -2 ^ 2, NOT EXISTS (SELECT 1) IS UNKNOWN, - '1'::int;
PREPARE typed AS SELECT $1 + id, $2 || name, coalesce($3, pay) FROM p WHERE id = ANY ($4) AND (id, name) > ($5, $6) ORDER BY id LIMIT $7;
EXECUTE typed('1', 'x', NULL, '{1,2,3}', '1', 'B', '1');

-- Groups
SELECT p.*, count(q.id) FROM p LEFT JOIN q ON q.p = p.id GROUP BY p.id ORDER BY 1;
SELECT name FROM p GROUP BY boss;
SELECT boss + 1, (boss + 1) * 2, (SELECT max(p.id)) FROM p GROUP BY boss + 1 ORDER BY 1;
SELECT (SELECT count(*) FROM q WHERE q.p = p.id), count(*) FROM p GROUP BY (SELECT count(*) FROM q WHERE q.p = p.id) ORDER BY 1;
SELECT p, n, grouping(p, n), count(*) FROM q GROUP BY GROUPING SETS ((p), (n), ()) ORDER BY 3, 1, 2;
SELECT 1 FROM q WHERE false GROUP BY ();
SELECT 1 FROM q HAVING true;
SELECT id FROM q WHERE count(*) > 1;
SELECT sum(count(*)) FROM q;
SELECT sum(count(*)) OVER () FROM q GROUP BY p;
SELECT unnest(tags), count(*) FROM p GROUP BY 1 ORDER BY 1;
SELECT string_agg(DISTINCT v, ',' ORDER BY v DESC), array_agg(DISTINCT boss), jsonb_object_agg(id, name), json_object_agg(id, pay ORDER BY id), bit_xor(id), max(v), min(tags) FROM p;
SELECT array_agg(id) FROM (SELECT id FROM q ORDER BY n DESC, id) s;
SELECT percentile_cont(0.3) WITHIN GROUP (ORDER BY id), percentile_disc(ARRAY[0, 0.5, 1]) WITHIN GROUP (ORDER BY at DESC), mode() WITHIN GROUP (ORDER BY n) FROM q;
SELECT stddev(n), var_pop(n), variance(1e8::float8 + id), regr_slope(2 * id, id), regr_count(n, id), corr(id, -id), avg(n), avg(n::float4), sum(n::int8) FROM q;
SELECT DISTINCT ON (1) p, id FROM q ORDER BY 1, at DESC;
SELECT DISTINCT ON (p) id FROM q ORDER BY at;
SELECT DISTINCT p FROM q ORDER BY n;
SELECT p FROM q ORDER BY p OFFSET 1 FETCH FIRST 3 ROWS WITH TIES;
SELECT count(*), sum(g), sum(cardinality(a)), bool_and(a[1] < a[2]) FROM (SELECT i % 90000 AS g, array_agg(i) AS a, avg(i) AS m FROM generate_series(0, 179999) i GROUP BY 1) s WHERE m > 0;

-- Windows
SELECT id, row_number() OVER w, ntile(2) OVER w, lag(n) OVER w, lead(n, 2, 0.5) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER (w ROWS 1 PRECEDING) FROM q WINDOW v AS (PARTITION BY p), w AS (v ORDER BY id) ORDER BY 1;
SELECT id, percent_rank() OVER (ORDER BY n), cume_dist() OVER (ORDER BY n), ntile(4) OVER (ORDER BY id), ntile(20) OVER (ORDER BY id) FROM q ORDER BY 1;
SELECT array_agg(id) OVER (ORDER BY at RANGE BETWEEN '15 hours' PRECEDING AND '7 hours' FOLLOWING), sum(n) OVER (ORDER BY id ROWS BETWEEN 2 FOLLOWING AND 3 FOLLOWING), last_value(id) OVER (ORDER BY id ROWS BETWEEN 3 PRECEDING AND 2 PRECEDING) FROM q ORDER BY id;
SELECT sum(x) OVER (ORDER BY i ROWS BETWEEN CURRENT ROW AND 1 FOLLOWING) FROM (VALUES (1, 1e20::float8), (2, 1), (3, 2)) v(i, x);
SELECT id FROM q WHERE rank() OVER () = 1;
SELECT rank() FROM q;
SELECT rank() OVER w FROM q;

-- Functions that return sets, and LATERAL
SELECT generate_series(1, 2), unnest(ARRAY['a', 'b', 'c']), generate_series(1, generate_series(1, 2));
SELECT p.id, t.* FROM p LEFT JOIN unnest(tags, ARRAY[7]) WITH ORDINALITY t ON true ORDER BY 1, 4;
SELECT e.*, x, x.value FROM q, jsonb_each(doc) e, jsonb_array_elements_text(doc['l']) x WHERE id = 1 ORDER BY 1, 3;
SELECT (jsonb_each_text(doc)).* FROM q WHERE id = 1;
SELECT p.id, l.* FROM p LEFT JOIN LATERAL (SELECT p.name, q.id FROM q WHERE q.p = p.id ORDER BY at DESC LIMIT 2) l ON true ORDER BY 1, 3;
SELECT * FROM upper('a'), regexp_matches('abab', '(a)(b)', 'g') m;
SELECT 1 WHERE generate_series(1, 2) = 1;
SELECT coalesce(generate_series(1, 2), 0);
SELECT generate_series(1, 9000000000) LIMIT 1;

-- What is computed, and how often
CREATE SEQUENCE s;
WITH w AS (SELECT nextval('s') AS x) SELECT a.x, b.x, (SELECT x FROM w), currval('s') FROM w a, w b;
SELECT id, nextval('s') > 0, (SELECT nextval('s')) > 0, CASE WHEN id > 100 THEN nextval('s') END FROM q ORDER BY n, id LIMIT 2;
SELECT currval('s');
SELECT x = x, nullif(nextval('s'), 0) FROM (SELECT random() AS x) r;
SELECT CASE WHEN id = 1 THEN 0 ELSE (SELECT 1 / (p.id - 1)) END, coalesce(id, (SELECT id FROM q)) FROM p ORDER BY id;
SELECT (SELECT id FROM q);
SELECT count(DISTINCT r) FROM (SELECT (SELECT random() + 0 * boss) AS r FROM p) x;
WITH RECURSIVE t(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM t) SELECT * FROM t LIMIT 3;
WITH RECURSIVE up AS (SELECT id, boss, ARRAY[id] AS path FROM start UNION ALL SELECT p.id, p.boss, path || p.id FROM up JOIN p ON p.id = up.boss), start AS (SELECT * FROM p WHERE id = 4) SELECT * FROM up;
WITH RECURSIVE t(i) AS (SELECT 1 UNION ALL SELECT i + 0.5 FROM t) SELECT * FROM t;
WITH RECURSIVE t(i) AS (SELECT 1 UNION ALL SELECT a.i FROM t a, t b) SELECT * FROM t;
WITH RECURSIVE t(i) AS (SELECT 1 UNION ALL SELECT (SELECT i FROM t)) SELECT * FROM t;

-- Patterns and other functions
SELECT name LIKE ANY (ARRAY['A%', '%b']), name NOT ILIKE ALL ('{a%}'), name SIMILAR TO '(A|B)_+', name ~ ANY (ARRAY['n$']), 'a%' LIKE 'a!%' ESCAPE '!' FROM p ORDER BY id;
SELECT md5('a'), sha256('a'), regexp_instr('äbcb', 'b', 1, 2), array_positions(ARRAY[1, 2, 1], 1), num_nulls(1, NULL), date_bin('15 min', timestamp '2020-01-01 00:44', '2021-01-01'), to_char(9007199254740993, 'FM99999999999999999');
SELECT indkey[0], array_lower(indkey, 1), array_upper(indkey, 1) FROM pg_index WHERE indrelid = 'q'::regclass ORDER BY 1;

-- Changes
UPDATE p SET (boss, pay) = (SELECT max(n), avg(n) FROM q WHERE q.p = p.id), name = md5(name) WHERE id = 2 RETURNING *, (SELECT boss FROM p WHERE id = 2);
UPDATE p SET (boss, pay) = (SELECT 1, 2 WHERE false), (c, v) = ROW('x', DEFAULT) WHERE id = 4 RETURNING *;
WITH few AS (SELECT p, count(*) FROM q GROUP BY p) UPDATE p SET boss = count FROM few WHERE few.p = p.id AND id = 1 RETURNING few.*, boss, (SELECT count(*) FROM few);
WITH last AS (SELECT max(id) FROM q) DELETE FROM q USING last WHERE id = max RETURNING id;
UPDATE p SET boss = 1 FROM p;
INSERT INTO q (id, p, at) VALUES (DEFAULT, (SELECT 4), '2021-01-01'), (100, length(md5('')), DEFAULT) RETURNING id, p, at;
INSERT INTO q (id, at, doc) SELECT 101, '2021-01-01', NULL RETURNING *;
INSERT INTO q (id) VALUES (generate_series(200, 201)) RETURNING id;
INSERT INTO p (id, name) VALUES (1, 'x') ON CONFLICT (id) DO UPDATE SET name = initcap(excluded.name) || (SELECT count(*) FROM q), tags = p.tags || excluded.name WHERE p.id IN (SELECT p FROM q) RETURNING name, tags;
CREATE TABLE checked (a text DEFAULT repeat(md5('a'), 2) CHECK (a ~ '^[0-9a-f]+$'), b int DEFAULT extract(year FROM date '2020-01-01'));
INSERT INTO checked DEFAULT VALUES RETURNING *;
INSERT INTO checked VALUES ('z');
CREATE TABLE unchecked (a int CHECK (a IN (SELECT 1)));
