# Copies a schema by its difference from an empty database, changes it, and migrates again.
# pip: migra==3.0.1663481299 psycopg2-binary sqlalchemy==1.4.54 setuptools==80.9.0
target=${PGDATABASE}_target
psql -Xq -c "DROP DATABASE IF EXISTS $target" -c "CREATE DATABASE $target"
psql -Xq -vON_ERROR_STOP=1 -d "$target" -f "${0%/*}/shop.sql"

# migra exits with 2 if it finds a difference.
difference() { migra --unsafe "$DATABASE_URL" "${DATABASE_URL}_target"; }
migrate() {
  difference >migration.sql || equal $? 2
  psql -Xa1 -vON_ERROR_STOP=1 -f migration.sql
  difference
}
# migra cannot create these types, or a column with a collation.
psql -Xq -c 'CREATE TYPE address AS (street text, zip varchar(10))' -c 'CREATE DOMAIN price AS numeric(8, 2)'
psql -Xq -d "$target" -c 'ALTER TABLE slots DROP label'
migrate
rows "SELECT string_agg(tablename, ' ' ORDER BY tablename) FROM pg_tables WHERE schemaname IN ('public', 'archive')" \
  'customers notes orders slots urgent_notes visits visits_2024'

psql -Xq -vON_ERROR_STOP=1 -d "$target" -c "ALTER TABLE customers ADD born date, DROP tags, ALTER name SET NOT NULL;
  DROP INDEX by_name; CREATE INDEX by_name ON customers (upper(name)); ALTER TABLE slots ALTER room TYPE bigint"
migrate
equal "$(grep -c ';$' migration.sql)" 8
