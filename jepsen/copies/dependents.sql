-- The objects that DROP TABLE … CASCADE may remove, and that restoring the table must bring back or name: a description,
-- and the bare name. Restoring a table does not cover its inheritance children, so their keys and policies are left out.
WITH children AS (SELECT inhrelid FROM pg_catalog.pg_inherits WHERE inhparent IN (SELECT oid FROM pg_catalog.pg_class WHERE relkind = 'r'))
SELECT concat_ws(' ', 'view', oid::regclass, relowner::regrole, relacl, reloptions,
    -- As in PostgreSQL, a regclass within an array or row literal is no dependency, and keeps the dropped table's OID.
    regexp_replace(pg_get_viewdef(oid), '''[({[][^'']*''', '', 'g')), relname
FROM pg_catalog.pg_class WHERE oid >= 16384 AND relkind IN ('v', 'm')
UNION ALL
SELECT concat_ws(' ', conrelid::regclass, conname, pg_get_constraintdef(oid)), conname
FROM pg_catalog.pg_constraint
WHERE contype = 'f' AND conparentid = 0 AND conrelid NOT IN (TABLE children) AND confrelid NOT IN (TABLE children)
UNION ALL
SELECT concat_ws(' ', 'policy', polname, polrelid::regclass, pg_get_expr(polqual, polrelid)), polname
FROM pg_catalog.pg_policy WHERE polrelid NOT IN (TABLE children)
