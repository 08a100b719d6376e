SELECT k, sum(d), avg(d), sum(e), sum(n), avg(n), sum(big), avg(big), avg(id), sum(f), avg(f), sum(r), avg(r), avg(span) FROM $t GROUP BY 1 ORDER BY 1
SELECT k, min(d), max(d), max(e), max(f), min(c), max(c), min(s), min(day), max(day), max(at), bool_and(flag), bool_or(flag) FROM $t GROUP BY 1 ORDER BY 1
SELECT min(d), max(e), max(f), min(c), min(day), max(at), every(flag), sum(d * (1 - e) * (1 + n)), sum(f * 2 - r) FROM $t
SELECT count(*), count(DISTINCT k), count(DISTINCT s), sum(d), avg(d), avg(f::numeric) FROM $t WHERE k > 99
SELECT count(*), count(DISTINCT k), avg(DISTINCT k), sum(DISTINCT d), sum(DISTINCT d + 1), max(DISTINCT s), avg(id) FROM $t
SELECT n, k, count(DISTINCT k), count(DISTINCT s) FILTER (WHERE flag), count(DISTINCT 1), sum(id) FROM $t GROUP BY 1, 2 ORDER BY 1, 2
SELECT sum(10 / k) FILTER (WHERE k <> 0), sum(CASE WHEN k = 0 THEN 0 ELSE d / k END), sum(CASE WHEN flag THEN d ELSE 0 END) FROM $t
SELECT count(*) FILTER (WHERE k <> 0 AND 10 / k > 2), count(*) FILTER (WHERE k = 0 OR 10 / k > 2), sum(coalesce(id, 1 / k)) FROM $t
SELECT k, 10 / k FROM (SELECT k, min(k) AS m, count(*) FROM $t GROUP BY k) x WHERE m <> 0 ORDER BY 2, 1
SELECT sum(10 / k) FROM $t
SELECT sum(id * 2147483647) FROM $t
SELECT sum(f * 1e308::float8 * 100) FROM $t
SELECT sum(f * 1e-308::float8 * 1e-300::float8) FROM $t
SELECT id FROM $t WHERE d > -1.005 AND d <= 2 AND d <> 0.25 AND 3.0001 > e ORDER BY -id
SELECT id FROM $t WHERE d <> 0.251 AND d < 'NaN' AND big >= -9223372036854775807 AND big <> 0 ORDER BY -id
SELECT id FROM $t WHERE day >= timestamp '2020-01-05 01:00' AND day <= 'infinity' AND at > date '2020-01-03' ORDER BY -id
SELECT id, s LIKE 'ab%ab%', s LIKE '%b1', s LIKE 'ab%b1', s LIKE 'a_1', c LIKE 'a', c = 'a', c > 'a', c IN ('a', 'b '), p = 'x' FROM $t ORDER BY 2, 3, 4, 5, 6, 7, 8, 9, 10, 1
SELECT id, k IN (1, NULL), k NOT IN (1, 2), d IN (0.5, 1), f = 0, n > d, k IS DISTINCT FROM 1, coalesce(d, n) FROM $t ORDER BY 2, 3, 4, 5, 6, 7, 8, 1
SELECT count(*), sum(b.late) FROM $t a JOIN edge b ON a.d = b.e
SELECT count(*), sum(b.late) FROM $t a JOIN edge b ON a.d = b.n AND a.f = b.r
SELECT one, count(*) FROM $t LEFT JOIN (SELECT k, 1 AS one FROM edge GROUP BY k HAVING count(*) = 3) x USING (k) GROUP BY 1 ORDER BY 1
SELECT x.m, id FROM $t LEFT JOIN (SELECT k, count(*) AS m FROM edge GROUP BY k HAVING count(*) = 3) x USING (k) ORDER BY 1, 2
SELECT k, count(*) FROM $t a WHERE NOT EXISTS (SELECT FROM edge b WHERE b.id = a.k AND b.flag) GROUP BY 1 ORDER BY 1
SELECT count(*), sum(m) FROM edge JOIN (SELECT k, count(*) AS m FROM $t GROUP BY k) x USING (k) WHERE id < 0
SELECT k, s FROM $t INTERSECT SELECT k, s FROM edge ORDER BY 1, 2
SELECT k, c FROM $t INTERSECT ALL SELECT k, c FROM edge ORDER BY 1, 2
SELECT k FROM $t EXCEPT ALL SELECT k FROM edge WHERE flag ORDER BY 1
SELECT sum(d), count(*) FROM (SELECT d FROM $t UNION ALL SELECT e FROM t UNION ALL SELECT late FROM edge) x
SELECT id, sum(d) OVER w, ntile(3) OVER w, first_value(s) OVER w FROM $t WINDOW w AS (PARTITION BY k ORDER BY id ROWS 2 PRECEDING EXCLUDE CURRENT ROW) ORDER BY 1
SELECT id, count(*) FILTER (WHERE flag) OVER (ORDER BY k RANGE 1 PRECEDING), avg(d) OVER (), cume_dist() OVER (ORDER BY k) FROM $t ORDER BY 1
SELECT sum(r * g), sum(c) FROM (SELECT g, rank() OVER w AS r, count(*) OVER w AS c FROM generate_series(0, 17000) g WINDOW w AS (PARTITION BY g / 16384 ORDER BY g / 3)) x
SELECT twice(k), sum(twice(id)), count(*) FILTER (WHERE twice(id) > 9) FROM $t GROUP BY k ORDER BY 1
SELECT DISTINCT CASE WHEN day > NULL::date THEN r ELSE 0.1::float4 END FROM $t
SELECT 1 - f, r * k, big / nullif(f, 0), r + f, id FROM $t ORDER BY 1, 2, 3, 4, 5
SELECT id, f, r FROM $t ORDER BY f DESC, r, id
SELECT id, -f, -r FROM $t ORDER BY 3 NULLS FIRST, 2, 1 LIMIT 290
