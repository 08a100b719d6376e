-- Failed statements that draw more values on Meridian: in a cycle, under a role, and in transaction blocks.
CREATE ROLE jepsen_ann;
CREATE SEQUENCE s INCREMENT 3 MAXVALUE 40 CYCLE START 34;
CREATE TABLE t (id int PRIMARY KEY, n int DEFAULT nextval('s'));
GRANT ALL ON t TO jepsen_ann; GRANT USAGE ON SEQUENCE s TO jepsen_ann;
INSERT INTO t VALUES (1);
SET ROLE jepsen_ann;
INSERT INTO t VALUES (1), (2), (3);
SELECT currval('s'), lastval(), nextval('s');
BEGIN; SAVEPOINT a;
INSERT INTO t VALUES (1), (2), (3);
SELECT 1;
ROLLBACK TO a;
SELECT currval('s'), lastval(), nextval('s');
INSERT INTO t VALUES (1), (2), (3)
  @1 ROLLBACK TO a
  @1 INSERT INTO t VALUES (4)
  @1 COMMIT;
CREATE TEMPORARY TABLE u (id int PRIMARY KEY, n int GENERATED ALWAYS AS IDENTITY);
INSERT INTO u VALUES (1), (1), (2);
INSERT INTO u VALUES (3);
