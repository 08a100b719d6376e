-- These give the same rows before a backup and after its restore. One statement per line.
SELECT oid::regclass, relkind, relowner::regrole, relacl, relrowsecurity FROM pg_class WHERE oid >= 16384
SELECT attrelid::regclass, attname, atttypid::regtype, attacl FROM pg_attribute WHERE attrelid >= 16384
SELECT adrelid::regclass, adnum, pg_get_expr(adbin, adrelid) FROM pg_attrdef
SELECT conname, pg_get_constraintdef(oid), conindid::regclass FROM pg_constraint WHERE oid >= 16384
SELECT pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid >= 16384
SELECT pg_get_viewdef(oid) FROM pg_class WHERE oid >= 16384 AND relkind IN ('v', 'm')
SELECT pg_get_functiondef(oid), proacl FROM pg_proc WHERE oid >= 16384 AND proname IN ('twice', 'note', 'with_mood', 'forget')
SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE NOT tgisinternal
SELECT * FROM pg_policies
SELECT nspname, nspowner::regrole, nspacl FROM pg_namespace
SELECT defaclrole::regrole, defaclnamespace::regnamespace, defaclacl FROM pg_default_acl
SELECT classoid::regclass, description FROM pg_description WHERE objoid >= 16384
SELECT classid::regclass, refclassid::regclass, deptype, count(*) FROM pg_depend GROUP BY 1, 2, 3
SHOW PARTITIONS FROM TABLE app.orders
SHOW ZONE CONFIGURATION FOR TABLE app.orders
TABLE customer
TABLE app.orders
TABLE watched
TABLE report
TABLE calls
TABLE totals
SELECT n FROM watched WHERE r = 'tickets'::regclass
SELECT id FROM audit WHERE r = 'audit'::regclass
BEGIN
INSERT INTO customer (name) VALUES ('new') RETURNING id > 40, m, ms, n
INSERT INTO app.orders (customer) VALUES (30) RETURNING id > 40, ticket > 295
INSERT INTO watched (r) VALUES ('log') RETURNING *
UPDATE happy SET name = 'renamed' WHERE id = 1
TABLE log
DELETE FROM customer WHERE id = 2
REFRESH MATERIALIZED VIEW totals
TABLE totals
SET LOCAL ROLE bob
SELECT id FROM app.orders
ROLLBACK
SELECT * FROM pg_publication_tables ORDER BY 1, 2, 3
CHECK TABLE customer
CHECK TABLE app.orders
CHECK TABLE watched
CHECK TABLE audit
