-- Returns the name and the rows of every table. It runs in the program's session, to see uncommitted rows and temporary
-- tables, and as the superuser, so that privileges and policies hide nothing.
CREATE SCHEMA observer;
GRANT USAGE ON SCHEMA observer TO PUBLIC;

CREATE FUNCTION observer.all_tables() RETURNS SETOF text LANGUAGE sql STABLE AS $$
    SELECT format('%I.%I', CASE WHEN relpersistence = 't' THEN 'pg_temp' ELSE nspname END, relname)
    FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
    WHERE relkind IN ('r', 'm') AND relispopulated AND nspname NOT IN ('pg_catalog', 'information_schema')
$$;

CREATE FUNCTION observer.all_rows() RETURNS SETOF text LANGUAGE plpgsql STABLE SECURITY DEFINER AS $$
DECLARE
    relation text;
BEGIN
    FOR relation IN SELECT * FROM observer.all_tables() LOOP
        RETURN NEXT relation;
        RETURN QUERY EXECUTE format('SELECT %L || whole_row::text FROM %s whole_row', relation || ' ', relation);
    END LOOP;
END
$$;
