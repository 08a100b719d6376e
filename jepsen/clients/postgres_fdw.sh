# postgres_fdw: PostgreSQL imports the tables, and joins, aggregates and writes them from afar.
psql -X -v ON_ERROR_STOP=1 <<'END'
CREATE TABLE authors (id int PRIMARY KEY, name varchar(20) NOT NULL DEFAULT 'nobody');
CREATE TABLE books (id int PRIMARY KEY, author int REFERENCES authors, price numeric(8, 2));
INSERT INTO authors SELECT n, 'name ' || n FROM generate_series(1, 300) n;
END
createdb -p "$POSTGRES_PORT" "near_$PGPORT"
psql -X -At -v ON_ERROR_STOP=1 -p "$POSTGRES_PORT" -d "near_$PGPORT" -v port="$PGPORT" -v database="$PGDATABASE" <<'END'
CREATE EXTENSION postgres_fdw;
CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port :'port', dbname :'database', batch_size '50');
CREATE USER MAPPING FOR postgres SERVER far;
IMPORT FOREIGN SCHEMA public FROM SERVER far INTO public OPTIONS (import_default 'true');
INSERT INTO books SELECT id, id % 3 + 1, id FROM authors;
UPDATE books SET price = price * 2 WHERE author = 1;
DELETE FROM books WHERE id > 9;
ANALYZE authors;
ALTER SERVER far OPTIONS (use_remote_estimate 'true');
DO $$ BEGIN
  ASSERT (SELECT string_agg(name || ': ' || sum, ', ' ORDER BY name)
          FROM (SELECT name, sum(price) FROM authors JOIN books ON author = authors.id GROUP BY name) sums)
    = 'name 1: 36.00, name 2: 12.00, name 3: 15.00';
END $$;
SELECT extversion FROM pg_extension WHERE extname = 'postgres_fdw';
END
