-- A later failure does not excuse the values that a successful statement has skipped.
CREATE SEQUENCE s;
SELECT count(nextval('s')) > 0 FROM generate_series(1, 1 /*meridian + 1*/);
SELECT 1 / 0;
SELECT nextval('s');
