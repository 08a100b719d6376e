-- One of every kind of object, and of reference between objects. One statement per line.
CREATE SCHEMA app AUTHORIZATION alice
CREATE EXTENSION pg_trgm
CREATE EXTENSION pgcrypto
ALTER DEFAULT PRIVILEGES IN SCHEMA app GRANT SELECT ON TABLES TO bob
GRANT USAGE ON SCHEMA app TO bob
CREATE TYPE mood AS ENUM ('sad', 'happy')
ALTER TYPE mood ADD VALUE 'fine' BEFORE 'happy'
CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 2 * n; END'
CREATE DOMAIN positive AS int DEFAULT twice(2) CHECK (VALUE > 0)
CREATE DOMAIN good AS mood CHECK (VALUE <> 'sad')
CREATE TYPE pair AS (gone int, m mood, n positive, r regclass)
CREATE SEQUENCE tickets INCREMENT 5
ALTER SEQUENCE tickets RESTART 100
CREATE TABLE customer (id serial PRIMARY KEY, name text UNIQUE, m mood DEFAULT 'fine', ms mood[] DEFAULT '{sad}', g good, n positive, d int GENERATED ALWAYS AS (twice(id)) STORED)
CREATE INDEX ON customer USING gin (name gin_trgm_ops)
CREATE INDEX ON customer USING gin (ms)
CREATE INDEX ON customer (twice(n)) WHERE m <> 'sad'
CREATE STATISTICS customer_stats ON m, n FROM customer
INSERT INTO customer (name, g) SELECT 'name ' || i, 'happy' FROM generate_series(1, 40) i
CREATE TABLE app.orders (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer int REFERENCES customer ON DELETE CASCADE, parent int REFERENCES app.orders, ticket bigint UNIQUE DEFAULT nextval('tickets'), buyer customer, body jsonb, CONSTRAINT small CHECK (twice(customer) < 1000))
CREATE INDEX ON app.orders (ticket) USING HASH WITH (bucket_count = 2)
TRUNCATE app.orders
INSERT INTO app.orders (customer, buyer, body) SELECT id, c, to_jsonb(c) FROM customer c
ALTER TABLE app.orders PARTITION BY RANGE (id) (PARTITION early VALUES FROM (MINVALUE) TO (10))
ALTER TABLE app.orders CONFIGURE ZONE USING gc.ttlseconds = 7777
CREATE TABLE log (line text)
CREATE FUNCTION note() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS 'BEGIN INSERT INTO log VALUES (NEW.name); RETURN NEW; END'
CREATE TRIGGER noted AFTER UPDATE ON customer FOR EACH ROW WHEN (NEW.m = 'happy') EXECUTE FUNCTION note()
UPDATE customer SET m = 'happy' WHERE id < 5
CREATE FUNCTION with_mood(wanted mood DEFAULT 'happy') RETURNS SETOF customer STABLE LANGUAGE sql AS 'SELECT * FROM customer WHERE m = wanted'
CREATE PROCEDURE forget(c customer) LANGUAGE sql AS 'DELETE FROM customer WHERE id = c.id'
CREATE TABLE watched (r regclass PRIMARY KEY, t regtype[], f regprocedure, s regnamespace, who regrole, p pair DEFAULT '(1,sad,2,log)', n int UNIQUE)
INSERT INTO watched VALUES ('customer', '{mood,mood[],customer,customer[],int}', 'twice(int)', 'app', 'alice', DEFAULT, 1), ('tickets', '{}', 'now()', 'public', 'postgres', NULL, 2), ('customer_pkey', NULL, NULL, NULL, NULL, NULL, 3)
CREATE INDEX ON watched (twice(n)) WHERE r <> 'tickets'::regclass
ALTER TABLE watched ADD COLUMN added regclass DEFAULT 'app.orders'
ALTER TYPE pair DROP ATTRIBUTE gone
CREATE TABLE audit (id int PRIMARY KEY, r regclass, n int UNIQUE)
CREATE INDEX ON audit (r)
INSERT INTO audit VALUES (1, 'log', 1), (2, 'audit', 2)
CREATE VIEW happy AS SELECT id, name, m FROM customer WHERE m = 'happy' WITH CHECK OPTION
CREATE VIEW report AS SELECT c.name, count(*), max((o.buyer).name), c.name % 'name' AS alike, digest(c.name, 'md5') FROM customer c JOIN app.orders o ON o.customer = c.id GROUP BY c.id
CREATE VIEW calls AS SELECT w.name, j.m, (p).n FROM with_mood() w, jsonb_to_record('{"m": "sad"}') j (m mood), watched
CREATE MATERIALIZED VIEW totals AS SELECT m, count(*) FROM happy GROUP BY m
ALTER TABLE app.orders OWNER TO alice, ENABLE ROW LEVEL SECURITY
CREATE POLICY own ON app.orders TO bob USING (customer IN (SELECT id FROM happy))
GRANT SELECT ON happy TO bob
GRANT UPDATE (name) ON customer TO alice WITH GRANT OPTION
REVOKE EXECUTE ON FUNCTION with_mood FROM PUBLIC
COMMENT ON TABLE customer IS 'table'
COMMENT ON COLUMN customer.name IS 'column'
COMMENT ON INDEX customer_pkey IS 'index'
COMMENT ON CONSTRAINT small ON app.orders IS 'constraint'
COMMENT ON TRIGGER noted ON customer IS 'trigger'
COMMENT ON POLICY own ON app.orders IS 'policy'
COMMENT ON STATISTICS customer_stats IS 'statistics'
COMMENT ON TYPE mood IS 'type'
CREATE PUBLICATION listed FOR TABLE customer (id, name) WHERE (id > 1) WITH (publish = 'insert')
CREATE PUBLICATION by_schema FOR TABLES IN SCHEMA app WITH (publish = 'insert')
