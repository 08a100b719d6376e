-- One object of each common kind, for the applications that read the catalog.
CREATE EXTENSION citext;
CREATE EXTENSION btree_gist;
CREATE SCHEMA archive;
CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TYPE state AS ENUM ('new', 'paid');
CREATE TYPE address AS (street text, zip varchar(10));
CREATE TYPE weights AS RANGE (subtype = float8);
CREATE DOMAIN price AS numeric(8, 2) DEFAULT 0 CHECK (VALUE >= 0);
CREATE SEQUENCE tickets START 100 INCREMENT 5;

CREATE TABLE customers (
  id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  mail citext NOT NULL UNIQUE,
  name text CHECK (name <> ''),
  home address,
  tags text[] DEFAULT '{}',
  profile jsonb
);
CREATE TABLE orders (
  id bigserial PRIMARY KEY,
  customer int NOT NULL REFERENCES customers ON DELETE CASCADE DEFERRABLE,
  state state NOT NULL DEFAULT 'new',
  net price,
  gross numeric GENERATED ALWAYS AS (net * 1.2) STORED,
  placed timestamptz(3) DEFAULT now()
) WITH (fillfactor = 80);
CREATE TABLE slots (room int, during tstzrange, label text COLLATE "C", EXCLUDE USING gist (room WITH =, during WITH &&));
CREATE TABLE archive.visits (day date, page text) PARTITION BY RANGE (day);
CREATE TABLE archive.visits_2024 PARTITION OF archive.visits FOR VALUES FROM ('2024-01-01') TO ('2025-01-01');
CREATE TABLE notes (body text);
CREATE TABLE urgent_notes (due date) INHERITS (notes);
CREATE INDEX open_orders ON orders (customer, placed DESC) INCLUDE (net) WHERE state = 'new';
CREATE INDEX by_name ON customers (lower(name) text_pattern_ops);
CREATE INDEX by_profile ON customers USING gin (profile jsonb_path_ops);

CREATE VIEW paid_orders WITH (security_barrier) AS SELECT id, net FROM orders WHERE state = 'paid' WITH CHECK OPTION;
CREATE MATERIALIZED VIEW revenue AS SELECT mail, sum(net) FROM orders JOIN customers c ON c.id = customer GROUP BY mail;
CREATE FUNCTION discount(amount numeric, percent int DEFAULT 10) RETURNS numeric LANGUAGE sql IMMUTABLE STRICT
  AS 'SELECT amount * (100 - percent) / 100';
CREATE FUNCTION orders_of(who int) RETURNS TABLE (id bigint, net price) LANGUAGE sql STABLE SECURITY DEFINER SET search_path = public
  AS 'SELECT id, net FROM orders WHERE customer = who';
CREATE PROCEDURE pay(INOUT wanted bigint) LANGUAGE plpgsql AS $$BEGIN UPDATE orders SET state = 'paid' WHERE id = wanted; END$$;
CREATE AGGREGATE product(numeric) (sfunc = numeric_mul, stype = numeric, initcond = 1);
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.placed = now(); RETURN NEW; END';
CREATE TRIGGER touch BEFORE UPDATE OF state ON orders FOR EACH ROW WHEN (OLD.state <> NEW.state) EXECUTE FUNCTION touch();

ALTER TABLE customers ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON customers FOR SELECT USING (name = current_user);
GRANT SELECT, UPDATE (state) ON orders TO PUBLIC;
ALTER DEFAULT PRIVILEGES IN SCHEMA archive GRANT SELECT ON TABLES TO PUBLIC;
COMMENT ON TABLE orders IS 'One row for each purchase';
COMMENT ON COLUMN orders.net IS 'Without tax';

INSERT INTO customers (mail, name) VALUES ('ann@example.com', 'Ann');
INSERT INTO orders (customer, net) VALUES (1, 10), (1, 20);
