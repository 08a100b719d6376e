-- Meridian's sequence is behind after a failure, although further draws would reach it in the cycle.
CREATE SEQUENCE s MAXVALUE 9 CYCLE;
SELECT count(nextval('s')) / 0 FROM generate_series(1, 1 /*postgresql + 1*/);
SELECT nextval('s');
