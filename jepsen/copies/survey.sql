-- For PostgreSQL: the number of objects in the database. Returns no row while a session has a transaction or a temporary
-- object, which no copy would have, or while the database has a subscription, which a copy does not continue.
SELECT count(DISTINCT (classid, objid))
FROM pg_depend
WHERE objid >= 16384 AND deptype IN ('n', 'a') AND (classid, objid) NOT IN (
    SELECT classid, objid FROM pg_depend WHERE deptype = 'e' OR refobjid = (SELECT to_regnamespace('observer'))
)
HAVING NOT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND state LIKE 'idle in%')
    AND NOT EXISTS (SELECT FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database())
    AND NOT EXISTS (
        SELECT FROM pg_namespace n JOIN pg_depend ON refclassid = n.tableoid AND refobjid = n.oid WHERE nspname LIKE 'pg\_temp%'
    )
