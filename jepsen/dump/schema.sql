-- What `jepsen suite --only pg_dump` dumps and restores. Many an object has a name that sorts before what it depends on.
ALTER SCHEMA public OWNER TO postgres;
CREATE SCHEMA app;
CREATE TYPE app.mood AS ENUM ('sad', 'ok');
CREATE TYPE size AS ENUM ('small', 'large');
CREATE DOMAIN app.positive AS int NOT NULL DEFAULT 1 CHECK (VALUE > 0);
CREATE TYPE app.a_pair AS (mood app.mood, note text);
CREATE SEQUENCE tickets START 5 INCREMENT 3;
CREATE SEQUENCE app.unused AS smallint START 7 MAXVALUE 100 CYCLE;

CREATE TABLE app.customers (
    id serial PRIMARY KEY,
    name varchar(20) NOT NULL UNIQUE,
    mood app.mood DEFAULT 'ok',
    pair app.a_pair,
    visits app.positive,
    seen timestamptz DEFAULT now(),
    credit numeric(10, 2) CHECK (credit > 0),
    tags text[],
    notes jsonb,
    photo bytea,
    patience interval
);
CREATE TABLE orders (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    customer int NOT NULL REFERENCES app.customers ON DELETE CASCADE DEFERRABLE,
    ticket bigint DEFAULT nextval('tickets'),
    placed date,
    twice int GENERATED ALWAYS AS (customer * 2) STORED,
    weight float8,
    size size DEFAULT 'small'
);
CREATE TABLE "Odd Name" (x int, gone int, "select" text, EXCLUDE USING gist (during WITH &&), during int4range);
ALTER TABLE "Odd Name" DROP COLUMN gone, ADD COLUMN last int;
CREATE INDEX recent ON orders (placed DESC) WHERE customer > 1;
CREATE UNIQUE INDEX by_name ON app.customers (lower(name));

CREATE VIEW large_orders AS SELECT * FROM orders WHERE size = 'large'::size;
CREATE VIEW a_summary AS SELECT o.*, c.name FROM large_orders o JOIN app.customers c ON c.id = o.customer;
CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS orders FROM orders;
CREATE MATERIALIZED VIEW a_count AS SELECT orders + 1 AS more FROM counted;
-- The views do not see it.
ALTER TABLE orders ADD COLUMN later text DEFAULT 'it''s';

COMMENT ON SCHEMA app IS 'the application';
COMMENT ON TABLE orders IS 'what was bought';
COMMENT ON COLUMN orders.weight IS 'in grams';
COMMENT ON INDEX recent IS 'of later customers';
COMMENT ON CONSTRAINT orders_customer_fkey ON orders IS 'who';
COMMENT ON TYPE size IS 'how large';
COMMENT ON VIEW a_summary IS 'all at once';

INSERT INTO app.customers (name, pair, seen, credit, tags, notes, photo, patience) VALUES
    (E'tab\there', ('sad', 'a "b"'), '2020-01-02 03:04:05.678+00', 2, '{x,"y z",NULL}', '{"a": [1, null]}', '\x00ff', '-1 day +2 hours'),
    ('Zoë', NULL, 'infinity', NULL, '{}', 'null', '', '0');
INSERT INTO orders (customer, placed, weight, size) VALUES (1, '2020-01-02', 0.1, 'large'), (2, NULL, 'NaN', DEFAULT);
INSERT INTO "Odd Name" (x, "select", during) VALUES (1, E'two\nlines\\', '[1,5)'), (NULL, NULL, NULL);
