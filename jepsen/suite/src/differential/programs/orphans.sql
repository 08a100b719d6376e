-- For PostgreSQL, which has no CHECK TABLE: the rows that violate a foreign key. A trigger that skips a cascade, the
-- replica role and NOT VALID all leave some. Only a key's first column is compared, since programs
-- have no other but a period.
CREATE FUNCTION observer.orphans() RETURNS TABLE (relation text, table_name name, is_validated bool, key text)
LANGUAGE plpgsql STABLE SECURITY DEFINER AS $$
DECLARE
    query text;
BEGIN
    FOR relation, table_name, is_validated, query IN
        SELECT format('%s.%I', relnamespace::regnamespace, relname), relname, convalidated,
            format($q$SELECT format('Key (%%s)=(%%s)', %1$L, c.%1$I) FROM %2$s c
                WHERE num_nulls(%5$s) = 0 AND NOT EXISTS (SELECT FROM %3$s p WHERE p.%4$I = c.%1$I)$q$,
                child.attname, conrelid::regclass, confrelid::regclass, parent.attname,
                (SELECT string_agg(format('c.%I', attname), ', ') FROM pg_attribute
                    WHERE attrelid = conrelid AND attnum = ANY (conkey)))
        FROM pg_constraint
        JOIN pg_class ON pg_class.oid = conrelid
        JOIN pg_attribute child ON child.attrelid = conrelid AND child.attnum = conkey[1]
        JOIN pg_attribute parent ON parent.attrelid = confrelid AND parent.attnum = confkey[1]
        -- Each referenced partition has a copy of the constraint.
        WHERE contype = 'f' AND relkind = 'r' AND confrelid NOT IN (SELECT inhrelid FROM pg_inherits)
    LOOP
        FOR key IN EXECUTE query LOOP
            RETURN NEXT;
        END LOOP;
    END LOOP;
END
$$;

-- If an error rejects a key that an orphan of the same table has: a statement that sets the keys of all orphans to NULL.
CREATE FUNCTION observer.orphan_repair(error text) RETURNS SETOF text LANGUAGE sql STABLE AS $$
    SELECT 'SELECT ' || string_agg(format('observer.without_triggers(%L)',
        format('UPDATE %s SET ref = NULL WHERE %s', relation, replace(key, 'Key ', ''))), ', ')
    FROM observer.orphans()
    HAVING bool_or(starts_with(error, format('insert or update on table "%s"', table_name)) AND strpos(error, key) > 0)
$$;
