-- A domain for references to large objects, and a trigger that unlinks an object when its reference goes away.

CREATE DOMAIN lo AS pg_catalog.oid;

CREATE FUNCTION lo_oid(lo) RETURNS pg_catalog.oid IMMUTABLE STRICT PARALLEL SAFE
RETURN $1::pg_catalog.oid;

CREATE FUNCTION lo_manage() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    field pg_catalog.text;
    old_id pg_catalog.oid;
    new_id pg_catalog.oid;
BEGIN
    IF TG_LEVEL <> 'ROW' THEN
        RAISE '%: must be fired for row', TG_NAME USING ERRCODE = 'internal_error';
    ELSIF TG_NARGS < 1 THEN
        RAISE '%: no column name provided in the trigger definition', TG_NAME USING ERRCODE = 'internal_error';
    END IF;

    field := pg_catalog.format('SELECT ($1).%I', TG_ARGV[0]);
    IF TG_OP <> 'INSERT' THEN
        EXECUTE field INTO old_id USING OLD;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        EXECUTE field INTO new_id USING NEW;
    END IF;

    IF old_id IS DISTINCT FROM new_id THEN
        PERFORM pg_catalog.lo_unlink(old_id);
    END IF;
    RETURN CASE TG_OP WHEN 'DELETE' THEN OLD ELSE NEW END;
END
$$;
