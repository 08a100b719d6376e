-- Each table; the list to restore into an empty database; and the list to drop and restore. Both have the table and its
-- ancestors, and the first also the tables whose row types it stores. Partitions come with their root.
WITH RECURSIVE tables AS (
    SELECT c.oid, format('%I.%I', nspname, relname) AS name
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
    WHERE c.oid >= 16384 AND relkind IN ('r', 'p') AND NOT relispartition
), needs (object, needed, is_parent) AS MATERIALIZED (
    SELECT inhrelid, inhparent, true FROM pg_catalog.pg_inherits
    UNION ALL SELECT attrelid, atttypid, false FROM pg_catalog.pg_attribute WHERE attrelid >= 16384 AND atttypid >= 16384
    UNION ALL SELECT oid, greatest(typrelid, typelem, typbasetype), false FROM pg_catalog.pg_type WHERE oid >= 16384
), family (name, member, is_lineage) AS (
    SELECT name, oid, true FROM tables
    UNION SELECT name, needed, is_lineage AND is_parent FROM family JOIN needs ON object = member
)
SELECT family.name, string_agg(DISTINCT tables.name, ', '), string_agg(tables.name, ', ') FILTER (WHERE is_lineage)
FROM family JOIN tables ON tables.oid = member
GROUP BY 1 ORDER BY 1
