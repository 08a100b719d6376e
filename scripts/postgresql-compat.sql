-- Stand-ins for Meridian's built-in functions. Run this in a PostgreSQL database, as a superuser, before restoring a dump
-- whose definitions use them. They are in pg_catalog because a dump restores with an empty search_path.
BEGIN;

CREATE EXTENSION IF NOT EXISTS btree_gist WITH SCHEMA public;

CREATE FUNCTION pg_catalog.uuid_generate_v4() RETURNS uuid RETURN gen_random_uuid();

CREATE FUNCTION pg_catalog.follower_read_timestamp() RETURNS timestamptz STABLE RETURN statement_timestamp();

-- Meridian's IDs are positive, so these never repeat a restored one.
CREATE SEQUENCE public.meridian_row_ids MINVALUE -9223372036854775807 MAXVALUE -1;
GRANT USAGE ON SEQUENCE public.meridian_row_ids TO PUBLIC;
CREATE FUNCTION pg_catalog.unique_rowid() RETURNS bigint RETURN nextval('public.meridian_row_ids');

-- Choose the region with ALTER DATABASE ... SET meridian.region = '...'.
CREATE FUNCTION pg_catalog.gateway_region() RETURNS text STABLE RETURN current_setting('meridian.region', true);
CREATE FUNCTION pg_catalog.default_to_database_primary_region(text) RETURNS text STABLE
    RETURN coalesce($1, gateway_region());

COMMIT;
