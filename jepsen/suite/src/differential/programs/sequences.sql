-- The position, the options and the name of each sequence. These functions run in the program's session, to see its
-- uncommitted and temporary sequences, and as the superuser. Under a CACHE clause, last_value is not the position.
CREATE FUNCTION observer.all_sequences() RETURNS text LANGUAGE plpgsql STABLE SECURITY DEFINER
/*meridian SET vectorize = off SET distsql = off*/ AS $$
DECLARE
    relation text;
    options text;
    state text;
    lines text := '';
BEGIN
    FOR relation, options IN
        SELECT format('%I.%I', CASE WHEN relpersistence = 't' THEN 'pg_temp' ELSE nspname END, relname),
            concat_ws(' ', seqincrement, seqmin, seqmax, seqcycle::text)
        FROM pg_sequence JOIN pg_class ON pg_class.oid = seqrelid JOIN pg_namespace ON pg_namespace.oid = relnamespace
        WHERE seqcache = 1 AND (relpersistence <> 't' OR relnamespace = pg_my_temp_schema())
    LOOP
        EXECUTE format('SELECT concat_ws($1, last_value, is_called::text) FROM %s', relation) INTO state USING ' '::text;
        lines := concat(lines, state, ' ', options, ' ', relation, E'\n');
    END LOOP;
    RETURN lines;
END
$$;

CREATE FUNCTION observer.skip_values(relation text, count int) RETURNS bigint LANGUAGE sql SECURITY DEFINER AS $$
    SELECT max(nextval(relation::regclass)) FROM generate_series(1, count)
$$;
