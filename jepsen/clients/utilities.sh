# The programs that come with PostgreSQL: for databases, roles and upkeep, pg_dumpall, pg_restore, pgbench's tables, psql's \d family.
ask() { psql -X -At -v ON_ERROR_STOP=1 -c "$@"; }
createuser --createdb --connection-limit 5 clerk
createdb --owner clerk --encoding UTF8 --template template0 ledger 'what is owed'
pg_isready
PGDATABASE=ledger
pgbench --quiet --initialize --init-steps dtp --partitions 2
[[ $(ask "SELECT count(*) FROM pg_inherits WHERE inhparent = 'pgbench_accounts'::regclass") == 2 ]]
pgbench --quiet --initialize --init-steps dtpf --foreign-keys
ask 'INSERT INTO pgbench_branches VALUES (1, 0); GRANT SELECT ON pgbench_branches TO clerk; CREATE VIEW branches AS TABLE pgbench_branches'
vacuumdb --analyze --jobs 2
vacuumdb --full --table pgbench_branches
vacuumdb --analyze-in-stages
reindexdb --table pgbench_branches --concurrently
reindexdb --index pgbench_branches_pkey
reindexdb --schema public
clusterdb

ask "CREATE EXTENSION pg_trgm; CREATE TABLE notes (body text); CREATE INDEX ON notes USING gin (body gin_trgm_ops);
  CREATE INDEX ON notes USING gin (to_tsvector('english', body))"

# Left out: \dF+ and \dFp+, which are refused.
for command in d da dA dAc dAf dAo dAp db dc dconfig dC dd ddp dD des det deu dew dE df dF dFd dFp dFt dg di dl dL dm dn do dO dp dP drds dRp dRs \
  ds dt dT du dv dx dX dy l z; do
  echo "\\$command"
  [[ $command == @(dd|ddp|dp|dF|dFp|drds|dRp|dX|z) ]] || echo "\\$command+"
done | psql -X -v ON_ERROR_STOP=1 -f - -c '\d+ pgbench_accounts' -c '\d+ pgbench_accounts_pkey' -c '\sv branches' -c '\do +' -c '\dTS' >/dev/null

grep 'CREATE ROLE clerk' <<<"$(pg_dumpall --globals-only)"
pg_dump --format custom --file ledger.dump
createdb restored
pg_restore --exit-on-error --jobs 2 --dbname restored ledger.dump
pg_restore --exit-on-error --clean --if-exists --single-transaction --dbname restored ledger.dump
[[ $(ask "SET ROLE clerk; SELECT bid FROM pgbench_branches" -q -d restored) == 1 ]]
PGDATABASE=postgres
psql -X -d restored -c 'SELECT pg_sleep(60)' &
until [[ $(ask "SELECT count(*) FROM pg_stat_activity WHERE datname = 'restored' AND query LIKE '%pg_sleep%'") == 1 ]]; do sleep 0.1; done
dropdb --force restored
if wait $!; then exit 1; fi
dropdb ledger
dropuser clerk
psql --version | cut -d' ' -f3
