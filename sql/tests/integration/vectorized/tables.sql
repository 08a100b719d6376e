CREATE TABLE t (
    id int PRIMARY KEY, k int, big bigint, f float8, r real, d numeric(12, 2), e numeric(30, 3), n numeric, s text,
    c char(4), p bpchar, day date, at timestamp, u uuid, b bytea, flag bool, span interval
);
INSERT INTO t SELECT
    g, nullif(g % 7, 3), (g % 11 - 5) * 1000000000000000000, nullif(g % 9 - 4, 2) / 4.0, g % 5, nullif(g % 23 - 9, 5) / 4.0,
    g % 13 / 2.0, round(g % 4, g % 3), nullif(repeat('ab', g % 4) || g % 5, '0'), chr(97 + g % 3), 'x' || repeat(' ', g % 3),
    date '2020-01-01' + nullif(g % 40, 7), timestamp '2020-01-01' + g % 50 * interval '12 hours', md5((g % 6)::text)::uuid,
    decode(repeat('0f', g % 3), 'hex'), nullif(g % 3, 2) = 0, (ARRAY['1 day', '24 hours', '1 hour'])[g % 4]::interval
FROM generate_series(1, 300) g;
CREATE TABLE edge (LIKE t INCLUDING ALL);
INSERT INTO edge SELECT * FROM t WHERE id <= 20;
INSERT INTO edge (id, k, big, f, r, d, e, n, day, at, c) VALUES
    (-1, 1, 9223372036854775807, '-0', '-0', 'NaN', 1e26, 'NaN', 'infinity', 'infinity', E'a\t'),
    (-2, 1, -9223372036854775808, 'NaN', 'NaN', 'NaN', -1e26, 1e40, '-infinity', '-infinity', ''),
    (-3, 2, NULL, 'Infinity'::float8 - 'Infinity', 'Infinity', -9999999999.99, 'NaN', 'Infinity', NULL, NULL, NULL);
ALTER TABLE edge ADD late numeric(5, 1) DEFAULT 7;
INSERT INTO edge (id, late) VALUES (-4, 2);
ANALYZE t, edge;
CREATE FUNCTION twice(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 2 * $1; END';
