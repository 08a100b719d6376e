-- One statement per line. The hash sign stands for the number of the schema.
CREATE SCHEMA s#;
CREATE ROLE reader# LOGIN PASSWORD 'upgrade-test';
CREATE TYPE s#.state AS ENUM ('open', 'closed');
CREATE TABLE s#.items (id int PRIMARY KEY, number serial, state s#.state DEFAULT 'open', body jsonb, price numeric CHECK (price > 0));
INSERT INTO s#.items (id, body, price) SELECT n, jsonb_build_object('n', n), n FROM generate_series(1, 400) n;
ALTER TABLE s#.items SPLIT AT VALUES (200);
CREATE INDEX ON s#.items USING gin (body);
CREATE VIEW s#.totals AS SELECT count(*), sum(b.price) FROM s#.items a JOIN s#.items b ON a.price = b.price WHERE a.state = 'open';
GRANT USAGE ON SCHEMA s# TO reader#;
GRANT SELECT ON s#.totals TO reader#;
