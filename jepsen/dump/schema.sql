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
CREATE TABLE searched (name varchar(9), data jsonb, tags text[]);
CREATE INDEX ON searched USING gin (data jsonb_path_ops, tags);
CREATE INDEX ON searched (name varchar_pattern_ops DESC);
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

-- Routines, triggers, policies, privileges and extensions. Roles are not in a dump, so these are some that every cluster has.
CREATE EXTENSION pgcrypto;
CREATE EXTENSION "uuid-ossp";
CREATE EXTENSION citext;
CREATE EXTENSION hstore SCHEMA app;
CREATE EXTENSION ltree;
CREATE TABLE members (email citext PRIMARY KEY CHECK (email <> 'root'), traits app.hstore DEFAULT 'a=>1', teams ltree[]);
CREATE VIEW admins AS SELECT strpos(email, 'A'), traits OPERATOR(app.->) 'a' AS a FROM members WHERE email IN ('ann', 'bo');
INSERT INTO members VALUES ('Ann', DEFAULT, '{a.b}');
CREATE SCHEMA guarded AUTHORIZATION pg_monitor;
CREATE FUNCTION guarded.touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.at = now(); RETURN NEW; END $$;
CREATE FUNCTION guarded.pair(a int, b text DEFAULT 'x', OUT c int, OUT d text) LANGUAGE sql STABLE SECURITY DEFINER
    SET search_path = guarded, public AS 'SELECT a, b';
CREATE PROCEDURE guarded.one(INOUT n int) LANGUAGE plpgsql AS 'BEGIN n := 1; END';
CREATE TABLE guarded.notes (id uuid PRIMARY KEY DEFAULT uuid_generate_v1(), n serial, who name, at timestamptz);
CREATE FUNCTION guarded.all_notes() RETURNS SETOF guarded.notes LANGUAGE sql AS 'SELECT * FROM guarded.notes';
CREATE TRIGGER touch BEFORE INSERT OR UPDATE OF who ON guarded.notes FOR EACH ROW WHEN (NEW.who IS NOT NULL) EXECUTE FUNCTION guarded.touch('a');
ALTER TABLE guarded.notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY mine ON guarded.notes TO pg_monitor USING (who = current_user);
GRANT SELECT, INSERT (who) ON guarded.notes TO pg_monitor WITH GRANT OPTION;
GRANT USAGE ON SEQUENCE guarded.notes_n_seq TO pg_monitor;
REVOKE EXECUTE ON FUNCTION guarded.pair FROM PUBLIC;
ALTER DEFAULT PRIVILEGES IN SCHEMA guarded GRANT SELECT ON TABLES TO pg_monitor;
CREATE VIEW guarded.digests WITH (security_barrier) AS SELECT (guarded.pair(1)).c, digest('a', 'md5');
COMMENT ON FUNCTION guarded.pair IS 'Both.';
COMMENT ON TRIGGER touch ON guarded.notes IS 'When.';
COMMENT ON POLICY mine ON guarded.notes IS 'Whose.';
INSERT INTO guarded.notes (id) VALUES (uuid_nil());
CREATE TABLE guarded.places (city text, zip int);
CREATE STATISTICS guarded.city_zip (mcv, ndistinct) ON zip, city FROM guarded.places;
COMMENT ON STATISTICS guarded.city_zip IS 'a zip code lies in one city';
CREATE PUBLICATION places FOR TABLE guarded.places (zip) WHERE (zip > 0 AND city <> '') WITH (publish = 'insert');
CREATE PUBLICATION guarded FOR TABLES IN SCHEMA guarded WITH (publish = 'insert, truncate', publish_via_partition_root);
COMMENT ON PUBLICATION places IS 'Where.';
