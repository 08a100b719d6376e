-- A database that uses the features of PostgreSQL 16 to 18. Its roles' names begin with shop_.
CREATE ROLE shop_admin CREATEROLE;
CREATE ROLE shop_clerk LOGIN;
CREATE ROLE shop_reader;
CREATE ROLE shop_janitor;
GRANT shop_reader TO shop_clerk WITH INHERIT TRUE, SET FALSE;
GRANT shop_janitor TO shop_clerk WITH INHERIT FALSE, SET TRUE;
GRANT shop_reader TO shop_admin WITH ADMIN OPTION, INHERIT FALSE;
GRANT pg_maintain TO shop_admin;
ALTER ROLE shop_clerk SET transaction_timeout = '1min';

CREATE DATABASE shop;
\connect shop
CREATE EXTENSION btree_gist;

-- uuidv7, virtual columns and named NOT NULL constraints
CREATE DOMAIN sku AS text CONSTRAINT sku_required NOT NULL CHECK (VALUE <> '');
CREATE TABLE products (
    id uuid PRIMARY KEY DEFAULT uuidv7(),
    code sku UNIQUE,
    name text CONSTRAINT name_required NOT NULL,
    net numeric(8, 2) NOT NULL,
    gross numeric GENERATED ALWAYS AS (net * 1.2) VIRTUAL,
    cents int GENERATED ALWAYS AS (net * 100) STORED,
    details jsonb
);
INSERT INTO products (code, name, net, details) VALUES
    ('a', 'Anvil', 10, '{"color": "black", "sizes": [{"name": "S", "kg": 5}, {"name": "L", "kg": 50}]}'),
    ('b', 'Bell', 2.5, '{"sizes": []}');
COMMENT ON CONSTRAINT name_required ON products IS 'Shown to customers';

-- Temporal keys
CREATE TABLE prices (
    product int,
    valid daterange,
    amount int,
    PRIMARY KEY (product, valid WITHOUT OVERLAPS)
);
CREATE TABLE offers (
    product int,
    valid daterange,
    UNIQUE (product, valid WITHOUT OVERLAPS),
    FOREIGN KEY (product, PERIOD valid) REFERENCES prices (product, PERIOD valid)
);
INSERT INTO prices VALUES (1, '[2025-01-01,2025-07-01)', 10), (1, '[2025-07-01,2026-01-01)', 12);
INSERT INTO offers VALUES (1, '[2025-06-01,2025-08-01)');

-- Constraints that rows violate
CREATE TABLE orders (
    id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    code text CONSTRAINT known_code REFERENCES products (code) NOT ENFORCED,
    quantity int CONSTRAINT positive CHECK (quantity > 0) NOT ENFORCED,
    placed date
);
INSERT INTO orders (code, quantity, placed) VALUES ('a', 2, '2025-03-01'), ('gone', -1, NULL);
ALTER TABLE orders ADD CONSTRAINT placed_required NOT NULL placed NOT VALID;

-- NOT NULL constraints in hierarchies
CREATE TABLE events (at date CONSTRAINT at_required NOT NULL, kind text NOT NULL) PARTITION BY RANGE (at);
CREATE TABLE events_2025 PARTITION OF events FOR VALUES FROM ('2025-01-01') TO ('2026-01-01');
CREATE TABLE notes (id int NOT NULL, body text NOT NULL NO INHERIT);
CREATE TABLE drafts (author text NOT NULL) INHERITS (notes);
INSERT INTO events VALUES ('2025-05-05', 'sale');
INSERT INTO drafts VALUES (1, NULL, 'ann');

-- Statistics on expressions
CREATE STATISTICS order_months (ndistinct) ON (extract(month FROM placed)), lower(code) FROM orders;
ALTER TABLE orders ALTER quantity SET STATISTICS 50;

-- SQL/JSON
CREATE VIEW colors AS
    SELECT code, JSON_VALUE(details, '$.color' DEFAULT 'none' ON EMPTY) AS color,
        JSON_EXISTS(details, '$.sizes[0]') AS has_sizes, JSON_QUERY(details, '$.sizes[*].kg' WITH WRAPPER) AS weights,
        JSON_OBJECT('name': name, 'gross': gross) AS summary, name IS JSON AS is_json
    FROM products ORDER BY code;
CREATE VIEW sizes AS
    SELECT p.code, s.* FROM products p,
        JSON_TABLE(p.details, '$.sizes[*]' COLUMNS (n FOR ORDINALITY, name text PATH '$.name', kg int PATH '$.kg')) s;
CREATE VIEW codes AS SELECT JSON_ARRAYAGG(code ORDER BY code) AS codes FROM products;

-- A view of catalog columns that version 15 lacks
CREATE VIEW unenforced AS SELECT conname, conperiod FROM pg_constraint WHERE NOT conenforced;

-- MAINTAIN
GRANT SELECT ON products, colors TO shop_reader;
GRANT MAINTAIN ON orders TO shop_janitor;
GRANT ALL ON prices TO shop_admin;
ALTER DEFAULT PRIVILEGES GRANT MAINTAIN ON TABLES TO shop_janitor;

-- Large objects
SELECT lo_from_bytea(70001, 'a manual'), lo_from_bytea(70002, convert_to(repeat('0123456789', 1000), 'UTF8'));
GRANT SELECT ON LARGE OBJECT 70001 TO shop_reader;
ALTER LARGE OBJECT 70002 OWNER TO shop_admin;
COMMENT ON LARGE OBJECT 70001 IS 'How to use an anvil';

-- Event triggers
CREATE TABLE changes (tag text, identity text);
CREATE FUNCTION log_change() RETURNS event_trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO public.changes SELECT command_tag, object_identity FROM pg_event_trigger_ddl_commands();
END $$;
CREATE EVENT TRIGGER log_tables ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION log_change();
COMMENT ON EVENT TRIGGER log_tables IS 'Records new tables';

ANALYZE;
