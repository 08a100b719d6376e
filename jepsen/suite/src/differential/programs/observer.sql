-- Returns the name and the rows of every table. It runs in the program's session, to see uncommitted rows and temporary
-- tables, and as the superuser, so that privileges and policies hide nothing.
CREATE SCHEMA observer;
GRANT USAGE ON SCHEMA observer TO PUBLIC;

CREATE FUNCTION observer.all_tables() RETURNS SETOF text LANGUAGE sql STABLE AS $$
    SELECT format('%I.%I', CASE WHEN relpersistence = 't' THEN 'pg_temp' ELSE nspname END, relname)
    FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
    WHERE relkind IN ('r', 'm') AND relispopulated AND nspname NOT IN ('pg_catalog', 'information_schema')
$$;

-- One line for each row. Forced shortcuts would make many result rows, or a distributed plan, cost more than the steps.
CREATE FUNCTION observer.all_rows() RETURNS text LANGUAGE plpgsql STABLE SECURITY DEFINER
/*meridian SET vectorize = off SET distsql = off*/ AS $$
DECLARE
    relation text;
    contents text;
    lines text := '';
BEGIN
    FOR relation IN SELECT * FROM observer.all_tables() LOOP
        EXECUTE format('SELECT string_agg($1 || whole_row::text, $2) FROM %s whole_row', relation)
            INTO contents USING relation || ' ', E'\n';
        lines := concat(lines, relation, E'\n', contents || E'\n');
    END LOOP;
    RETURN lines;
END
$$;

CREATE FUNCTION observer.without_triggers(command text) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
SET session_replication_role = replica AS $$ BEGIN EXECUTE command; END $$;
