-- Features that PostgreSQL lacks. Their dump must restore there, after scripts/postgresql-compat.sql.
CREATE TABLE events (
    id bigint DEFAULT unique_rowid() PRIMARY KEY USING HASH WITH (bucket_count = 2),
    token uuid DEFAULT uuid_generate_v4(),
    origin text DEFAULT gateway_region(),
    at timestamptz DEFAULT follower_read_timestamp(),
    during int4range,
    UNIQUE (token) USING HASH WITH (bucket_count = 2),
    EXCLUDE USING gist (id WITH =, during WITH &&)
);
CREATE INDEX ON events (at DESC) USING HASH WITH (bucket_count = 2) WHERE origin IS NOT NULL;
ALTER TABLE events PARTITION BY RANGE (id) (PARTITION old VALUES FROM (MINVALUE) TO (0));
ALTER TABLE events CONFIGURE ZONE USING gc.ttlseconds = 600;
INSERT INTO events DEFAULT VALUES;

-- These extensions have functions that PostgreSQL's lack, so the dump must have no privileges for those.
CREATE SCHEMA hardened;
CREATE EXTENSION citext SCHEMA hardened;
CREATE EXTENSION hstore SCHEMA hardened;
CREATE EXTENSION isn SCHEMA hardened;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA hardened FROM PUBLIC;
