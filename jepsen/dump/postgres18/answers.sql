-- Run on each copy of database.sql. The output, which includes SQLSTATEs, must be the same.
\d+ products
\d prices
\d offers
\d+ orders
\d+ events
\d+ events_2025
\d+ drafts
\d+ colors
\d+ sizes
\dD
\dp
\ddp
\dX
\dy+
\dl+
\du shop_*
\drg shop_*
\drds shop_*

SELECT conrelid::regclass::text, conname, contype, conkey, convalidated, conenforced, conperiod, conislocal, coninhcount,
    connoinherit, pg_get_constraintdef(oid)
FROM pg_constraint WHERE connamespace = 'public'::regnamespace ORDER BY 1, 2;
SELECT table_name, constraint_name, constraint_type, enforced
FROM information_schema.table_constraints WHERE table_schema = 'public' ORDER BY 1, 2;
SELECT * FROM unenforced ORDER BY 1;

SELECT * FROM products ORDER BY code;
INSERT INTO products (code, name, net, details) VALUES ('c', 'Cup', 1, '{}') RETURNING uuid_extract_version(id), gross, cents;
INSERT INTO products (code, net) VALUES ('d', 1);
INSERT INTO products (name, net) VALUES ('Dish', 1);
UPDATE products SET net = 20 WHERE code = 'a' RETURNING old.gross, new.gross;
SELECT * FROM colors;
SELECT * FROM sizes ORDER BY code, n;
SELECT * FROM codes;

INSERT INTO prices VALUES (1, '[2025-12-01,2026-02-01)', 1);
INSERT INTO offers VALUES (1, '[2025-12-01,2026-02-01)');
INSERT INTO offers VALUES (1, '[2025-02-01,2025-03-01)');
DELETE FROM prices WHERE amount = 12;

INSERT INTO orders (code, quantity, placed) VALUES ('unknown', 0, '2025-04-01');
INSERT INTO orders (code, quantity) VALUES ('a', 1);
SELECT * FROM orders ORDER BY id;
INSERT INTO events VALUES ('2025-06-06', NULL);
INSERT INTO drafts VALUES (2, NULL, 'bo');
INSERT INTO notes VALUES (3, NULL);

SELECT role, pg_has_role('shop_clerk', role, 'USAGE') AS inherits, pg_has_role('shop_clerk', role, 'SET') AS may_set,
    has_table_privilege(role, 'orders', 'MAINTAIN') AS maintains
FROM unnest('{shop_admin,shop_janitor,shop_reader}'::name[]) role;
SET SESSION AUTHORIZATION shop_clerk;
SELECT count(*) FROM colors;
SELECT lo_get(70001);
SELECT lo_get(70002);
SET ROLE shop_reader;
SET ROLE shop_janitor;
ANALYZE orders;
RESET SESSION AUTHORIZATION;

SELECT md5(lo_get(70002));
CREATE TABLE later (a int);
SELECT * FROM changes;
