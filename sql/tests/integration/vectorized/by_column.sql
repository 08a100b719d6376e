SELECT $c, id FROM $t ORDER BY 1 DESC, 2
SELECT $c, count(*), min(id) FROM $t GROUP BY 1 ORDER BY 3
SELECT k, count(DISTINCT $c), count($c) FROM $t GROUP BY 1 ORDER BY 1
SELECT count(*), sum(a.id * b.id) FROM $t a JOIN edge b ON a.$c = b.$c
SELECT count(*) FILTER (WHERE a.$c < b.$c), count(*) FILTER (WHERE a.$c = b.$c) FROM $t a JOIN edge b USING (k)
SELECT id, rank() OVER (ORDER BY $c), count(*) OVER (PARTITION BY $c), lag($c) OVER (ORDER BY id) FROM $t ORDER BY 1
SELECT count(*) FROM (SELECT $c FROM edge EXCEPT SELECT $c FROM $t WHERE id > 12) x
SELECT count(*) FILTER (WHERE a.$c IS DISTINCT FROM b.$c), count(*) FILTER (WHERE (a.$c < b.$c) IS FALSE) FROM $t a JOIN $t b ON a.id % 2 = b.id % 2
