-- The statements that destroy the database after the time to restore. Deleting rows gives them newer versions. A table
-- whose triggers or indexes refuse that is only dropped.
SELECT 'SET session_replication_role = replica';

SELECT format('DO %L', format('BEGIN DELETE FROM ONLY %s; EXCEPTION WHEN OTHERS THEN NULL; END', oid::regclass))
FROM pg_catalog.pg_class WHERE oid >= 16384 AND relkind = 'r';

-- `public` goes last, because it has the region enum, which tables of other schemas may need.
SELECT format('DROP SCHEMA %I CASCADE', nspname) FROM pg_catalog.pg_namespace WHERE oid >= 16384 OR nspname = 'public'
ORDER BY nspname = 'public';
